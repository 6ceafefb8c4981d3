//! The current leader and the ledger.
//!
//! There are two leaders, but only one can apply entries. A deposed leader needs few steps: its proposals are lost or were applied before,
//! and its late messages are old ones that arrive late. Only its answers to new heartbeats are new (`grant_deposed`).
//!
//! Entries other than decisions and closes are proposed and applied in one step, because `apply` checks their conditions anyway.

use super::rules::{LEASE, MARGIN, PERMIT};
use super::steps::Launch;
use super::world::{Fate, Known, Message, Place, Proposal, Spool, TERMS, Weather, World};

impl Launch {
    /// Decides the fire by the applied state. The leader repeats this if its proposal gets no answer.
    pub fn propose(&self, world: &mut World, to: Place) -> bool {
        let is_open = to == Place::Elsewhere || world.ledger.session_open;
        if world.ledger.fate != Fate::Undecided || !is_open || world.proposals.len() == self.scope.proposals {
            return false;
        }
        if !world.is_stormy() && !world.proposals.is_empty() {
            return false;
        }
        world.proposals.push(Proposal::Decide(to));
        true
    }

    /// A quorum has stored the next proposal.
    pub fn apply(&self, world: &mut World) -> bool {
        if world.proposals.is_empty() {
            return false;
        }
        match world.proposals.remove(0) {
            Proposal::Decide(to) if world.ledger.fate == Fate::Undecided || !self.rules.compare_and_set => {
                let is_gone = matches!(to, Place::Worker(session) if world.is_over(session));
                world.ledger.fate = match is_gone {
                    true => Fate::Free { epoch: 1, attempt: 1 },
                    false => Fate::Given { to, epoch: 1, attempt: 1 },
                };
            }
            Proposal::Decide(_) => {}
            Proposal::Close { killed } => self.close(world, killed),
        }
        true
    }

    /// The first attempt has ended on the worker. It may have been given up before, so that there is a second one.
    fn close(&self, world: &mut World, killed: bool) {
        let ledger = &mut world.ledger;
        ledger.outcome_known = true;
        ledger.succeeded |= !killed;
        let is_repeated = killed && self.scope.retry && !ledger.recalled;
        ledger.fate = match ledger.fate {
            Fate::Given { epoch, attempt: 1, .. } | Fate::Free { epoch, attempt: 1 } if is_repeated => Fate::Free { epoch, attempt: 2 },
            Fate::Given { attempt: 1, .. } | Fate::Free { attempt: 1, .. } => Fate::Closed,
            Fate::Free { .. } if !killed && self.rules.late_success_cancels => Fate::Closed,
            Fate::Given { .. } if !self.rules.late_outcome_own => Fate::Closed,
            fate => fate,
        };
        world.send(Message::Recorded);
    }

    /// Sends the run to the worker. An order is repeated only to the same session.
    pub fn stage(&self, world: &mut World) -> bool {
        let term = world.ledger.term;
        let applied = match world.ledger.fate {
            Fate::Given { to: Place::Worker(session), epoch, attempt: 1 } if !world.ledger.recalled => Some((session, epoch)),
            _ => None,
        };
        let proposed = world.proposals.iter().find_map(|proposal| match proposal {
            Proposal::Decide(Place::Worker(session)) if !self.rules.stage_after_commit => Some((*session, 1)),
            _ => None,
        });
        let Some((session, epoch)) = applied.or(proposed) else { return false };
        world.send(Message::Stage { term, session, epoch });
        true
    }

    /// Asks the run back, because the job is paused, or to give it to a worker with a free slot.
    pub fn revoke(&self, world: &mut World) -> bool {
        let Fate::Given { to: Place::Worker(session), epoch, attempt: 1 } = world.ledger.fate else { return false };
        let may_ask = world.ledger.recalled || (self.scope.ask_back && world.is_stormy());
        if !may_ask {
            return false;
        }
        world.send(Message::Revoke { term: world.ledger.term, session, epoch });
        true
    }

