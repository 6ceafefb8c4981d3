//! Handles the news of containers, and passes them from one process of the worker to the next.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tokio::time::{Instant, timeout_at};

use crate::containers::{News, Note};
use crate::executor::Executor;
use crate::output::buffer::{Output, Suspended};
use crate::runs::{ContainerEvent, Ending, Launch, OutputPlace, Token};
use chrono_flow_model::{RunId, failpoint};

use super::live::LiveRun;
use super::{MainLoop, next_news, wakeup};

/// How long a stop waits for the ends of containers. The next process takes over the others.
const KILL_WAIT: Duration = Duration::from_secs(4);

impl MainLoop {
    /// `restored` is the place of its run in the table. Without one, the container is only removed.
    pub fn take_over_container(&mut self, note: Note, restored: Option<(Token, Arc<Launch>)>) {
        let Some(containers) = &mut self.parts.containers else { return };
        let run = note.kept.run;
        let Some((token, launch)) = restored else {
            return containers.clean_up(note, matches!(self.parts.runs.output_place(run), OutputPlace::Ended(_)));
        };
        self.parts.log.event(&launch.origin.job_name, run, || "taken over after a restart".into());
        let output = Output::resume(&mut self.parts.spool, run, launch.spec.max_output_bytes.into(), Suspended::default(), &[]);
        containers.take_over(note, output.readable());
        self.live.insert(token, LiveRun::new(launch, output, &self.parts.log, wakeup::now().boot_us));
    }

    pub(super) fn container_news(&mut self, run: RunId, news: News) {
        let OutputPlace::Live(token) = self.parts.runs.output_place(run) else { return };
        let Some(live) = self.live.get_mut(&token) else { return };
        let now = wakeup::now();
        match news {
            News::Output { parts, has_gap, stored } => {
                parts.iter().for_each(|(stream, bytes)| live.push(&mut self.parts.spool, now.boot_us, *stream, bytes));
                live.has_gap |= has_gap;
                live.output.flush(&mut self.parts.spool);
                let _ = stored.send(());
            }
            News::Event(event) => {
                match event {
                    ContainerEvent::Started(_) => {
                        failpoint!("worker-after-spawn");
                        live.say_started(now.boot_us);
                    }
                    ContainerEvent::Ended(_) => {
                        self.parts.report_queue.waits(run);
                        self.finish_output(token);
                    }
                    ContainerEvent::FoundSecrets(_) | ContainerEvent::Waits(_) => {}
                }
                self.parts.runs.container_event(now, token, event);
            }
        }
    }

    /// Kills all containers, and notes their ends in the journal.
    pub(super) async fn kill_containers(&mut self) -> Result<()> {
        let Some(containers) = &mut self.parts.containers else { return Ok(()) };
        self.parts.runs.drain(wakeup::now(), 0, 0);
        for (token, live) in &self.live {
            containers.stop(*token, live.launch.run, 0, Ending::Drained);
        }
        let until = Instant::now() + KILL_WAIT;
        while self.live.values().any(|live| live.launch.has_container())
            && let Ok(Some((run, news))) = timeout_at(until, next_news(&mut self.parts.containers)).await
        {
            self.container_news(run, news);
        }
        self.act()?;
        self.leave_containers().await;
        Ok(())
    }

    /// Leaves running containers to the next process. Their output is in its files already.
    pub(super) async fn leave_containers(&mut self) {
        let Some(mut containers) = self.parts.containers.take() else { return };
        self.parts.runs.waiting().for_each(|run| containers.release(run));
        containers.leave().await;
        self.live.retain(|_, live| !live.launch.has_container());
    }
}
