//! What all handlers of pages share: the reader, the document around a page, and the reads for its charts and lists.

use std::cmp::Reverse;
use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, ETAG, HeaderMap, HeaderName, IF_NONE_MATCH};
use maud::Markup;

use crate::api::lookup::history;
use crate::cache::refreshes::Key;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_model::{Job, JobId, JobSpec, Permit, Permits, Run, Scope, UnixMs};
use chrono_flow_store::{RunCursor, RunFilter, StoreError};
use chrono_flow_ui::{self as ui, Clock, Day, Frame, SignIn, last_day};

use super::assets::{VERSION, hash};
use super::preferences::{self, ZONE_OF_JOB};

/// Pages load nothing from other sites, and contain no inline scripts.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";

/// To get past the parts of fan-outs, a list reads this many more pages of this size, and this many runs of the ledger.
const PAGES_MAX: usize = 40;
const PAGE_ROWS: u32 = 100;
const LIVE_RUNS_MAX: usize = 30_000;

/// The data of a request that all pages need.
pub struct Visit<'a> {
    pub context: &'a Arc<Context>,
    theme: Option<&'static str>,
    /// The reader's choice in the menu of time zones.
    zone_choice: String,
    pub clock: Clock,
    /// The tag of the page that the browser already has.
    known: Option<String>,
    /// The reader's permits on the object of the page.
    may: Permits,
}

impl<'a> Visit<'a> {
    pub fn of(context: &'a Arc<Context>, headers: &HeaderMap) -> Visit<'a> {
        let (theme, zone_choice) = (preferences::theme(headers), preferences::zone_choice(headers));
        let clock = context.clock(preferences::zone(headers, &zone_choice).as_deref());
        // A proxy that compresses a page makes its tag weak.
        let known = headers.get(IF_NONE_MATCH).and_then(|tag| tag.to_str().ok()).map(|tag| tag.trim_start_matches("W/").to_owned());
        Visit { context, theme, zone_choice, clock, known, may: context.caller.rights.over_any() }
    }

    /// The key under which this page is shared with other tabs. None if the request needs new content.
    pub fn refresh_key(&self, request: &Request) -> Option<Key> {
        Key::of(request, &self.context.caller.rights, Some(self.clock.zone_id()))
    }

    /// Sets the permits and the time zone for a page about this job.
    pub fn about(mut self, job: &JobSpec) -> Visit<'a> {
        self.offer_zone(&job.time_zone);
        self.may = self.context.caller.rights.over_job(&job.name);
        self
    }

