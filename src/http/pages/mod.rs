//! The web UI at `/ui/`: fetches the data for the pages, and handles their forms. `crate::ui` creates the HTML.

pub(crate) mod cluster;
mod jobs;
mod preferences;
mod rights;
pub(crate) mod run;
pub(crate) mod targets;

use std::collections::HashSet;
use std::sync::{Arc, LazyLock};

use hyper::StatusCode;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, COOKIE, ETAG, HeaderMap, HeaderName, IF_NONE_MATCH, LOCATION, ORIGIN, REFERER,
    SET_COOKIE,
};
use maud::Markup;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use warp::reply::Response;

use crate::engine::api::JobChange;
use crate::model::{Job, JobId, JobSpec, Reason, Role, Run, RunState, Scope, UnixMs};
use crate::store::{JobFilter, RunFilter};
use crate::ui::{self, Clock, Draft, Frame, JobPage, JobRow, JobsPage, Overview, RunsPage, Tab};
use crate::views::jobs::{after_pause, in_words, next_fires};

use super::Context;
use super::api::jobs::{self, folders, revisions, schedules, why};
use super::api::lookup::history;
use super::api::runs::fates;
use super::cache::refreshes::Key;
use super::message::problem::Problem;
use super::message::query::{self, Query};
use super::message::request::Request;
use super::message::{job_json, reply};
use super::router::dispatch::{self, Answer};

const HOUR_MS: i64 = 3_600_000;
/// How many jobs a page shows.
const JOBS_SHOWN: u32 = 25;
const RUNS_SHOWN: u32 = 100;
/// How many runs the page of a job reads.
const RUNS_OF_WEEK: u32 = 2_000;
const TROUBLE_LOOKED_AT: u32 = 500;
const TROUBLE_SHOWN: usize = 20;
const MARKS_SHOWN: usize = 100;
const RUNNING_SHOWN: usize = 50;
const CHANGES_SHOWN: usize = 50;
const COMING_SHOWN: usize = 10;
const BAD: [RunState; 5] = [RunState::Failed, RunState::TimedOut, RunState::Skipped, RunState::Lost, RunState::Unreachable];
/// Pages load nothing from other sites, and contain no inline scripts.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";
pub const FORM: &str = "application/x-www-form-urlencoded";

static VERSION: LazyLock<String> = LazyLock::new(|| hash(&ui::ASSETS.map(|(_, text)| text).concat()));

fn hash(text: &str) -> String {
    Sha256::digest(text).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

/// `GET /`: redirects browsers to the pages.
pub async fn front(context: Arc<Context>, request: Request) -> Answer {
    if wants_page(&request.headers) { Ok(redirect("/ui/")) } else { super::api::cluster::health::index(context, request).await }
}

/// Whether a browser will show the response as a page. Not true for the requests of scripts.
pub fn wants_page(headers: &HeaderMap) -> bool {
    headers.get(ACCEPT).is_some_and(|accept| accept.to_str().is_ok_and(|accept| accept.contains("text/html")))
}

/// `GET /ui/assets/{version}/{file}`: styles and scripts. Browsers cache them, because the address contains their version. During an
/// upgrade, browsers may request another version.
pub async fn asset(_: Arc<Context>, request: Request) -> Answer {
    let nothing = || Problem::no_such_path(&request.name);
    let [version, file] = &request.path_values[..] else { return Err(nothing()) };
    let (name, text) = ui::ASSETS.iter().find(|(name, _)| name == file).ok_or_else(nothing)?;
    let content_type = match name.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let mut response = reply::bytes(StatusCode::OK, content_type, *text);
    reply::set(&mut response, CACHE_CONTROL, if *version == *VERSION { "public, max-age=31536000, immutable" } else { "no-cache" });
    Ok(response)
}

pub fn redirect(to: &str) -> Response {
    let mut response = reply::empty(StatusCode::SEE_OTHER);
    reply::set(&mut response, LOCATION, to);
    response
}

// ---- documents

/// The data of a request that all pages need.
pub struct Visit<'a> {
    context: &'a Arc<Context>,
    theme: Option<String>,
    pub clock: Clock,
    wants_zone_of_job: bool,
    known: Option<String>,
    /// The reader's role on the object of the page.
    role: Option<Role>,
}

