//! Wrong algorithms that only the simulation turns on (`testing::mutation`).

use crate::engine::driver::orders::delivery::LinkEvent;
use crate::ledger::Command;

use super::Turns;

impl Turns {
    /// Breaks PROTOCOL D1: moves the runs whose `stage` got no answer.
    pub(super) fn take_silence_as_proof(&mut self, event: &LinkEvent) {
        for run in event.failed.stage.iter().filter_map(|id| self.ledger.open_run(*id)) {
            self.core.not_started(run.id, run.epoch);
        }
    }

    /// Breaks PROTOCOL B2: treats a proposal as applied, so that its runs are staged.
    pub(super) fn stage_unapplied(&mut self, commands: &[Command]) {
        let mut effects = Vec::new();
        self.ledger.apply(self.ledger.applied() + 1, commands.to_vec(), &mut effects);
        self.core.absorb(&self.ledger, &effects);
    }
}
