//! The form of a job: shows it in its two views, with the next runs of its schedule, and saves it.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Map, Value, json};

use crate::api::jobs::{pauses, schedules};
use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::not_allowed;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::message::{job_json, json};
use crate::pages::visit::Visit;
use chrono_flow_api::views::jobs::{Next, Preview};
use chrono_flow_api::warnings::shell_of_shebang;
use chrono_flow_interface::JobChange;
use chrono_flow_model::input::fields::in_zone_of;
use chrono_flow_model::input::tree::Document;
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::text::cut;
use chrono_flow_model::{Code, ErrorCode, Job, JobId, JobSpec, Permit, Warning};
use chrono_flow_ui::pages::edit::{self, Input, JobForm, Mistake, Offers, Typed, View};
use chrono_flow_ui::{self as ui, Ahead, Clock, Draft, Wrong};

use super::job::written;
use super::offers::{links, mistake, offers, refused_targets};
use super::skips;

const VALUE_CHARS_SHOWN: usize = 120;

/// How many runs the form shows.
const RUNS_SHOWN: u32 = 5;

/// The status of the response, and the errors.
type Refusal = (StatusCode, Vec<Mistake>);

/// A form while somebody works on it.
struct Editing<'a> {
    visit: Visit<'a>,
    /// The stored job. None for a new one.
    current: Option<Job>,
    /// The revision at which the edit began.
    revision: Option<u64>,
    view: View,
    typed: Typed,
    focus: Option<String>,
    can_force: bool,
}

/// `GET /ui/new`: an empty form, or the copy of a job.
pub async fn new(context: Arc<Context>, request: Request) -> Answer {
    // The reader types times as the pages show them.
    let mut fields = Map::from_iter([("time_zone".to_owned(), Visit::of(&context, &request.headers).clock.zone_id().into())]);
    if let Some(id) = request.query.value("copy", "the number of a job")? {
        let (Job { spec, .. }, _) = lookup::load(&context, JobId(id)).await?;
        // Other readers get `***` in place of some values, and the copy would run with that.
        if !context.caller.rights.over_job(&spec.name).has(Permit::Edit) {
            return Err(Problem::forbidden(format!(
                "a copy needs the role `editor` on the job `{}`, to read all of its values",
                spec.name
            )));
        }
        fields = written(&spec)?;
        fields.insert("name".into(), format!("{}-copy", spec.name).into());
    } else if let Some(folder) = request.query.one("folder")?.filter(|folder| !folder.is_empty()) {
        fields.insert("name".into(), format!("{folder}/").into());
    }
    Editing::open(&context, &request, None, &fields)?.show(None).await
}

/// `GET /ui/jobs/{id}/edit`
pub async fn existing(context: Arc<Context>, request: Request) -> Answer {
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    let mut fields = written(&job.spec)?;
    // Without this field, saving keeps a pause that somebody makes meanwhile.
    fields.shift_remove("is_enabled");
    Editing::open(&context, &request, Some(job), &fields)?.show(None).await
}

/// `POST /ui/save`: creates a job, or replaces the job with this `id`. The buttons `show`, `add_row` and `remove_row` only change the form.
pub async fn save(context: Arc<Context>, request: Request) -> Answer {
    let current = match request.query.value("id", "the number of a job")? {
        Some(id) => Some(lookup::load(&context, JobId(id)).await?.0),
        None => None,
    };
    let (mut visit, mut typed) = (Visit::of(&context, &request.headers), Typed::of(&request.form()?.fields));
    let (view, wanted) = (view_named("view", request.query.one("view")?)?, view_named("show", typed.get("show"))?);
    if view.is_none() {
        read_times_of_release(&mut typed, &mut visit);
    }
    let (revision, focus) = (typed.text("revision").parse().ok(), typed.press_row_button());
    let mut editing = Editing { visit, current, revision, view: view.unwrap_or(View::Form), typed, focus, can_force: false };
    editing.obey_shebang();
    let refusal = match wanted {
        Some(view) => editing.switch(view).err(),
        None if editing.focus.is_some() => None,
        None => match editing.save().await {
            Ok(job) => return Ok(reply::redirect(&format!("/ui/jobs/{job}"))),
            Err(refusal) => Some(refusal),
        },
    };
    editing.show(refusal).await
}

