//! Limits the memory of all responses together.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Body;
use tokio::time::timeout;

use crate::api::runs::output;
use crate::context::Context;
use crate::limits::budget::Share;
use crate::limits::teams::Team;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::Answer;
use crate::routes::route::Route;
use chrono_flow_api::parameters::{FOLLOW, LIMIT};
use chrono_flow_model::{ErrorCode, limits};

use super::revocation::until_revoked;

/// The maximum memory for creating a list: its rows and its text.
const LIST_BYTES: u32 = 2 * limits::PAGE_BYTES_MAX as u32;
/// How long a large response waits for memory.
const ANSWER_WAIT_MS_MAX: u64 = 10_000;
/// While it waits, clients that have not read their responses for this long are disconnected, one at a time at this interval.
const STALL_MS_MAX: u64 = 1_000;
const FREE_MEMORY_EVERY_MS: u64 = 50;

/// Creates the response when there is enough memory for it.
pub async fn answer(context: Arc<Context>, team: &Team, bytes: u32, create: impl Future<Output = Answer>) -> Answer {
    let mut share = team.answers.share();
    if !grow(&context, team, &mut share, bytes).await {
        return Err(Problem::crowded(ErrorCode::Busy, "the server is sending too many large responses"));
    }
    let mut response = until_revoked(context.clone(), create.await?);
    if let Some(bytes) = response.body().size_hint().exact() {
        share.shrink_to(bytes as usize);
    }
    // The memory is released when the response is sent.
    response.extensions_mut().insert(Arc::new(share));
    Ok(response)
}

/// Waits for memory. Disconnects clients that don't read their responses, one after the other.
async fn grow(context: &Context, team: &Team, share: &mut Share, bytes: u32) -> bool {
    let mut growing = pin!(share.grow_in_turn(bytes, Duration::from_millis(ANSWER_WAIT_MS_MAX)));
    loop {
        match timeout(Duration::from_millis(FREE_MEMORY_EVERY_MS), growing.as_mut()).await {
            Ok(is_there) => return is_there,
            Err(_) => {
                let only_of = team.answers.is_used_up_by_team().then_some(&team.name);
                context.places.free_memory(Duration::from_millis(STALL_MS_MAX), only_of);
            }
        }
    }
}

/// The memory that a response needs until it is sent, if it is large. Streams of output don't count here, because their number is limited.
pub fn bytes_held(route: &Route, query: &Query) -> u32 {
    match query.boolean(FOLLOW) {
        _ if route.has_parameter(LIMIT) || route.pattern.starts_with("/ui/") => LIST_BYTES,
        Ok(Some(true)) => 0,
        _ if route.has_parameter(FOLLOW) => output::TEXT_BYTES,
        _ => 0,
    }
}