    /// Answers a heartbeat after a quorum has confirmed that this leader still leads. The worker has just sent it. An older one would give
    /// a shorter lease.
    pub fn grant(&self, world: &mut World) -> bool {
        let Some(sent_at) = self.heartbeat(world) else { return false };
        if !world.ledger.session_open && self.rules.no_grant_after_end {
            return false;
        }
        world.leader.granted_at = world.now;
        self.answer(world, world.ledger.term, sent_at)
    }

    /// A leader that was paused continues, and answers without asking a quorum.
    pub fn grant_deposed(&self, world: &mut World) -> bool {
        let Some(sent_at) = self.heartbeat(world) else { return false };
        if self.rules.grant_after_quorum || world.ledger.term == TERMS[0] {
            return false;
        }
        self.answer(world, TERMS[0], sent_at)
    }

    /// The worker's clock, if it sends a heartbeat now.
    fn heartbeat(&self, world: &World) -> Option<u8> {
        let session = world.worker.session.as_ref()?;
        let clock = world.worker_clock();
        let lives = session.id == world.ledger.session && session.granted_at.is_none_or(|at| clock < at + LEASE);
        lives.then_some(clock)
    }

    fn answer(&self, world: &mut World, term: u8, sent_at: u8) -> bool {
        if world.is_stormy() {
            if world.left.grants == 0 {
                return false;
            }
            world.left.grants -= 1;
        }
        let grant = Message::Grant { term, session: world.ledger.session, sent_at };
        let is_new = !world.sent.contains(&grant);
        world.send(grant);
        is_new
    }

    /// Opens a session if the request names the newest one. In the same entry, the run moves or stays, as the worker's journal says
    /// (PROTOCOL D1).
    pub fn open(&self, world: &mut World, message: Message) -> bool {
        let Message::Open { process, previous, run } = message else { return false };
        let is_overtaken = previous < world.ledger.session && self.rules.open_compare_and_set;
        let session = world.ledger.session + 1;
        if is_overtaken || (world.is_stormy() && session > self.scope.sessions) {
            return false;
        }
        world.ledger.session = session;
        world.ledger.session_open = true;
        if let Fate::Given { to: Place::Worker(_), epoch, attempt: 1 } = world.ledger.fate {
            match run {
                Known::NotStarted => {
                    self.take_in(world, epoch);
                    world.seen.not_started_said = world.seen.not_started_said.max(epoch);
                }
                Known::Started => world.ledger.fate = Fate::Given { to: Place::Worker(session), epoch, attempt: 1 },
                Known::Nothing => self.close(world, true),
            }
        }
        world.send(Message::Opened { process, previous, session });
        true
    }

    /// The run has surely not started at its last place. After a pause, it ends here, whatever the leader had planned.
    fn take_in(&self, world: &mut World, epoch: u8) {
        world.ledger.fate = if world.ledger.recalled { Fate::Skipped } else { Fate::Free { epoch, attempt: 1 } };
    }

    /// Gives up a session. While there are faults, this can happen whenever the leader has not heard from it.
    pub fn end_session(&self, world: &mut World) -> bool {
        let is_silent = world.is_stormy() || (!world.worker.up && world.now >= world.leader.granted_at + LEASE + MARGIN);
        if !is_silent || !world.ledger.session_open {
            return false;
        }
        world.ledger.session_open = false;
        true
    }

    /// The session with the run can't start it any more, because its permit ends before the run's start (PROTOCOL D1).
    pub fn prove_permit_over(&self, world: &mut World) -> bool {
        let Fate::Given { to: Place::Worker(session), epoch, attempt: 1 } = world.ledger.fate else { return false };
        let margin = if self.rules.margin { MARGIN } else { 0 };
        let is_redrawn = !self.rules.start_in_entry && world.ledger.term != TERMS[0];
        let start = self.scope.start + if is_redrawn { 2 } else { 0 };
        let is_proved = world.is_over(session) && start >= world.leader.granted_at + PERMIT + margin;
        if !is_proved && self.rules.proof_before_move {
            return false;
        }
        self.take_in(world, epoch);
        true
    }

