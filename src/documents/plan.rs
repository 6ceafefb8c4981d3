//! Compares the documents with the server, and plans the necessary changes. Pure.

use std::collections::HashSet;
use std::sync::Arc;

use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::{Map, Value};

use chrono_flow_api::views::fields::{field, fields};
use chrono_flow_api::views::summaries::JobSummary;
use chrono_flow_model::form::shorten;
use chrono_flow_model::hooks::HookInfo;
use chrono_flow_model::input::fields::{self, Relative};
use chrono_flow_model::input::times::{self, Lasts};
use chrono_flow_model::input::tree::{BODY_VALUES_MAX, Document, FilePosition};
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::text::cut;
use chrono_flow_model::{AccessRule, Code, Folder, Grant, JobId, JobSpec, Marks, Notify, Policy, Revision, UnixMs, Warning, form, limits};

use super::calendars::Calendars;
use super::changes::{Change, action_lines, calendar_lines, differences, flow_lines};
use super::fields::size;
use super::kinds::{AFTER, CALENDAR, DELETED_LINKS, HOOK, Kind, LOCK, LOCKS, NEEDS, NEWER_RULES, NOTIFY, POLICY, World, Wrong};
use super::names::{Names, There, lies_in_any_form, linked_jobs};

/// The longest name in a message. Valid names are shorter.
const NAME_CHARS_MAX: usize = 300;
/// A document of this size can't be valid, and is refused before it is copied. Below it, the error names the field that is too large.
const DOCUMENT_BYTES_MAX: usize = 4 * limits::BODY_BYTES_MAX;
const PAUSE: &str = field!(Folder, pause);
const IS_BY_HAND: &str = field!(Folder, is_paused_by_hand);
const AT: &str = field!(JobSpec, at);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    Create,
    Change,
    Delete,
}

/// An object that is created, changed or deleted.
#[derive(Clone)]
pub struct Step {
    pub action: Action,
    pub kind: &'static Kind,
    pub name: String,
    /// The position of its document. None if there is none, so that the object is deleted.
    pub place: Option<FilePosition>,
    /// The fields to send.
    pub fields: Map<String, Value>,
    /// The existing object, or null.
    pub there: Arc<Value>,
    /// The fields that change, with their old and new values.
    pub changes: Vec<Change>,
    pub runs_before: String,
    pub runs_after: String,
    /// Orders the steps with the same `turn`: the depth of a job in its flow, and a number if it must be sent alone.
    pub rank: (usize, usize),
    /// The reason for a step that no document asks for.
    pub note: Option<&'static str>,
    /// The runs for which the change of a calendar comes too late.
    pub effects: Vec<String>,
}

/// A valid document.
pub struct Accepted {
    /// Its position among all documents.
    pub index: usize,
    /// The name of its object.
    pub name: String,
    /// The warnings about how it was read. `review` finds the others.
    pub warnings: Vec<Warning>,
}

