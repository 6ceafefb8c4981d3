//! The warnings about documents and their plan, each with its place.

use std::cell::{LazyCell, OnceCell, RefCell};
use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::calendars::Calendars;
use crate::existing::{self, There, granted_folders, lies_in_any_form};
use crate::kinds::{AFTER, CALENDAR, HOOK, Kind};
use crate::names::names;
use crate::plan::{Accepted, Action, Changes, Step};
use chrono_flow_api::policy_warnings;
use chrono_flow_api::views::fields::{field, fields};
use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_api::warnings::{self, Around, settings};
use chrono_flow_model::hooks::Hook;
use chrono_flow_model::input::tree::{Document, Documents, FilePosition};
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::text::capital;
use chrono_flow_model::{Calendar, Code, Folder, Job, JobId, JobSpec, Marks, Target, UnixMs, Warning};

const IS_ENABLED: &str = field!(JobSpec, is_enabled);

/// `recognised` has those of `import::release_2`.
pub fn all(
    documents: &Documents,
    plan: &Changes,
    there: &There,
    recognised: Vec<(FilePosition, Warning)>,
    now: UnixMs,
) -> Vec<(FilePosition, Warning)> {
    let sentence = |why: &str| format!("{}.", capital(why));
    let of_yaml = |(place, why): &(FilePosition, String)| (place.clone(), Code::OddYaml.warn(sentence(why), "Check the value."));
    let of_gap =
        |(place, why): &(FilePosition, String)| (place.clone(), Code::FileNotRead.warn(sentence(why), "With --prune, this is an error."));
    let mut all: Vec<_> = documents.warnings.iter().map(of_yaml).chain(documents.gaps.iter().map(of_gap)).collect();
    let (planned, mut pruned) = (Planned::new(plan, there, now), pruned_by_action(plan));
    let mut recognised: HashMap<String, Warning> = recognised.into_iter().map(|(place, warning)| (place.to_string(), warning)).collect();
    let mut accepted: Vec<&Accepted> = plan.accepted.iter().collect();
    accepted.sort_by_key(|it| it.index);
    for Accepted { index, name, warnings } in accepted {
        let document = &documents.read[*index];
        let (kind, mut found) = (Kind::of(&document.fields), warnings.clone());
        found.extend(planned.warnings(kind, name, document));
        found.extend(
            planned
                .step(kind, name)
                .and_then(|step| renamed(step, &mut pruned).or_else(|| resumed(step, document)).or_else(|| replaced_pause(step))),
        );
        found.iter_mut().for_each(|warning| warning.text = format!("{} `{name}`: {}", kind.noun, warning.text));
        found.extend(recognised.remove(&document.place.to_string()));
        let silenced = names(document.fields.get(field!(JobSpec, ignore_warnings)));
        let place = |warning: &Warning| warning.field.as_ref().map_or_else(|| document.place.clone(), |path| document.place_of(path));
        all.extend(found.into_iter().filter(|warning| !warning.is_among(&silenced)).map(|warning| (place(&warning), warning)));
    }
    all.extend(broken_hooks(&planned, &documents.read));
    // Few warnings are shown, and those about what this plan does to others' work must be among them.
    let urgent = [
        Code::PauseReplaced,
        Code::JobResumed,
        Code::PauseKept,
        Code::MayRunTwice,
        Code::LooksRenamed,
        Code::HookBroken,
        Code::TodayChanged,
    ];
    all.sort_by_key(|(_, warning)| !urgent.iter().any(|code| warning.is(*code)));
    all
}

/// The hooks without a document that fit their jobs only before the plan.
fn broken_hooks(planned: &Planned, documents: &[Document]) -> Vec<(FilePosition, Warning)> {
    let kind = Kind::of_key(HOOK);
    let named = existing::names(documents, kind);
    let hooks = BTreeSet::from_iter(planned.there.keys().filter(|(key, _)| *key == HOOK).map(|(_, name)| name.as_str()));
    let no_changes = Changes::default();
    let before = LazyCell::new(|| Planned::new(&no_changes, planned.there, planned.now));
    let kept = hooks.into_iter().filter(|name| planned.step(kind, name).is_none() && !named.iter().any(|other| other == name));
    let check = |name: &str| {
        let warning = planned.of_hook(name).filter(|_| before.of_hook(name).is_none())?;
        Some((FilePosition::of_file(&format!("hook `{name}`")), warning))
    };
    kept.filter_map(check).collect()
}