impl<'a> Editing<'a> {
    fn open(
        context: &'a Arc<Context>,
        request: &Request,
        current: Option<Job>,
        fields: &Map<String, Value>,
    ) -> Result<Editing<'a>, Problem> {
        let view = view_named("view", request.query.one("view")?)?.unwrap_or(View::Form);
        let (visit, revision) = (Visit::of(context, &request.headers), current.as_ref().map(|job| job.revision));
        Ok(Editing { visit, current, revision, view, typed: fill(context, view, fields), focus: None, can_force: false })
    }

    /// The job in the form. For the YAML view, also its lines.
    fn read(&self) -> (Input, Option<Document>) {
        match self.view {
            View::Form => {
                let known = self.current.as_ref().and_then(|job| written(&job.spec).ok()).unwrap_or_default();
                (edit::read_job(JobSpec::schema(), &self.typed, &known), None)
            }
            View::Yaml => match edit::read_yaml(&self.typed) {
                Ok(document) => (
                    Input { fields: document.as_ref().map(|read| read.fields.clone()).unwrap_or_default(), mistakes: Vec::new() },
                    document,
                ),
                Err(mistakes) => (Input { mistakes, ..Input::default() }, None),
            },
        }
    }

    /// Fills in `shell` from a new `#!` line. An old one stays without effect, because the edit may be about another field.
    fn obey_shebang(&mut self) {
        let old = self.current.as_ref().and_then(|job| shell_of_shebang(job.spec.command.as_deref()?));
        let is_silenced = self.typed.text("ignore_warnings").contains(Code::IgnoredShebang.name());
        let is_open = self.typed.get("shell").is_some_and(|shell| shell.trim().is_empty()) && !is_silenced;
        if let Some(shell) = shell_of_shebang(self.typed.text("command")).filter(|shell| is_open && Some(shell) != old.as_ref()) {
            self.typed.set("shell", shell);
        }
    }

    /// The warnings that the job would get. A new one may lack its name and its command so far.
    async fn warnings(&self, fields: &Map<String, Value>) -> Vec<Warning> {
        let (context, mut fields) = (self.visit.context, fields.clone());
        fields.entry("name").or_insert("new".into());
        if !["exec", "http", "container"].iter().any(|name| fields.contains_key(*name)) {
            fields.entry("command").or_insert("true".into());
        }
        let Ok(spec) = job_json::parse(&fields, self.current.as_ref(), context.reading()) else { return Vec::new() };
        let now = context.now_to_show();
        let (id, created_at) = self.current.as_ref().map_or((JobId(0), now), |job| (job.id, job.created_at));
        let job = Job { id, revision: 1, created_at, updated_at: now, effective_from: now, spec };
        let change = match &self.current {
            Some(_) => JobChange::Replace { id, expected: None, spec: job.spec.clone() },
            None => JobChange::Create(job.spec.clone()),
        };
        // A draft that the caller may not save is judged only by itself, and by what the caller sees.
        let Ok(allowed) = context.engine.for_job_changes().allow(change).await else { return lookup::warnings::of_job(context, &job) };
        let dropped = pauses::of_edit(context, self.current.as_ref(), &job.spec).await;
        lookup::warnings::of_draft(context, &job, self.current.as_ref(), &allowed).into_iter().chain(dropped).collect()
    }

    /// Wrong values move to the other view too. Only input that has no place there prevents the switch.
    fn switch(&mut self, view: View) -> Result<(), Refusal> {
        if view == self.view {
            return Ok(());
        }
        let (context, (Input { fields, mut mistakes }, _)) = (self.visit.context, self.read());
        let problems = job_json::parse_all(&fields, self.current.as_ref(), context.reading()).err().unwrap_or_default();
        mistakes.extend(problems.iter().map(mistake).filter(|mistake| !edit::has_place(JobSpec::schema(), &mistake.path)));
        if !mistakes.is_empty() {
            return Err((StatusCode::UNPROCESSABLE_ENTITY, mistakes));
        }
        (self.view, self.typed) = (view, fill(context, view, &fields));
        Ok(())
    }

    async fn save(&mut self) -> Result<JobId, Refusal> {
        let (context, (Input { mut fields, mut mistakes }, _)) = (self.visit.context, self.read());
        if self.view == View::Yaml && !mistakes.is_empty() {
            return Err((StatusCode::UNPROCESSABLE_ENTITY, mistakes));
        }
        if let Some(job) = &self.current {
            fields.entry("is_enabled").or_insert(job.spec.is_enabled.into());
        }
        mistakes.extend(edit::left_empty(JobSpec::schema(), &self.typed));
        let spec = match job_json::parse_all(&fields, self.current.as_ref(), context.reading()) {
            Ok(spec) if mistakes.is_empty() => spec,
            parsed => {
                // The form knows which action is chosen, so it has the better error for a missing one.
                let is_told = |problem: &&Problem| {
                    problem.is(ErrorCode::MissingField)
                        && matches!(problem.field_named(), Some("command" | "http.url"))
                        && self.typed.get("what").is_some()
                };
                mistakes.extend(parsed.err().unwrap_or_default().iter().filter(|problem| !is_told(problem)).map(mistake));
                mistakes.extend(self.conflicts(&fields));
                return Err((StatusCode::UNPROCESSABLE_ENTITY, mistakes));
            }
        };
        let change = match &self.current {
            Some(job) => JobChange::Replace { id: job.id, expected: self.revision.or(Some(job.revision)), spec },
            None => JobChange::Create(spec),
        };
        let is_forced = self.typed.get("force").is_some();
        let changed = context
            .engine
            .for_job_changes()
            .change_or_force(change, is_forced, context.caller.requester(None))
            .await
            .map_err(Problem::from);
        let problem = match changed.and_then(|changed| changed.job.ok_or_else(Problem::no_such_job)) {
            Ok(job) => return Ok(job.id),
            Err(problem) => problem,
        };
        self.can_force = problem.is(ErrorCode::HasTimers);
        let mut mistakes = self.conflicts(&fields);
        if problem.status == StatusCode::PRECONDITION_FAILED {
            let theirs = self.changes_of_others().await;
            self.revision = problem.members.revision;
            mistakes.push(Mistake::at(
                "",
                format!("Somebody changed the job while you edited it. {theirs}Save again to replace their version."),
            ));
        } else if mistakes.is_empty() || problem.status.is_server_error() {
            mistakes.push(mistake(&problem));
        }
        Err((problem.status, mistakes))
    }

    /// A sentence for each field that has changed since the edit began. Empty if the history can't be read.
    async fn changes_of_others(&self) -> String {
        let (Some(job), Some(revision)) = (&self.current, self.revision) else { return String::new() };
        let began = lookup::version(self.visit.context, job.id, revision).await.unwrap_or_default();
        let (Some(old), Value::Object(new)) = (began.map(|spec| json!(spec)), json!(job.spec)) else { return String::new() };
        let changed = new.iter().filter(|(name, value)| *name != "is_enabled" && old[*name] != **value);
        changed.map(|(name, value)| format!("`{name}` is now {}. ", cut(&value.to_string(), VALUE_CHARS_SHOWN))).collect()
    }

    /// The refusals that the engine would give, one at a time and without their fields. They only explain a form that has failed, because
    /// this controller may be behind.
    fn conflicts(&self, fields: &Map<String, Value>) -> Vec<Mistake> {
        let Some(name) = fields.get("name").and_then(Value::as_str) else { return Vec::new() };
        let (context, current) = (self.visit.context, self.current.as_ref());
        let ticked = fields.get("notify").and_then(|notify| notify["to"].as_array()).into_iter().flatten().filter_map(Value::as_str);
        let old = current.and_then(|job| job.spec.notify.to.as_deref());
        let mut found = refused_targets(context, &Namer::Job(name.into()), &ticked.collect::<Vec<_>>(), old);
        if !context.caller.rights.over_job(name).has(Permit::Edit) {
            found.push(Mistake::at(
                "name",
                "this needs the role `editor` on the folder of the job. Begin the name with one of your folders",
            ));
        } else if context.engine.job_named(name).is_some_and(|other| current.is_none_or(|job| job.id != other.id)) {
            found.push(Mistake::at("name", format!("a job with the name `{name}` already exists")));
        }
        found
    }

    async fn show(mut self, refusal: Option<Refusal>) -> Answer {
        let (context, (input, document)) = (self.visit.context, self.read());
        let ahead = ahead(context, &input.fields, self.current.as_ref());
        let is_refused = refusal.is_some();
        let of_preview = || {
            if self.view == View::Yaml && !input.mistakes.is_empty() {
                input.mistakes.clone()
            } else {
                ahead.as_ref().err().map(mistake).into_iter().collect()
            }
        };
        let (status, mut mistakes) = refusal.unwrap_or_else(|| (StatusCode::OK, of_preview()));
        if let Some(document) = &document {
            mistakes
                .iter_mut()
                .filter(|mistake| !mistake.path.is_empty())
                .for_each(|mistake| mistake.line = Some(document.place_of(&mistake.path).line));
        }
        // A name that ends with its folder is not finished yet.
        let name = input.fields.get("name").and_then(Value::as_str).unwrap_or_default();
        let namer = Namer::Job(if name.ends_with('/') { format!("{name}job").into() } else { name.into() });
        let warnings = self.warnings(&input.fields).await;
        let ((jobs, locks), is_paused) = (links(context, name).await, self.current.as_ref().is_some_and(|job| !job.spec.is_enabled));
        let offers = Offers { jobs, locks, is_paused, can_force: self.can_force, ..offers(context, &namer).await };
        let clock = context.clock(in_zone_of(&input.fields, &context.present()).time_zone().iana_name());
        self.visit.offer_zone(clock.zone_id());
        let job = self.current.as_ref().map(|job| (job.id.0, &*job.spec.name));
        let page = JobForm {
            schema: JobSpec::schema(),
            view: self.view,
            job,
            revision: self.revision,
            typed: &self.typed,
            document: &input.fields,
            mistakes: &mistakes,
            is_refused,
            warnings: &warnings,
            offers: &offers,
            ahead: ahead.as_ref().ok().and_then(Option::as_ref),
            clock: &clock,
            focus: self.focus.as_deref(),
        };
        self.visit.answer(status, "jobs", job.map_or("New job", |(_, name)| name), &edit::job_form(&page))
    }
}

