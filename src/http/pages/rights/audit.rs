//! `/ui/audit`: the changes with their authors. The database has no index for the filters, so a page searches a limited number of records.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::rights::audit::{self, AuditPosition};
use crate::auth::guard;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query;
use crate::message::reply::Answer;
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::text::alike::folded;
use chrono_flow_model::{AuditRecord, UnixMs};
use chrono_flow_ui::Clock;
use chrono_flow_ui::pages::audit::{AuditPage, Filters, page};

pub const PARAMETERS: &[&str] = &["who", "action", "object", "since", "until", "cursor"];
/// The most records that a page shows, searches, and reads at once.
const SHOWN: usize = 100;
const SEARCHED_MAX: usize = 20_000;
const BATCH: usize = 1_000;

/// `GET /ui/audit`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (visit, query) = (Visit::of(&context, &request.headers), &request.query);
    let text = |name| query.one(name).map(|text| text.unwrap_or_default().trim());
    let filters =
        Filters { who: text("who")?, action: text("action")?, object: text("object")?, since: text("since")?, until: text("until")? };
    let show = |status, shown: &AuditPage| visit.answer(status, "audit", "Audit", &page(shown, &visit.clock));
    let wanted = match Wanted::read(filters, &visit.clock) {
        Ok(wanted) => wanted,
        Err(wrong) => return show(StatusCode::BAD_REQUEST, &AuditPage { filters, wrong: Some(&wrong), ..AuditPage::default() }),
    };
    let before = Some(text("cursor")?).filter(|cursor| !cursor.is_empty()).map(audit::read_cursor).transpose()?;
    let found = search(&context, &wanted, before).await?;
    let (newest, older) = (before.map(|_| query.with_cursor("")), found.next.map(|next| query.with_cursor(&audit::cursor(next))));
    let shown = AuditPage {
        records: &found.records,
        is_from_ledger: found.is_from_ledger,
        filters,
        wrong: None,
        searched: found.oldest.map(|oldest| (found.searched, oldest)),
        newest: newest.as_deref(),
        older: older.as_deref(),
    };
    show(StatusCode::OK, &shown)
}

struct Wanted<'a> {
    /// These two are folded.
    who: String,
    object: String,
    action: &'a str,
    since: Option<UnixMs>,
    until: Option<UnixMs>,
}

impl<'a> Wanted<'a> {
    fn read(filters: Filters<'a>, clock: &Clock) -> Result<Wanted<'a>, String> {
        let instant = |text: &str| (!text.is_empty()).then(|| query::instant(text, &clock.present())).transpose();
        let (since, until) = (instant(filters.since)?, instant(filters.until)?);
        if since.zip(until).is_some_and(|(since, until)| since >= until) {
            return Err(format!("`{}` is not earlier than `{}`, so no change can match.", filters.since, filters.until));
        }
        Ok(Wanted { who: folded(filters.who), object: folded(filters.object), action: filters.action, since, until })
    }

    fn is_too_old(&self, record: &AuditRecord) -> bool {
        self.since.is_some_and(|since| record.at < since)
    }

    fn matches(&self, record: &AuditRecord) -> bool {
        let has = |text: &str, part: &str| part.is_empty() || folded(text).contains(part);
        !self.is_too_old(record)
            && self.until.is_none_or(|until| record.at < until)
            && (self.action.is_empty() || *record.action == *self.action)
            && has(&record.actor, &self.who)
            && has(&record.object, &self.object)
    }
}

#[derive(Default)]
struct Found {
    records: Vec<AuditRecord>,
    searched: usize,
    /// The time of the last record that was searched.
    oldest: Option<UnixMs>,
    /// The next page begins before this record.
    next: Option<AuditPosition>,
    is_from_ledger: bool,
}

async fn search(context: &Context, wanted: &Wanted<'_>, mut before: Option<AuditPosition>) -> Result<Found, Problem> {
    let mut found = Found::default();
    // Without filters, the first read is enough.
    let mut limit = SHOWN + 1;
    loop {
        let guard::AuditPage { records, next, is_from_ledger } = context.engine.for_rights().audit_page(before, limit).await?;
        found.is_from_ledger |= is_from_ledger;
        // Clocks differ, so one record that is too old does not prove that the next ones are.
        let is_last = next.is_none() || !records.is_empty() && records.iter().all(|record| wanted.is_too_old(record));
        let has_stopped_early = records.len() < limit;
        for record in records {
            let is_match = wanted.matches(&record);
            if is_match && found.records.len() == SHOWN || found.searched == SEARCHED_MAX {
                return Ok(Found { next: before, ..found });
            }
            (before, found.searched) = (Some(audit::place(&record)), found.searched + 1);
            // A record that can't be read has no time.
            if !record.action.is_empty() {
                found.oldest = Some(record.at);
            }
            found.records.extend(is_match.then_some(record));
        }
        if is_last || is_from_ledger || has_stopped_early {
            return Ok(Found { next: next.filter(|_| !is_last), ..found });
        }
        limit = BATCH;
    }
}
