//! A worker of a cluster: an agent with TCP connections to the controllers.
//!
//! It starts in this order:
//! 1. Start the guardian, while the process is small and still has all its rights.
//! 2. Lock the data directory. If it is from release 1, upgrade it.
//! 3. Read the cluster secret, or show the invitation.
//! 4. Start the agent, which dials the controllers.
//!
//! If no controller can be reached, the worker waits. A second signal to stop ends a drain.
//!
//! `network` finds the way to the cluster, by the `identity` of an invited worker and the addresses that it has `learnt`. `health` serves
//! `chrono-flow healthcheck`.

pub(super) mod health;
pub(crate) mod identity;
mod learnt;
mod network;

use std::sync::Arc;

use anyhow::{Context, Result, bail};

use crate::config::{Execution, WorkerConfig};
use crate::node::setup::{STOP_WAIT, Signals, block_on, take_data_dir};
use crate::node::supervisor;
use crate::upgrade;
use chrono_flow_agent::guardian::Waiting;
use chrono_flow_agent::{self as agent, Agent, Extras};
use chrono_flow_platform::commit;

use network::Network;

/// Runs until a signal asks it to stop, or until a part fails.
pub fn run(config: WorkerConfig) -> Result<()> {
    run_with_extras(config, Extras::default())
}

/// Like `run`, with further settings.
pub fn run_with_extras(config: WorkerConfig, extras: Extras) -> Result<()> {
    let Execution { run_as, user, setuid, .. } = &config.execution;
    let guardian = agent::begin_with(run_as, user.as_deref(), *setuid, &config.data_dir)?;
    block_on(serve(config, extras, guardian))
}

async fn serve(config: WorkerConfig, extras: Extras, guardian: Waiting) -> Result<()> {
    let _lock = take_data_dir(&config.data_dir)?;
    let mut signals = Signals::listen()?;
    upgrade::set_journal_aside(&config.data_dir)?;
    let network = tokio::select! {
        biased; // A worker that has joined takes its kept runs over, also if it must stop at once.
        joined = Network::join(&config) => joined?,
        _ = signals.next() => return Ok(()),
    };
    let agent = Agent::start_with_extras(guardian, network.agent_config.clone(), extras, network.controllers(), network.to_controllers());
    let agent = Arc::new(agent.await.context("the worker can't start")?);
    log::info!(
        "chrono-flow {}: worker {} with {} slots connects to {}; data in {}",
        commit::version(),
        network.agent_config.worker,
        config.execution.slots,
        network.controllers().join(", "),
        config.data_dir.display()
    );
    let mut tasks = network.serve(&agent);
    tasks.spawn(health::serve(health::address(&config), agent.watch_status()));
    let mut status = agent.watch_status();
    tasks.spawn(async move {
        if status.wait_for(|status| status.session.is_some()).await.is_ok() {
            supervisor::say_ready();
        }
    });

    let mut fails = agent.fatal();
    let ended = tokio::select! {
        () = signals.next() => Ok(()),
        _ = fails.wait_for(Option::is_some) => Err(agent.fatal().borrow().clone().unwrap_or_default()),
    };
    if !signals.hand_over(&agent, config.execution.keep_runs_s).await && ended.is_ok() {
        log::info!("stopping: waiting up to {} s for running commands (a second signal stops them at once)", config.execution.drain_s);
        tokio::select! {
            () = agent.drain() => {}
            () = signals.next() => log::warn!("stopping running commands now"),
        }
    }
    let _ = tokio::time::timeout(STOP_WAIT, tasks.shutdown()).await;
    match Arc::try_unwrap(agent) {
        Ok(agent) => agent.stop().await,
        // A connection is still closing.
        Err(agent) => agent.kill().await,
    }
    match ended {
        Ok(()) => {
            log::info!("stopped");
            Ok(())
        }
        Err(why) => bail!("the worker has failed: {why}"),
    }
}
