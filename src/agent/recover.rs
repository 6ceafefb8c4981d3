//! Recovers runs after a restart of the worker (PROTOCOL E2). Runs that surely did not start are reported as such. Runs that may have
//! started are killed and reported as lost. Runs that have ended are reported again. Nothing is started from the journal.
//! Runs that a guardian has kept go on (E6), and so do containers (E8).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Result;

use chrono_flow_model::secrets::SecretSource;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, Epoch, Origin, Outcome, Reason, RunId, RunState, SessionId, UnixMs, Values};

use super::guardian::Leftover;
use super::output::buffer;
use super::output::spool::Spool;
use super::runs::{Captured, ContainerStage, Ended, KeptContainer, KeptJob, Launch, Now, Record, Runs, Token};

/// The combined records of a journal.
#[derive(Default)]
pub struct Past {
    pub cluster: Option<ClusterId>,
    pub ledger: u64,
    pub session: Option<SessionId>,
    /// Records may have been lost in a reboot, and no session was opened since.
    lacks_records: bool,
    runs: BTreeMap<RunId, PastRun>,
    recorded_up_to: u64,
    /// The values for the next `Ended`.
    values: Option<(RunId, Values)>,
    /// Of runs that have not ended.
    secrets: BTreeMap<RunId, Vec<SecretSource>>,
    /// Runs that are in the table already.
    kept: BTreeSet<RunId>,
}

enum PastRun {
    Accepted { epoch: Epoch, origin: Arc<Origin> },
    MaybeStarted { epoch: Epoch, origin: Arc<Origin>, process: Option<PastProcess> },
    Ended { ended: Arc<Ended>, closed_at: Option<u64> },
    Revoked { epoch: Epoch },
}

#[derive(Clone, Copy)]
struct PastProcess {
    pid: u32,
    start_time_ticks: u64,
    at: UnixMs,
}

impl Past {
    pub fn of(records: Vec<Record>) -> Past {
        let mut past = Past::default();
        for record in records {
            past.enter(record);
        }
        past
    }

    /// The first record of the new journal.
    pub fn session_record(&self) -> Option<Record> {
        Some(Record::Session { cluster: self.cluster?, ledger: self.ledger, session: self.session? })
    }

    /// Moves a run that a guardian has kept into the table. None if the journal has its end, or does not know of its start.
    pub fn take_over(&mut self, run: RunId, job: &KeptJob, runs: &mut Runs) -> Option<(Token, Arc<Launch>)> {
        let PastRun::MaybeStarted { epoch, origin, .. } = self.runs.get(&run)? else { return None };
        let restored = runs.restore_kept(run, *epoch, origin.clone(), job);
        self.keep(run, restored.0, runs);
        Some(restored)
    }

    /// Moves the run of a container into the table. None if it has ended, or has surely not started. The note of a container is synced, so
    /// it counts more than the journal.
    #[doc(hidden)]
    pub fn take_over_container(&mut self, now: Now, kept: &KeptContainer, runs: &mut Runs) -> Option<(Token, Arc<Launch>)> {
        let KeptContainer { run, epoch, stage, .. } = *kept;
        let is_settled = match self.runs.get(&run) {
            Some(PastRun::Ended { .. }) => true,
            Some(PastRun::Revoked { epoch: known }) => *known >= epoch,
            Some(PastRun::Accepted { epoch: known, .. } | PastRun::MaybeStarted { epoch: known, .. }) => *known > epoch,
            None => stage == ContainerStage::Preparing || self.kept.contains(&run),
        };
        if is_settled || stage == ContainerStage::Over || mutation::is(Mutation::ContainerNotTakenOver) {
            return None;
        }
        if stage == ContainerStage::Preparing || mutation::is(Mutation::IgnoresStartingNote) {
            self.runs.insert(run, PastRun::Revoked { epoch });
            return None;
        }
        let restored = runs.restore_container(now, kept)?;
        self.keep(run, restored.0, runs);
        Some(restored)
    }

    fn keep(&mut self, run: RunId, token: Token, runs: &mut Runs) {
        runs.found_secrets(token, self.secrets.remove(&run).unwrap_or_default());
        self.runs.remove(&run);
        self.kept.insert(run);
    }

