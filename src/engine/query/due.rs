//! Calculates which scheduled runs were due, from the revisions of the jobs. It does not read the decisions, so the two can be compared.
//! Only a fire that a calendar has moved is taken from the ledger: it is due at its new instant. Pure.

use std::collections::HashMap;
use std::sync::Arc;

use crate::fires::CACHED_MAX;
use crate::fires::queue::JobQueue;
use chrono_flow_ledger::{Jobs, Ledger, PackedJob};
use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::schedule::{Agenda, Entry, JobFires, ScheduleCache};
use chrono_flow_model::{Job, JobId, JobRecord, Move, PastRevision, Run, Scope, Trigger, UnixMs, WhenClosed};

/// Over how many five-minute steps one row of skipped runs can spread: about a year.
const STEPS_MAX: i32 = 100_000;

/// The number of runs due in (`from`, `to`], by scope and five-minute step. `past` has the revisions that were in force during this time
/// and are replaced by now. Those that the ledger still has are ignored.
pub fn count(ledger: &Ledger, past: &[PastRevision], from: UnixMs, to: UnixMs) -> Vec<(Scope, i32, u64)> {
    count_among(ledger, ledger.jobs_after(JobId(i64::MIN)), past, landed(ledger, from, to), from, to)
}

/// The share of these revisions in `count`.
pub fn count_past(ledger: &Ledger, past: &[PastRevision], from: UnixMs, to: UnixMs) -> Vec<(Scope, i32, u64)> {
    count_among(ledger, std::iter::empty(), past, Vec::new(), from, to)
}

fn landed(ledger: &Ledger, from: UnixMs, to: UnixMs) -> Vec<Arc<Move>> {
    ledger.moves().filter(|it| from < it.to && it.to <= to).cloned().collect()
}

/// Spares `count` the jobs without a fire. It shares nothing with the `NextFires` of the decisions.
#[derive(Default)]
pub struct DueIndex {
    of: Jobs,
    /// The first fire of each job after `after`.
    next: JobQueue,
    after: Option<UnixMs>,
}

impl DueIndex {
    /// The share of the current revisions in `count`.
    pub fn count(&mut self, ledger: &Ledger, from: UnixMs, to: UnixMs) -> Vec<(Scope, i32, u64)> {
        if self.after > Some(from) {
            *self = DueIndex::default();
        }
        let mut cache = ScheduleCache::new(CACHED_MAX);
        let mut next = |id| {
            let job = ledger.job(id).filter(|job| job.spec.is_enabled)?;
            // A later or earlier fire may move here.
            if job.spec.when_closed == WhenClosed::Skip { JobFires::with(&job, &mut cache).ok()?.next_after(from) } else { Some(from) }
        };
        self.next.renew_up_to(from, &mut next);
        ledger.changed_since(&self.of).for_each(|id| self.next.set(id, next(id)));
        (self.of, self.after) = (ledger.all_jobs().clone(), Some(from));
        count_among(
            ledger,
            self.next.by_id(to, JobId(i64::MIN)).filter_map(|id| ledger.packed_job(id)),
            &[],
            landed(ledger, from, to),
            from,
            to,
        )
    }

    /// Whether no job has changed since the last count, and none has a fire from its beginning up to `to`.
    pub fn is_quiet(&self, ledger: &Ledger, to: UnixMs) -> bool {
        self.after.is_some() && self.of.ptr_eq(ledger.all_jobs()) && self.next.earliest().is_none_or(|next| next > to)
    }
}

fn count_among<'a>(
    ledger: &Ledger,
    jobs: impl Iterator<Item = &'a PackedJob>,
    past: &[PastRevision],
    mut landed: Vec<Arc<Move>>,
    from: UnixMs,
    to: UnixMs,
) -> Vec<(Scope, i32, u64)> {
    let mut counts = HashMap::new();
    in_force(ledger, jobs, past.iter(), to, |job, until| {
        let fires = unmoved(ledger, &job, from, until, &mut landed);
        for (step, count) in by_step(&fires, from, until) {
            for scope in Scope::of_job(job.id, &job.spec.name) {
                *counts.entry((scope, step)).or_default() += count;
            }
        }
    });
    for moved in landed {
        let name = ledger.packed_job(moved.job_id).map_or(&*moved.job_name, |job| job.head().name);
        Scope::of_job(moved.job_id, name).for_each(|scope| *counts.entry((scope, step_of(moved.to))).or_default() += 1);
    }
    counts.into_iter().map(|((scope, step), count)| (scope, step, count)).collect()
}

