//! The position of a lane, and the checks before each write to it (PROTOCOL F1, F6).

use super::{Result, Step, StoreError};

/// The position of all lanes if a ledger writes without a claim. This happens if the database was replaced by an older copy from before
/// the claim. So everything that this ledger has recorded is lost.
pub(super) const LOST: i64 = -1;

/// The stored state of a lane. All lanes have the same ledger.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The ledger that claimed the database last. 0 if there was none.
    pub(super) ledger: i64,
    /// The index up to which the lane is complete, or `LOST`.
    pub(super) up_to: i64,
}

impl Position {
    /// # Errors
    ///
    /// `ClaimedBy`: the ledger with this number may no longer write.
    pub(super) fn admit(self, ledger: u64) -> Result<()> {
        match unsigned(self.ledger)? {
            claimed if claimed > ledger => Err(StoreError::ClaimedBy(claimed)),
            _ => Ok(()),
        }
    }

    /// The index after which everything recorded is lost. None if nothing is lost.
    ///
    /// # Errors
    ///
    /// See `admit`.
    pub(super) fn lost_after(self, step: Step) -> Result<Option<u64>> {
        self.admit(step.ledger)?;
        let is_lost = self.up_to < signed(step.from)?;
        Ok(is_lost.then(|| self.up_to.max(0).unsigned_abs()))
    }

    /// Whether the lane has passed this step already. Such a step adds only revisions, and leaves the current jobs alone. Otherwise, it
    /// could bring back a job whose deletion was lost in a restore.
    pub(super) fn has_passed(self, step: Step) -> Result<bool> {
        Ok(step.from < step.to && signed(step.to)? <= self.up_to)
    }

    /// The ledger and index for a page that is read together with this position. A lost lane covers nothing.
    pub(super) fn covered(self) -> Result<(u64, u64)> {
        if self.up_to == LOST { Ok((0, 0)) } else { Ok((unsigned(self.ledger)?, unsigned(self.up_to)?)) }
    }
}

/// Converts a number for the database.
pub(super) fn signed(number: u64) -> Result<i64> {
    i64::try_from(number).map_err(|_| StoreError::Internal(format!("the number {number} is too large for its column")))
}

pub(super) fn unsigned(number: i64) -> Result<u64> {
    u64::try_from(number).map_err(|_| StoreError::Internal(format!("a column has the negative value {number}")))
}