fn view_named(parameter: &str, name: Option<&str>) -> Result<Option<View>, Problem> {
    let find = |name| View::ALL.into_iter().find(|view| view.name() == name).ok_or_else(|| not_allowed(parameter, name, "`form`, `yaml`"));
    name.map(find).transpose()
}

fn fill(context: &Context, view: View, fields: &Map<String, Value>) -> Typed {
    match view {
        View::Form => edit::fill_job(JobSpec::schema(), fields, &context.present()),
        View::Yaml => edit::fill_yaml(JobSpec::schema(), fields),
    }
}

/// The form of earlier releases has its times in the zone of its page. Invalid ones stay, so that the check of the job reports them.
fn read_times_of_release(typed: &mut Typed, visit: &mut Visit) {
    if let Some(of_job) = typed.get("time_zone").filter(|zone| !zone.is_empty()) {
        visit.offer_zone(of_job);
    }
    for name in ["at", "starts_at", "ends_at"] {
        if let Ok(at) = visit.clock.read_typed(typed.text(name)) {
            typed.set(name, at.to_string());
        }
    }
}

/// `GET /ui/preview`: the next runs of a schedule, for the form of earlier releases.
pub async fn preview(context: Arc<Context>, request: Request) -> Answer {
    let mut fields = Map::new();
    for name in ["name", "schedule", "time_zone"] {
        if let Some(text) = request.query.one(name)?.filter(|text| !text.trim().is_empty()) {
            fields.insert(name.to_owned(), text.into());
        }
    }
    let ahead = ahead(&context, &fields, None);
    let draft = Draft {
        id: None,
        revision: None,
        fields: &fields,
        wrong: ahead.as_ref().err().map(wrong),
        ahead: ahead.as_ref().ok().and_then(Option::as_ref),
    };
    Visit::of(&context, &request.headers).show("jobs", "Preview", &ui::preview(&draft))
}

