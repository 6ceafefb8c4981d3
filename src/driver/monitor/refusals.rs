//! Notes why this controller refuses workers, and writes that into the ledger. `engine::query::refusals` has the rules.

use std::time::Duration;

use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::refusals::{self, REFUSED_MAX, Record};
use chrono_flow_interface::Requester;
use chrono_flow_model::WorkerId;
use chrono_flow_model::settings::REFUSED;
use chrono_flow_model::worker::RefusalCause;

/// The pause between writes. Refused workers can't cause more entries than this allows.
const WRITE_EVERY: Duration = Duration::from_millis(250);

impl EngineHandle {
    /// The caller must have identified the worker: by its certificate, or by the hash of an invitation that this cluster has created.
    #[doc(hidden)]
    pub fn note_refusal(&self, worker: &WorkerId, cause: &RefusalCause, invitation: Option<&str>) {
        let ledger = self.inner.shared.ledger();
        let record = Record::new(&ledger, worker, cause, invitation, self.inner.clock.wall());
        if WorkerId::is_name(&worker.0) && record.is_news(&ledger, worker) {
            self.inner.volatile.workers.refused(worker.clone(), record);
        }
    }
}

/// Writes new refusals, and deletes those that are over.
pub async fn write(inner: &EngineState) {
    loop {
        tokio::select! {
            () = inner.volatile.workers.has_refused.notified() => tokio::time::sleep(WRITE_EVERY).await,
            () = inner.clock.rest(WRITE_EVERY) => {}
        }
        let new = inner.volatile.workers.take_refused();
        let changes = refusals::changes(&inner.shared.current(), new.clone(), inner.is_licensed(), inner.clock.wall());
        let put = |(worker, record): (&WorkerId, &Option<Record>)| {
            let text = record.as_ref().map(serde_json::to_string).transpose().ok()?;
            inner.put(REFUSED, &worker.0, text.as_deref(), &Requester::default()).ok()
        };
        let commands: Vec<_> = changes.iter().take(REFUSED_MAX).filter_map(put).collect();
        if !commands.is_empty()
            && let Err(error) = inner.keep(commands).await
        {
            log::debug!("the refusals of workers wait: {error}");
            new.into_iter().for_each(|(worker, record)| inner.volatile.workers.refused(worker, record));
        }
    }
}