impl<'a> Visit<'a> {
    pub fn of(context: &'a Arc<Context>, headers: &HeaderMap) -> Visit<'a> {
        let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
        let theme = text(COOKIE).into_iter().flat_map(|cookies| cookies.split(';')).find_map(|cookie| cookie.trim().strip_prefix("theme="));
        let theme = theme.filter(|theme| ["light", "dark"].contains(theme)).map(str::to_owned);
        let chosen = preferences::chosen(headers);
        let wants_zone_of_job = chosen.as_deref() == Some(preferences::OF_JOB);
        let (clock, role) = (context.clock(chosen.as_deref().filter(|_| !wants_zone_of_job)), context.caller.rights.somewhere());
        Visit { context, theme, clock, wants_zone_of_job, known: text(IF_NONE_MATCH).map(str::to_owned), role }
    }

    /// Sets the role and the time zone for a page about this job.
    fn about(mut self, job: &JobSpec) -> Visit<'a> {
        self.role = self.context.caller.rights.on_job(&job.name);
        self.offer_zone(&job.time_zone);
        self
    }

    /// Switches to the time zone of the page's job, if the reader has chosen that.
    pub fn offer_zone(&mut self, of_job: &str) {
        if self.wants_zone_of_job {
            self.clock = Clock::new(self.now(), of_job);
        }
    }

    pub fn show(&self, page: &str, title: &str, main: &Markup) -> Answer {
        self.answer(StatusCode::OK, page, title, main)
    }

    /// Shows an error as a page.
    pub fn refuse(&self, headers: &HeaderMap, problem: &Problem) -> Answer {
        if problem.status == StatusCode::UNAUTHORIZED {
            return rights::sign_in::show_form(self.context, headers, problem.status, None);
        }
        let title = if problem.status == StatusCode::NOT_FOUND { "Not found" } else { "This did not work" };
        self.answer(problem.status, "none", title, &ui::empty(title, &problem.detail))
    }

