//! Tests of `stub` and `served`, each with tarpc's own code at the other end, as in workers and older releases.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{FutureExt as _, SinkExt as _, StreamExt as _};
use tarpc::client::stub::Stub;
use tarpc::client::{Channel, RpcError};
use tarpc::server::{BaseChannel, Channel as _};
use tarpc::{ClientMessage, Request, Response, ServerError};
use tokio::io::{DuplexStream, duplex};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::codec::{serving, transport};
use super::served::Served;
use super::stub::Direct;
use super::{bounded, within};

const FRAME_BYTES: usize = 100_000;
/// Much less than a large frame, so that writes have to wait.
const PIPE_BYTES: usize = 64;
const CALLS_MAX: usize = 8;
const SECOND: Duration = Duration::from_secs(1);
const LONG: Duration = Duration::from_secs(600);

/// Each running call holds a clone, and so do the test and the server.
type Witness = Arc<()>;

fn running(witness: &Witness) -> usize {
    Arc::strong_count(witness) - 2
}

/// Answers after as many milliseconds as the text says.
async fn echo(text: String, _witness: Witness) -> Result<String, ServerError> {
    if let Ok(ms) = text.trim().parse() {
        sleep(Duration::from_millis(ms)).await
    } else {
        pending().await
    }
    Ok(text)
}

fn our_stub() -> (Direct<DuplexStream, String, String>, Witness, [JoinHandle<()>; 2]) {
    let ((near, far), witness) = (duplex(PIPE_BYTES), Witness::default());
    let ((stub, driver), held) = (Direct::new(near, FRAME_BYTES), witness.clone());
    let calls = BaseChannel::with_defaults(serving(far, FRAME_BYTES)).execute(tarpc::server::serve(move |_, text| echo(text, held)));
    (stub, witness, [tokio::spawn(driver.map(drop)), tokio::spawn(calls.for_each_concurrent(None, |call| call))])
}

fn our_server() -> (DuplexStream, Witness, JoinHandle<()>) {
    let ((near, far), witness) = (duplex(PIPE_BYTES), Witness::default());
    let (mut calls, held) = (Served::new(far, FRAME_BYTES, CALLS_MAX), witness.clone());
    (near, witness, tokio::spawn(async move { while calls.next(|_, text| echo(text, held.clone())).await {} }))
}

fn their_stub(io: DuplexStream) -> Channel<String, String> {
    tarpc::client::new(Default::default(), transport(io)).spawn()
}

async fn call(stub: &impl Stub<Req = String, Resp = String>, text: &str) -> Result<String, RpcError> {
    bounded(LONG, stub.call(within(LONG), text.into())).await
}

#[tokio::test(start_paused = true)]
async fn each_call_gets_its_own_answer_in_any_order_and_size() {
    let texts = [(30, 1), (10, 50_000), (0, 1_020), (20, 9_000)].map(|(ms, bytes)| format!("{ms}{}", " ".repeat(bytes)));
    let (ours, theirs) = (our_stub().0, their_stub(our_server().0));
    assert!(join_all(texts.iter().map(|text| call(&ours, text))).await.into_iter().map(Result::unwrap).eq(texts.clone()));
    assert!(join_all(texts.iter().map(|text| call(&theirs, text))).await.into_iter().map(Result::unwrap).eq(texts.clone()));
}

#[tokio::test(start_paused = true)]
async fn a_dropped_call_ends_at_the_other_side() {
    async fn check(stub: impl Stub<Req = String, Resp = String>, witness: Witness) {
        let mut open = Box::pin(call(&stub, "never"));
        assert!(timeout(SECOND, &mut open).await.is_err());
        assert_eq!(running(&witness), 1);
        drop(open);
        sleep(SECOND).await;
        assert_eq!(running(&witness), 0);
        assert_eq!(call(&stub, "1").await.unwrap(), "1");
    }
    let (stub, witness, _) = our_stub();
    check(stub, witness).await;
    let (io, witness, _) = our_server();
    check(their_stub(io), witness).await;
}

#[tokio::test(start_paused = true)]
async fn calls_fail_at_once_when_either_end_goes() {
    for end in 0..2 {
        let (stub, _, tasks) = our_stub();
        assert!(matches!(call(&stub, &" ".repeat(FRAME_BYTES)).await, Err(RpcError::Send(_))));
        let (open, ()) = tokio::join!(call(&stub, "never"), sleep(SECOND).map(|()| tasks[end].abort()));
        assert!(matches!((open, call(&stub, "1").await), (Err(RpcError::Shutdown), Err(RpcError::Shutdown))));
    }
}

fn request(id: usize, text: &str) -> ClientMessage<String> {
    ClientMessage::Request(Request { context: within(10 * SECOND), id: id as u64, message: text.into() })
}

#[tokio::test(start_paused = true)]
async fn served_calls_are_limited_in_number_and_time() {
    let (io, witness, server) = our_server();
    let mut frames = transport::<_, Response<String>, _>(io);
    for id in 0..=CALLS_MAX {
        frames.send(request(id, "never")).await.unwrap();
    }
    let refusal = timeout(SECOND, frames.next()).await.unwrap().unwrap().unwrap();
    assert_eq!((refusal.request_id, refusal.message.unwrap_err().detail), (CALLS_MAX as u64, "8 calls are already running".into()));
    drop(frames);
    sleep(SECOND).await;
    assert_eq!(running(&witness), CALLS_MAX, "a call outlives its caller");
    timeout(10 * SECOND, server).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_reads_no_answers_is_not_read() {
    let mut frames = transport::<_, Response<String>, _>(our_server().0);
    let mut flood = futures::stream::iter(0..1_000).map(|id| Ok(request(id, "0")));
    assert!(timeout(LONG, frames.send_all(&mut flood)).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn abandoned_calls_to_a_frozen_node_do_not_pile_up() {
    let (near, _frozen) = duplex(PIPE_BYTES);
    let (stub, driver) = Direct::new(near, FRAME_BYTES);
    (0..2_000).for_each(|_| drop(call(&stub, "0").now_or_never()));
    assert_eq!(timeout(SECOND, driver).await.unwrap().to_string(), "the other side does not read");
}