    /// Adds a record. A record that was copied to a newer file has no new information, and changes nothing.
    fn enter(&mut self, record: Record) {
        match record {
            Record::Session { cluster, ledger, session } => {
                if self.ledger != ledger {
                    // The new ledger may not have runs that the last one had recorded.
                    self.recorded_up_to = 0;
                    for run in self.runs.values_mut() {
                        if let PastRun::Ended { closed_at, .. } = run {
                            *closed_at = None;
                        }
                    }
                }
                if (self.ledger, self.session) != (ledger, Some(session)) {
                    self.runs.retain(|_, run| !matches!(run, PastRun::Revoked { .. }));
                    self.lacks_records = false;
                }
                (self.cluster, self.ledger, self.session) = (Some(cluster), ledger, Some(session));
            }
            Record::Accepted { run, epoch, origin } => {
                let is_new = match self.runs.get(&run) {
                    None => true,
                    Some(PastRun::Accepted { epoch: known, .. } | PastRun::Revoked { epoch: known }) => *known < epoch,
                    Some(PastRun::MaybeStarted { .. } | PastRun::Ended { .. }) => false,
                };
                if is_new {
                    self.runs.insert(run, PastRun::Accepted { epoch, origin });
                }
            }
            Record::Starting { run } => self.change(run, |run| match run {
                PastRun::Accepted { epoch, origin } => PastRun::MaybeStarted { epoch, origin, process: None },
                other => other,
            }),
            Record::Started { run, pid, start_time_ticks, at } => {
                if let Some(PastRun::MaybeStarted { process, .. }) = self.runs.get_mut(&run) {
                    *process = Some(PastProcess { pid, start_time_ticks, at });
                }
            }
            Record::NotStarted { run } => self.change(run, |run| match run {
                PastRun::MaybeStarted { epoch, origin, .. } => PastRun::Accepted { epoch, origin },
                other => other,
            }),
            Record::Values { run, values } => self.values = Some((run, values)),
            Record::Secrets { run, sources } => drop(self.secrets.insert(run, sources)),
            Record::Ended(mut ended) => {
                if let Some(sources) = self.secrets.remove(&ended.run) {
                    Arc::make_mut(&mut ended).secrets = sources;
                }
                if let Some((_, values)) = self.values.take().filter(|(run, _)| *run == ended.run) {
                    Arc::make_mut(&mut ended).values = values;
                }
                if !matches!(self.runs.get(&ended.run), Some(PastRun::Ended { .. })) {
                    self.runs.insert(ended.run, PastRun::Ended { ended, closed_at: None });
                }
            }
            Record::Revoked { run, epoch } => match self.runs.get_mut(&run) {
                Some(PastRun::MaybeStarted { .. } | PastRun::Ended { .. }) => {}
                Some(PastRun::Accepted { epoch: known, .. } | PastRun::Revoked { epoch: known }) if *known > epoch => {}
                _ => drop(self.runs.insert(run, PastRun::Revoked { epoch })),
            },
            Record::Acknowledged { run, closed_at } => {
                if let Some(PastRun::Ended { closed_at: known, .. }) = self.runs.get_mut(&run) {
                    *known = Some(closed_at);
                }
            }
            Record::Image { run, digest } => {
                if let Some(PastRun::Ended { ended, .. }) = self.runs.get_mut(&run) {
                    Arc::make_mut(ended).image = Some(digest);
                }
            }
            Record::NotWhole => self.lacks_records = true,
            Record::RecordedUpTo { index } => self.recorded_up_to = self.recorded_up_to.max(index),
        }
    }

    fn change(&mut self, run: RunId, change: impl FnOnce(PastRun) -> PastRun) {
        if let Some(past) = self.runs.remove(&run) {
            self.runs.insert(run, change(past));
        }
    }
}

/// Processes and output from before the restart.
pub trait Remains {
    /// Ensures that all processes of the run with this main process are dead.
    fn kill(&mut self, pid: u32, start_time_ticks: u64) -> Leftover;
    /// The stored output of a run.
    fn output(&mut self, run: RunId) -> Captured;
    /// Keeps the output of a run that has ended.
    fn hold(&mut self, ended: &Ended);
    /// Removes all other output. Returns the number of files.
    fn remove_orphans(&mut self, wanted: &BTreeSet<RunId>) -> Result<usize>;
}

/// The processes and files on this machine.
pub struct OnThisMachine<'a, K> {
    /// Kills a process through the guardian, which may have more rights than this process.
    pub kill: K,
    pub spool: &'a mut Spool,
}

impl<K: FnMut(u32, u64) -> Leftover> Remains for OnThisMachine<'_, K> {
    fn kill(&mut self, pid: u32, start_time_ticks: u64) -> Leftover {
        (self.kill)(pid, start_time_ticks)
    }

    fn output(&mut self, run: RunId) -> Captured {
        buffer::recover(self.spool, run)
    }

    fn hold(&mut self, ended: &Ended) {
        self.spool.hold_inline(ended.inline_bytes());
        self.spool.hold_file(ended.spooled_bytes);
    }

    fn remove_orphans(&mut self, wanted: &BTreeSet<RunId>) -> Result<usize> {
        self.spool.remove_orphans(wanted)
    }
}