#[derive(Default)]
pub struct Changes {
    pub steps: Vec<Step>,
    /// How many objects need no change.
    pub unchanged: usize,
    /// Documents that can't be applied, with their errors.
    pub wrong: Vec<(FilePosition, String)>,
    /// The documents that are applied, or need no change.
    pub accepted: Vec<Accepted>,
    /// Jobs with `at` in the past.
    pub over: Vec<String>,
    /// Folders with an invalid document, and the [`safeguard`] that each lacks.
    pub unguarded: Vec<(String, &'static str)>,
    /// The steps of unchanged jobs that `ties::arrange` may have to save again.
    pub spare: Vec<Step>,
    /// The errors about objects that can't be pruned.
    pub undeletable: Vec<String>,
    /// The jobs that documents name in `after` or `needs`.
    linked: HashSet<String>,
    calendars_before: Calendars,
    pub calendars_after: Calendars,
}

impl Changes {
    pub fn new(documents: &[Document], there: &There, prune: &[String], world: &World) -> Changes {
        let (mut plan, mut names) = (Changes::default(), Names::of(there));
        there.iter().filter(|((key, _), _)| *key == CALENDAR).for_each(|((_, name), fields)| plan.calendars_before.add(name, fields));
        plan.calendars_after = plan.calendars_before.clone();
        plan.linked = documents.iter().flat_map(|document| linked_jobs(&document.fields)).map(|name| composed(&name)).collect();
        // Calendars come first, because the next runs of jobs go by them.
        let is_calendar = |(_, document): &(usize, &Document)| Kind::of(&document.fields).key == CALENDAR;
        let (calendars, others): (Vec<_>, Vec<_>) = documents.iter().enumerate().partition(is_calendar);
        for (index, document) in calendars.into_iter().chain(others) {
            if size(&document.fields) > DOCUMENT_BYTES_MAX {
                let why = format!("the document is too large; allowed: {} bytes and {BODY_VALUES_MAX} values", limits::BODY_BYTES_MAX);
                plan.wrong.push((document.place.clone(), why));
                continue;
            }
            let kind = Kind::of(&document.fields);
            match kind.name_in(&document.fields).and_then(|name| names.take(kind, &name, &document.place)) {
                Ok((name, there)) => {
                    let (wrong, mut warnings) = (plan.wrong.len(), Vec::new());
                    plan.add(document, kind, &name, &there, world, &mut warnings);
                    plan.accepted.extend((plan.wrong.len() == wrong).then_some(Accepted { index, name, warnings }));
                }
                Err(why) => plan.wrong.push((document.place.clone(), why)),
            }
        }
        let is_pruned = |name: &str| prune.iter().any(|folder| folder.is_empty() || lies_in_any_form(name, folder));
        for kind in [Kind::job(), Kind::of_key(LOCK), Kind::of_key(CALENDAR), Kind::of_key(HOOK)] {
            let mut left: Vec<_> = names.left(kind).filter(|(name, _)| is_pruned(name)).collect();
            // Sorted by name, so that the plan is always the same.
            left.sort_by_key(|(name, _)| *name);
            plan.steps.extend(left.into_iter().map(|(name, there)| Step::delete(kind, name, there)));
        }
        plan
    }

    /// Corrects the next runs of changed jobs by the moves and skips that the server remembers.
    pub fn heed_marks(&mut self, now: UnixMs, mut marks_of: impl FnMut(JobId, &Step) -> Option<Marks>) {
        for step in self.steps.iter_mut().filter(|step| step.action == Action::Change && step.note.is_none()) {
            if let Some(marks) = step.known_job().and_then(|(id, _)| marks_of(id, step)).filter(|marks| !marks.is_empty()) {
                step.runs_before = step.kind.runs(&step.there, &step.there, now, &self.calendars_before, &marks);
                step.runs_after = step.kind.runs(&step.named_fields().into(), &step.there, now, &self.calendars_after, &marks);
            }
        }
    }

