//! Docker and Podman, by the API of the Docker Engine.
//!
//! - `socket`: the connection, and the meaning of its errors. `pull`: gets the image.
//! - `body`: the settings of a container. `files`: those of a run, as archives. `state`: watches a container.

mod body;
mod files;
mod pull;
mod socket;
mod state;

use std::collections::BTreeMap;
use std::path::Path;

use async_trait::async_trait;
use bollard::container::LogOutput;
use bollard::query_parameters::{
    ContainerArchiveInfoOptions, CreateContainerOptions, EventsOptions, KillContainerOptions, ListContainersOptions, LogsOptions,
    RemoveContainerOptions, UploadToContainerOptions,
};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use rustix::process::geteuid;
use tokio::sync::Semaphore;

use crate::users::{User, Users};
use chrono_flow_model::containers::{Backend, ContainerRules, Mount, OWN_DIR};
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{Stream, UnixMs, failpoint};
use chrono_flow_platform::os::clock;

use super::host;
use super::plan::{Account, ContainerAddress, ContainerPlan, OWNER_LABEL};
use super::service::{Entries, Entry, Fault, Progress, Service, State, found};
use socket::Socket;

/// The times in the log of Podman have whole seconds.
const WRITTEN_AFTER_MS: i64 = 1_500;
/// With more at once, a busy daemon answers too late, and the repeated calls keep it busy.
const CREATIONS_MAX: usize = 4;
/// A daemon takes the name before it shows the container. And `image prune` can come between the pull and the creation.
const PASSING_REFUSALS: [&str; 2] = ["is already in use", "no such image"];

pub struct Docker {
    socket: Socket,
    rules: ContainerRules,
    users: Users,
    creations: Semaphore,
}

impl Docker {
    pub fn new(socket: &Path, rules: ContainerRules, users: Users) -> Docker {
        Docker { socket: Socket::new(socket, rules.backend), rules, users, creations: Semaphore::new(CREATIONS_MAX) }
    }

    fn check_mounts(&self, plan: &ContainerPlan, user: &User) -> Result<(), String> {
        let run_as = Vec::from_iter(self.users.all().cloned());
        let is_mounted = |dir: &Path| self.rules.mounts.iter().any(|(_, mount)| !mount.is_read_only && dir.starts_with(&mount.path));
        // Without `--run-as`, there are no commands, and jobs reach this machine only through their mounts.
        let writers_of = |dir: &Path| if run_as.is_empty() && is_mounted(dir) { std::slice::from_ref(user) } else { &run_as[..] };
        for text in &plan.container.mounts {
            let Mount { source, target, .. } = Mount::parse(text)?;
            host::check_mount(&source, writers_of)?;
            let inner = plan.launch.spec.working_dir.as_deref().and_then(|dir| Path::new(dir).strip_prefix(target).ok());
            if inner.is_some_and(|inner| !inner.as_os_str().is_empty()) {
                return Err("its `working_dir` lies inside a mount, where the daemon would create it as root. Use `cd` instead".into());
            }
        }
        Ok(())
    }

    async fn delete(&self, place: &ContainerAddress, force: bool) -> Result<(), Fault> {
        let api = self.socket.connect().await?.api;
        let options = RemoveContainerOptions { force, v: true, link: false };
        found(self.socket.make(api.remove_container(&place.name, Some(options))).await).map(drop)
    }
}

#[async_trait]
impl Service for Docker {
    fn complete(&self, plan: &mut ContainerPlan) -> Result<(), String> {
        let of_folder = self.users.of_job(&plan.launch.spec)?;
        if plan.container.mounts.is_empty() && plan.launch.spec.user.is_none() {
            return Ok(());
        }
        // The groups of the worker's own user include that of the socket.
        let groups = of_folder.as_ref().map(|user| user.groups.clone()).unwrap_or_default();
        let user = of_folder.as_deref().cloned().or_else(|| User::with_id(geteuid().as_raw()));
        let user = user.filter(|user| user.uid != 0 || plan.container.mounts.is_empty());
        let user = user.ok_or("a container with mounts runs as the user of its folder, never as root. Start the worker with --run-as")?;
        self.check_mounts(plan, &user)?;
        plan.user = Some(Account { uid: user.uid, gid: user.gid, groups });
        Ok(())
    }

    async fn prepare(&self, plan: &ContainerPlan, progress: &Progress) -> Result<(), Fault> {
        let daemon = self.socket.connect().await?;
        let body = body::of(plan, &self.rules, &daemon.abilities).map_err(Fault::Refused)?;
        pull::provide(&self.socket, plan, progress).await?;
        failpoint!("container-after-pull");
        progress.send_replace("creating its container".into());
        let _turn = self.creations.acquire().await;
        let name = &plan.place.name;
        let options = CreateContainerOptions { name: Some(name.clone()), ..Default::default() };
        if let Err(fault) = self.socket.make(daemon.api.create_container(Some(options), body)).await {
            // An earlier try may have made it. Podman has no status for a name that is in use.
            let why = fault.to_string();
            match state::look(&self.socket, name).await? {
                State::Created => self.delete(&plan.place, false).await?,
                State::Removed(_) if PASSING_REFUSALS.iter().any(|sign| why.to_lowercase().contains(sign)) => return Err(Fault::Busy(why)),
                _ => return Err(fault),
            }
            return Err(Fault::Busy("creating its container anew".into()));
        }
        // The daemon unpacks as root, and a link in the image can lead a mount to this place.
        let options = ContainerArchiveInfoOptions { path: OWN_DIR.into() };
        if !plan.container.mounts.is_empty()
            && found(self.socket.make(daemon.api.get_container_archive_info(name, Some(options))).await)?.is_some()
        {
            return Err(Fault::Refused(format!("its image or one of its mounts takes the place of `{OWN_DIR}`, which the run needs")));
        }
        let archive = files::of(plan).map_err(|error| Fault::Refused(format!("can't pack the files of the run: {error}")))?;
        let options = UploadToContainerOptions { path: "/".into(), ..Default::default() };
        let uploaded = self.socket.make(daemon.api.upload_to_container(name, Some(options), bollard::body_full(archive.into()))).await;
        found(uploaded)?.ok_or_else(|| Fault::Busy("somebody has removed its container before the start".into()))
    }

