//! The SQL of jobs and revisions.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use tokio_postgres::{Client, Row};

use crate::aside::Aside;
use crate::codec::{legible, listed, note_unreadable, reason};
use crate::position::{LOST, Position, signed, unsigned};
use crate::{ChangeRecord, JobFilter, JobPage, Recorded, Step, StoreError};
use chrono_flow_model::{JobId, JobRecord, Revision, SpecText, UnixMs};

use super::claim::Lane;
use super::connection::connect::Session;
use super::connection::error::{Fault, Outcome};
use super::connection::statement::{Values, execute};
use super::connection::text::{escape, unescape};
use super::sift::{set_aside, sift};
use super::sql::sql;

type Legible = std::result::Result<JobRecord, (JobId, String)>;

/// A change in the form of the tables.
struct ChangeRow<'a> {
    job: &'a JobRecord,
    revision: i64,
    ledger_index: i64,
    /// The fields for filters. None for a deletion.
    listed: Option<ListedRow<'a>>,
}

struct ListedRow<'a> {
    spec: &'a str,
    name: String,
    is_enabled: bool,
    labels: String,
}

impl<'a> ChangeRow<'a> {
    /// An error is permanent, and affects only this change.
    fn of(change: &'a ChangeRecord) -> std::result::Result<ChangeRow<'a>, String> {
        let number = |number| signed(number).map_err(|error| error.to_string());
        let job = &change.job;
        let listed = job.spec.as_ref().map(|spec| ListedRow::of(spec.as_str())).transpose()?;
        Ok(ChangeRow { job, revision: number(job.revision)?, ledger_index: number(change.ledger_index)?, listed })
    }
}

impl<'a> ListedRow<'a> {
    fn of(spec: &'a str) -> std::result::Result<ListedRow<'a>, String> {
        let value: Json = serde_json::from_str(spec).map_err(|error| format!("its specification is not JSON: {error}"))?;
        let listed = listed(&value);
        let labels: Vec<String> = listed.labels.iter().flat_map(|(name, value)| [label(name, None), label(name, value.as_str())]).collect();
        Ok(ListedRow { spec, name: escape(listed.name).into_owned(), is_enabled: listed.is_enabled, labels: json!(labels).to_string() })
    }
}

/// An element of the column `labels`. It is JSON, so that different labels have different texts, without NUL.
fn label(name: &str, value: Option<&str>) -> String {
    match value {
        None => json!([name]).to_string(),
        Some(value) => json!([name, value]).to_string(),
    }
}

pub(super) async fn record(session: &mut Session, step: Step, changes: &[ChangeRecord]) -> Outcome<Recorded> {
    let lane = Lane::Changes.step(session, step).await?;
    let lost_after = lane.lost_after(step)?;
    if lost_after.is_some() {
        return Ok(Recorded { aside: Vec::new(), lost_after }); // The lane stays where it was.
    }
    let aside = write(session, signed(step.ledger)?, changes, lane.has_passed(step)?).await?;
    session.commit().await?;
    Ok(Recorded { aside: aside.into_iter().map(Aside::report).collect(), lost_after })
}

pub(super) async fn rewrite(session: &mut Session, ledger: u64, at: u64, after: JobId, jobs: &[JobRecord], is_last: bool) -> Outcome<()> {
    let lane = Lane::Changes.enter(session, ledger, Some(LOST)).await?;
    let (ledger, index) = (signed(ledger)?, signed(at)?);
    if lane.up_to > index {
        return Ok(()); // The database has all of this, and more.
    }
    let changes: Vec<ChangeRecord> = jobs.iter().map(|job| ChangeRecord { ledger_index: at, job: job.clone() }).collect();
    let aside = write(session, ledger, &changes, false).await?;
    let written: Vec<i64> = jobs.iter().map(|job| job.id.0).collect();
    let last = if is_last { i64::MAX } else { written.last().copied().unwrap_or(after.0) };
    execute(session, sql!("jobs_delete_others"), &[&after.0, &last, &written, &ledger, &index]).await?;
    if is_last {
        Lane::Changes.move_on(session, at).await?;
    }
    session.commit().await?;
    aside.into_iter().for_each(|aside| drop(aside.report()));
    Ok(())
}

/// Writes changes. Sets aside those that can't be written.
async fn write(session: &Session, ledger: i64, changes: &[ChangeRecord], only_revisions: bool) -> Outcome<Vec<Aside>> {
    let mut aside = Vec::new();
    // Each revision only once, in order, because a statement can't write a row twice.
    let mut rows = BTreeMap::new();
    for change in changes {
        match ChangeRow::of(change) {
            Ok(row) => drop(rows.insert((row.job.id, row.revision), row)),
            Err(error) => aside.push(Aside::of_job(&change.job, error)),
        }
    }
    let rows: Vec<ChangeRow<'_>> = rows.into_values().collect();
    let sifted = sift(session, &rows, |rows| write_rows(session, ledger, rows, only_revisions)).await?;
    aside.extend(sifted.aside.into_iter().map(|(row, error)| Aside::of_job(row.job, error)));
    for row in &aside {
        set_aside(session, row).await?;
    }
    let newest = changes.iter().map(|change| change.job.id.0).max().unwrap_or(0);
    execute(session, sql!("meta_note_job"), &[&newest]).await?;
    Ok(aside)
}

async fn write_rows(client: &Client, ledger: i64, rows: &[ChangeRow<'_>], only_revisions: bool) -> Outcome<()> {
    let columns = Columns::of(rows.iter());
    let Columns { id, revision, created_at, updated_at, effective_from, author, spec, ledger_index, .. } = &columns;
    let values: Values<'_> = &[id, revision, created_at, updated_at, effective_from, author, spec, ledger_index, &ledger];
    execute(client, sql!("job_revisions_put"), values).await?;
    execute(client, sql!("job_revisions_replace"), &[id]).await?;
    if only_revisions {
        return Ok(());
    }
    // The last revision of a job is the current one.
    let current: BTreeMap<JobId, &ChangeRow<'_>> = rows.iter().map(|row| (row.job.id, row)).collect();
    let (kept, gone): (Vec<_>, Vec<_>) = current.into_values().partition(|row| row.listed.is_some());
    if !kept.is_empty() {
        let columns = Columns::of(kept.into_iter());
        let Columns { id, revision, created_at, updated_at, effective_from, author, spec, ledger_index, name, is_enabled, labels } =
            &columns;
        let values: Values<'_> =
            &[id, revision, created_at, updated_at, effective_from, author, spec, ledger_index, name, is_enabled, labels, &ledger];
        execute(client, sql!("jobs_put"), values).await?;
    }
    if !gone.is_empty() {
        let Columns { id, revision, ledger_index, .. } = &Columns::of(gone.into_iter());
        execute(client, sql!("jobs_delete"), &[id, revision, ledger_index, &ledger]).await?;
    }
    Ok(())
}

/// Changes as columns for `unnest`.
#[derive(Default)]
struct Columns<'a> {
    id: Vec<i64>,
    revision: Vec<i64>,
    created_at: Vec<i64>,
    updated_at: Vec<i64>,
    effective_from: Vec<i64>,
    author: Vec<Cow<'a, str>>,
    spec: Vec<Option<&'a str>>,
    ledger_index: Vec<i64>,
    name: Vec<Option<&'a str>>,
    is_enabled: Vec<Option<bool>>,
    labels: Vec<Option<&'a str>>,
}

impl<'a> Columns<'a> {
    fn of(rows: impl Iterator<Item = &'a ChangeRow<'a>>) -> Columns<'a> {
        let mut columns = Columns::default();
        for ChangeRow { job, revision, ledger_index, listed } in rows {
            columns.id.push(job.id.0);
            columns.revision.push(*revision);
            columns.created_at.push(job.created_at.0);
            columns.updated_at.push(job.updated_at.0);
            columns.effective_from.push(job.effective_from.0);
            columns.author.push(escape(&job.author));
            columns.ledger_index.push(*ledger_index);
            columns.spec.push(listed.as_ref().map(|listed| listed.spec));
            columns.name.push(listed.as_ref().map(|listed| &*listed.name));
            columns.is_enabled.push(listed.as_ref().map(|listed| listed.is_enabled));
            columns.labels.push(listed.as_ref().map(|listed| &*listed.labels));
        }
        columns
    }
}

pub(super) async fn to_import(session: &Session, after: JobId, limit: u32) -> Outcome<Vec<Legible>> {
    match import(session, after.0, i64::from(limit)).await {
        // The server can't read one of the rows, so it returned none. They are read one by one below.
        Err(Fault::Row(_) | Fault::Store(StoreError::Internal(_))) => {}
        done => return done,
    }
    let mut jobs = Vec::new();
    for row in session.alone(sql!("job_ids"), &[&after.0, &i64::from(limit)]).await? {
        let id: i64 = row.try_get(0)?;
        match import(session, id - 1, 1).await {
            Ok(one) => jobs.extend(one),
            Err(Fault::Row(why) | Fault::Store(StoreError::Internal(why))) => jobs.push(Err((JobId(id), why))),
            Err(other) => return Err(other),
        }
    }
    Ok(jobs)
}

async fn import(session: &Session, after: i64, limit: i64) -> Outcome<Vec<Legible>> {
    let rows = session.alone(sql!("job_import"), &[&after, &limit]).await?;
    rows.iter().map(|row| Ok(read(row, 0)?.and_then(legible))).collect()
}

pub(super) async fn list(session: &Session, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Outcome<JobPage> {
    let name = filter.name.as_ref().map(|name| escape(&name.to_ascii_lowercase()).into_owned());
    let wanted: Vec<String> = filter.labels.iter().map(|(name, value)| label(name, value.as_deref())).collect();
    let wanted = (!wanted.is_empty()).then_some(wanted);
    let folder = filter.folder.as_ref().map(|folder| format!("{}/", escape(folder)));
    let mut after = after.map_or(0, |after| after.0);
    let mut page: Option<JobPage> = None;
    loop {
        let room = i64::from(limit) - page.as_ref().map_or(0, |page| page.jobs.len() as i64);
        let rows = session.alone(sql!("job_list"), &[&name, &filter.is_enabled, &wanted, &after, &(room + 1), &folder]).await?;
        // A second query follows only if rows could not be read. The position comes from the first one.
        let page = match &mut page {
            Some(page) => page,
            None => page.insert(covered(rows.first())?),
        };
        let is_empty = rows.first().is_none_or(|row| matches!(row.try_get(3), Ok(None::<i64>)));
        for row in rows.iter().filter(|_| !is_empty) {
            after = row.try_get(3)?;
            match read(row, 3)?.and_then(legible) {
                Ok(_) if page.jobs.len() == limit as usize => return Ok(JobPage { has_more: true, ..std::mem::take(page) }),
                Ok(job) => page.jobs.push(job),
                Err((id, why)) => note_unreadable(id, &why),
            }
        }
        if is_empty || rows.len() as i64 <= room {
            return Ok(std::mem::take(page));
        }
    }
}

/// An empty page, with the position that each row of a list begins with.
fn covered(row: Option<&Row>) -> Outcome<JobPage> {
    let Some(row) = row else { return Err(StoreError::Internal("the lane of changes is missing".into()).into()) };
    let (ledger, up_to) = Position { ledger: row.try_get(0)?, up_to: row.try_get(1)? }.covered()?;
    Ok(JobPage { total: unsigned(row.try_get(2)?)?, ledger, up_to, ..JobPage::default() })
}

pub(super) async fn revisions(session: &Session, job: JobId, before: Option<Revision>, limit: u32) -> Outcome<Vec<JobRecord>> {
    let mut before = before.and_then(|before| signed(before).ok()).unwrap_or(i64::MAX);
    let mut revisions = Vec::new();
    loop {
        let room = i64::from(limit) - revisions.len() as i64;
        let rows = session.alone(sql!("job_revision_list"), &[&job.0, &before, &room]).await?;
        for row in &rows {
            before = row.try_get(1)?;
            match read(row, 0)? {
                Ok(revision) => revisions.push(revision),
                Err((id, why)) => note_unreadable(id, &why),
            }
        }
        if revisions.len() == limit as usize || (rows.len() as i64) < room {
            return Ok(revisions);
        }
    }
}

/// Reads a job from the columns of a row, beginning at `first`. All queries of jobs use the same order. If the row can't be read, returns
/// the reason.
pub(super) fn read(row: &Row, first: usize) -> Outcome<Legible> {
    let id = JobId(row.try_get(first)?);
    let record = || -> Outcome<JobRecord> {
        Ok(JobRecord {
            id,
            revision: unsigned(row.try_get(first + 1)?)?,
            created_at: UnixMs(row.try_get(first + 2)?),
            updated_at: UnixMs(row.try_get(first + 3)?),
            effective_from: UnixMs(row.try_get(first + 4)?),
            author: unescape(row.try_get(first + 5)?).into(),
            spec: row.try_get::<_, Option<&str>>(first + 6)?.map(SpecText::from_text),
        })
    };
    Ok(record().map_err(|fault| (id, reason(fault.into()))))
}