    fn add(
        &mut self,
        document: &Document,
        kind: &'static Kind,
        name: &str,
        there: &Arc<Value>,
        world: &World,
        warnings: &mut Vec<Warning>,
    ) {
        let about = |why: &str| format!("{} `{}`: {why}", kind.noun, cut(name, NAME_CHARS_MAX));
        let mut fields = kind.fields(&document.fields);
        let read = normalize(kind, &mut fields, world).map(|found| warnings.extend(found));
        if there[IS_BY_HAND] == true && !fields.contains_key(PAUSE) {
            fields.insert(PAUSE.to_owned(), there[PAUSE].clone());
            let remedy = "To end the pause, use `chrono-flow folder resume`, or write `pause: null`.";
            warnings.push(Code::PauseKept.warn("It stays paused, because somebody has paused it by hand.", remedy));
        }
        if let Some(policy) = there.get(POLICY) {
            fields.entry(POLICY).or_insert_with(|| policy.clone());
        }
        let at = fields.get(AT).and_then(Value::as_str).and_then(|at| at.parse::<UnixMs>().ok());
        if read.is_ok() && kind.is_job() && at.is_some_and(|at| at <= world.now) {
            let has_times = [AT, AFTER, field!(JobSpec, schedule)].iter().any(|name| !there[name].is_null());
            if !has_times && self.linked.contains(&composed(name)) {
                fields.shift_remove(AT);
                let text = "Its only time has passed. Other jobs name it, so it is saved without `at`, and runs only by hand.";
                warnings.push(Code::TimePassed.warn(text, "Remove `at`, or write a coming time.").at(AT));
            } else if there.is_null() {
                let text = "It is not created, because its only time has passed.";
                warnings.push(Code::TimePassed.warn(text, "Remove its document, or write a coming time.").at(AT));
                return self.over.push(name.to_owned());
            }
        }
        let whole = match read.and_then(|()| kind.settle(name, &fields, there, world)) {
            Ok(whole) => whole,
            Err(wrong) => {
                self.unguarded.extend(safeguard(&fields, there).map(|lack| (name.to_owned(), lack)));
                return self.wrong.push((document.place_of(&wrong.path), about(&wrong.why)));
            }
        };
        if kind.key == CALENDAR {
            self.calendars_after.add(name, &whole);
        }
        // Completes the existing object in the same way, so that both can be compared.
        let current = there.as_object().map(|there| kind.fields(there));
        let before = current.map(|fields| kind.settle(name, &fields, there, world).map_err(|_| fields));
        let short = |whole: &Value| {
            let mut fields = whole.as_object().map(|whole| kind.fields(whole)).unwrap_or_default();
            shorten(&mut fields, kind.schema());
            fields
        };
        let is_new = before.is_none() && !kind.is_setting;
        let mut changes = match &before {
            _ if is_new => Vec::new(),
            Some(Ok(before)) => differences(before, &whole, kind.schema()),
            // A newer server has fields that this client can't complete.
            Some(Err(_)) => differences(&short(there).into(), &short(&whole).into(), kind.schema()),
            // Settings always exist, with their defaults.
            None => {
                let defaults = kind.settle(name, &Map::new(), &Value::Null, world);
                differences(&defaults.unwrap_or_default(), &whole, kind.schema())
            }
        };
        if kind.is_job() && !world.sees_secrets {
            // A dry run with a read-only token must not report every hidden value as a change.
            changes.retain(|change| !change.is_hidden());
        }
        // The server stores a name as the named object spells it.
        let is_name = |path: &str| [AFTER, NEEDS, LOCKS, CALENDAR].contains(&path) || (kind.key, path) == (HOOK, "job");
        let normal = |names: &Value| composed(&names.to_string());
        changes.retain(|change| !is_name(&change.path) || normal(&change.before) != normal(&change.after));
        let is_broken = kind.key == HOOK && !there[field!(HookInfo, problem)].is_null();
        let is_unchanged = changes.is_empty() && !is_new && !is_broken;
        self.unchanged += usize::from(is_unchanged);
        if is_unchanged && there[AFTER][1].is_null() && there[DELETED_LINKS][0].is_null() {
            return;
        }
        let runs = |whole: &Value, calendars| kind.runs(whole, there, world.now, calendars, &Marks::default());
        let mut fields = short(&whole);
        // The server keeps these unless the request names them.
        for name in NEWER_RULES.into_iter().filter(|name| kind.is_setting && !there[NOTIFY][name].is_null()) {
            fields.entry(NOTIFY).or_insert(Value::Null)[name] = whole[NOTIFY][name].clone();
        }
        // A request without `policy` leaves it, and needs no admin.
        if !changes.iter().any(|change| change.path.starts_with(POLICY)) {
            fields.shift_remove(POLICY);
        }
        let steps = if is_unchanged { &mut self.spare } else { &mut self.steps };
        steps.push(Step {
            action: if is_new { Action::Create } else { Action::Change },
            kind,
            name: name.to_owned(),
            place: Some(document.place.clone()),
            fields,
            there: there.clone(),
            changes,
            runs_before: before.map(|before| runs(&before.unwrap_or_else(Value::Object), &self.calendars_before)).unwrap_or_default(),
            runs_after: runs(&whole, &self.calendars_after),
            rank: (0, 0),
            note: is_broken.then_some("saved again, because it refuses calls"),
            effects: Vec::new(),
        });
    }
}

/// Converts durations, times and so on. Returns warnings about times whose meaning changes.
fn normalize(kind: &Kind, document: &mut Map<String, Value>, world: &World) -> Result<Vec<Warning>, Wrong> {
    let now = times::present(world.now, TimeZone::get(&world.time_zone).unwrap_or(TimeZone::UTC));
    let judge = |Relative { path, at, lasts }| match lasts {
        Lasts::Never => {
            Err(Wrong { why: format!("`{path}` would be another time each time you apply it. Write a date, such as `{at}`"), path })
        }
        _ => {
            Ok(Code::RelativeTime.warn(format!("`{path}` means `{at}` now, and another time on another day."), "Write the date.").at(path))
        }
    };
    fields::normalize(kind.schema(), document, &now)?.into_iter().map(judge).collect()
}

/// The first pause or policy that these fields give a folder, in the words after "could not". Its jobs must not change without it.
pub fn safeguard(fields: &Map<String, Value>, there: &Value) -> Option<&'static str> {
    let begins = |field: &str| fields.get(field).is_some_and(|new| !new.is_null()) && there[field].is_null();
    [(PAUSE, "be paused"), (POLICY, "get its policy")].into_iter().find(|(field, _)| begins(field)).map(|(_, words)| words)
}