    pub fn answer(&self, status: StatusCode, page: &str, title: &str, main: &Markup) -> Answer {
        let caller = &self.context.caller;
        let who = caller.is_session.then_some(&*caller.name);
        let (theme, clock, sees_all) = (self.theme.as_deref(), &self.clock, caller.rights.everywhere().is_some());
        let frame = Frame { title, page, theme, clock, version: &VERSION, role: self.role, sees_all, who };
        let text = ui::document(&frame, main).into_string();
        let tag = format!("\"{}\"", hash(&text));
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

    fn now(&self) -> UnixMs {
        self.clock.now()
    }

    /// The newest runs. Leaves out those that a wrong clock dated ahead, because they would hide the present.
    async fn runs(&self, filter: &RunFilter, limit: u32) -> Result<Vec<Run>, Problem> {
        let filter = RunFilter { until: filter.until.or(history::horizon(&self.context.engine, self.now())), ..filter.clone() };
        Ok(history::page(&self.context.store, &self.context.engine, &filter, None, limit).await?.runs)
    }

    /// Whether a later attempt of this run has succeeded.
    async fn has_recovered(&self, run: &Run) -> Result<bool, Problem> {
        if self.job(run.job_id).is_none_or(|job| job.spec.retry.max_attempts <= run.attempt) {
            return Ok(false);
        }
        let (since, until) = (Some(run.scheduled_at), Some(run.scheduled_at + 1));
        let successes = RunFilter { job: Some(run.job_id), states: vec![RunState::Succeeded], since, until };
        Ok(self.runs(&successes, 1).await?.iter().any(|other| other.attempt > run.attempt))
    }
}

// ---- pages

/// `GET /ui/`
pub async fn overview(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("", "Overview", &context.refreshes.share(Key::of(&request), overview_main(&visit)).await?)
}

async fn overview_main(visit: &Visit<'_>) -> Result<Markup, Problem> {
    let engine = &visit.context.engine;
    let jobs = engine.jobs(&JobFilter::default(), None, 1).await?;
    let (trouble, marks) = trouble(visit).await?;
    let day = fates::last_days(visit.context, &[Scope::All]).await?.remove(0);
    let running = RunFilter { states: vec![RunState::Running], ..RunFilter::default() };
    let running = engine.live_runs(&running, None, RUNNING_SHOWN).await;
    let running_jobs: Vec<JobId> = running.iter().map(|run| run.job_id).collect();
    let usual_ms = match running_jobs.as_slice() {
        [] => Vec::new(),
        jobs => visit.context.store.usual_ms(jobs, JobId(0), RUNNING_SHOWN as u32).await.unwrap_or_default(),
    };
    let next = engine.coming(None, visit.now(), COMING_SHOWN).await?;
    let plan = engine.known_plan(visit.now());
    let page = Overview {
        has_jobs: jobs.total > 0,
        trouble: &trouble,
        running: &running,
        plan: plan.as_deref(),
        usual_ms: &usual_ms,
        day: &day,
        marks: &marks,
        unexplained: fates::unexplained(visit.context).await,
        next: &next,
        cluster: &engine.cluster(),
        workers: &engine.workers(),
    };
    Ok(ui::overview(&page, &visit.clock))
}

/// The last failure of each job that has not succeeded since, and the latest failures of all jobs.
async fn trouble(visit: &Visit<'_>) -> Result<(Vec<Run>, Vec<Run>), Problem> {
    let filter = RunFilter { states: BAD.to_vec(), since: Some(visit.now() - 24 * HOUR_MS), ..RunFilter::default() };
    let mut seen = HashSet::new();
    let is_wanted = |run: &Run| !matches!(run.reason, Some(Reason::Paused | Reason::Deleted | Reason::Superseded));
    let runs = visit.runs(&filter, TROUBLE_LOOKED_AT).await?;
    let mut marks = Vec::new();
    for run in runs.iter().take(MARKS_SHOWN) {
        if !visit.has_recovered(run).await? {
            marks.push(run.clone());
        }
    }
    let newest: Vec<Run> = runs.into_iter().filter(|run| is_wanted(run) && seen.insert(run.job_id)).collect();
    let mut trouble = Vec::new();
    // The last runs of many jobs take long to find, so this stops as soon as the page is full.
    for some in newest.chunks(TROUBLE_SHOWN) {
        let jobs: Vec<Job> = some.iter().filter_map(|run| visit.context.engine.job(run.job_id)).collect();
        let last = jobs::last_runs(visit.context, &jobs).await?.newest;
        // An open or cancelled run says nothing about its job, so earlier runs decide.
        let unclear: Vec<JobId> =
            last.values().filter(|run| !run.state.is_final() || run.state == RunState::Cancelled).map(|run| run.job_id).collect();
        let horizon = history::horizon(&visit.context.engine, visit.now()).unwrap_or(UnixMs::MAX);
        let recorded =
            if unclear.is_empty() { Vec::new() } else { visit.context.store.last_runs_before(&unclear, horizon).await.unwrap_or_default() };
        for run in some {
            let mut has_recovered = last.values().chain(&recorded).any(|other| is_recovery(other, run));
            // Few jobs need their own query: those that still fail, and those with a success that is not the last recorded run.
            if !has_recovered && unclear.contains(&run.job_id) {
                let successes =
                    RunFilter { job: Some(run.job_id), states: vec![RunState::Succeeded], since: Some(run.scheduled_at), until: None };
                has_recovered = !visit.runs(&successes, 1).await?.is_empty();
            }
            if !has_recovered && jobs.iter().any(|job| job.id == run.job_id) {
                trouble.push(run.clone());
            }
        }
        if trouble.len() >= TROUBLE_SHOWN {
            break;
        }
    }
    trouble.truncate(TROUBLE_SHOWN);
    Ok((trouble, marks))
}

fn is_recovery(run: &Run, failure: &Run) -> bool {
    run.job_id == failure.job_id && run.scheduled_at >= failure.scheduled_at && run.id != failure.id && run.state == RunState::Succeeded
}

/// `GET /ui/jobs`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("jobs", "Jobs", &context.refreshes.share(Key::of(&request), list_main(&visit, &request.query)).await?)
}