/// The runs of one job that were due in (`from`, `to`], in order.
pub fn instants(ledger: &Ledger, past: &[PastRevision], job: JobId, from: UnixMs, to: UnixMs) -> Vec<UnixMs> {
    let mut instants: Vec<UnixMs> = ledger.marks(job).landing_after(from).map(|moved| moved.to).take_while(|at| *at <= to).collect();
    in_force(ledger, ledger.packed_job(job).into_iter(), past.iter().filter(|past| past.job.id == job), to, |job, until| {
        instants.extend(unmoved(ledger, &job, from, until, &mut Vec::new()).between(from, until));
    });
    instants.sort_unstable();
    instants
}

/// The fires of a revision in (`from`, `to`] that are due at their own instants. If deciding is behind, adds the moves into that time
/// that it will make to `landed`.
fn unmoved(ledger: &Ledger, job: &Job, from: UnixMs, to: UnixMs, landed: &mut Vec<Arc<Move>>) -> JobFires {
    let (fires, mut marks) = (JobFires::of(job).unwrap_or_else(|_| JobFires::never()), ledger.marks(job.id));
    if job.spec.when_closed != WhenClosed::Skip && ledger.packed_job(job.id).is_some_and(|it| it.head().revision == job.revision) {
        for entry in ledger.agenda(job, fires.clone()).walk(ledger.decided_up_to(job.id), to) {
            let Entry::Moved(moved) = entry else { continue };
            marks.add(&moved);
            landed.extend((from < moved.to && moved.to <= to).then_some(moved));
        }
    }
    let name = job.spec.calendar.as_deref().filter(|_| !job.spec.business_days.is_empty());
    let edits = name.into_iter().flat_map(|name| ledger.calendar_revisions(name)).map(|revision| revision.effective_from);
    let mut after = from;
    JobFires::chain(edits.filter(|at| from < *at && *at < to).chain([to]).map(|end| {
        let (start, calendar) = (after, name.and_then(|name| ledger.calendar_at(name, end).cloned()));
        after = after.max(end);
        Agenda::new(job, fires.clone(), calendar, marks.clone()).unmoved(start, after).within(start, after)
    }))
}

/// Passes each revision that was in force before `to` to the closure, with the instant at which it ended.
fn in_force<'a, 'b>(
    ledger: &Ledger,
    jobs: impl Iterator<Item = &'a PackedJob>,
    past: impl Iterator<Item = &'b PastRevision>,
    to: UnixMs,
    mut see: impl FnMut(Job, UnixMs),
) {
    for packed in jobs.filter(|job| job.head().is_enabled && job.head().effective_from < to) {
        see(packed.unpack(), to);
    }
    for PastRevision { job, replaced_at } in past {
        let is_current = ledger.packed_job(job.id).is_some_and(|current| current.head().revision == job.revision);
        if let Some(job) = read(job).filter(|job| !is_current && job.spec.is_enabled) {
            see(job, to.min(*replaced_at));
        }
    }
}

/// The job in this record. None if it was deleted or can't be read.
pub fn read(record: &JobRecord) -> Option<Job> {
    let spec = record.spec.as_ref()?.read().ok()?;
    let JobRecord { id, revision, created_at, updated_at, effective_from, .. } = *record;
    Some(Job { id, revision, created_at, updated_at, effective_from, spec })
}

/// The number of fires in (`from`, `to`], by five-minute step.
fn by_step(fires: &JobFires, from: UnixMs, to: UnixMs) -> Vec<(i32, u64)> {
    let mut counts = Vec::new();
    let mut next = fires.next_after(from).filter(|at| *at <= to);
    while let Some(at) = next {
        let step = step_of(at);
        let end = (start_of(step + 1) - 1).min(to);
        counts.push((step, fires.count_between(at - 1, end)));
        next = fires.next_after(end).filter(|at| *at <= to);
    }
    counts
}

/// Like [`stood_for`], without the counts that a forgiven clock has dropped (PROTOCOL H5). A run of the wrong clock can end long after
/// that, and its instant gets another run.
pub fn counted_for(ledger: &Ledger, run: &Run, fires: Option<&JobFires>) -> Vec<(i32, u64)> {
    let mut counts = stood_for(run, fires);
    if let Some(from) = ledger.occurrences().decided_again_after(run) {
        counts.retain(|(step, _)| *step <= step_of(from));
    }
    counts
}