    /// Sets the permits for a page about the lock or the calendar with this name.
    pub fn on(mut self, name: &str) -> Visit<'a> {
        self.may = self.context.caller.rights.over_name(name);
        self
    }

    /// Switches to the time zone of the page's job, if the reader has chosen that.
    pub fn offer_zone(&mut self, of_job: &str) {
        if self.zone_choice == ZONE_OF_JOB {
            self.clock = Clock::new(self.now(), of_job);
        }
    }

    pub fn show(&self, page: &str, title: &str, main: &Markup) -> Answer {
        self.answer(StatusCode::OK, page, title, main)
    }

    /// Shows an error as a page.
    pub fn refuse(&self, problem: &Problem) -> Answer {
        if problem.status == StatusCode::UNAUTHORIZED {
            return self.ask_to_sign_in(problem.status, None);
        }
        let title = if problem.status == StatusCode::NOT_FOUND { "Not found" } else { "This did not work" };
        self.answer(problem.status, "none", title, &ui::empty(title, &problem.detail))
    }

    /// Shows the page to sign in. `wrong` is the reason why the last attempt failed.
    pub fn ask_to_sign_in(&self, status: StatusCode, wrong: Option<&str>) -> Answer {
        let providers = &self.context.providers;
        let page = SignIn { wrong, provider: providers.name(), is_away: providers.is_away() };
        self.answer(status, "none", "Sign in", &ui::sign_in(&page))
    }

    pub fn answer(&self, status: StatusCode, page: &str, title: &str, main: &Markup) -> Answer {
        let caller = &self.context.caller;
        let who = caller.is_session.then_some(&*caller.name);
        let (theme, clock, sees_all) = (self.theme, &self.clock, caller.rights.over_all().has(Permit::Inspect));
        let (zone_choice, hold) = (&self.zone_choice, self.context.engine.for_cluster().hold());
        let frame = Frame {
            title,
            page,
            theme,
            clock,
            version: &VERSION,
            role: self.may.roles().max(),
            may: self.may,
            may_somewhere: caller.rights.over_any(),
            sees_all,
            who,
            zone_choice,
            hold,
        };
        let text = ui::document(&frame, main).into_string();
        // The router adds the prefix to the links later.
        let tag = format!("\"{}\"", hash(&(hash(&text) + &self.context.site.prefix)));
        let is_known = status == StatusCode::OK && self.known.as_ref() == Some(&tag);
        let mut response = match is_known {
            true => reply::empty(StatusCode::NOT_MODIFIED),
            false => reply::bytes(status, "text/html; charset=utf-8", text),
        };
        reply::set(&mut response, ETAG, &tag);
        reply::set(&mut response, CACHE_CONTROL, "private, no-cache");
        reply::set(&mut response, CONTENT_SECURITY_POLICY, POLICY);
        reply::set(&mut response, HeaderName::from_static("referrer-policy"), "same-origin");
        Ok(response)
    }

    pub fn job(&self, id: JobId) -> Option<Job> {
        self.context.engine.job(id)
    }

    pub fn now(&self) -> UnixMs {
        self.clock.now()
    }

    /// The newest runs. Leaves out parts of fan-outs, and runs that a wrong clock dated ahead, because they would hide the others.
    pub async fn runs(&self, filter: &RunFilter, limit: u32) -> Result<Vec<Run>, Problem> {
        Ok(self.whole_runs(filter, limit).await?.0)
    }

    /// Like `runs`, and says whether there may be older ones.
    pub async fn whole_runs(&self, filter: &RunFilter, limit: u32) -> Result<(Vec<Run>, bool), Problem> {
        let Context { store, engine, .. } = &**self.context;
        let mut filter = RunFilter { until: filter.until.or(history::horizon(engine, self.now())), ..filter.clone() };
        let mut page = history::page(store, engine, &filter, None, limit).await?;
        if !page.runs.iter().any(Run::is_part) {
            return Ok((page.runs, page.next.is_some()));
        }
        let mut runs = engine.live_runs(&filter, None, LIVE_RUNS_MAX).await;
        runs.retain(|run| !run.is_part());
        let live = runs.len();
        for left in (0..=PAGES_MAX).rev() {
            runs.extend(page.runs.iter().filter(|run| !run.is_part()).cloned());
            let Some(next) = page.next.filter(|_| left > 0 && runs.len() - live < limit as usize && !page.is_from_ledger) else { break };
            let mut after = Some(next);
            // One large fan-out fills the page. An index finds its own run, so the other parts are not read.
            let is_filled = page.runs.iter().filter(|run| run.scheduled_at == next.scheduled_at).count() >= PAGE_ROWS as usize;
            if let Some(job) = filter.job.filter(|_| is_filled) {
                let whole = store.last_runs_before(&[job], next.scheduled_at + 1).await?.into_iter();
                let has_state = |run: &Run| filter.states.is_empty() || filter.states.contains(&run.state);
                runs.extend(whole.filter(|run| run.scheduled_at == next.scheduled_at && has_state(run)));
                (filter.until, after) = (Some(next.scheduled_at), None);
            }
            page = history::page(store, engine, &filter, after, PAGE_ROWS).await?;
        }
        runs.sort_by_key(|run| Reverse(RunCursor::of(run)));
        runs.dedup_by_key(|run| run.id);
        let has_more = page.next.is_some() || runs.len() > limit as usize;
        runs.truncate(limit as usize);
        Ok((runs, has_more))
    }

    /// The last 24 hours of each scope. Empty while the database is down.
    pub async fn last_days(&self, scopes: &[Scope]) -> Result<Vec<Day>, Problem> {
        let (from, _) = last_day(self.context.now_to_show());
        Ok(self.known_last_days(scopes).await?.unwrap_or_else(|| scopes.iter().map(|_| Day { from, steps: Vec::new() }).collect()))
    }

    /// Like `last_days`, but None while the database is unavailable.
    pub async fn known_last_days(&self, scopes: &[Scope]) -> Result<Option<Vec<Day>>, Problem> {
        let (first, end) = last_day(self.context.now_to_show());
        let rows = match self.context.store.fates(scopes, first, end).await {
            Err(StoreError::Unavailable(_)) => return Ok(None),
            rows => rows?,
        };
        let mut days: Vec<Day> = scopes.iter().map(|_| Day { from: first, steps: Vec::new() }).collect();
        for (place, step, fates) in rows {
            days[place].steps.push((step, fates.after_retries()));
        }
        Ok(Some(days))
    }
}
