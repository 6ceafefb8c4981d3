//! Notes that a step has refused a hook call or a timer of a job in another folder, and tells the readers of that job.
//!
//! The note is in the ledger, so that all controllers show it. It counts until the step gets other rules or leaves the flow, and for at
//! most a day. While it counts, further refusals write to the log only once an hour.

use std::time::Duration;

use tokio::time::timeout;

use crate::state::binding;
use crate::state::parameters::Rules;
use crate::state::shared::EngineState;
use chrono_flow_interface::{FlowError, Requester};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::jobs::step_refusal::StepRefusal;
use chrono_flow_model::settings::{HOOK, STEP_REFUSAL};
use chrono_flow_model::time::{DAY_MS, HOUR_MS};
use chrono_flow_model::trouble::some_names;
use chrono_flow_model::{Code, ErrorCode, JobId, Trouble, TroubleCode, UnixMs, Warning};

const NOTED_EVERY_MS: i64 = HOUR_MS;
/// The refusal waits this long for its note. If the note is lost, the next refusal writes it.
const WRITE_WAIT: Duration = Duration::from_secs(1);
/// After a forced change, this many waiting timers are checked, the earliest of each job. The others show their failure when they run.
const TIMERS_CHECKED_MAX: usize = 100;
const ADVICE: &str = "Ask the editors of the later steps in other folders which values they allow.";

/// Where the refused values came from.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    Hook(&'a str),
    Timers,
}

pub fn key(job: JobId, source: Source) -> String {
    match source {
        Source::Hook(name) => format!("{job} {name}"),
        Source::Timers => format!("{job} "),
    }
}

fn read_key(key: &str) -> Option<(JobId, Source<'_>)> {
    let (job, hook) = key.split_once(' ')?;
    Some((JobId(job.parse().ok()?), if hook.is_empty() { Source::Timers } else { Source::Hook(hook) }))
}

impl EngineState {
    /// Does nothing if the error has another cause than a step in another folder.
    pub(crate) async fn note_step_refusal(&self, job: JobId, source: Source<'_>, error: &FlowError) {
        let Some(note) = new_note(&self.shared.current(), job, source, error, self.clock.wall()) else { return };
        let Ok(put) = self.put(STEP_REFUSAL, &key(job, source), Some(&note), &Requester::default()) else { return };
        if let Ok(Err(error)) = timeout(WRITE_WAIT, self.keep(vec![put])).await {
            log::debug!("can't note that a step has refused the values of job {job}: {error}");
        }
    }

    pub(crate) async fn note_timers_refused_by(&self, step: JobId) {
        let ledger = self.shared.ledger();
        let mut jobs = ledger.graph().with_ancestors([step]);
        jobs.retain(|job| ledger.timers().len_of(*job) > 0 && are_in_other_folders(&ledger, *job, step));
        if jobs.is_empty() {
            return;
        }
        for (job, error) in self.look_aside(ledger, move |ledger| refused_timers(ledger, &jobs)).await {
            self.note_step_refusal(job, Source::Timers, &error).await;
        }
    }
}

fn new_note(ledger: &Ledger, job: JobId, source: Source, error: &FlowError, now: UnixMs) -> Option<StepRefusal> {
    let parameter = error.parameter()?;
    let step = ledger.job_named(error.jobs.first()?)?;
    let is_noted = || current(ledger, job, source).is_some_and(|note| now.since(note.at) < NOTED_EVERY_MS);
    if !are_in_other_folders(ledger, job, step.head().id) || is_noted() {
        return None;
    }
    let parameter = (!error.is(ErrorCode::MissingField)).then(|| parameter.to_owned());
    Some(StepRefusal::new(step.head().id, &step.unpack().spec, parameter, now))
}

