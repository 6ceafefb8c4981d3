//! The sessions of a worker: ends them, prepares the next `OpenSession`, and handles grants (PROTOCOL C).

use std::sync::Arc;

use chrono_flow_model::limits::SESSION_LEASE_MS;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_model::{ClusterId, Epoch, Origin, RunId, SessionId};
use chrono_flow_rpc::services::wire::{Keeping, Refusal, RunRef};

use super::{Action, Ended, Ending, Granted, Held, Now, Phase, Record, Runs};

/// The data about earlier and running runs for an `OpenSession`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Claims {
    pub cluster: Option<ClusterId>,
    pub ledger: u64,
    pub strangers: Vec<(RunRef, Origin)>,
    pub previous: Option<SessionId>,
    pub not_started: Vec<RunRef>,
    pub adopted: Vec<RunRef>,
    pub to_report: Vec<RunRef>,
    pub journal_is_whole: bool,
    pub keeping: Option<Keeping>,
}

impl Runs {
    /// Ends the open session. Runs that have not started are dropped first, each with a tombstone (PROTOCOL C1).
    pub fn lapse(&mut self, now: Now) {
        self.previous = self.session.take().or(self.previous);
        let leased_until_us = self.lease_end_us.min(now.boot_us);
        self.permit_end_us = i64::MIN;
        self.lease_end_us = i64::MIN;
        for run in self.queue.runs().collect::<Vec<_>>() {
            if let Some((epoch, _)) = self.drop_waiting(run) {
                self.bury(now, run, epoch);
            }
        }
        // The permit of the next session must not start a container whose run the ledger has closed (PROTOCOL E8).
        let is_unstarted =
            |held: &Held| matches!(&held.phase, Phase::Live(live) if live.waited.launch.has_container() && live.process.is_none());
        self.unconfirmed.extend(self.tokens.values().filter(|run| self.held.get(run).is_some_and(is_unstarted)));
        let is_bound = |run: &RunId| matches!(self.held.get(run), Some(Held { phase: Phase::Live(live), .. }) if live.ends_with_lease());
        // A kept run lives on the lease of the last process until a session opens.
        for run in self.tokens.values().copied().filter(|run| is_bound(run) && !self.unconfirmed.contains(run)).collect::<Vec<_>>() {
            if let Some(Held { phase: Phase::Live(live), .. }) = self.held.get_mut(&run) {
                live.leased_until_us.get_or_insert(leased_until_us);
            }
            self.stop(run, Ending::LeaseOver, u64::MAX);
        }
    }

    /// Joins a newer ledger (PROTOCOL C7). Drops runs that have not started. Tells the new ledger about running commands, and about ended
    /// ones that may not be recorded. The indexes of the new ledger begin at 1 again.
    pub fn leave_ledger(&mut self, now: Now, newer: u64) {
        if newer <= self.ledger || mutation::is(Mutation::LedgerNotChecked) {
            return;
        }
        self.lapse(now);
        (self.ledger, self.previous, self.missed, self.term, self.connection) = (newer, None, None, 0, 0);
        self.holds_foreign_runs = !self.held.is_empty();
        self.recorded_up_to = 0;
        self.closed.clear();
        let mut again = Vec::new();
        for held in self.held.values_mut() {
            if let Phase::Ended { ended, closed_at } = &mut held.phase
                && closed_at.take().is_some()
            {
                again.push(ended.clone());
            }
        }
        self.unreported += again.len() as u32;
        self.actions.extend(again.into_iter().map(Action::ReportAgain));
        self.actions.push(Action::SessionOver);
    }

    /// Handles a controller's refusal of a call. Returns true if it changes the next `OpenSession`, which can then follow immediately.
    pub fn refused(&mut self, now: Now, refusal: &Refusal) -> bool {
        match *refusal {
            Refusal::NewerSession { newest } if self.missed < Some(newest) => self.missed = Some(newest),
            Refusal::OtherLedger { ours: newer, .. } if newer > self.ledger => {
                let ours = self.ledger;
                log::warn!("the cluster has a new ledger ({newer}, previously {ours}). This worker joins it with its open runs");
                self.leave_ledger(now, newer);
            }
            Refusal::OtherSession { given, .. } if self.session == Some(given) => {
                log::warn!("session {given} has ended; registering again");
                self.lapse(now);
            }
            Refusal::RunsClosed(ref closed) => return self.kill_closed(closed),
            _ => return false,
        }
        true
    }