async fn list_main(visit: &Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let context = visit.context;
    let given = |name: &str| query.one(name).map(|text| text.unwrap_or_default().trim().to_owned());
    let (folder, name, label) = (given("folder")?, given("name")?, given("label")?);
    let (last, paused) = (given("last")?, given("paused")?);
    let folder = if folder.is_empty() { folder } else { folders::path(&folder, "folder")? };
    let labels = label.split(',').map(str::trim).filter(|label| !label.is_empty());
    let labels = labels
        .map(|label| label.split_once('=').map_or((label.to_owned(), None), |(name, value)| (name.to_owned(), Some(value.to_owned()))));
    let optional = |text: &String| (!text.is_empty()).then(|| text.clone());
    let filter = JobFilter {
        name: optional(&name),
        is_enabled: (!paused.is_empty()).then(|| paused == "no"),
        labels: labels.collect(),
        folder: optional(&folder),
        within: None,
    };
    let after = query.one("cursor")?.map(jobs::read_cursor).transpose()?;
    let (page, next) = jobs::list::find(context, &filter, query, after, JOBS_SHOWN).await?;
    let scopes: Vec<Scope> = page.jobs.iter().map(|job| Scope::Job(job.id)).collect();
    let mut newest = jobs::last_runs(context, &page.jobs).await?.newest;
    let mut rows = Vec::new();
    for (job, day) in page.jobs.iter().zip(fates::last_days(context, &scopes).await?) {
        let paused_by = context.engine.paused_by(&job.spec.name);
        let next = next_fires(job, after_pause(visit.now(), paused_by.as_ref()), 1).first().copied();
        let is_paused = !job.spec.is_enabled || paused_by.is_some();
        rows.push(JobRow { job, in_words: in_words(&job.spec), next, is_paused, last: newest.remove(&job.id), day });
    }
    let next = next.map(|after| query.with_cursor(&format!("j{after}")));
    let all = context.engine.folders().await?;
    Ok(ui::jobs(
        &JobsPage {
            folders: &all,
            folder: &folder,
            name: &name,
            label: &label,
            last: &last,
            paused: &paused,
            rows,
            total: page.total,
            next,
        },
        &visit.clock,
    ))
}

/// `GET /ui/jobs/{id}` and its tabs.
pub async fn job(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Runs).await
}

pub async fn definition(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Definition).await
}

pub async fn changes(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Changes).await
}

async fn job_tab(context: &Arc<Context>, request: Request, tab: Tab) -> Answer {
    let (job, _) = jobs::load(context, request.job_id()?).await?;
    let visit = Visit::of(context, &request.headers).about(&job.spec);
    visit.show("jobs", &job.spec.name, &context.refreshes.share(Key::of(&request), job_main(&visit, &job, tab)).await?)
}

async fn job_main(visit: &Visit<'_>, job: &Job, tab: Tab) -> Result<Markup, Problem> {
    let context = visit.context;
    let filter = RunFilter { job: Some(job.id), since: Some(visit.clock.day(6)), ..RunFilter::default() };
    let runs = visit.runs(&filter, if tab == Tab::Runs { RUNS_OF_WEEK } else { 10 }).await?;
    let paused_by = context.engine.paused_by(&job.spec.name);
    let next = next_fires(job, after_pause(visit.now(), paused_by.as_ref()), 4);
    let ahead = schedules::of_job(context, job, 1);
    let clock_changes = ahead.clock_changes.into_iter().map(|change| change.in_words).collect();
    let page = JobPage { job, in_words: ahead.in_words, next, clock_changes, paused_by, runs: &runs };
    Ok(match tab {
        Tab::Runs => ui::job(&page, &visit.clock),
        Tab::Definition => {
            let text = serde_json::to_string_pretty(&written(&job.spec)?).map_err(Problem::internal)?;
            ui::definition(&page, &text, &visit.clock)
        }
        Tab::Changes => ui::changes(&page, &revisions::records(context, job.id, CHANGES_SHOWN as u32).await?, &visit.clock),
    })
}

/// The fields that differ from their defaults.
fn written(spec: &JobSpec) -> Result<Map<String, Value>, Problem> {
    let (spec, default) = (serde_json::to_value(spec), serde_json::to_value(JobSpec::default()));
    let (Ok(Value::Object(mut spec)), Ok(default)) = (spec, default) else { return Err(Problem::internal("a job is not a JSON object")) };
    spec.retain(|name, value| name == "time_zone" || default.get(name.as_str()) != Some(value));
    Ok(spec)
}

/// `GET /ui/runs`
pub async fn runs(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("runs", "Runs", &context.refreshes.share(Key::of(&request), runs_main(&visit, &request.query)).await?)
}

