//! Backups, and the end of the hold after a restore.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderName;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::backup::{Head, Unfinished, Writer};
use chrono_flow_api::parameters::WITH_OUTPUT;
use chrono_flow_api::views::cluster::Resumed;
use chrono_flow_model::{Backfill, BackfillState, ErrorCode};
use chrono_flow_platform::commit;
use chrono_flow_store::transfer::Dump;

/// For this time, a client that reads nothing may keep a snapshot of the database open.
const STALL_MAX: Duration = Duration::from_secs(60);
/// A client has this long to read the reason of a failure. Breaking off the response drops the bytes that are not sent yet.
const REASON_WAIT: Duration = Duration::from_secs(5);

/// `POST /backup`
pub async fn create(context: Arc<Context>, request: Request) -> Answer {
    let has_output = request.query.boolean(WITH_OUTPUT)?.unwrap_or(true);
    let place = context.backups.clone().try_acquire_owned();
    let place = place.map_err(|_| Problem::crowded(ErrorCode::Busy, "the server is already sending as many backups as it may"))?;
    let start = context.engine.for_cluster().begin_backup(context.caller.requester(None)).await?;
    let git_commit = commit::own().map(|commit| commit.to_string());
    let head = Head {
        version: env!("CARGO_PKG_VERSION").into(),
        git_commit,
        created_at: start.at,
        has_output,
        secret: start.secret,
        unfinished: unfinished(&context, start.backfills),
    };
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let sent = tokio::select! {
            biased;
            sent = send(&context, &head, &sender) => sent,
            () = sender.closed() => Err("the client has left".to_owned()),
            () = context.stopping.cancelled() => Err("the server stops".to_owned()),
        };
        drop(place);
        match sent {
            Ok(()) => log::info!("sent a backup to {}", context.caller.name),
            Err(why) => {
                log::warn!("the backup for {} has failed: {why}", context.caller.name);
                // Breaks off the response, for clients that don't check the file.
                let _ = sender.send(Err(io::Error::other(why))).await;
            }
        }
    });
    let mut response = reply::stream("application/octet-stream", ReceiverStream::new(receiver));
    // Otherwise nginx would write the secret to its disk.
    reply::set(&mut response, HeaderName::from_static("x-accel-buffering"), "no");
    Ok(response)
}

fn unfinished(context: &Context, backfills: Vec<Backfill>) -> Vec<Unfinished> {
    let open = backfills.into_iter().filter(|it| matches!(it.state, BackfillState::Running | BackfillState::Paused));
    let backfills =
        open.map(|it| Unfinished::Backfill { job: it.job_name, from: it.cursor, until: it.until, only: it.only, failed: it.failed });
    let behind = context.engine.for_notifications().notifications().targets.into_iter().filter(|(_, _, state)| state.waiting > 0);
    backfills.chain(behind.map(|(target, _, state)| Unfinished::Messages { target, count: state.waiting })).collect()
}

async fn send(context: &Context, head: &Head, sender: &mpsc::Sender<io::Result<Bytes>>) -> Result<(), String> {
    let put = |bytes: Vec<u8>| async {
        sender.send_timeout(Ok(bytes.into()), STALL_MAX).await.map_err(|_| "the client has stopped reading".to_owned())
    };
    let (mut writer, first) = Writer::begin(head);
    put(first).await?;
    let engine = &context.engine;
    if !engine.policies(None).is_empty()
        || engine.for_rights().tokens().iter().any(|(_, token)| token.is_from_owner())
        || engine.for_notifications().notifications().targets.iter().any(|(_, target, _)| target.owner.is_some())
    {
        put(writer.limits_of_teams()).await?;
    }
    let (dump, mut batches) = Dump::new(head.has_output);
    let reading = async { Ok(context.engine.for_cluster().dump(dump).await.map_err(|error| error.to_string())) };
    let writing = async {
        while let Some(batch) = batches.recv().await {
            put(writer.rows(batch)).await?;
        }
        Ok::<(), String>(())
    };
    let (read, ()) = futures::try_join!(reading, writing)?;
    put(writer.end(read.as_ref().err().map(String::as_str))).await?;
    if read.is_err() {
        let _ = timeout(REASON_WAIT, sender.closed()).await;
    }
    read
}

/// `POST /cluster/resume`
pub async fn resume(context: Arc<Context>, _: Request) -> Answer {
    let effective_from = context.engine.for_cluster().resume(context.caller.requester(None)).await?;
    reply::json(StatusCode::OK, &Resumed { effective_from })
}
