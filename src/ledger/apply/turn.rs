//! The log entry that is being applied.

use crate::ledger::command::Effect;

/// The position of a command in the log, and the effects so far.
pub(super) struct Turn<'a> {
    pub index: u64,
    /// Counts the rows that this entry creates for the database.
    row: u32,
    pub effects: &'a mut Vec<Effect>,
}

impl<'a> Turn<'a> {
    pub fn new(index: u64, effects: &'a mut Vec<Effect>) -> Turn<'a> {
        Turn { index, row: 0, effects }
    }

    pub fn touch(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// The position of the next row in its lane.
    pub fn place(&mut self) -> (u64, u32) {
        self.row += 1;
        self.touch(Effect::Unrecorded);
        (self.index, self.row - 1)
    }
}
