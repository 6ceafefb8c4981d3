//! Takes over the runs that earlier guardians have kept, and leaves runs to the next process (PROTOCOL E6).

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::StreamExt;

use crate::guardian::{Inherited, KeptOrder};
use crate::http_request;
use crate::output::buffer::Output;
use crate::output::joblog::Lines;
use crate::output::mask::{Mask, Secrets};
use crate::runs::{KeptEvent, Launch, OutputPlace, Token};
use chrono_flow_model::RunId;

use super::live::LiveRun;
use super::{MainLoop, wakeup};

/// A handover waits this long for the replies to its last starts.
const STARTS_WAIT: Duration = Duration::from_secs(2);

impl MainLoop {
    /// Continues a kept run. `restored` is its place in the table. Without one, the guardian drops the run.
    pub fn take_over(&mut self, inherited: Inherited, restored: Option<(Token, Arc<Launch>)>) -> Result<()> {
        let (Inherited { kept, pipes, backlog, events }, now_us) = (inherited, wakeup::now().boot_us);
        let run = kept.run;
        let Some((token, launch)) = restored else {
            self.parts.processes.order_kept(run, KeptOrder::Release { run });
            return Ok(());
        };
        self.parts.log.event(&launch.origin.job_name, run, || "taken over after a restart".into());
        let output = Output::resume(&mut self.parts.spool, run, kept.job.max_output_bytes.into(), kept.output, &backlog);
        let secrets = Secrets::handed(&kept.secrets);
        // Later, the first output would hold up the starts for this.
        secrets.prepare_now();
        let mut live = LiveRun {
            mask: Mask::resume(secrets, kept.mask),
            report: kept.job.is_request.then(http_request::Report::default),
            has_gap: kept.has_gap,
            has_pipes: pipes.is_some(),
            ..LiveRun::new(launch, output, &self.parts.log, now_us)
        };
        backlog.iter().for_each(|part| live.show(now_us, part.stream, &part.bytes));
        self.live.insert(token, live);
        if let Some(pipes) = pipes {
            self.parts.processes.capture.watch(token, pipes, true).context("can't watch pipes")?;
        }
        events.into_iter().for_each(|event| self.kept_event(run, event));
        Ok(())
    }

    pub(super) fn kept_event(&mut self, run: RunId, event: KeptEvent) {
        let OutputPlace::Live(token) = self.parts.runs.output_place(run) else { return };
        if matches!(event, KeptEvent::Gone { .. }) {
            self.update_output(token, |live| live.waits_for_processes = false);
        }
        self.parts.runs.kept_event(wakeup::now(), token, event);
    }

    /// Stores all output, and leaves the runs to their guardians.
    pub(super) async fn hand_over(mut self) -> Result<()> {
        self.leave_containers().await;
        if !self.parts.processes.spawns.is_empty() {
            // The journal should say whether these runs have started. This does nothing to those that have.
            self.live.keys().for_each(|token| self.parts.processes.guardian.give_up(*token));
        }
        let until = tokio::time::Instant::now() + STARTS_WAIT;
        while let Ok(Some((token, result))) = tokio::time::timeout_at(until, self.parts.processes.spawns.next()).await {
            self.spawned(token, result)?;
        }
        self.act()?;
        for live in std::mem::take(&mut self.live).into_values() {
            let (run, mask) = (live.launch.run, live.mask.map(|mask| mask.state()).unwrap_or_default());
            let output = live.output.suspend(&mut self.parts.spool);
            live.lines.into_iter().for_each(Lines::finish);
            self.parts.processes.order_kept(run, KeptOrder::Suspend { run, mask, output });
        }
        tokio::join!(self.parts.processes.guardian.leave(), self.parts.processes.predecessors.end(KeptOrder::Leave));
        Ok(())
    }
}
