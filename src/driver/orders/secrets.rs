//! Adds the stored secrets of a run to its stage (PROTOCOL L4). This is the only way from the ledger to a worker. Pure.

use chrono_flow_ledger::{Assignment, Ledger};
use chrono_flow_model::secrets::{Handed, HandedSecret, SecretKeys};
use chrono_flow_model::settings::SECRET;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_rpc::services::wire::Stage;

/// Maximum size of the values of one run. With all escapes of JSON, its stage still fits into a frame.
const RUN_BYTES_MAX: usize = 512 * 1024;

pub struct Opener {
    /// The state that the stages come from.
    pub ledger: Box<Ledger>,
    pub keys: SecretKeys,
}

impl Opener {
    /// A second call changes nothing.
    pub fn complete(&self, stage: &mut Stage) {
        // A worker can claim any run of a lost ledger (PROTOCOL C7). If the claim is true, it has the values already.
        let assigned = self.ledger.open_run(stage.run).filter(|run| !run.is_self_assigned()).and_then(|run| run.assigned.as_ref());
        if let Some(handed) = assigned.map(|assigned| self.handed(assigned)).filter(|handed| !handed.0.is_empty()) {
            stage.spec = handed.added_to(&stage.spec);
        }
    }

    fn handed(&self, assigned: &Assignment) -> Handed {
        // The worker was chosen for this revision, and runs its command. By now, the job may lie in another folder.
        let current = mutation::is(Mutation::SecretsFollowRename).then(|| self.ledger.packed_job(assigned.job.head().id)).flatten();
        let mut room = RUN_BYTES_MAX;
        let hand = |path: String| {
            let secret = self.open(assigned, &path, &mut room).unwrap_or_else(HandedSecret::Withheld);
            (path, secret)
        };
        Handed(self.ledger.secrets().secrets_of(current.unwrap_or(&assigned.job)).into_iter().map(hand).collect())
    }

    fn open(&self, assigned: &Assignment, path: &str, room: &mut usize) -> Result<HandedSecret, String> {
        // A policy may be newer than the assignment, and every new leader stages the run again.
        let session = self.ledger.any_session(assigned.session);
        if !session.is_some_and(|session| self.ledger.workers().allows_worker(assigned.job.head().name, &session.worker)) {
            return Err(format!("a policy no longer allows this worker for the job, so it did not get the secret `{path}`"));
        }
        let stored = self.ledger.value(SECRET, path).ok_or_else(|| format!("the stored secret `{path}` is damaged. Set it again"))?;
        let too_large = || format!("its stored secrets have more than {} KiB in all", RUN_BYTES_MAX >> 10);
        *room = room.checked_sub(stored.bytes()).ok_or_else(too_large)?;
        Ok(HandedSecret::Value { text: self.keys.open(path, &stored)?, changed_at: stored.changed_at })
    }
}
