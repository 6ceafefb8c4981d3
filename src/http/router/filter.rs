//! Takes each request from warp, unchanged.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::StreamExt;
use hyper::Method;
use warp::reply::Response;
use warp::{Filter, Rejection, Reply};

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply;

use super::dispatch::{Incoming, answer};

/// The API as a filter of warp.
pub fn filter(context: Arc<Context>) -> impl Filter<Extract = (impl Reply + use<>,), Error = Infallible> + Clone + use<> {
    // Checks the method first, because warp's path filter panics on CONNECT, whose target is not a path.
    let method = warp::method().and_then(async |method: Method| match method {
        Method::CONNECT => Err(warp::reject::custom(NoTunnels)),
        method => Ok(method),
    });
    let query = warp::query::raw().or(warp::any().map(String::new)).unify();
    method
        .and(warp::path::full())
        .and(query)
        .and(warp::host::optional())
        .and(warp::header::headers_cloned())
        .and(warp::ext::optional())
        .and(warp::ext::optional())
        .and(warp::body::stream().map(|body| StreamExt::boxed(StreamExt::map(body, whole_chunk))))
        .map(|method, path: warp::path::FullPath, query, authority, headers, peer, spare, body| Incoming {
            method,
            path: path.as_str().to_owned(),
            query,
            authority,
            headers,
            peer,
            spare,
            body,
        })
        .then(move |incoming| answer(context.clone(), incoming))
        .recover(refuse)
}

fn whole_chunk(chunk: Result<impl Buf, warp::Error>) -> Result<Bytes, warp::Error> {
    chunk.map(|mut chunk| chunk.copy_to_bytes(chunk.remaining()))
}

#[derive(Debug)]
struct NoTunnels;
impl warp::reject::Reject for NoTunnels {}

/// Handles requests that warp refuses: CONNECT, and an invalid or contradictory `Host`.
async fn refuse(rejection: Rejection) -> Result<Response, Infallible> {
    let problem = match rejection.find::<NoTunnels>() {
        Some(NoTunnels) => Problem::method_not_allowed("CONNECT", "GET, HEAD, OPTIONS, POST, PUT, PATCH, DELETE"),
        None => Problem::malformed("the `Host` header is not valid, or differs from the URL of the request"),
    };
    Ok(reply::problem(problem))
}