/// The warnings about the changed jobs under these policies. Only the server can judge a policy that the plan changes.
pub fn under_policies(steps: &[Step], policies: &[PolicyInfo]) -> Vec<(FilePosition, Warning)> {
    let changed = Vec::from_iter(steps.iter().filter(|step| step.policy().is_some()).map(|step| &step.name));
    let policies = Vec::from_iter(policies.iter().filter(|it| !changed.contains(&&it.folder)).cloned());
    let mut all = Vec::new();
    for (place, job) in steps.iter().filter(|_| !policies.is_empty()).filter_map(|step| step.place.as_ref().zip(step.job())) {
        // The server refuses a priority that the plan raises, so that needs no warning.
        let found = policy_warnings::of_job(&job, None, &policies).into_iter().filter(|it| !it.is(Code::PriorityCapped));
        all.extend(found.map(|it| (place.clone(), Warning { text: format!("job `{}`: {}", job.name, it.text), ..it })));
    }
    all
}

/// The objects as they are when the plan is done.
struct Planned<'a> {
    steps: HashMap<(&'static str, &'a str), &'a Step>,
    there: &'a There,
    calendars: &'a Calendars,
    /// The names of the jobs by their normal form.
    names: HashMap<String, &'a str>,
    /// The jobs that others name.
    named: RefCell<HashMap<String, Option<Job>>>,
    /// The children of each job, by the normal form of its name.
    children: OnceCell<HashMap<String, Vec<&'a str>>>,
    now: UnixMs,
}

