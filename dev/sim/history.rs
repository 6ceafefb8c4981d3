//! The expected and the real results of the log: the revisions of jobs, and the rows that the ledger created.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Change, Command, Definition, Imported, Ledger, Reply, Written};
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{Job, JobId, JobSpec, Run, RunId, RunState, Trigger, UnixMs};

use crate::calendars::is_dated;
use crate::clocks::DAY;

#[derive(Default)]
pub struct History {
    revisions: BTreeMap<JobId, Vec<Term>>,
    imported: Vec<Imported>,
    /// The newest row of each run, with its index.
    pub rows: BTreeMap<RunId, (u64, Run)>,
    /// Runs that were given up as lost, even if their outcome changed later.
    pub lost: BTreeSet<RunId>,
    /// Runs of a clock that was forgiven, with the instant up to which they still count.
    forgiven: BTreeMap<RunId, UnixMs>,
    /// The first watermark.
    pub begun_after: Option<UnixMs>,
}

/// A revision with its first and its last instant.
struct Term {
    job: Job,
    from: UnixMs,
    to: Option<UnixMs>,
}

/// A row without its output, which may follow later, and without the fields that the ledger keeps apart.
pub fn plain(run: &Run) -> Run {
    let run = Run { flow: None, moved_from: None, backfill_id: None, parameters: BTreeMap::new(), key: None, ..run.clone() };
    Run { output_truncated: false, output_missing: None, decided_at: None, staged_at: None, image_digest: None, ..run }
}

fn job(id: JobId, revision: u64, created_at: UnixMs, from: UnixMs, definition: &Definition) -> Job {
    let spec = definition.text.read().expect("a specification");
    Job { id, revision, created_at, updated_at: from, effective_from: from, spec }
}

impl History {
    pub fn seen(&mut self, command: &Command, reply: &Reply) {
        match (command, reply) {
            (Command::Import(import), Reply::Done) => {
                self.imported.extend(import.jobs.iter().cloned());
                let Some(begin) = import.begin else { return };
                self.begun_after = Some(begin.watermark);
                for of in std::mem::take(&mut self.imported) {
                    let job = job(of.id, of.revision, of.created_at, begin.watermark, &of.definition);
                    self.revisions.insert(of.id, vec![Term { job, from: begin.watermark, to: None }]);
                }
            }
            (Command::Write(write), Reply::Written(written)) => self.written(&write.change, write.at, *written),
            _ => {}
        }
    }

    fn written(&mut self, change: &Change, at: UnixMs, written: Written) {
        let Written { job: id, revision, effective_from: from, is_changed, .. } = written;
        let terms = self.revisions.entry(id).or_default();
        // The reply to a repeated request describes an earlier change.
        if !is_changed || terms.last().is_some_and(|last| last.job.revision >= revision || last.to.is_some()) {
            return;
        }
        let created_at = terms.first().map_or(at, |first| first.job.created_at);
        if let Some(last) = terms.last_mut() {
            last.to = Some(from);
        }
        if let Change::Create(definition) | Change::Replace { definition, .. } | Change::PutByName { definition, .. } = change {
            terms.push(Term { job: job(id, revision, created_at, from, definition), from, to: None });
        }
    }

    /// The time after `from` begins anew, with the current revisions. `live` has the runs of the ledger.
    pub fn forgiven(&mut self, from: UnixMs, live: impl Iterator<Item = Run>) {
        for run in self.rows.values().map(|(_, run)| run.clone()).chain(live).filter(|run| run.scheduled_at > from) {
            self.forgiven.entry(run.id).or_insert(from);
        }
        for term in self.revisions.values_mut().flatten() {
            (term.from, term.to) = (term.from.min(from), term.to.map(|to| to.min(from)));
            term.job.effective_from = term.from;
        }
    }

    /// Notes the creation time of a job, from which `@every` counts. A forgiven clock can change it.
    pub fn created(&mut self, job: JobId, at: UnixMs) {
        self.revisions.get_mut(&job).into_iter().flatten().for_each(|term| term.job.created_at = at);
    }

    /// Whether a row stands for fires from before this ledger (PROTOCOL A5).
    pub fn is_gap(&self, run: &Run) -> bool {
        run.state == RunState::Skipped && run.trigger == Trigger::Schedule && Some(run.scheduled_at) <= self.begun_after
    }

    /// No ledger has decided the fires from `lost_after` to the first watermark. So each is in a gap.
    pub fn check_gaps(&self, ledger: &Ledger, lost_after: UnixMs) {
        let jobs = ledger.jobs_after(JobId(0)).map(|job| job.unpack());
        let is_plain = |spec: &JobSpec| spec.calendar.is_none() && spec.business_days.is_empty() && !is_dated(&spec.name);
        for job in jobs.filter(|job| job.spec.is_enabled && is_plain(&job.spec)) {
            let rows = Vec::from_iter(self.rows.values().map(|(_, run)| run).filter(|run| run.job_id == job.id));
            let fires = JobFires::of(&job).expect("a schedule that parses");
            for at in fires.between(lost_after, self.begun_after.expect("it has begun")) {
                let covering = rows.iter().filter(|run| (run.skipped_from.unwrap_or(run.scheduled_at)..=run.scheduled_at).contains(&at));
                let (gaps, repairs): (Vec<&Run>, Vec<&Run>) = covering.partition(|run| self.is_gap(run));
                let is_repaired = !repairs.is_empty() || ledger.occurrences().is_open_at(job.id, at);
                check!(OutageIsRecorded, gaps.len() == 1 || gaps.is_empty() && is_repaired, "job {} at {at} has {gaps:?}", job.id);
            }
        }
    }

