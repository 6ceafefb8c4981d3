//! Three members of etcd with its defaults: heartbeats every 100 ms like ours, and no TLS.

use std::time::Duration;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;

use crate::api::Api;
use crate::cluster::{own_address, process, wait_for};
use crate::process::Process;
use crate::support::directory;
use crate::support::figures::Cpu;

pub struct Etcd {
    members: Vec<Process>,
    pub leader: Api,
    _dir: tempfile::TempDir,
}

impl Etcd {
    pub fn start() -> Result<Etcd> {
        let (dir, host, mut members) = (directory()?, own_address(), Vec::new());
        let (peer, api) = (|id: u16| format!("http://{host}:{}", 13_000 + id), |id: u16| Api::new(&format!("{host}:{}", 13_010 + id)));
        for id in 1..=3 {
            let flags = [
                ("--name", id.to_string()),
                ("--initial-cluster", [1, 2, 3].map(|id| format!("{id}={}", peer(id))).join(",")),
                ("--listen-peer-urls", peer(id)),
                ("--initial-advertise-peer-urls", peer(id)),
                ("--listen-client-urls", api(id).url("")),
                ("--advertise-client-urls", api(id).url("")),
            ];
            members.push(process(dir.path(), &id.to_string(), "etcd", &flags)?);
        }
        members.iter_mut().try_for_each(Process::start).context("install etcd, such as Debian's etcd-server")?;
        let leads = |api: &Api| api.post("/v3/maintenance/status", "{}").is_ok_and(|it| it["leader"] == it["header"]["member_id"]);
        wait_for("etcd", Duration::from_millis(100), || Ok((1..=3).any(|id| leads(&api(id)))))?;
        let leader = (1..=3).map(api).find(leads).context("etcd has lost its leader")?;
        eprintln!("{}", leader.get("/version")?);
        Ok(Etcd { members, leader, _dir: dir })
    }

    /// The first words and the body of a request.
    pub fn put(key: &str, value: &str) -> (String, String) {
        ("POST /v3/kv/put".into(), json!({"key": BASE64_STANDARD.encode(key), "value": BASE64_STANDARD.encode(value)}).to_string())
    }

    pub fn cpu_ms(&self) -> Result<f64> {
        self.members.iter().map(|member| Ok(Cpu::of(member.pid()?)?.own_ms)).sum()
    }
}