/// The merge patch (RFC 7396) that turns one value into the other.
fn merge_patch(old: &Value, new: &Value) -> Value {
    match old.as_object().zip(new.as_object()) {
        Some((before, after)) => before.keys().chain(after.keys()).map(|name| (name, merge_patch(&old[name], &new[name]))).collect(),
        None => new.clone(),
    }
}

impl Step {
    /// Whether it can harm open runs or skips, which only the server knows.
    pub fn changes_parameters_or_times(&self) -> bool {
        let changes_parameters = self.changes.iter().any(|it| it.path.starts_with(field!(JobSpec, parameters)));
        let times = fields!(JobSpec, schedule, time_zone, at, after, business_days, calendar, when_closed, is_enabled);
        let changes_times = self.changes.iter().any(|it| times.iter().any(|field| it.path.starts_with(field)));
        self.kind.is_job() && self.action == Action::Change && (changes_parameters || changes_times)
    }

    /// The rank of a change that only prepares a deletion.
    pub const BEFORE_DELETIONS: (usize, usize) = (usize::MAX, 0);

    pub fn grants(&self) -> Vec<Grant> {
        self.fields.get(field!(AccessRule, grants)).and_then(|grants| serde_json::from_value(grants.clone()).ok()).unwrap_or_default()
    }

    fn delete(kind: &'static Kind, name: &str, there: &Arc<Value>) -> Step {
        Step {
            action: Action::Delete,
            kind,
            name: name.to_owned(),
            place: None,
            fields: Map::new(),
            there: there.clone(),
            changes: Vec::new(),
            runs_before: String::new(),
            runs_after: String::new(),
            rank: (0, 0),
            note: None,
            effects: Vec::new(),
        }
    }

    /// Steps with a lower number come first. Pauses begin before the jobs in their folders change, and end after that. Jobs are deleted
    /// after their replacements are created, and locks and calendars after their jobs.
    pub fn turn(&self) -> u8 {
        match self.action {
            _ if self.rank == Step::BEFORE_DELETIONS => 4,
            Action::Delete if self.kind.is_job() => 5,
            Action::Delete => 6,
            _ if self.changes.iter().any(|change| change.path.starts_with(PAUSE) && change.after.is_null()) => 3,
            _ if self.grants().iter().any(|grant| grant.job.is_some()) => Kind::job().turn + 1,
            _ => self.kind.turn,
        }
    }

    /// The existing job, as the plan has seen it.
    pub fn known_job(&self) -> Option<(JobId, Revision)> {
        Some((JobId(self.there[field!(JobSummary, id)].as_i64()?), self.there[field!(JobSummary, revision)].as_u64()?))
    }

    /// The merge patch for a folder whose pause does not change. It keeps a pause that somebody makes after the plan, too.
    pub fn patch_beside_pause(&self) -> Option<Value> {
        if self.kind.key != "folder" || self.changes.iter().any(|change| change.path.starts_with(PAUSE)) {
            return None;
        }
        let (schema, notify) = (form::schema_of::<Notify>(), self.fields.get(NOTIFY).unwrap_or(&Value::Null));
        let notify: Map<String, Value> = form::properties(&schema).map(|(name, _)| (name.to_owned(), notify[name].clone())).collect();
        let policy = self.fields.get(POLICY).map(|policy| (POLICY, merge_patch(&self.there[POLICY], policy)));
        Some([(NOTIFY, notify.into())].into_iter().chain(policy).collect())
    }