/// How many scheduled runs a row represents, by five-minute step. `fires` belongs to the job's revision in that row, if it is known.
pub fn stood_for(run: &Run, fires: Option<&JobFires>) -> Vec<(i32, u64)> {
    let last = step_of(run.scheduled_at);
    let (Some(from), Some(count)) = (run.skipped_from, run.skipped_count) else { return vec![(last, 1)] };
    let first = step_of(from);
    let Some(fires) = fires.filter(|_| first < last && last - first <= STEPS_MAX) else { return vec![(last, count)] };
    let mut counts = by_step(fires, from - 1, run.scheduled_at);
    // The row has the right total, even if the fires are not known.
    let counted: u64 = counts.iter().map(|(_, count)| count).sum();
    if counted < count {
        counts.push((last, count - counted));
    }
    if counted > count { vec![(last, count)] } else { counts }
}

/// The instants that no row covers.
pub fn without_row(instants: &[UnixMs], rows: &[Run]) -> Vec<UnixMs> {
    let stands = |run: &&Run| matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp) && run.retry_of.is_none();
    let spans: Vec<(UnixMs, UnixMs)> =
        rows.iter().filter(stands).map(|run| (run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at)).collect();
    instants.iter().copied().filter(|at| !spans.iter().any(|(from, to)| from <= at && at <= to)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_ledger::{Begin, Command, Definition, Import, Imported};
    use chrono_flow_model::fates::STEP_MS;
    use chrono_flow_model::{ClusterId, JobSpec, RunId, RunState, SpecText};

    const MINUTE: i64 = 60_000;

    fn spec(name: &str, schedule: &str) -> JobSpec {
        JobSpec::new(name, schedule, "true")
    }

    fn ledger(jobs: Vec<(i64, u64, UnixMs, JobSpec)>) -> Ledger {
        let imported = |(id, revision, effective_from, spec): (i64, u64, UnixMs, JobSpec)| {
            let definition = Definition::of(&spec, None).unwrap();
            let at = UnixMs(0);
            Imported { id: JobId(id), revision, created_at: at, updated_at: at, effective_from, definition }
        };
        let begin = Some(Begin { next_job: 100, watermark: UnixMs(0) });
        let import = Import { after: JobId(0), up_to: JobId(99), jobs: jobs.into_iter().map(imported).collect(), begin };
        let mut ledger = Ledger::default();
        let found = Command::Found { cluster: ClusterId(uuid::Uuid::nil()), number: 1 };
        ledger.apply(1, vec![found, Command::Import(import)], &mut Vec::new());
        ledger
    }

    fn past(id: i64, revision: u64, effective_from: UnixMs, replaced_at: UnixMs, spec: &JobSpec) -> PastRevision {
        let spec = Some(SpecText::of(spec).unwrap());
        let at = UnixMs(0);
        let job = JobRecord { id: JobId(id), revision, created_at: at, updated_at: at, effective_from, author: "a".into(), spec };
        PastRevision { job, replaced_at }
    }

    fn of(counts: &[(Scope, i32, u64)], scope: &Scope) -> Vec<(i32, u64)> {
        let mut counts: Vec<(i32, u64)> = counts.iter().filter(|(of, ..)| of == scope).map(|(_, step, count)| (*step, *count)).collect();
        counts.sort_unstable();
        counts
    }

    #[test]
    fn each_run_counts_by_the_version_that_was_in_force() {
        // Job 1 runs each minute, and from minute 7 on every second minute. Job 2 was deleted after minute 3. Job 3 is paused.
        let mut paused = spec("c", "* * * * *");
        paused.is_enabled = false;
        let ledger = ledger(vec![(1, 2, UnixMs(7 * MINUTE), spec("f/a", "* * * * *")), (3, 1, UnixMs(0), paused)]);
        let replaced = [
            past(1, 1, UnixMs(0), UnixMs(7 * MINUTE), &spec("f/a", "*/2 * * * *")),
            past(2, 1, UnixMs(0), UnixMs(3 * MINUTE), &spec("b", "* * * * *")),
            // Replaced after the ledger was read.
            past(1, 2, UnixMs(7 * MINUTE), UnixMs(11 * MINUTE), &spec("f/a", "* * * * *")),
        ];
        let counts = count(&ledger, &replaced, UnixMs(0), UnixMs(12 * MINUTE));
        assert_eq!(of(&counts, &Scope::Job(JobId(1))), [(0, 2), (1, 3), (2, 3)], "2, 4 | 6, 8, 9 | 10, 11, 12");
        assert_eq!(of(&counts, &Scope::Job(JobId(2))), [(0, 3)]);
        assert_eq!(of(&counts, &Scope::Folder("f".into())), of(&counts, &Scope::Job(JobId(1))));
        assert_eq!(of(&counts, &Scope::All), [(0, 5), (1, 3), (2, 3)]);
        let pages = replaced.chunks(1).flat_map(|page| count_past(&ledger, page, UnixMs(0), UnixMs(12 * MINUTE)));
        assert_eq!(of(&Vec::from_iter(pages), &Scope::All), [(0, 2), (0, 3), (1, 1)], "the share of the replaced ones");
        let minutes: Vec<i64> =
            instants(&ledger, &replaced, JobId(1), UnixMs(5 * MINUTE), UnixMs(9 * MINUTE)).iter().map(|at| at.0 / MINUTE).collect();
        assert_eq!(minutes, [6, 8, 9]);
    }

    #[test]
    fn spans_that_follow_each_other_count_each_run_once() {
        let ledger = ledger(vec![(1, 1, UnixMs(0), spec("a", "*/7 * * * * *")), (2, 1, UnixMs(0), spec("b", "@every 13s"))]);
        let whole = count(&ledger, &[], UnixMs(0), UnixMs(3 * STEP_MS));
        let mut parts: HashMap<(Scope, i32), u64> = HashMap::new();
        let cuts = [0, 1, 6_999, 7_000, 7_001, STEP_MS - 1, STEP_MS, STEP_MS + 1, 2 * STEP_MS + 3_333, 3 * STEP_MS];
        for cut in cuts.windows(2) {
            for (scope, step, count) in count(&ledger, &[], UnixMs(cut[0]), UnixMs(cut[1])) {
                *parts.entry((scope, step)).or_default() += count;
            }
        }
        for (scope, step, count) in whole {
            assert_eq!(parts.remove(&(scope.clone(), step)), Some(count), "{scope:?} {step}");
        }
        assert!(parts.is_empty());
    }

    fn row(at: i64, from: Option<i64>, count: Option<u64>, trigger: Trigger) -> Run {
        Run {
            skipped_from: from.map(UnixMs),
            skipped_count: count,
            ..Run::blank(RunId(uuid::Uuid::nil()), JobId(1), trigger, UnixMs(at), RunState::Skipped)
        }
    }

    #[test]
    fn a_row_for_many_runs_is_spread_over_their_times() {
        let job = ledger(vec![(1, 1, UnixMs(0), spec("a", "* * * * *"))]).job(JobId(1)).unwrap();
        let fires = JobFires::of(&job).unwrap();
        let row = row(12 * MINUTE, Some(3 * MINUTE), Some(10), Trigger::Schedule);
        assert_eq!(stood_for(&row, Some(&fires)), [(0, 2), (1, 5), (2, 3)]);
        assert_eq!(stood_for(&row, None), [(2, 10)], "its version is not known any more");
        let more = Run { skipped_count: Some(11), ..row.clone() };
        assert_eq!(stood_for(&more, Some(&fires)).iter().map(|(_, count)| count).sum::<u64>(), 11);
        let fewer = Run { skipped_count: Some(9), ..row };
        assert_eq!(stood_for(&fewer, Some(&fires)), [(2, 9)]);
    }

    #[test]
    fn instants_without_a_row_are_named() {
        let due: Vec<UnixMs> = (1..=6).map(UnixMs).collect();
        let rows = [row(3, Some(2), Some(2), Trigger::Schedule), row(5, None, None, Trigger::CatchUp), row(6, None, None, Trigger::Manual)];
        assert_eq!(without_row(&due, &rows), [UnixMs(1), UnixMs(4), UnixMs(6)]);
        assert_eq!(without_row(&due, &[]), due);
    }

    #[test]
    fn the_index_counts_like_a_look_at_every_job() {
        let of_schedules = |schedules: &[&str]| {
            ledger((1..).zip(schedules).map(|(id, text)| (id, 1, UnixMs(0), spec(&format!("f/{id}"), text))).collect())
        };
        let ledgers =
            [of_schedules(&["* * * * *", "@yearly", "*/7 * * * *", "@hourly"]), of_schedules(&["@yearly", "@every 50s", "*/7 * * * *"])];
        let mut index = DueIndex::default();
        // The jobs change, and a forgiven clock sets the count back.
        for (n, step) in (0..100).chain(30..60).enumerate() {
            let (ledger, from, to) = (&ledgers[n / 40 % 2], UnixMs(step * 45_000), UnixMs((step + 1) * 45_000));
            let expected = count(ledger, &[], from, to);
            assert!(expected.is_empty() || n == 100 || !index.is_quiet(ledger, to));
            let counted = index.count(ledger, from, to);
            assert!(counted.len() == expected.len() && counted.iter().all(|count| expected.contains(count)), "{n}: {counted:?}");
        }
    }
}