/// Adds the earlier runs to the table. The guardian must be ready: then no earlier command is running, unless the earlier guardian was
/// killed. Blocks while it waits for processes to end.
pub fn recover(past: Past, is_of_other_boot: bool, runs: &mut Runs, remains: &mut impl Remains, now: Now) -> Result<()> {
    let mut wanted = past.kept;
    let (mut lost, mut unreported) = (0, 0);
    if is_of_other_boot || past.lacks_records && !mutation::is(Mutation::ForgetsLostRecords) {
        runs.restore_not_whole();
    }
    for (run, past_run) in past.runs {
        match past_run {
            PastRun::Accepted { epoch, .. } if !is_of_other_boot => runs.restore_not_started(now, run, epoch),
            PastRun::MaybeStarted { epoch, .. } if mutation::is(Mutation::StartingIsUnstarted) => runs.restore_not_started(now, run, epoch),
            PastRun::Revoked { epoch } => runs.restore_not_started(now, run, epoch),
            PastRun::Accepted { epoch, origin } => {
                lost += 1;
                let error = "the machine was restarted. Nobody knows whether the command had started";
                runs.restore_lost(lose(run, epoch, origin, None, error.into(), now, remains));
            }
            PastRun::MaybeStarted { epoch, origin, process } => {
                lost += 1;
                let error = end(process, is_of_other_boot, remains);
                let ended = lose(run, epoch, origin, process.map(|process| process.at), error, now, remains);
                wanted.extend((ended.spooled_bytes > 0).then_some(run));
                runs.restore_lost(ended);
            }
            PastRun::Ended { closed_at: Some(index), .. } if index <= past.recorded_up_to => {}
            PastRun::Ended { ended, closed_at } => {
                unreported += u32::from(closed_at.is_none());
                remains.hold(&ended);
                wanted.extend((ended.spooled_bytes > 0).then_some(run));
                runs.restore_ended(ended, closed_at);
            }
        }
    }
    let orphans = remains.remove_orphans(&wanted)?;
    if lost + unreported > 0 || orphans > 0 {
        log::info!(
            "recovered from the journal: {lost} runs are lost, {unreported} ended runs are not reported yet, and {orphans} unused spool files were removed"
        );
    }
    Ok(())
}

/// Ensures that a run is dead, and returns its outcome.
fn end(process: Option<PastProcess>, is_of_other_boot: bool, remains: &mut impl Remains) -> String {
    match process {
        _ if is_of_other_boot => "the machine was restarted while the command may have been running. Its result is unknown".into(),
        None => "the worker ended while it was starting the command. If the command had started, it is stopped now".into(),
        Some(PastProcess { pid, start_time_ticks, .. }) => match remains.kill(pid, start_time_ticks) {
            Leftover::Gone | Leftover::Killed => {
                "the worker ended while the command was running, and the command was stopped. Its result is unknown".into()
            }
            Leftover::Survives(process) => {
                format!("the worker ended while the command was running. It can't kill {process}, which still runs")
            }
            Leftover::Remains => {
                format!("the worker ended while the command was running. Some processes of its process group {pid} can't be killed")
            }
        },
    }
}