    /// The data for the next `OpenSession`. Call it after `lapse`. It can be called again until a session is open.
    pub fn claims(&self) -> Claims {
        let mut claims = Claims {
            cluster: self.cluster,
            ledger: self.ledger,
            previous: self.previous.max(self.missed),
            journal_is_whole: self.journal_is_whole,
            not_started: self.tombstones.revoked().map(|(run, epoch)| RunRef { run, epoch }).collect(),
            ..Claims::default()
        };
        for (run, held) in &self.held {
            let of = RunRef { run: *run, epoch: held.epoch };
            let origin = match &held.phase {
                Phase::Live(live) if live.is_kept && mutation::is(Mutation::KeptRunNotNamed) => continue,
                Phase::Live(live) => {
                    claims.adopted.push(of);
                    &live.waited.launch.origin
                }
                Phase::Ended { closed_at: None, ended } => {
                    claims.to_report.push(of);
                    &ended.origin
                }
                Phase::Waiting(_) | Phase::Ended { .. } => continue,
            };
            if self.holds_foreign_runs {
                claims.strangers.push((of, Origin::clone(origin)));
            }
        }
        let kept: Vec<RunRef> = claims.adopted.iter().copied().filter(|of| self.unconfirmed.contains(&of.run)).collect();
        claims.keeping = (self.keep_ms > 0 || !kept.is_empty()).then_some(Keeping { keep_ms: self.keep_ms, kept });
        claims
    }

    /// A session was opened, with its first grant.
    pub fn opened(&mut self, now: Now, cluster: ClusterId, grant: &Granted) {
        let Granted { ledger, session, term, .. } = *grant;
        (self.cluster, self.ledger, self.session) = (Some(cluster), ledger, Some(session));
        self.missed = None;
        self.unconfirmed.clear();
        self.holds_foreign_runs = false;
        self.journal_is_whole = true;
        self.see_term(term);
        self.tombstones.forget_revoked();
        self.journal(Record::Session { cluster, ledger, session });
        self.granted(now, grant);
    }

    /// Notes the term. Its leader may use older connections than the previous leader did.
    fn see_term(&mut self, term: u64) {
        if term > self.term {
            (self.term, self.connection) = (term, 0);
        }
    }

    /// Handles a grant. It counts from when the heartbeat was sent. Ignores grants from earlier terms.
    pub fn granted(&mut self, now: Now, grant: &Granted) {
        let Granted { ledger, session, term, permit_end_us, lease_end_us, recorded_up_to } = *grant;
        if ledger != self.ledger || term < self.term || self.session != Some(session) {
            return;
        }
        self.see_term(term);
        let late_us =
            if mutation::is(Mutation::LeaseFromReceipt) { now.boot_us + SESSION_LEASE_MS * MILLISECOND_US - lease_end_us } else { 0 };
        let (permit_end_us, lease_end_us) = (permit_end_us + late_us, lease_end_us + late_us);
        self.permit_end_us = self.permit_end_us.max(permit_end_us.min(lease_end_us));
        self.lease_end_us = self.lease_end_us.max(lease_end_us);
        self.actions.push(Action::SetLease { permit_end_us: self.permit_end_us, lease_end_us: self.lease_end_us });
        self.recorded(now, recorded_up_to);
    }

    /// Restores a run that surely did not start before the restart.
    pub fn restore_not_started(&mut self, now: Now, run: RunId, epoch: Epoch) {
        self.bury(now, run, epoch);
    }

    /// Restores a run that may have started before the restart. It has surely ended now.
    pub fn restore_lost(&mut self, ended: Arc<Ended>) {
        self.enter_ended(ended);
    }

    /// Restores a run that ended before the restart. See `Record::Acknowledged` for `closed_at`.
    pub fn restore_ended(&mut self, ended: Arc<Ended>, closed_at: Option<u64>) {
        self.actions.extend(ended.records().map(Action::Journal));
        self.hold_ended(ended.clone(), closed_at);
        match closed_at {
            Some(closed_at) => self.journal(Record::Acknowledged { run: ended.run, closed_at }),
            None => self.actions.push(Action::ReportAgain(ended)),
        }
    }

    /// Notes that journal records may be missing, also those of runs that were started.
    pub fn restore_not_whole(&mut self) {
        self.journal_is_whole = false;
        self.journal(Record::NotWhole);
    }

    /// The first records of each journal file: the open or last session, and whether records may be missing.
    pub fn head_records(&self) -> Vec<Record> {
        let session = self.session.or(self.previous);
        let session = self.cluster.zip(session).map(|(cluster, session)| Record::Session { cluster, ledger: self.ledger, session });
        session.into_iter().chain((!self.journal_is_whole).then_some(Record::NotWhole)).collect()
    }
}