/// For each job, the first refusal of one of its timers by a later step.
fn refused_timers(ledger: &Ledger, jobs: &[JobId]) -> Vec<(JobId, Box<FlowError>)> {
    let mut found = Vec::new();
    for &job in jobs.iter().take(TIMERS_CHECKED_MAX) {
        let rules = Rules::of(ledger, job, true);
        let check = rules.checker();
        let timers = ledger.timers().of(job, None).take(TIMERS_CHECKED_MAX.div_ceil(jobs.len()));
        let mut errors = timers.filter_map(|timer| check(&timer.parameters).err());
        found.extend(errors.find(|error| !error.jobs.is_empty()).map(|error| (job, error)));
    }
    found
}

fn are_in_other_folders(ledger: &Ledger, job: JobId, step: JobId) -> bool {
    let folder = |id| ledger.packed_job(id).map(|job| split(job.head().name).0);
    folder(job) != folder(step)
}

/// The note, if the step would refuse the same values again.
pub fn current(ledger: &Ledger, job: JobId, source: Source) -> Option<StepRefusal> {
    let note = ledger.value(STEP_REFUSAL, &key(job, source))?;
    if let Source::Hook(name) = source
        && binding::job_of(ledger, name, &ledger.value(HOOK, name)?) != Some(job)
    {
        return None;
    }
    let is_foreign_step = are_in_other_folders(ledger, job, note.step) && ledger.later_steps(job).contains(&note.step);
    (is_foreign_step && note.is_by_rules_of(&ledger.job(note.step)?.spec)).then_some(note)
}

fn keys(ledger: &Ledger) -> impl Iterator<Item = &str> {
    ledger.settings_of(STEP_REFUSAL.name).map(|(key, _)| key)
}

pub fn are_noted(ledger: &Ledger) -> bool {
    keys(ledger).next().is_some()
}

/// The keys of the notes that are a day old.
pub fn expired(ledger: &Ledger, now: UnixMs) -> impl Iterator<Item = &str> {
    keys(ledger).filter(move |key| ledger.value(STEP_REFUSAL, key).is_none_or(|note| now.since(note.at) > DAY_MS))
}

fn refused_for(note: &StepRefusal) -> String {
    note.parameter.as_ref().map_or("for a missing parameter".to_owned(), |name| format!("for the value of `{name}`"))
}

/// The `problem` of a hook.
pub fn problem(ledger: &Ledger, job: JobId, hook: &str) -> Option<String> {
    let note = current(ledger, job, Source::Hook(hook))?;
    Some(format!("at {}, the rule of a later step in another folder refused a call, {}", note.at, refused_for(&note)))
}

/// The warning for the readers of a job.
pub fn warning(ledger: &Ledger, job: JobId) -> Option<Warning> {
    let mut sources = keys(ledger).filter_map(read_key).filter(|(own, _)| *own == job);
    let (source, note) = sources.find_map(|(_, source)| Some((source, current(ledger, job, source)?)))?;
    let what = if matches!(source, Source::Timers) { "a timer of this job" } else { "a call to a hook of this job" };
    let text = format!("At {}, the rule of a later step in another folder refused {what}, {}.", note.at, refused_for(&note));
    Some(Code::StepRefusesValues.warn(text, ADVICE))
}

pub fn trouble(ledger: &Ledger) -> Option<Trouble> {
    let refused = keys(ledger).filter_map(read_key).filter(|(job, source)| current(ledger, *job, *source).is_some());
    let mut jobs = Vec::from_iter(refused.filter_map(|(job, _)| Some(ledger.packed_job(job)?.head().name.to_owned())));
    // The keys of one job follow each other.
    jobs.dedup();
    if jobs.is_empty() {
        return None;
    }
    let lead = "a step in another folder refuses hook calls or timers of some jobs";
    let trouble = chrono_flow_model::trouble::trouble(TroubleCode::StepRefusesValues, &format!("{lead}: {}", some_names(&jobs)));
    Some(trouble.means("That work is not done, and a sender may not try again.").concerns(lead, jobs).advise(ADVICE))
}