    pub fn is_forgiven(&self, run: RunId) -> bool {
        self.forgiven.contains_key(&run)
    }

    pub fn row(&mut self, index: u64, row: &Run) {
        let older = self.rows.insert(row.id, (index, row.clone()));
        if row.state == RunState::Lost {
            self.lost.insert(row.id);
        }
        // The true outcome of a lost run may be reported twice before it is recorded (PROTOCOL F3). Output may follow later.
        let may_change = |older: &Run| older.state == RunState::Lost || self.has_late_part(older) && row.state == RunState::Succeeded;
        let is_allowed = older.as_ref().is_none_or(|(_, older)| may_change(older) || plain(older) == plain(row));
        check!(EndIsFinal, is_allowed, "a run that has ended leaves another row: {older:?}, then {row:?}");
    }

    /// Whether this is a failed fan-out with a lost part that has succeeded since.
    fn has_late_part(&self, whole: &Run) -> bool {
        let mut late = self.lost.iter().filter_map(|run| self.rows.get(run)).filter(|(_, run)| run.state == RunState::Succeeded);
        let is_failed_fan_out = whole.state == RunState::Failed && whole.worker_id.is_none();
        is_failed_fan_out && late.any(|(_, part)| part.job_id == whole.job_id && part.scheduled_at == whole.scheduled_at)
    }

    /// The fires of all jobs with their revisions, calculated from the revisions alone. `calendars` checks its own jobs.
    fn expected(&self) -> BTreeSet<(JobId, UnixMs)> {
        let mut expected = BTreeSet::new();
        let terms = self.revisions.values().flatten().filter(|term| !is_dated(&term.job.spec.name));
        for term in terms.filter(|term| term.job.spec.is_enabled && term.job.spec.after.is_empty()) {
            let fires = JobFires::of(&term.job).expect("a schedule that parses");
            let to = term.to.expect("every job was deleted in the end");
            expected.extend(fires.between(term.from, to).map(|at| (term.job.id, at)));
        }
        expected
    }

    fn story(&self, job: JobId, at: UnixMs) -> String {
        let terms = self.revisions[&job].iter().map(|Term { job, from, to }| {
            let (from, to) = (from.since(DAY), to.map(|to| to.since(DAY)));
            format!(
                "revision {} `{}` enabled {} from {from} to {to:?}",
                job.revision,
                job.spec.schedule.as_deref().unwrap_or_default(),
                job.spec.is_enabled
            )
        });
        let is_about = |run: &&Run| run.job_id == job && run.scheduled_at >= at && run.skipped_from.unwrap_or(run.scheduled_at) <= at;
        let rows = self.rows.values().map(|(_, run)| run).filter(is_about);
        let rows = rows.map(|run| format!("{} {:?} {:?} {:?} r{}", run.id, run.state, run.reason, run.trigger, run.job_revision));
        format!("{:#?}\n{:#?}", terms.collect::<Vec<_>>(), rows.collect::<Vec<_>>())
    }

    /// Each fire has exactly one fate, and there are no other runs, except those that an `earlier` ledger has decided. Returns the number
    /// of fires.
    pub fn check_fates(&self, earlier: &BTreeSet<RunId>) -> usize {
        let expected = self.expected();
        let mut fates: BTreeMap<(JobId, UnixMs), u32> = BTreeMap::new();
        let is_its = |run: &&Run| matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp) && !earlier.contains(&run.id);
        let scheduled = self.rows.values().map(|(_, run)| run).filter(is_its).filter(|run| !is_dated(&run.job_name) && !self.is_gap(run));
        for run in scheduled {
            if let Some(until) = self.forgiven.get(&run.id) {
                let from = run.skipped_from.filter(|from| from <= until);
                let still = from.into_iter().flat_map(|from| expected.range((run.job_id, from)..=(run.job_id, *until)));
                still.for_each(|key| *fates.entry(*key).or_default() += 1);
                continue;
            }
            let key = (run.job_id, run.scheduled_at);
            let Some(count) = run.skipped_count else {
                *fates.entry(key).or_default() += 1;
                continue;
            };
            let from = run.skipped_from.unwrap_or(run.scheduled_at);
            let covered: Vec<_> = expected.range((run.job_id, from)..=key).copied().collect();
            check!(
                OneFate,
                covered.len() as u64 == count,
                "a row for {count} fires covers {}: {run:?}\n{}",
                covered.len(),
                self.story(run.job_id, from)
            );
            covered.into_iter().for_each(|key| *fates.entry(key).or_default() += 1);
        }
        for key in &expected {
            let count = fates.get(key).copied().unwrap_or(0);
            check!(OneFate, count == 1, "job {} at {} has {count} fates\n{}", key.0, key.1.since(DAY), self.story(key.0, key.1));
        }
        if let Some((job, at)) = fates.keys().find(|key| !expected.contains(key)) {
            violated!(OneFate, "job {job} has a fate at {}, and does not fire then\n{}", at.since(DAY), self.story(*job, *at));
        }
        expected.len()
    }
}
