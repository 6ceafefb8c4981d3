//! The parameter `sort` of lists of jobs, and their cursors.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use chrono_flow_api::parameters::{CURSOR, SORT};
use chrono_flow_interface::Sorting;
use chrono_flow_model::jobs::order::{JobOrder, SortPosition};
use chrono_flow_model::{JobId, UnixMs};
use chrono_flow_store::JobFilter;

pub fn order(query: &Query) -> Result<Option<JobOrder>, Problem> {
    query.value(SORT, JobOrder::ALLOWED)
}

/// The page that the query asks for.
pub fn read(query: &Query, filter: JobFilter, now: UnixMs, limit: u32) -> Result<Sorting, Problem> {
    let order = order(query)?.unwrap_or_default();
    let first =
        Sorting { filter, among: None, is_of_flows: false, folds_steps: false, order, as_of: now, after: None, limit: limit as usize };
    let Some(text) = query.one(CURSOR)? else { return Ok(first) };
    let (as_of, after) =
        read_cursor(text, order).ok_or_else(|| not_allowed(CURSOR, text, "a cursor of this list, with the same `sort`"))?;
    Ok(Sorting { as_of, after: Some(after), ..first })
}

/// The cursor of the page after this position.
pub fn cursor(sorting: &Sorting, after: &SortPosition) -> String {
    format!("{}.{}.{}.{}.{}", sorting.order, sorting.as_of.0, after.number, after.id, URL_SAFE_NO_PAD.encode(&*after.key))
}

fn read_cursor(text: &str, order: JobOrder) -> Option<(UnixMs, SortPosition)> {
    let parts: Vec<&str> = text.strip_prefix(&format!("{order}."))?.split('.').collect();
    let [as_of, number, id, key] = parts[..] else { return None };
    let as_of = jiff::Timestamp::from_millisecond(as_of.parse().ok()?).ok()?;
    let key = String::from_utf8(URL_SAFE_NO_PAD.decode(key).ok()?).ok()?;
    Some((UnixMs(as_of.as_millisecond()), SortPosition { number: number.parse().ok()?, key: key.into(), id: JobId(id.parse().ok()?) }))
}
