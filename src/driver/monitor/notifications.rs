//! Sends one notification: makes its letter, and hands it to the target or to its job.

use std::sync::Arc;
use std::time::Duration;

use crate::notify::{self, Background, Delivered, Letter, Progress, Setback};
use crate::state::shared::EngineState;
use chrono_flow_interface::Requester;
use chrono_flow_ledger::{About, Ledger, Message};
use chrono_flow_model::rights::actor;
use chrono_flow_model::{Event, Run, Target, TargetKind};
use chrono_flow_platform::os::shutdown::Shutdown;

/// How many bytes at the end of the output are searched for its last lines.
const TAIL_BYTES: u32 = 8 * 1024;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    tokio::select! {
        () = super::deliveries::run(&inner, &shutdown) => {}
        () = crate::requests::notifications::watch(&inner) => {}
    }
}

/// The message without the runs of jobs that the target does not serve. While a message waits, its jobs may move, or an admin may limit the
/// target. None if no run is left.
fn served(ledger: &Ledger, message: &Message, target: &Target) -> Option<Message> {
    let mut message = message.clone();
    // PagerDuty learns nothing from a recovery, and needs it to resolve the incident.
    if target.kind == TargetKind::Pagerduty && matches!(message.about, About::Jobs { event: Event::Recovery, .. }) {
        return Some(message);
    }
    let About::Jobs { runs, count, .. } = &mut message.about else { return Some(message) };
    let before = runs.len();
    runs.retain(|(run, _)| target.serves_job(ledger.packed_job(run.job_id).map_or(&*run.job_name, |job| job.head().name)));
    *count = count.saturating_sub((before - runs.len()) as u64);
    (!runs.is_empty()).then_some(message)
}

/// The subject of a message, for the audit.
fn cause(message: &Message) -> String {
    match &message.about {
        About::Jobs { event, runs, count, .. } => {
            let more = if *count > 1 { format!(" and {} more", count - 1) } else { String::new() };
            format!("`{}` of {}{more}", event.name(), runs.first().map_or("", |(run, _)| &*run.job_name))
        }
        About::Cluster { trouble, .. } => format!("`{}` of the cluster", trouble.code),
    }
}

impl EngineState {
    pub(crate) async fn deliver(&self, message: &Message, progress: &mut Progress) -> Result<Delivered, Setback> {
        let (ledger, name) = (self.shared.ledger(), &message.target);
        let Some(target) = ledger.target(name) else {
            log::warn!("a notification is dropped, because there is no target `{name}`");
            return Ok(Delivered::Needless);
        };
        let Some(message) = served(&ledger, message, &target) else {
            log::warn!("a notification is dropped, because the target `{name}` is {}", target.limit_in_words());
            return Ok(Delivered::Needless);
        };
        let letter = self.letter(&ledger, &message, &target).await;
        if target.kind != TargetKind::Job {
            return self.attempt_delivery(&target, &letter, progress).await;
        }
        let requester = Requester { author: actor::of_target(name), address: "notification".into(), key: None };
        let run = self.trigger_for(&target, &letter, &requester, &cause(&message)).await?;
        self.await_start(&target, run).await.map(|()| Delivered::Fully)
    }

    async fn letter(&self, ledger: &Ledger, message: &Message, target: &Target) -> Letter {
        let (mut output, mut is_in_trouble) = (None, false);
        if let About::Jobs { event, folder, runs, count } = &message.about
            && let Some((run, _)) = runs.first()
        {
            is_in_trouble = ledger.is_in_trouble(run.job_id, folder.as_deref());
            // Messages about recovery don't need the output.
            if *count == 1 && *event != Event::Recovery {
                let part = self.failed_part(ledger, run).await;
                output = self.last_lines(part.as_ref().unwrap_or(run), target.output_lines as usize).await;
            }
        }
        let public_url = self.mailer.settings.public_url.as_deref();
        notify::letter_from(ledger, message, &Background { public_url, output, is_in_trouble }).for_target(
            ledger,
            &message.target,
            target.kind,
        )
    }

    /// The first failed part of a fan-out, which has no output of its own.
    async fn failed_part(&self, ledger: &Ledger, run: &Run) -> Option<Run> {
        let flow = run.worker_id.is_none().then(|| ledger.flow_of(run.id))??;
        let step = ledger.group(flow)?.members.iter().position(|step| step.run == Some(run.id))?;
        let part = ledger.parts_of(flow, step as u32)?.ends().find(|end| end.state.is_failure())?.run;
        match ledger.run(part) {
            None => self.store.run(part).await.ok()?,
            known => known,
        }
    }

    /// The last lines of a run's output, if they can be read now.
    async fn last_lines(&self, run: &Run, lines: usize) -> Option<String> {
        if lines == 0 || run.output_bytes == 0 && run.finished_at.is_some() {
            return None;
        }
        let from = run.output_bytes.saturating_sub(TAIL_BYTES.into());
        let parts = match self.outputs.live(run.id, from, TAIL_BYTES, Duration::ZERO).await {
            Ok(Some(live)) => live.parts,
            Ok(None) => self.store.output(run.id, from, TAIL_BYTES).await.ok()?.parts,
            Err(_) => return None,
        };
        let bytes: Vec<u8> = parts.into_iter().flat_map(|part| part.bytes).collect();
        let text = String::from_utf8_lossy(&bytes);
        let all: Vec<&str> = text.lines().collect();
        // The first line may be incomplete.
        let first = all.len().saturating_sub(lines).max(usize::from(from > 0 && all.len() > 1));
        Some(all[first..].join("\n"))
    }
}
