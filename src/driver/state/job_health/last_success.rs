//! Caches the newest occurrence of each job that is done as a whole, for `/metrics`.
//!
//! For a job that runs alone, one run that has succeeded says it all. In a flow it doesn't: the success of `extract` counts only if
//! `load` succeeds too, and a repeat that fails takes it back. Such an end only raises a **doubt**. The next request for the metrics
//! then reads the history, and calls `recall`.

use foldhash::HashMap;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::occurrences::history::is_repair;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{JobId, Occurrence, Reason, Run, RunState, Trigger, UnixMs};

#[derive(Default)]
pub(super) struct LastSuccesses(HashMap<JobId, LastSuccess>);

/// Small, because every job has one: times are in seconds since 1970.
#[derive(Clone, Copy, Default)]
struct LastSuccess {
    due_s: u32,
    /// 0 if there is none.
    finished_s: u32,
    /// 0 if the entry is up to date. It is a count and no flag, so that an end during a read of the history leaves its doubt.
    doubts: u32,
}

impl LastSuccess {
    /// For a job of which this controller has seen no success since it started.
    const NEVER_READ: LastSuccess = LastSuccess { due_s: 0, finished_s: 0, doubts: 1 };

    fn doubt(&mut self) {
        self.doubts = self.doubts.saturating_add(1);
    }
}

impl LastSuccesses {
    /// Takes in a run that has ended.
    pub fn note(&mut self, ledger: &Ledger, run: &Run) {
        // The result of a job is that of its whole fan-out.
        if run.is_part() {
            return;
        }
        // The last run of a deleted job must not bring its entry back. This map is the cheaper one to ask.
        if !self.0.contains_key(&run.job_id) && !ledger.has_job(run.job_id) {
            return;
        }
        // A poll that finds nothing each minute, and the steps that it leaves out, change no success. A doubt would cause a search
        // through all those runs each time. Only in a repair can such an end replace a success.
        let has_done_nothing = run.is_idle() || run.reason == Some(Reason::Upstream);
        if has_done_nothing && !is_repair(run) {
            return;
        }

        let has_edges = ledger.children_of(run.job_id).next().is_some() || ledger.parents_of(run.job_id).next().is_some();
        if has_edges || run.flow.is_some() || run.is_backfill() {
            self.doubt(run.job_id);
            self.doubt(ledger.graph().root_of(run.job_id));
        } else if run.state == RunState::Succeeded
            && let Some(finished_at) = run.finished_at
            && !is_beside_due_time(ledger, run, finished_at)
        {
            self.note_success(run.job_id, run.scheduled_at, finished_at);
        }
    }

    /// Due times give the order. If the run for 02:00 ends after that for 03:00, it changes nothing.
    fn note_success(&mut self, job: JobId, due: UnixMs, finished_at: UnixMs) {
        let last = self.0.entry(job).or_default();
        if seconds(due) >= last.due_s {
            *last = LastSuccess { due_s: seconds(due), finished_s: seconds(finished_at), doubts: 0 };
        }
    }

    /// A job without an entry is in doubt anyway.
    fn doubt(&mut self, job: JobId) {
        if let Some(last) = self.0.get_mut(&job) {
            last.doubt();
        }
    }

    /// For a controller that has missed some ends and deletions.
    pub fn doubt_all(&mut self, ledger: &Ledger) {
        self.0.retain(|job, _| ledger.has_job(*job));
        for last in self.0.values_mut() {
            last.doubt();
        }
    }

    pub fn forget(&mut self, job: JobId) {
        self.0.remove(&job);
    }

    pub fn finished_at(&self, job: JobId) -> Option<UnixMs> {
        match self.0.get(&job)?.finished_s {
            0 => None,
            finished_s => Some(UnixMs::from_secs(finished_s.into())),
        }
    }

    /// Makes an entry for the job, which counts the ends while the caller reads the history.
    pub fn doubts(&mut self, job: JobId) -> Option<u32> {
        match self.0.entry(job).or_insert(LastSuccess::NEVER_READ).doubts {
            0 => None,
            doubts => Some(doubts),
        }
    }

    pub fn recall(&mut self, job: JobId, doubts: u32, done: Option<&Occurrence>) {
        let Some(last) = self.0.get_mut(&job) else { return };
        // A run has succeeded during the read, or another read was faster.
        if last.doubts == 0 {
            return;
        }
        last.doubts = last.doubts.saturating_sub(doubts);
        // If the history has no success, the known one stays, because retention may have deleted it.
        if let Some(done) = done {
            last.due_s = seconds(done.due_at);
            last.finished_s = seconds(done.finished_at.unwrap_or(done.due_at));
        }
    }
}

/// The success of a dry run must not hide that a due time is not done (PROTOCOL K2).
fn is_beside_due_time(ledger: &Ledger, run: &Run, finished_at: UnixMs) -> bool {
    let may_be_manual = matches!(run.trigger, Trigger::Manual | Trigger::Retry) && ledger.key_of(run.id).is_none();
    may_be_manual && ledger.occurrences().is_beside_due_time(run.job_id, run.id, finished_at)
}

fn seconds(at: UnixMs) -> u32 {
    u32::try_from(at.0 / SECOND_MS).unwrap_or_default()
}
