//! The settings that a worker has from its invitation and from its leaders, and keeps for its next start.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use chrono_flow_agent::AgentContext;
use chrono_flow_model::ClusterId;
use chrono_flow_platform::os::privacy;

const FILE: &str = "cluster.json";
/// A removed controller is forgotten at the first check after it has stopped.
const CHECK_EVERY: Duration = Duration::from_secs(10);

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Learnt {
    pub cluster: Option<ClusterId>,
    pub controllers: Vec<String>,
    /// The labels of the invitation, for a worker without `--label`.
    pub labels: BTreeMap<String, String>,
}

impl Learnt {
    pub fn read(dir: &Path) -> Result<Learnt> {
        let path = dir.join(FILE);
        let read = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Learnt::default()),
            read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
        };
        read.with_context(|| {
            format!(
                "can't read {}. Remove this file, and give the worker a new invitation, or --controllers and its labels",
                path.display()
            )
        })
    }

    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let new = dir.join(FILE).with_extension("new");
        let mut file = privacy::open_file(&new)?;
        file.set_len(0)?;
        file.write_all(&serde_json::to_vec_pretty(self)?)?;
        file.sync_all()?;
        fs::rename(&new, dir.join(FILE))?;
        File::open(dir)?.sync_all()
    }

    /// Saves the controllers that the leader names, forever. The worker also uses them, unless `in_use` is None because of `--controllers`.
    pub async fn follow(mut self, dir: PathBuf, agent: Arc<AgentContext>, in_use: Option<watch::Sender<Vec<String>>>) {
        let mut layout = agent.links.layout();
        loop {
            let members = layout.borrow_and_update().controllers.clone();
            if let Some(controllers) = agent.links.useful_addresses(&members) {
                if let Some(in_use) = &in_use {
                    agent.links.use_only(&controllers);
                    if in_use.send_replace(controllers.clone()) != controllers {
                        log::info!("the controllers are now {}", controllers.join(", "));
                    }
                }
                let cluster = agent.status.borrow().cluster;
                if controllers != self.controllers || cluster != self.cluster {
                    let (new, dir) = (Learnt { cluster, controllers, ..self.clone() }, dir.clone());
                    match spawn_blocking(move || new.write(&dir).map(|()| new)).await.unwrap_or_else(|error| Err(error.into())) {
                        Ok(new) => self = new,
                        Err(error) => log::warn!("can't save the addresses of the controllers: {error}"),
                    }
                }
            }
            let _ = tokio::time::timeout(CHECK_EVERY, layout.changed()).await;
        }
    }
}