/// None if there is no schedule, unless a calendar decides about a single run.
fn ahead(context: &Arc<Context>, fields: &Map<String, Value>, current: Option<&Job>) -> Result<Option<Ahead>, Problem> {
    let text = |name: &str| fields.get(name).and_then(Value::as_str).map(str::to_owned);
    let with = |mut object: Map<String, Value>, names: &[&str]| {
        object.extend(names.iter().filter_map(|name| Some(((*name).to_owned(), fields.get(*name).filter(|it| !it.is_null())?.clone()))));
        object
    };
    let (days, reading) = (with(Map::new(), &["calendar", "when_closed", "business_days"]), context.reading());
    let mut told = None;
    if text("schedule").is_some() {
        let (name, read) = (text("name").unwrap_or_default(), json::read(with(days.clone(), &["schedule"]), &context.present())?);
        told = Some(schedules::of_text(context, Preview { time_zone: text("time_zone"), name, count: RUNS_SHOWN, ..read })?);
    }
    // The moves and skips of the stored job outlast the edit.
    let marked = current
        .filter(|job| told.is_some() && context.engine.for_calendars().agenda(job, None).is_some_and(|agenda| !agenda.marks().is_empty()));
    if marked.is_some() || text("at").and(text("calendar")).is_some() {
        let (mut draft, now) = (with(days, &["schedule", "at", "time_zone", "starts_at", "ends_at"]), reading.now);
        draft.extend([("name".into(), "preview".into()), ("command".into(), "true".into())]);
        if let Ok(spec) = job_json::parse_all(&draft, None, context.reading()) {
            let (id, created_at) = current.map_or((JobId(0), now), |job| (job.id, job.created_at));
            let spec = JobSpec { name: text("name").unwrap_or_default().into(), ..spec };
            let job = Job { id, revision: 1, created_at, updated_at: now, effective_from: now, spec };
            told = Some(Next::of(&job, context.engine.for_calendars().agenda(&job, None), now, now, RUNS_SHOWN as usize));
        }
    }
    let Some(told) = told else { return Ok(None) };
    Ok(Some(Ahead {
        exceptions: [skips::by_calendar(&told), marked.map_or(Vec::new(), |job| skips::requested(context, job))].concat(),
        in_words: told.in_words,
        next: told.next,
        clock_changes: told.clock_changes.into_iter().map(|change| change.in_words).collect(),
        clock: Clock::new(reading.now, &told.time_zone),
        plan: context.engine.known_plan(context.now_to_show()),
    }))
}

fn wrong(problem: &Problem) -> Wrong<'_> {
    Wrong {
        field: problem.field_named().unwrap_or_default(),
        why: &problem.detail,
        place: problem.members.column.zip(problem.members.length),
    }
}
