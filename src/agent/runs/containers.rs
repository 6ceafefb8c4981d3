//! Runs with a container (PROTOCOL E8, E9). Like the guardian of a kept run, their executor enforces the time-out, and says why one ended.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::secrets::SecretSource;
use chrono_flow_model::{Epoch, Origin, RunId, UnixMs, Values};

use super::{Action, Ending, Exit, KeptEvent, KeptJob, Launch, Now, Process, Runs, SpawnFailure, Token};

/// All that the table needs to take a container over. A format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeptContainer {
    pub run: RunId,
    pub epoch: Epoch,
    pub origin: Arc<Origin>,
    pub job: KeptJob,
    first_events: Vec<KeptEvent>,
    pub stage: ContainerStage,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ContainerStage {
    /// It has surely not started.
    Preparing,
    /// It may have started.
    Starting,
    /// Only its removal is left.
    Over,
}

#[derive(Clone, PartialEq, Debug)]
pub enum ContainerEvent {
    FoundSecrets(Vec<SecretSource>),
    /// The reason why it does not start, or why its end is not known. None if that has passed.
    Waits(Option<String>),
    Started(UnixMs),
    Ended(ContainerEnd),
}

#[derive(Clone, PartialEq, Debug)]
pub struct ContainerEnd {
    pub at: UnixMs,
    /// None if it has ended before a request to stop it.
    pub ending: Option<Ending>,
    /// With this, no exit code is a success.
    pub error: Option<String>,
    pub exit_code: Option<i32>,
    pub values: Option<Result<Values, String>>,
    /// The digest.
    pub image: Option<String>,
}

impl KeptContainer {
    pub fn of(launch: &Launch, epoch: Epoch) -> KeptContainer {
        KeptContainer {
            run: launch.run,
            epoch,
            origin: launch.origin.clone(),
            job: KeptJob::of(&launch.spec),
            first_events: KeptEvent::first(&launch.spec),
            stage: ContainerStage::Preparing,
        }
    }
}

impl ContainerEnd {
    pub fn at(at: UnixMs) -> ContainerEnd {
        ContainerEnd { at, ending: None, error: None, exit_code: None, values: None, image: None }
    }

    pub fn stopped(at: UnixMs, why: Ending) -> ContainerEnd {
        ContainerEnd { ending: Some(why), ..ContainerEnd::at(at) }
    }

    pub fn failed(at: UnixMs, why: String) -> ContainerEnd {
        ContainerEnd { error: Some(why), ..ContainerEnd::at(at) }
    }

    pub fn lost(at: UnixMs, why: String) -> ContainerEnd {
        ContainerEnd { ending: Some(Ending::ContainerLost), ..ContainerEnd::failed(at, why) }
    }
}

impl Launch {
    pub(crate) fn has_container(&self) -> bool {
        self.spec.container.is_some()
    }
}

impl Runs {
    /// Restores the run of a container that may have started. Its events must follow.
    pub(crate) fn restore_container(&mut self, now: Now, kept: &KeptContainer) -> Option<(Token, Arc<Launch>)> {
        let (token, _) = self.restore_kept(kept.run, kept.epoch, kept.origin.clone(), &kept.job);
        kept.first_events.iter().for_each(|event| self.kept_event(now, token, event.clone()));
        let launch = &mut self.live(token)?.2.waited.launch;
        Arc::make_mut(&mut Arc::make_mut(launch).spec).container = Some(Box::default());
        Some((token, launch.clone()))
    }

    /// If the container has started, its run also waits for [`Runs::captured`].
    #[doc(hidden)]
    pub fn container_event(&mut self, now: Now, token: Token, event: ContainerEvent) {
        let Some((run, epoch, live)) = self.live(token) else { return };
        let launch = live.waited.launch.clone();
        match (event, live.process.map(|process| process.at)) {
            (ContainerEvent::FoundSecrets(sources), _) => self.found_secrets(token, sources),
            (ContainerEvent::Waits(why), None) => self.actions.extend(why.map(|why| Action::ReportWait { run, epoch, why })),
            (ContainerEvent::Waits(Some(why)), Some(started_at)) => {
                self.actions.push(Action::ReportStuck { launch, epoch, started_at, why })
            }
            (ContainerEvent::Waits(None), Some(at)) | (ContainerEvent::Started(at), _) => {
                live.process = Some(Process { id: None, at });
                self.actions.push(Action::ReportStarted { run, epoch, at });
            }
            (ContainerEvent::Ended(end), None) => self.end_unstarted(now, token, end),
            (ContainerEvent::Ended(end), Some(_)) => self.end_started(now, token, end),
        }
    }

    fn end_unstarted(&mut self, now: Now, token: Token, end: ContainerEnd) {
        let is_draining = self.is_draining();
        let Some((_, _, live)) = self.live(token) else { return };
        live.ending = end.ending;
        live.failure = end.error;
        let failure = match end.ending {
            None => SpawnFailure::Failed(live.failure.take().unwrap_or_default()),
            // Only a draining table may hold the run until the leader takes it back. Any other would start it again.
            Some(Ending::Drained) if !is_draining => SpawnFailure::Failed("the worker was stopped before its container started".into()),
            Some(_) => SpawnFailure::TooLate,
        };
        self.spawn_failed(now, token, failure);
    }

    fn end_started(&mut self, now: Now, token: Token, end: ContainerEnd) {
        self.group_gone(now, token);
        let Some((_, _, live)) = self.live(token) else { return };
        live.ending = end.ending;
        live.failure = end.error;
        live.exit = end.exit_code.map(|code| (Exit::Code(code), end.at));
        live.remains.ended_at = Some(end.at);
        live.written = end.values;
        live.image = end.image;
        self.end_if_over(token);
    }
}