    async fn start(&self, plan: &ContainerPlan) -> Result<(), Fault> {
        let daemon = self.socket.connect().await.map_err(|fault| Fault::Busy(fault.to_string()))?;
        let fault = match self.socket.make(daemon.api.start_container(&plan.place.name, None)).await {
            Err(fault @ (Fault::Refused(_) | Fault::Missing(_))) => fault,
            other => return other.map(drop),
        };
        // An error of the daemon does not prove that nothing has started.
        match state::look(&self.socket, &plan.place.name).await {
            // `container prune` takes containers that wait for their turn.
            Ok(State::Removed(_)) if matches!(fault, Fault::Missing(_)) => Err(fault),
            Ok(State::Created | State::Removed(_)) => Err(Fault::Refused(format!("can't start its container: {fault}"))),
            _ => Err(Fault::Unanswered(fault.to_string())),
        }
    }

    fn states<'a>(&'a self, place: &'a ContainerAddress) -> BoxStream<'a, State> {
        state::watch(&self.socket, &place.name)
    }

    async fn log(&self, place: &ContainerAddress, since_s: Option<i64>, follows: bool) -> Result<Entries, Fault> {
        let since = since_s.and_then(|since| since.try_into().ok()).unwrap_or(0);
        // When Podman follows, it drops lines after the exit. So it is asked again and again, for the lines that are surely written whole.
        let polls = follows && self.rules.backend == Backend::Podman;
        let until_ns = if polls { (clock::wall_now().0 - WRITTEN_AFTER_MS) * 1_000_000 } else { i64::MAX };
        let options = LogsOptions { follow: follows && !polls, since, stdout: true, stderr: true, timestamps: true, ..Default::default() };
        let socket = self.socket.clone();
        let entries = self.socket.connect().await?.api.logs(&place.name, Some(options)).map(move |frame| match frame {
            Ok(LogOutput::StdErr { message }) => Entry::parse(Stream::Stderr, message),
            Ok(other) => Entry::parse(Stream::Stdout, other.into_bytes()),
            Err(error) => Err(socket.fault(error)),
        });
        Ok(entries.try_filter(move |entry| std::future::ready(entry.at_ns < until_ns)).boxed())
    }

    /// Docker does not say when it has started. But it keeps its last 256 events, and only in memory.
    async fn may_have_restarted(&self, since: UnixMs) -> Result<bool, Fault> {
        let api = self.socket.connect().await?.api;
        if self.rules.backend != Backend::Docker || self.socket.ask(api.info()).await?.live_restore_enabled != Some(true) {
            return Ok(false);
        }
        let until = format!("{}.{:03}", since.0 / SECOND_MS, since.0 % SECOND_MS);
        let mut earlier = api.events(Some(EventsOptions { since: Some("1".into()), until: Some(until), ..Default::default() })).boxed();
        Ok(!matches!(self.socket.ask(earlier.try_next()).await, Ok(Some(_))))
    }

    async fn variables(&self, place: &ContainerAddress) -> Result<BTreeMap<String, String>, Fault> {
        let container = self.socket.ask(self.socket.connect().await?.api.inspect_container(&place.name, None)).await?;
        let pairs = container.config.and_then(|config| config.env).unwrap_or_default();
        Ok(pairs.iter().filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name.into(), value.into())).collect())
    }

    async fn stop(&self, place: &ContainerAddress, is_grace_over: bool) -> Result<(), Fault> {
        let options = KillContainerOptions { signal: if is_grace_over { "SIGKILL" } else { "SIGTERM" }.into() };
        self.socket.ask(self.socket.connect().await?.api.kill_container(&place.name, Some(options))).await
    }

    async fn withdraw(&self, place: &ContainerAddress) -> Result<bool, Fault> {
        self.delete(place, false).await.map(|()| true)
    }

    async fn remove(&self, place: &ContainerAddress) -> Result<bool, Fault> {
        match self.delete(place, true).await {
            Err(Fault::Refused(why)) if state::has_processes(&self.socket, &place.name).await? => {
                Err(Fault::Busy(format!("can't remove the container {}, which still runs: {why}", place.name)))
            }
            other => other.map(|()| true),
        }
    }

    async fn list(&self, owner: &str) -> Result<Vec<ContainerAddress>, Fault> {
        let filters = [("label".to_owned(), vec![format!("{OWNER_LABEL}={owner}")])];
        let options = ListContainersOptions { all: true, filters: Some(filters.into()), ..Default::default() };
        let all = self.socket.ask(self.socket.connect().await?.api.list_containers(Some(options))).await?;
        let names = all.into_iter().filter_map(|container| container.names?.into_iter().next());
        Ok(names.map(|name| ContainerAddress { namespace: String::new(), name: name.trim_start_matches('/').to_owned() }).collect())
    }
}
