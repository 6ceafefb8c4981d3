//! Imports the jobs of the database when a new ledger begins. There are none, or those of a lost ledger (PROTOCOL A5).

use crate::ledger::command::{Import, Imported, Reply};
use crate::ledger::packed::{Head, PackedJob};
use crate::ledger::state::Ledger;
use crate::model::JobId;
use crate::testing::mutation::{self, Mutation};

use super::turn::Turn;

impl Ledger {
    pub(super) fn renumber(&mut self, number: u64) -> Reply {
        if self.has_begun || self.imported != JobId(0) || number <= self.number {
            return Reply::Refused;
        }
        self.number = number;
        Reply::Done
    }

    pub(super) fn import(&mut self, turn: &mut Turn, import: Import) -> Reply {
        if self.has_begun || import.after != self.imported {
            return Reply::Refused;
        }
        for Imported { id, revision, created_at, updated_at, effective_from, definition } in import.jobs {
            // Two jobs with the same name: somebody changed the database by hand. The first one keeps the name.
            if self.job_named(&definition.name).is_some() {
                continue;
            }
            let head = Head {
                id,
                revision,
                created_at,
                updated_at,
                effective_from,
                is_enabled: definition.is_enabled,
                overlap: definition.overlap,
                on_worker_lost: definition.on_worker_lost,
                name: &definition.name,
            };
            self.hold(turn, PackedJob::new(&head, &definition.text));
        }
        self.imported = import.up_to;
        self.has_begun = import.begin.is_some() || mutation::is(Mutation::DecidesWhileImporting);
        if let Some(begin) = import.begin {
            (self.next_job, self.watermark) = (begin.next_job, begin.watermark);
        }
        self.last_change = turn.index;
        Reply::Done
    }
}
