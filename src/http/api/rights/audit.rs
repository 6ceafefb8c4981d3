//! `/audit`: all changes with their authors, newest first. Records that are not in the database yet come from the ledger.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{HeaderName, LINK};

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::not_allowed;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::CURSOR;
use chrono_flow_model::AuditRecord;

/// The newest record according to the ledger, as `LEDGER.NUMBER.HASH`. The chain of records must lead to it.
const NEWEST: HeaderName = HeaderName::from_static("x-chrono-flow-audit-newest");

/// The position of a record: its ledger and number.
pub type AuditPosition = (u64, u64);

/// `GET /audit`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let (limit, before) = (request.query.limit()?, request.query.one(CURSOR)?.map(read_cursor).transpose()?);
    let is_current = context.engine.for_cluster().catch_up().await;
    let (ledger, number, hash) = context.engine.for_rights().audit().newest;
    let page = context.engine.for_rights().audit_page(before, limit as usize).await?;
    let mut response = reply::json(StatusCode::OK, &page.records)?;
    if context.caller.may_do_all() {
        reply::set(&mut response, NEWEST, &format!("{ledger}.{number}.{hash}"));
    }
    if let Some(next) = page.next {
        let next = request.query.with_cursor(&cursor(next));
        reply::set(&mut response, LINK, &format!("</audit?{next}>; rel=\"next\""));
    }
    reply::mark(&mut response, is_current, page.is_from_ledger);
    Ok(response)
}

pub fn place(record: &AuditRecord) -> AuditPosition {
    (record.ledger, record.number)
}

pub fn cursor((ledger, number): AuditPosition) -> String {
    format!("a{ledger}.{number}")
}

pub fn read_cursor(text: &str) -> Result<AuditPosition, Problem> {
    let read = || {
        let (ledger, number) = text.strip_prefix('a')?.split_once('.')?;
        // Larger numbers don't fit into a column, so no such record exists.
        let number_of = |text: &str| text.parse::<i64>().ok().and_then(|number| u64::try_from(number).ok());
        Some((number_of(ledger)?, number_of(number)?))
    };
    read().ok_or_else(|| not_allowed(CURSOR, text, "a cursor from the `Link` header of this list"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cursor_from_a_page_is_accepted() {
        assert_eq!(read_cursor("a2.17"), Ok((2, 17)));
        for bad in ["", "a", "a1", "1.2", "a1.x", "a-1.2", "a1.99999999999999999999"] {
            assert_eq!(read_cursor(bad).unwrap_err().code, "invalid_parameter", "{bad}");
        }
    }
}
