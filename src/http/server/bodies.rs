//! The bodies of requests and responses, between hyper and the handlers.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use hyper::Response;
use hyper::body::{Body, Buf, Frame, SizeHint};
use hyper::http::Extensions;
use tokio::runtime::Handle;
use tokio::time::timeout_at;

use crate::limits::activity::{Activity, Arriving, Busy, Untaken};
use crate::limits::teams::Team;

/// How much of an unread request body is read and dropped.
const UNWANTED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// How much of a response is sent at once.
const PIECE_BYTES: usize = 64 * 1024;

/// The body of a request. If it is dropped before its end, the rest is read and discarded, up to a limit. Many clients read the response
/// only after they have sent everything. If the server closed the connection or reset the stream instead, they could lose the response.
pub struct RequestBody<B: Body + Send + Unpin + 'static> {
    /// None when the body is complete.
    rest: Option<(B, Arriving)>,
    /// The client waits for permission to send the body (`Expect: 100-continue`), and has not got it yet.
    is_held_back: bool,
    /// How long the rest is read.
    until: Instant,
}

impl<B: Body + Send + Unpin + 'static> RequestBody<B> {
    pub fn new(body: B, is_held_back: bool, until: Instant, activity: &Arc<Activity>) -> RequestBody<B> {
        let rest = (!body.is_end_stream()).then(|| (body, activity.await_body()));
        RequestBody { rest, is_held_back, until }
    }
}

impl<B: Body + Send + Unpin + 'static> Drop for RequestBody<B> {
    fn drop(&mut self) {
        if let Some((body, _)) = self.rest.take().filter(|_| !self.is_held_back)
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(timeout_at(self.until.into(), throw_away(body)));
        }
    }
}

async fn throw_away<B: Body + Unpin>(mut body: B) {
    let mut bytes = 0;
    while bytes < UNWANTED_BYTES_MAX
        && let Some(Ok(frame)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await
    {
        bytes += frame.data_ref().map_or(0, Buf::remaining);
    }
}

impl<B: Body + Send + Unpin + 'static> Body for RequestBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        self.is_held_back = false;
        let Some((body, _)) = &mut self.rest else { return Poll::Ready(None) };
        let frame = Pin::new(&mut *body).poll_frame(cx);
        if matches!(frame, Poll::Ready(None)) || body.is_end_stream() {
            self.rest = None;
        }
        frame
    }
    fn is_end_stream(&self) -> bool {
        self.rest.is_none()
    }
    fn size_hint(&self) -> SizeHint {
        self.rest.as_ref().map_or(SizeHint::with_exact(0), |(body, _)| body.size_hint())
    }
}

/// The body of a response. It is sent in parts, so that the server notices whether the client reads it.
pub struct AnswerBody<B> {
    body: B,
    /// The rest of the last frame.
    rest: Bytes,
    /// Set from when a part was taken until the next one is requested.
    untaken: Option<Untaken>,
    activity: Arc<Activity>,
    /// Dropped when the response is sent.
    _kept: (Busy, Extensions),
}

/// Keeps a request in progress, and the extensions of its response alive, until the response is sent.
pub fn until_sent<B>(response: Response<B>, activity: Arc<Activity>, busy: Busy) -> Response<AnswerBody<B>> {
    let (mut head, body) = response.into_parts();
    if let Some(team) = head.extensions.get::<Arc<Team>>() {
        activity.answers_to(team.name.clone());
    }
    let kept = (busy, std::mem::take(&mut head.extensions));
    Response::from_parts(head, AnswerBody { body, rest: Bytes::new(), untaken: None, activity, _kept: kept })
}

impl<B: Body<Data = Bytes> + Unpin> Body for AnswerBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        self.untaken = None;
        if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(cx)).map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => self.rest = data,
                Some(Ok(Err(trailers))) => return Poll::Ready(Some(Ok(trailers))),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
        let bytes = self.rest.len().min(PIECE_BYTES);
        let piece = self.rest.split_to(bytes);
        self.untaken = Some(self.activity.hand_over());
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }
    fn size_hint(&self) -> SizeHint {
        let (rest, body) = (self.rest.len() as u64, self.body.size_hint());
        let mut hint = SizeHint::new();
        hint.set_lower(rest + body.lower());
        if let Some(upper) = body.upper() {
            hint.set_upper(rest + upper);
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn next<B: Body + Unpin>(body: &mut B) -> Option<B::Data> {
        let frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await;
        frame.and_then(Result::ok).and_then(|frame| frame.into_data().ok())
    }

    #[tokio::test]
    async fn a_request_waits_for_its_client_until_its_body_is_there() {
        let activity = Arc::new(Activity::default());
        let _busy = activity.begin();
        let mut body = RequestBody::new("a body".to_owned(), false, Instant::now(), &activity);
        assert!(activity.waits_since().is_some());
        next(&mut body).await.unwrap();
        assert_eq!((activity.waits_since(), body.is_end_stream()), (None, true));
        let none = RequestBody::new(String::new(), false, Instant::now(), &activity);
        assert_eq!((activity.waits_since(), none.size_hint().exact()), (None, Some(0)));
    }

    #[tokio::test]
    async fn an_answer_waits_for_its_client_between_its_pieces() {
        let activity = Arc::new(Activity::default());
        let bytes = Bytes::from(vec![7; 2 * PIECE_BYTES + 1]);
        let mut body = until_sent(warp::reply::Response::new(bytes.clone().into()), activity.clone(), activity.begin()).into_body();
        assert_eq!((body.size_hint().exact(), activity.waits_since()), (Some(bytes.len() as u64), None));
        let mut sent = Vec::new();
        while !body.is_end_stream() {
            let piece = next(&mut body).await.unwrap();
            assert!(piece.len() <= PIECE_BYTES && activity.untaken_since().is_some());
            sent.extend_from_slice(&piece);
            assert_eq!(body.size_hint().exact(), Some((bytes.len() - sent.len()) as u64));
        }
        assert_eq!((sent, next(&mut body).await), (bytes.to_vec(), None));
        assert_eq!(activity.waits_since(), None);
    }
}