impl<'a> Planned<'a> {
    fn new(plan: &'a Changes, there: &'a There, now: UnixMs) -> Planned<'a> {
        let steps: HashMap<_, _> = plan.steps.iter().map(|step| ((step.kind.key, step.name.as_str()), step)).collect();
        let all = there.keys().map(|(key, name)| (*key, name.as_str())).chain(steps.keys().copied());
        let names = all.filter(|(key, _)| *key == Kind::job().key).map(|(_, name)| (composed(name), name)).collect();
        Planned { steps, there, calendars: &plan.calendars_after, names, named: RefCell::default(), children: OnceCell::new(), now }
    }

    fn step<'s>(&'s self, kind: &Kind, name: &'s str) -> Option<&'s Step> {
        self.steps.get(&(kind.key, name)).copied()
    }

    fn read<T: for<'de> Deserialize<'de>>(&self, kind: &Kind, name: &str) -> Option<T> {
        match self.step(kind, name) {
            Some(step) if step.action != Action::Delete => T::deserialize(&step.fields).ok(),
            _ => T::deserialize(&**self.there.get(&(kind.key, name.to_owned()))?).ok(),
        }
    }

    fn read_job(&self, name: &str) -> Option<Job> {
        let (spec, now) = (JobSpec { name: name.into(), ..self.read(Kind::job(), name)? }, self.now);
        Some(Job { id: JobId(0), revision: 0, created_at: now, updated_at: now, effective_from: now, spec })
    }

    fn warnings(&self, kind: &Kind, name: &str, document: &Document) -> Vec<Warning> {
        let is_job =
            |folder: &&str| self.names.contains_key(&composed(folder)) && !self.names.keys().any(|job| lies_in_any_form(job, folder));
        match kind.key {
            "access" => granted_folders(document).filter(is_job).map(settings::grant_on_job).collect(),
            "target" => self.read::<Target>(kind, name).as_ref().and_then(settings::of_target).into_iter().collect(),
            HOOK => self.of_hook(name).into_iter().collect(),
            CALENDAR => {
                let texts = self.read::<Calendar>(kind, name).unwrap_or_default().warnings();
                texts.into_iter().map(|text| Code::CalendarEntry.warn(text, "Check its dates.")).collect()
            }
            _ if kind.is_job() => {
                let Some(job) = self.read_job(name) else { return Vec::new() };
                warnings::of_job(&job, self, self.now).into_iter().chain(self.today_changed(&job.spec)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn today_changed(&self, new: &JobSpec) -> Option<Warning> {
        let old = &*self.step(Kind::job(), &new.name)?.there;
        let created_at = UnixMs::deserialize(&old[field!(Job, created_at)]).ok()?;
        let updated_at = UnixMs::deserialize(&old[field!(Job, updated_at)]).ok()?;
        let spec = JobSpec::deserialize(old).ok()?;
        let old = Job { id: JobId(0), revision: 0, created_at, updated_at, effective_from: updated_at, spec };
        warnings::times::today_changed(&old, new, self, self.now)
    }

    fn of_hook(&self, name: &str) -> Option<Warning> {
        let hook: Hook = self.read(Kind::of_key(HOOK), name)?;
        // A job with an unknown parent may be only a stand-in.
        let first = self.job(&hook.job).filter(|job| job.spec.after.iter().all(|edge| self.job(&edge.job).is_some()))?.spec;
        let misfit = hook.check_parameters(&first, &self.later_steps(&first.name)).err()?;
        let text = format!("With these documents, it can't start `{}`: {misfit}.", first.name);
        Some(Code::HookBroken.warn(text, "Change the `parameters` of the hook or of the job.").at(field!(Hook, parameters)))
    }

    fn later_steps(&self, first: &str) -> Vec<JobSpec> {
        let children = self.children.get_or_init(|| {
            let mut children: HashMap<String, Vec<&str>> = HashMap::new();
            for name in self.names.values() {
                let after = match self.step(Kind::job(), name) {
                    Some(step) => step.fields.get(AFTER),
                    None => self.there.get(&(Kind::job().key, (*name).to_owned())).and_then(|job| job.get(AFTER)),
                };
                names(after).iter().for_each(|parent| children.entry(composed(parent)).or_default().push(name));
            }
            children
        });
        let mut found = BTreeSet::new();
        let mut next = vec![first];
        while let Some(name) = next.pop() {
            next.extend(children.get(&composed(name)).into_iter().flatten().copied().filter(|child| found.insert(*child)));
        }
        found.into_iter().filter_map(|name| Some(self.job(name)?.spec)).collect()
    }
}

impl Around for Planned<'_> {
    fn job(&self, name: &str) -> Option<Job> {
        self.named.borrow_mut().entry(composed(name)).or_insert_with_key(|name| self.read_job(self.names.get(name)?)).clone()
    }

    fn agenda(&self, job: &Job) -> Option<Agenda> {
        let calendar = job.spec.calendar.as_deref().map_or(Some(None), |name| self.calendars.get(name).map(Some))?;
        Some(Agenda::new(job, JobFires::of(job).ok()?, calendar, Marks::default()))
    }
}

fn action(job: &Map<String, Value>) -> Option<String> {
    let parts = fields!(JobSpec, command, exec, http, container).into_iter().filter_map(|name| job.get(name));
    parts.map(Value::to_string).reduce(|all, part| all + &part)
}

fn pruned_by_action(plan: &Changes) -> HashMap<String, &str> {
    let pruned = plan.steps.iter().filter(|step| step.action == Action::Delete && step.kind.is_job());
    pruned.filter_map(|step| Some((action(step.there.as_object()?)?, &*step.name))).collect()
}

/// A new job with the action of a pruned one is probably that job under a new name.
fn renamed(step: &Step, pruned: &mut HashMap<String, &str>) -> Option<Warning> {
    let old = pruned.remove(&(step.creates_job() && !pruned.is_empty()).then(|| action(&step.fields))??)?;
    let text = format!(
        "It seems to replace `{old}`. As a new job, it has no history, and its last success is reset for `needs` and \
         CHRONO_FLOW_LAST_SUCCESS_AT."
    );
    Some(Code::LooksRenamed.warn(text, "To keep them, rename the job before you apply: chrono-flow job edit JOB --name NAME"))
}

fn replaced_pause(step: &Step) -> Option<Warning> {
    let is_replaced = step.there[field!(Folder, is_paused_by_hand)] == true && step.patch_beside_pause().is_none();
    let text = "Somebody has paused it by hand, and the `pause` of this document takes the place of that pause.";
    is_replaced.then(|| Code::PauseReplaced.warn(text, "To keep it, remove `pause` from the document.").at(field!(Folder, pause)))
}

fn resumed(step: &Step, document: &Document) -> Option<Warning> {
    let remedy = "To keep it paused, write `is_enabled: false`. A pause of its folder outlasts `apply`, too.";
    let is_resumed = step.there[IS_ENABLED] == false && !document.fields.contains_key(IS_ENABLED);
    is_resumed.then(|| Code::JobResumed.warn("It is paused, and this plan resumes it.", remedy))
}