    /// The new policy of a folder. None if it stays.
    pub fn policy(&self) -> Option<Policy> {
        self.fields.get(POLICY).map(|policy| Policy::deserialize(policy).unwrap_or_default())
    }

    pub fn is_pruning(&self) -> bool {
        self.action == Action::Delete || self.rank == Step::BEFORE_DELETIONS
    }

    pub fn creates_job(&self) -> bool {
        self.action == Action::Create && self.kind.is_job()
    }

    /// The job that this step creates or changes.
    pub fn job(&self) -> Option<JobSpec> {
        if !self.kind.is_job() || self.action == Action::Delete {
            return None;
        }
        JobSpec::deserialize(Value::Object(self.named_fields())).ok()
    }

    /// The name, and the fields to send.
    pub fn named_fields(&self) -> Map<String, Value> {
        std::iter::once((self.kind.key.to_owned(), self.name.as_str().into())).chain(self.fields.clone()).collect()
    }

    /// The lines of this step in a plan.
    pub fn lines(&self) -> Vec<String> {
        let sign = match self.action {
            Action::Create => '+',
            Action::Change => '~',
            Action::Delete => '-',
        };
        let mut lines = vec![format!("{sign} {} {}", self.kind.noun, self.name)];
        lines.extend(self.note.map(|note| format!("    ({note})")));
        if self.action == Action::Create {
            lines.extend(Some(&self.runs_after).filter(|runs| !runs.is_empty()).map(|runs| format!("    next runs: {runs}")));
            lines.extend(self.job().iter().flat_map(|job| [flow_lines(job), action_lines(job)].concat()));
            lines.extend(if self.kind.key == CALENDAR { calendar_lines(&self.fields) } else { Vec::new() });
            return lines;
        }
        for change in &self.changes {
            lines.extend(change.lines());
        }
        lines.extend(self.effects.iter().map(|effect| format!("    {effect}")));
        if self.runs_before != self.runs_after {
            lines.push(format!("    next runs before the change: {}", self.runs_before));
            lines.push(format!("    next runs after the change: {}", self.runs_after));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fields::VALUE_BYTES;
    use chrono_flow_model::input::tree::Documents;

    fn world() -> World {
        World { now: "2026-12-18T12:00:00Z".parse().unwrap(), time_zone: "UTC".to_owned(), sees_secrets: false }
    }

    fn plan(text: &str, there: &[Value], prune: &[&str]) -> Changes {
        let mut documents = Documents::default();
        documents.add("f", text);
        let there = there.iter().map(|thing| {
            let kind =
                if thing.get("path").is_some() { Kind::of(&json!({"folder": ""}).as_object().unwrap().clone()) } else { Kind::job() };
            ((kind.key, kind.name_of(thing).to_owned()), Arc::new(thing.clone()))
        });
        Changes::new(&documents.read, &there.collect(), &prune.iter().map(|folder| (*folder).to_owned()).collect::<Vec<_>>(), &world())
    }

    fn lines(plan: &Changes) -> String {
        plan.steps.iter().flat_map(Step::lines).map(|line| line + "\n").collect()
    }

    #[test]
    fn a_change_names_its_fields_and_the_runs_before_and_after() {
        let there =
            json!({"id": 3, "name": "a", "schedule": "0 2 * * *", "time_zone": "UTC", "command": "x\ny\nz", "env": {"A": "1", "B": "2"}});
        let text = "name: a\nschedule: 0 3 * * *\ncommand: |-\n  x\n  w\n  z\nenv: {A: '1', B: '3', C: '4'}\n";
        let shown = "~ job a
    schedule: \"0 2 * * *\" -> \"0 3 * * *\"
    command:
      - y
      + w
    env.B: another value (not shown)
    env.C: a new value (not shown)
    next runs before the change: Sat 2026-12-19 02:00, Sun 2026-12-20 02:00, Mon 2026-12-21 02:00, Tue 2026-12-22 02:00, Wed 2026-12-23 02:00 (UTC)
    next runs after the change: Sat 2026-12-19 03:00, Sun 2026-12-20 03:00, Mon 2026-12-21 03:00, Tue 2026-12-22 03:00, Wed 2026-12-23 03:00 (UTC)
";
        assert_eq!(lines(&plan(text, std::slice::from_ref(&there), &[])), shown);
        let same =
            plan("name: a\nschedule: 0 2 * * *\ncommand: \"x\\ny\\nz\"\nenv: {B: '2', A: '1'}\nretry: {max_attempts: 1}", &[there], &[]);
        assert_eq!((lines(&same), same.unchanged), (String::new(), 1));
    }

    #[test]
    fn hidden_secrets_do_not_count_as_changes() {
        let there = json!({"id": 3, "name": "a", "time_zone": "UTC", "command": "x", "env": {"A": "***"}});
        assert_eq!(plan("{name: a, command: x, env: {A: '1'}}", &[there], &[]).unchanged, 1);
    }

    #[test]
    fn a_target_is_applied_before_its_users_and_its_secret_is_sent_again() {
        let text = "name: a\ncommand: x\n---\nnotifications: all\nnotify: {to: [ops]}\n---\ntarget: ops\nkind: slack\nurl: https://a\n";
        let new = plan(text, &[], &[]);
        assert_eq!(new.wrong, []);
        let turns: Vec<(&str, u8)> = new.steps.iter().map(|step| (step.kind.noun, step.turn())).collect();
        assert_eq!(turns, [("job", 2), ("notifications", 1), ("target", 0)]);
        let there =
            There::from([(("target", "ops".to_owned()), json!({"name": "ops", "kind": "slack", "url": "***", "waiting": 3}).into())]);
        let again = |text: &str| {
            let mut documents = Documents::default();
            documents.add("f", text);
            lines(&Changes::new(&documents.read, &there, &[], &world()))
        };
        assert_eq!(
            again("{target: ops, kind: slack, url: 'https://a'}"),
            "~ target ops\n    url: sent again (the stored value can't be compared)\n"
        );
        assert_eq!(again("{target: ops, kind: slack, url: '***'}"), "", "as `export` writes it");
    }

    #[test]
    fn only_jobs_in_a_pruned_folder_are_deleted() {
        let job = |name: &str| json!({"id": 1, "name": name, "time_zone": "UTC", "command": "x"});
        let there = ["a/b", "a/c", "ab", "a", "a/d/e"].map(job);
        let text = "name: a/b\ncommand: x\n---\nname: a/c\ncommand: ''\n";
        assert_eq!(lines(&plan(text, &there, &["a"])), "- job a/d/e\n");
        assert_eq!(lines(&plan(text, &there, &[""])), "- job a\n- job a/d/e\n- job ab\n");
        assert_eq!(lines(&plan(text, &there, &[])), "");
    }

    #[test]
    fn errors_name_their_line_and_do_not_block_other_documents() {
        let text =
            "name: a\ncommand: x\nretry:\n  max_attempts: none\n---\ncommand: x\n---\nname: b\ncommand: x\n---\nname: b\ncommand: y\n";
        let plan = plan(text, &[], &[]);
        let wrong: Vec<String> = plan.wrong.iter().map(|(place, why)| format!("{place}: {why}")).collect();
        assert_eq!(wrong[0], "f:4: job `a`: `retry.max_attempts`: found the text `none`; allowed: a whole number from 1 to 100");
        assert_eq!(wrong[1], "f:6 (document 2): the field `name` is missing");
        assert_eq!(wrong[2], "f:11 (document 4): the job `b` is defined twice. Its first document: f:8 (document 3)");
        assert_eq!(lines(&plan), "+ job b\n    next runs: none, because it has no schedule\n    command: x\n");
    }

    #[test]
    fn a_request_that_is_added_or_removed_is_shown_without_its_headers() {
        let http = json!({"url": "https://a.example", "headers": {"Authorization": "s3cret"}});
        let (command, request) = (json!({"name": "a", "command": "x"}), json!({"name": "a", "http": http}));
        for (there, wanted) in [(&command, &request), (&request, &command)] {
            let shown = lines(&plan(&wanted.to_string(), std::slice::from_ref(there), &[]));
            assert!(shown.contains("https://a.example") && !shown.contains("s3cret"), "{shown}");
        }
    }

    #[test]
    fn a_document_with_a_wrong_name_changes_nothing_and_says_what_to_write() {
        for (text, said) in [
            ("{notifications: billing, notify: {to: [ops]}}", "allowed: `all`. For a folder, write `folder: NAME`"),
            ("{name: [a], command: x}", "Put it in quotes"),
            ("{folder: a, jobs: [{name: b}]}", "with `name: FOLDER/NAME`"),
            ("{name: report, folder: billing, command: x}", "`name: FOLDER/NAME`"),
        ] {
            let plan = plan(text, &[], &[]);
            assert!(plan.steps.is_empty() && plan.wrong[0].1.ends_with(said), "{:?}", plan.wrong);
        }
    }

    #[test]
    fn a_new_job_shows_what_it_does_but_no_secret() {
        let text = "- {name: a, command: \"x\\ny\", env: {A: s3cret}, stdin: s3cret}\n- {name: b, exec: [x, y z]}\n\
                    - {name: 2024, http: {url: 'https://u:s3cret@a.example/x?key=s3cret', headers: {A: s3cret}}}";
        let shown = lines(&plan(text, &[], &[])).replace("    next runs: none, because it has no schedule\n", "");
        let expected = "+ job a\n    command:\n      x\n      y\n+ job b\n    exec: [\"x\",\"y z\"]\n\
                        + job 2024\n    http: GET https://***@a.example/x?key=***\n";
        assert_eq!(shown, expected);
        let there = [json!({"name": "a", "time_zone": "UTC", "http": {"url": "https://a.example?key=old"}})];
        let changed = plan("{name: a, http: {url: 'https://a.example?key=s3cret'}}", &there, &[]);
        assert_eq!(lines(&changed), "~ job a\n    http.url: another value (not shown)\n");
    }

    #[test]
    fn names_match_exactly_first_and_then_in_another_unicode_form() {
        let (nfc, nfd) = ("caf\u{e9}", "cafe\u{301}");
        let job = |folder: &str| json!({"name": format!("{folder}/a"), "time_zone": "UTC", "command": "x"});
        for (one, other) in [(nfc, nfd), (nfd, nfc)] {
            let same = plan(&job(one).to_string(), &[job(other)], &[""]);
            assert_eq!((lines(&same), same.unchanged), (String::new(), 1));
            let both = json!([job(one), job(other)]).to_string();
            for there in [&[][..], &[job(one)], &[job(other)]] {
                assert!(plan(&both, there, &[]).wrong[0].1.contains("is defined twice"));
            }
            assert_eq!(plan(&both, &[job(one), job(other)], &[""]).unchanged, 2, "an export of twins still applies");
            assert_eq!(lines(&plan(&job(one).to_string(), &[job(one), job(other)], &[one])), format!("- job {other}/a\n"));
        }
    }

    #[test]
    fn a_huge_document_is_refused_with_the_limit() {
        let plan = plan(&format!("{{\"name\": \"a\", \"x\": [1{}]}}", ",1".repeat(DOCUMENT_BYTES_MAX / VALUE_BYTES)), &[], &[]);
        assert_eq!(plan.wrong[0].1, "the document is too large; allowed: 1048576 bytes and 32768 values");
    }

    #[test]
    fn pauses_come_first_and_end_last() {
        let there = [json!({"path": "a", "jobs": 0, "pause": {"reason": null, "until": null}})];
        let text = "folder: a\n---\nfolder: b\npause: {reason: x}\n---\nname: b/c\ncommand: x\n---\nfolder: c\n---\nfolder: d\npause: {until: 2026-01-01T00:00:00Z}\n";
        let plan = plan(text, &there, &[]);
        let turns: Vec<(&str, u8)> = plan.steps.iter().map(|step| (step.name.as_str(), step.turn())).collect();
        assert_eq!((turns.as_slice(), plan.unchanged), (&[("a", 3), ("b", 1), ("b/c", 2)][..], 2));
    }

    #[test]
    fn a_one_time_job_in_the_past_is_not_created_again() {
        let plan = plan("{name: a, command: x, at: 2026-12-01T00:00:00Z}", &[], &[]);
        assert_eq!((plan.over, plan.wrong.len(), plan.steps.len()), (vec!["a".to_owned()], 0, 0));
    }
}
