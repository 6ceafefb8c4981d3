//! `chrono-flow recover`: the way on for a controller whose cluster has lost its majority for good.
//!
//! It never forces a smaller majority on the old ledger, because the lost controllers may have decided fires that this one does not know.
//! It writes what it knows into the database, and a new ledger begins from there (PROTOCOL A5).

use std::fmt::Write as _;

use anyhow::{Context, Result, bail, ensure};

use crate::config::{Config, ControllerConfig};
use crate::node::setup::{block_on, cluster_secret, take_data_dir};
use chrono_flow_consensus::{StateMachine, Status, StoredLog};
use chrono_flow_driver::{Machine, rescue};
use chrono_flow_ledger::Ledger;
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_store::postgres::PostgresStore;

/// Returns the message for the operator.
pub fn run(config: Config) -> Result<String> {
    let Config::Controller(config) = config else {
        bail!("`recover` is for a controller. Give it the flags or the environment of that controller, with --role controller")
    };
    let raft = config.data_dir.join("raft");
    ensure!(
        raft.is_dir(),
        "{} has no ledger. Run this with the data directory of a controller that has survived",
        config.data_dir.display()
    );
    let _lock = take_data_dir(&config.data_dir).context("stop this controller first")?;
    let log = StoredLog::read(&raft).with_context(|| format!("can't read the ledger in {}", raft.display()))?;
    let ledger = replay(&log)?;
    ensure!(
        ledger.has_begun(),
        "the ledger of this controller has not begun, so it knows no more than the database. Move {} away",
        raft.display()
    );

    let secret = cluster_secret(&config.cluster_secret)?;
    block_on(async {
        let store = PostgresStore::open(&config.database)?;
        store.expect_cluster(log.identity.cluster_id);
        rescue(&ledger, &store, secret.as_deref()).await.context("can't write to the database. The data directory is unchanged")
    })?;
    drop(log);
    let aside = config.data_dir.join(format!("raft.lost-{}", wall_now().0));
    std::fs::rename(&raft, &aside).with_context(|| format!("can't move {} away", raft.display()))?;
    Ok(report(&ledger, &config, &aside.display().to_string()))
}

/// Includes the entries that this controller does not know to be committed. A client may have got the answer that they are.
fn replay(log: &StoredLog) -> Result<Ledger> {
    let (mut machine, shared) = Machine::new();
    let snapshot = log.snapshot()?;
    if let Some(snapshot) = &snapshot {
        machine.restore(snapshot.index, &snapshot.body).map_err(anyhow::Error::msg).context("can't read the snapshot of the ledger")?;
    }
    for (index, entry) in log.commands().filter(|(index, _)| snapshot.as_ref().is_none_or(|snapshot| *index > snapshot.index)) {
        machine
            .try_apply(index, 0, entry)
            .map_err(anyhow::Error::msg)
            .with_context(|| format!("can't read entry {index} of the ledger"))?;
    }
    machine.publish(&Status::default());
    Ok(shared.ledger())
}

fn report(ledger: &Ledger, config: &ControllerConfig, aside: &str) -> String {
    let (id, jobs, runs) = (config.node_id, ledger.job_count(), ledger.unrecorded_len());
    let mut text = format!("The database has what controller {id} knew: {jobs} jobs, and {runs} runs that had not been written.\n");
    let _ = writeln!(text, "Its ledger is now in {aside}. Delete that when the cluster works again.");
    if !ledger.announcements().cluster_to.is_empty() {
        text += "The open alarms about the cluster get no recovery. Resolve their incidents by hand.\n";
    }
    let has_backfill = |job: &&chrono_flow_ledger::PackedJob| ledger.backfills_of(job.head().id).next().is_some();
    for job in ledger.jobs_after(chrono_flow_model::JobId(i64::MIN)).filter(has_backfill) {
        let _ = writeln!(text, "The backfill of `{}` does not go on. Start it again.", job.head().name);
    }
    text + "Next:\n  1. Run this command on every other controller that has survived.\n  2. Make sure that the lost ones never start with their \
            old data directories.\n  3. Start all controllers of --cluster: this one as usual, the new ones with empty data directories."
}