fn lose(
    run: RunId,
    epoch: Epoch,
    origin: Arc<Origin>,
    started_at: Option<UnixMs>,
    error: String,
    now: Now,
    remains: &mut impl Remains,
) -> Arc<Ended> {
    let captured = remains.output(run);
    let outcome = Outcome {
        state: RunState::Lost,
        reason: Some(Reason::WorkerRestarted),
        started_at,
        finished_at: now.wall(),
        exit_code: None,
        signal: None,
        error: Some(error),
        output_bytes: captured.bytes,
        output_truncated: captured.is_truncated,
    };
    Arc::new(Ended {
        run,
        epoch,
        origin,
        outcome,
        output: captured.inline,
        spooled_bytes: captured.spooled_bytes,
        usage: None,
        image: None,
        secrets: Vec::new(),
        values: Values::new(),
        is_awaited: false,
        is_blocking: true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guardian::kill_leftover;
    use crate::origin_in_tests;
    use crate::runs::Limits;
    use uuid::Uuid;

    fn run(n: u128) -> RunId {
        RunId(Uuid::from_u128(n))
    }

    fn accepted(n: u128, epoch: Epoch) -> Record {
        Record::Accepted { run: run(n), epoch, origin: Arc::new(origin_in_tests("job")) }
    }

    /// The claims of the next session after these records: runs that did not start, and runs to report.
    fn told(records: Vec<Record>, is_of_other_boot: bool) -> (Vec<u128>, Vec<u128>) {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(dir.path().join("spool"), 1 << 20, 1 << 20).unwrap();
        let past = Past::of(records);
        let mut runs = Runs::new(Limits { slots: 1, held_max: 100 }, past.cluster, past.ledger, past.session);
        let now = Now { boot_us: 1, wall_us: 1 };
        recover(past, is_of_other_boot, &mut runs, &mut OnThisMachine { kill: kill_leftover, spool: &mut spool }, now).unwrap();
        let claims = runs.claims();
        let numbers = |refs: Vec<chrono_flow_rpc::services::wire::RunRef>| refs.iter().map(|of| of.run.0.as_u128()).collect();
        (numbers(claims.not_started), numbers(claims.to_report))
    }

    fn ended(n: u128) -> Record {
        let outcome = Outcome::unstarted(RunState::Cancelled, None, UnixMs(1));
        let ended = Ended { outcome, output: None, ..Ended::clone(&crate::ended_in_tests(n, 0)) };
        Record::Ended(Arc::new(ended))
    }

    #[test]
    fn a_run_is_reported_as_not_started_only_if_the_journal_proves_it() {
        let started = Record::Started { run: run(3), pid: u32::MAX, start_time_ticks: 1, at: UnixMs(1) };
        let starting = |n| Record::Starting { run: run(n) };
        let records =
            vec![accepted(1, 1), accepted(2, 1), accepted(3, 1), accepted(4, 1), accepted(5, 1), starting(2), starting(3), started];
        let end = vec![starting(4), Record::NotStarted { run: run(4) }, Record::Revoked { run: run(5), epoch: 1 }];
        let records = [records, end].concat();
        assert_eq!(told(records.clone(), false), (vec![1, 4, 5], vec![2, 3]));
        assert_eq!(told(records, true), (vec![5], vec![1, 2, 3, 4]), "after another boot everything accepted counts as maybe started");
    }

    #[test]
    fn a_journal_counts_as_incomplete_until_the_next_session_opens() {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(dir.path().join("spool"), 1 << 20, 1 << 20).unwrap();
        let now = Now { boot_us: 1, wall_us: 1 };
        let mut is_whole_after = |records: &[Record], is_of_other_boot| {
            let past = Past::of(records.to_vec());
            let mut runs = Runs::new(Limits { slots: 1, held_max: 100 }, past.cluster, past.ledger, past.session);
            recover(past, is_of_other_boot, &mut runs, &mut OnThisMachine { kill: kill_leftover, spool: &mut spool }, now).unwrap();
            (runs.claims().journal_is_whole, runs.head_records())
        };
        let session = |n| Record::Session { cluster: ClusterId(Uuid::from_u128(1)), ledger: 0, session: SessionId(n) };
        let (is_whole, second_life) = is_whole_after(&[session(1)], true);
        assert!(!is_whole);
        assert!(!is_whole_after(&second_life, false).0, "the process is started again, and no session was open in between");
        let third_life = [second_life, vec![session(2)]].concat();
        assert!(is_whole_after(&third_life, false).0);
    }

    #[test]
    fn acknowledged_ends_are_not_reported_again_and_recorded_runs_are_forgotten() {
        let acknowledged = |n, closed_at| Record::Acknowledged { run: run(n), closed_at };
        let records = vec![
            ended(1),
            ended(2),
            ended(3),
            ended(4),
            acknowledged(2, 10),
            acknowledged(3, 5),
            acknowledged(4, 0),
            Record::RecordedUpTo { index: 5 },
        ];
        assert_eq!(told(records.clone(), false), (vec![], vec![1]));
        let kept: Vec<u128> = Past::of(records).runs.keys().map(|run| run.0.as_u128()).collect();
        assert_eq!(kept, [1, 2, 3, 4]);
    }

    #[test]
    fn a_new_session_drops_older_proofs_and_repeated_records_change_nothing() {
        let session = |n| Record::Session { cluster: ClusterId(Uuid::from_u128(1)), ledger: 0, session: SessionId(n) };
        let revoked = |n, epoch| Record::Revoked { run: run(n), epoch };
        let records = vec![session(1), accepted(1, 1), revoked(1, 1), session(2), accepted(2, 1), revoked(2, 1), session(2)];
        assert_eq!(told(records, false), (vec![2], vec![]));
        let starting = Record::Starting { run: run(1) };
        let carried = vec![accepted(1, 2), starting.clone(), accepted(1, 2), starting, ended(1), accepted(1, 2)];
        assert_eq!(told(carried, false), (vec![], vec![1]), "a file that was rewritten in part");
    }
}