async fn runs_main(visit: &Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let show = query.one("show")?.unwrap_or_default();
    let states = match show {
        "running" => vec![RunState::Running, RunState::Unreachable],
        "failed" => vec![RunState::Failed, RunState::TimedOut, RunState::Lost],
        "skipped" => vec![RunState::Skipped],
        "bad" => BAD.to_vec(),
        _ => Vec::new(),
    };
    let filter = RunFilter { states, ..RunFilter::default() };
    let cursor = query.one("cursor")?.map(history::read_cursor).transpose()?;
    let (page, next) = history::page_at(&visit.context.store, &visit.context.engine, &filter, cursor, RUNS_SHOWN).await?;
    let next = next.map(|next| query.with_cursor(&next.to_string()));
    Ok(ui::runs(&RunsPage { show, runs: &page.runs, next, is_from_ledger: page.is_from_ledger }, &visit.clock))
}

/// `GET /ui/why`
pub async fn ask(context: Arc<Context>, request: Request) -> Answer {
    let mut visit = Visit::of(&context, &request.headers);
    let main = ask_main(&mut visit, &request.query).await?;
    visit.show("why", "Why?", &main)
}

async fn ask_main(visit: &mut Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let engine = &visit.context.engine;
    let (typed, at) = (query.one("job")?.unwrap_or_default().trim(), query.one("at")?.unwrap_or_default().trim());
    if typed.is_empty() {
        return Ok(ui::why("", at, None, None, &visit.clock));
    }
    let by_id = typed.parse().ok().and_then(|id| engine.job(JobId(id)));
    let Some(job) = by_id.or_else(|| engine.job_named(typed)) else {
        return Ok(ui::why(typed, at, None, Some("There is no job with this name or id."), &visit.clock));
    };
    visit.offer_zone(&job.spec.time_zone);
    // Without a time, explains the latest run.
    let newest = RunFilter { job: Some(job.id), until: Some(visit.now() + 1), ..RunFilter::default() };
    let newest = if at.is_empty() { visit.runs(&newest, 1).await?.first().map(|run| run.scheduled_at) } else { None };
    let instant = if at.is_empty() {
        Ok(newest.unwrap_or(visit.now()))
    } else {
        visit.clock.read_typed(at).or_else(|error| at.replace(' ', "+").parse::<UnixMs>().map_err(|_| error))
    };
    let at = &newest.map_or(at.to_owned(), |at| at.to_string());
    let told = match instant {
        Ok(at) => why::of(visit.context, job.id, at).await?,
        Err(error) => return Ok(ui::why(typed, at, None, Some(error.as_str()), &visit.clock)),
    };
    let told = told.as_ref().map(|told| ui::Explained {
        answer: &told.answer,
        evidence: &told.evidence,
        advice: &told.advice,
        run: told.run.as_ref(),
        blocked_by: told.blocked_by.as_ref(),
    });
    Ok(ui::why(&job.spec.name, at, told.as_ref(), None, &visit.clock))
}

// ---- forms

/// `GET /ui/new`
pub async fn new(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    let mut fields = Map::new();
    if let Some(folder) = request.query.one("folder")?.filter(|folder| !folder.is_empty()) {
        fields.insert("name".into(), format!("{folder}/").into());
    }
    visit.show("jobs", "New job", &ui::edit(&Draft { id: None, revision: None, fields: &fields, wrong: None, ahead: None }))
}

/// `GET /ui/jobs/{id}/edit`
pub async fn edit(context: Arc<Context>, request: Request) -> Answer {
    let mut visit = Visit::of(&context, &request.headers);
    let (job, _) = jobs::load(&context, request.job_id()?).await?;
    visit.offer_zone(&job.spec.time_zone);
    let fields = written(&job.spec)?;
    let ahead = jobs::edit::ahead(&context, &fields).ok().flatten();
    let draft = Draft { id: Some(job.id.0), revision: Some(job.revision), fields: &fields, wrong: None, ahead: ahead.as_ref() };
    visit.show("jobs", &job.spec.name, &ui::edit(&draft))
}

/// `GET /ui/jobs/{id}/delete`
pub async fn confirm_deletion(context: Arc<Context>, request: Request) -> Answer {
    let id = jobs::load(&context, request.job_id()?).await?.0.id;
    jobs::list::ask(&Visit::of(&context, &request.headers), "delete", &[id], &format!("/ui/jobs/{id}"))
}

/// The fields of a form. Browsers send the page of the form as `Referer`. Without it, the form does not come from this UI.
pub async fn form(request: &mut Request) -> Result<Vec<(String, String)>, Problem> {
    if !request.headers.contains_key(ORIGIN) {
        return Err(Problem::new(StatusCode::FORBIDDEN, "cross_origin", "a form needs the header `Origin`"));
    }
    fields(&request.text_of_type(FORM).await?)
}

