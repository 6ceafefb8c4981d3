//! The life of one container: it is started or taken over, watched to its end, and removed when its run is recorded.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::runs::{ContainerEvent, ContainerStage};
use chrono_flow_model::containers::Backend;
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_model::{UnixMs, failpoint};
use chrono_flow_platform::os::clock;

use super::course::{Call, Course, Limits};
use super::notes::Note;
use super::output::{self, Earlier, Phase};
use super::service::{AGAIN, Fault, State};
use super::shared::{Orders, Shared};
use super::start::{self, Staged, Started};

/// How often deadlines are checked.
const TICK: Duration = Duration::from_millis(200);

pub struct Task {
    pub shared: Arc<Shared>,
    pub orders: watch::Receiver<Orders>,
}

impl Task {
    pub async fn begin(mut self, staged: Staged) {
        let (note, end) = match start::run(&self.shared, &staged, &self.orders).await {
            Started::Perhaps(note, secrets) => return self.follow(note, Earlier::Nothing { secrets }).await,
            Started::No(note, end) => (note, end),
        };
        if self.orders.wait_for(|orders| orders.is_due || orders.is_released).await.is_ok_and(|orders| !orders.is_released) {
            self.shared.tell(staged.launch.run, ContainerEvent::Ended(end)).await;
        }
        if let Some(note) = note {
            self.remove(note).await;
        }
    }

    pub async fn follow(mut self, mut note: Note, earlier: Earlier) {
        let shared = self.shared.clone();
        let phase = watch::Sender::new(Phase::Unstarted);
        let reading = output::read(&shared, note.clone(), earlier, phase.subscribe());
        let ((course, ended_at), secrets) = tokio::join!(self.watch(&mut note, &phase), reading);
        failpoint!("container-after-exit");
        if course.has_proof() {
            // If this fails, the removal stops them.
            let _ = shared.service.stop_sidecars(&note.place).await;
        } else {
            shared.give_up(&note.place.name, note.kept.origin.job);
        }
        shared.tell(note.kept.run, ContainerEvent::Ended(course.end(ended_at, secrets.as_deref()))).await;
        self.remove_when_recorded(note).await;
    }

    async fn watch(&mut self, note: &mut Note, phase: &watch::Sender<Phase>) -> (Course, UnixMs) {
        let shared = self.shared.clone();
        let place = note.place.clone();
        let boot = clock::wall_now() - (clock::boottime_us() / MILLISECOND_US);
        let now = || boot + clock::boottime_us() / MILLISECOND_US;
        let limits = Limits {
            start_s: shared.config.start_s,
            timeout_s: note.timeout_s,
            kill_grace_s: note.kept.job.kill_grace_s,
            lost_after_s: note.kept.job.lost_after_s,
            stops_directly: note.backend != Backend::Kubernetes,
        };
        let mut states = shared.service.states(&place);
        let first = states.next().await.unwrap_or(State::Created);
        let mut course = Course::new(now(), note.events.clone(), limits, first);
        let mut told_wait = None;
        loop {
            if let Some(at) = course.events.started_at.filter(|_| *phase.borrow() == Phase::Unstarted) {
                phase.send_replace(Phase::Running(at));
                shared.notes.save_pull(note.pull_key);
                shared.tell(note.kept.run, ContainerEvent::Started(at)).await;
            }
            if course.is_over(now()) {
                phase.send_replace(Phase::Over {
                    started_at: course.events.started_at,
                    has_proof: course.has_proof(),
                    has_exited_by_itself: course.has_exited_by_itself(),
                });
                return (course, now());
            }
            let call = course.decide(now(), self.orders.borrow_and_update().stop);
            if note.events != course.events {
                note.events = course.events.clone();
                self.save(note).await;
            }
            let wait = course.wait(now());
            if wait != told_wait {
                told_wait.clone_from(&wait);
                shared.tell(note.kept.run, ContainerEvent::Waits(wait)).await;
            }
            if let Some(call) = call {
                self.call(note, call, &mut course).await;
                if course.has_proof() {
                    continue;
                }
            }
            tokio::select! {
                Some(state) = states.next() => course.see(now(), state),
                Ok(()) = self.orders.changed() => {}
                () = sleep(TICK) => {}
            }
        }
    }

    async fn call(&self, note: &Note, call: Call, course: &mut Course) {
        let result = match call {
            Call::Withdraw => self.shared.service.withdraw(&note.place).await,
            Call::Terminate | Call::Kill => self.shared.service.stop(&note.place, call == Call::Kill).await.map(|()| true),
        };
        match result {
            Ok(true) => course.done(call),
            Ok(false) => {}
            Err(fault) => {
                log::warn!("can't stop the container {}: {fault}", note.place.name);
                // A withdrawal is several requests, of which the first may have worked.
                if call != Call::Withdraw && !matches!(fault, Fault::Unanswered(_)) {
                    course.refused();
                }
            }
        }
    }

    /// A full disk must not keep a container from being stopped.
    async fn save(&self, note: &Note) {
        if let Err(error) = self.shared.notes.save(note).await {
            log::warn!("can't write the note of the container {}: {error}", note.place.name);
        }
    }

    pub async fn remove_when_recorded(mut self, mut note: Note) {
        // One that may still run can't wait for the database.
        let is_given_up = self.shared.known.borrow().get(&note.place.name).is_some_and(Option::is_some);
        if !is_given_up && self.orders.wait_for(|orders| orders.is_released).await.is_err() {
            return;
        }
        note.kept.stage = ContainerStage::Over;
        self.save(&note).await;
        failpoint!("container-before-remove");
        self.remove(note).await;
    }

    pub async fn remove(self, note: Note) {
        loop {
            match self.shared.service.remove(&note.place).await {
                Ok(false) | Err(Fault::Busy(_) | Fault::Unanswered(_)) => sleep(AGAIN).await,
                // After a refusal, the sweep tries again, and logs why.
                _ => return self.shared.notes.remove(&note.place),
            }
        }
    }
}
