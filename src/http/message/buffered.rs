//! A response whose body is in memory.

use std::future::poll_fn;
use std::pin::Pin;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::body::Body;
use hyper::header::{CACHE_CONTROL, ETAG, HeaderMap};
use warp::reply::Response;

use super::reply;

/// A response that can be changed, and sent twice.
#[derive(Clone)]
pub struct Buffered {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub text: String,
}

impl Buffered {
    pub async fn of(response: Response) -> Buffered {
        let (head, mut body) = response.into_parts();
        let mut bytes = Vec::new();
        while let Some(Ok(frame)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
        Buffered { status: head.status, headers: head.headers, text: String::from_utf8_lossy(&bytes).into_owned() }
    }

    pub fn into_response(self) -> Response {
        let mut response = Response::new(Bytes::from(self.text).into());
        (*response.status_mut(), *response.headers_mut()) = (self.status, self.headers);
        // The page may contain a secret.
        response.headers_mut().remove(ETAG);
        reply::set(&mut response, CACHE_CONTROL, "no-store");
        response
    }
}