pub fn fields(body: &str) -> Result<Vec<(String, String)>, Problem> {
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        query::decode(name, true).zip(query::decode(value, true))
    };
    let pairs: Option<Vec<_>> = body.split('&').filter(|pair| !pair.is_empty()).map(pair).collect();
    pairs.ok_or_else(|| Problem::malformed("the form is not percent-encoded UTF-8"))
}

/// The page of the form.
pub fn back(request: &Request) -> String {
    let referer = request.headers.get(REFERER).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let path = referer.split_once("://").and_then(|(_, rest)| rest.find('/').map(|at| &rest[at..]));
    path.filter(|path| may_return_to(path)).unwrap_or("/ui/").to_owned()
}

/// The page of a form that may have been through a confirmation or an error.
pub fn back_of_form(request: &Request, fields: &[(String, String)]) -> String {
    let named = fields.iter().find(|(name, path)| name == ui::BACK && may_return_to(path));
    named.map_or_else(|| back(request), |(_, path)| path.clone())
}

fn may_return_to(path: &str) -> bool {
    dispatch::is_page(path) && !path.starts_with("/ui/sign-") && !path.contains(['\r', '\n'])
}

/// `POST /ui/theme`
pub async fn theme(_: Arc<Context>, mut request: Request) -> Answer {
    let pairs = form(&mut request).await?;
    let theme = pairs.iter().find(|(name, _)| name == "theme").map_or("", |(_, theme)| theme);
    let theme = ["light", "dark"].into_iter().find(|known| *known == theme).unwrap_or_default();
    let mut response = redirect(&back(&request));
    reply::set(&mut response, SET_COOKIE, &format!("theme={theme}; Path=/ui; Max-Age=31536000; SameSite=Strict; HttpOnly"));
    Ok(response)
}

/// `POST /ui/save`: creates a job, or replaces the job with this `id`.
pub async fn save(context: Arc<Context>, mut request: Request) -> Answer {
    let pairs = form(&mut request).await?;
    let id: Option<i64> = request.query.value("id", "the number of a job")?;
    let current = match id {
        Some(id) => Some(jobs::load(&context, JobId(id)).await?.0),
        None => None,
    };
    let known = current.as_ref().map(|job| written(&job.spec)).transpose()?.unwrap_or_default();
    let mut fields = ui::fields_of_form(&pairs, &known);
    let mut visit = Visit::of(&context, &request.headers);
    if let Some((_, of_job)) = pairs.iter().find(|(name, value)| name == "time_zone" && !value.is_empty()) {
        visit.offer_zone(of_job);
    }
    jobs::edit::read_times(&mut fields, &visit.clock);
    let revision = pairs.iter().find(|(name, _)| name == "revision").and_then(|(_, revision)| revision.parse().ok());
    match save_job(&context, current.as_ref(), revision, fields.clone()).await {
        Ok(job) => Ok(redirect(&format!("/ui/jobs/{job}"))),
        Err(problem) => {
            let (ahead, mut revision) = (jobs::edit::ahead(&context, &fields).ok().flatten(), revision);
            let mut wrong = jobs::edit::wrong(&problem);
            if problem.status == StatusCode::PRECONDITION_FAILED {
                wrong.why = "Somebody changed the job while you edited it. Save again to replace their version.";
                revision = context.engine.job(JobId(id.unwrap_or_default())).map(|job| job.revision);
            }
            let draft = Draft { id, revision, fields: &fields, wrong: Some(wrong), ahead: ahead.as_ref() };
            visit.answer(problem.status, "jobs", "Job", &ui::edit(&draft))
        }
    }
}

async fn save_job(
    context: &Context,
    current: Option<&Job>,
    revision: Option<u64>,
    mut fields: Map<String, Value>,
) -> Result<JobId, Problem> {
    if let Some(job) = current {
        fields.insert("is_enabled".into(), job.spec.is_enabled.into());
    }
    let spec = job_json::parse(&fields, current, context.reading())?;
    let change = match current {
        Some(job) => JobChange::Replace { id: job.id, expected: revision.or(Some(job.revision)), spec },
        None => JobChange::Create(spec),
    };
    let changed = context.engine.change(change, context.caller.requester(None)).await?;
    changed.job.map(|job| job.id).ok_or_else(Problem::no_such_job)
}
