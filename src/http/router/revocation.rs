//! Ends a long response when the caller's token is revoked or expires.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use futures::FutureExt;
use futures::stream::poll_fn;
use hyper::body::{Body, Frame};
use tokio::sync::oneshot;
use tokio::time::sleep;
use warp::reply::Response;

use crate::context::Context;
use crate::identify;
use crate::message::reply;

/// How often to check. A stream must end within a second.
const LOOK: Duration = Duration::from_millis(250);
/// Without a leader, it is unknown whether a token was revoked. After this many checks, the response ends, and the client retries at
/// another controller.
const UNKNOWN_MAX: u32 = 20;

/// Breaks off the response as soon as the caller's token is revoked or expires. Does not check responses with a known length, because they
/// end soon.
pub fn until_revoked(context: Arc<Context>, response: Response) -> Response {
    if !context.caller.is_known() || response.body().size_hint().exact().is_some() {
        return response;
    }
    let (head, mut body) = response.into_parts();
    let (mut watcher, mut ended) = oneshot::channel::<()>();
    tokio::spawn(async move {
        tokio::select! {
            () = revoked(&context) => {}
            // The response has ended.
            () = watcher.closed() => {}
        }
    });
    let mut is_over = false;
    let frames = poll_fn(move |cx| {
        if is_over {
            return Poll::Ready(None);
        }
        if ended.poll_unpin(cx).is_ready() {
            is_over = true;
            return Poll::Ready(Some(Err(io::Error::other("the token is no longer valid"))));
        }
        let frame = ready!(Pin::new(&mut body).poll_frame(cx));
        Poll::Ready(frame.map(|frame| frame.map(Frame::into_data).map(Result::unwrap_or_default).map_err(io::Error::other)))
    });
    let mut cut = reply::stream("", frames);
    (*cut.status_mut(), *cut.headers_mut(), *cut.extensions_mut()) = (head.status, head.headers, head.extensions);
    cut
}

async fn revoked(context: &Context) {
    let mut unknown = 0;
    while unknown < UNKNOWN_MAX {
        sleep(LOOK).await;
        match identify::is_still_valid(context).await {
            Ok(true) => unknown = 0,
            Ok(false) => return,
            Err(_) => unknown += 1,
        }
    }
}
