//! Time, the death of the worker's process or machine, and the end of all faults.
//!
//! Messages need no faults: a message may arrive at any later time, repeatedly, or never (`World::sent`). Pauses need none either: every
//! part can take no step for any time.

use super::rules::{LEASE, Tick};
use super::steps::Launch;
use super::world::{Journal, Spool, Weather, World};

impl Launch {
    /// Time passes. The worker's clock advances normally (1), stops once (0) or advances twice (2). The guardian kills runs after their
    /// lease. There are no promises if the guardian itself is paused.
    pub fn tick(&self, world: &mut World, beats: Tick) -> bool {
        let clock_ahead = (world.worker.clock_ahead + beats).checked_sub(1);
        let Some(clock_ahead @ 0..=1) = clock_ahead else { return false };
        let is_last = world.now == self.scope.end || (world.is_stormy() && self.scope.calm_by == Some(world.now));
        if is_last || (!world.worker.up && world.worker.alive) {
            return false;
        }
        if beats != 1 {
            if world.left.changes_of_rate == 0 {
                return false;
            }
            world.left.changes_of_rate -= 1;
        }
        world.now += 1;
        world.worker.clock_ahead = clock_ahead;
        let is_over = world.worker_clock() >= world.worker.leased_from + LEASE;
        if is_over && world.worker.alive && self.scope.retry && self.rules.lease_kills {
            self.kill(world);
            world.worker.journal.starting = false;
            world.worker.spool = Spool::Killed;
        }
        true
    }

    fn kill(&self, world: &mut World) {
        world.worker.alive = false;
    }

    /// The agent's process dies and loses its memory. The command continues, and journal and spool remain.
    pub fn crash(&self, world: &mut World) -> bool {
        if !world.worker.up || world.left.crashes == 0 {
            return false;
        }
        world.left.crashes -= 1;
        world.worker.up = false;
        world.worker.session = None;
        world.worker.has_asked = false;
        world.worker.held = None;
        true
    }

    /// The machine reboots. Nothing runs any more, and unsynced data is lost.
    pub fn reboot(&self, world: &mut World) -> bool {
        if !self.scope.reboot || !self.crash(world) {
            return false;
        }
        self.kill(world);
        world.worker.journal = Journal { accepted: None, starting: false, has_gap: true };
        world.worker.spool = Spool::Empty;
        true
    }

    /// The guardian notices that the agent is gone, and kills all runs before the next moment.
    pub fn guardian_notices(&self, world: &mut World) -> bool {
        if world.worker.up || !world.worker.alive {
            return false;
        }
        self.kill(world);
        true
    }

    /// A new process in the same data directory ensures that no old run continues, and reports that it may have run (PROTOCOL E2).
    pub fn restart(&self, world: &mut World) -> bool {
        if world.worker.up {
            return false;
        }
        if self.rules.kill_after_restart {
            self.kill(world);
        }
        let worker = &mut world.worker;
        worker.up = true;
        worker.process += 1;
        if worker.journal.starting && self.rules.report_maybe_started {
            worker.journal.starting = false;
            worker.spool = Spool::Killed;
        }
        true
    }

    /// The end of all faults: messages in transit arrive or are lost, and a worker that is down returns or not.
    pub fn calm(&self, world: &mut World, messages_lost: bool, worker_lost: bool) -> bool {
        if self.scope.calm_by.is_none() || (worker_lost && world.worker.up) {
            return false;
        }
        world.weather = if worker_lost { Weather::CalmWithoutWorker } else { Weather::Calm };
        world.left.crashes = 0;
        world.left.changes_of_rate = 0;
        world.left.grants = 0;
        if messages_lost {
            world.sent.clear();
        }
        true
    }
}