    /// The worker has reported that the run has not started, and never will (PROTOCOL D1).
    pub fn hear_not_started(&self, world: &mut World, message: Message) -> bool {
        let Message::NotStarted { epoch: said } = message else { return false };
        let Fate::Given { to: Place::Worker(_), epoch, attempt: 1 } = world.ledger.fate else { return false };
        if said != epoch && self.rules.epochs {
            return false;
        }
        self.take_in(world, epoch);
        true
    }

    /// The attempt was lost with its worker, and the guardian has surely killed it by now (PROTOCOL D2).
    pub fn new_attempt(&self, world: &mut World) -> bool {
        let Fate::Given { to: Place::Worker(session), epoch, attempt: 1 } = world.ledger.fate else { return false };
        let margin = if self.rules.margin { MARGIN } else { 0 };
        let is_dead = world.now >= world.leader.granted_at + LEASE + margin;
        if !self.scope.retry || !world.is_over(session) || (!is_dead && self.rules.wait_before_attempt) {
            return false;
        }
        world.ledger.fate = if world.ledger.recalled { Fate::Closed } else { Fate::Free { epoch, attempt: 2 } };
        true
    }

    /// Assigns a free run, with a new epoch.
    pub fn give(&self, world: &mut World, to: Place) -> bool {
        let Fate::Free { epoch, attempt } = world.ledger.fate else { return false };
        // Second attempts run elsewhere, and their worker is not modelled.
        let is_here = matches!(to, Place::Worker(_));
        if is_here && (attempt > 1 || !world.ledger.session_open || epoch >= self.scope.epochs) {
            return false;
        }
        world.seen.repeated_after_success |= attempt > 1 && world.ledger.succeeded;
        world.ledger.fate = Fate::Given { to, epoch: epoch + 1, attempt };
        true
    }

    /// The worker reports the end of the first attempt. The report is acknowledged when `Close` is applied.
    pub fn take_report(&self, world: &mut World) -> bool {
        let killed = match world.worker.spool {
            Spool::Ended => false,
            Spool::Killed => true,
            Spool::Empty | Spool::Deleted => return false,
        };
        let close = Proposal::Close { killed };
        if !world.worker.up || world.proposals.contains(&close) || world.proposals.len() == self.scope.proposals {
            return false;
        }
        if world.ledger.outcome_known {
            world.send(Message::Recorded);
            return true;
        }
        world.proposals.push(close);
        if !self.rules.ack_after_close {
            world.send(Message::Recorded);
        }
        true
    }

    /// The second leader is elected. The proposals in progress of the first one are lost. It may have sent its last grant just now.
    pub fn elect(&self, world: &mut World) -> bool {
        if !self.scope.election || world.ledger.term != TERMS[0] {
            return false;
        }
        world.ledger.term = TERMS[1];
        world.proposals.clear();
        world.leader.granted_at = if self.rules.new_leader_waits { world.now } else { 0 };
        true
    }

    /// The job is paused while its worker has the run. `taking_back` has the case in which no worker has it.
    pub fn pause(&self, world: &mut World) -> bool {
        let is_out = matches!(world.ledger.fate, Fate::Given { to: Place::Worker(_), attempt: 1, .. });
        if !self.scope.pause || world.ledger.recalled || !is_out {
            return false;
        }
        world.ledger.recalled = true;
        true
    }

    /// Whether the API shows the run as unreachable: its worker is silent, so it may have started or not.
    pub fn is_unreachable(world: &World) -> bool {
        let is_out = matches!(world.ledger.fate, Fate::Given { to: Place::Worker(_), .. });
        is_out && world.weather == Weather::CalmWithoutWorker && !world.ledger.session_open
    }
}
