//! Kubernetes. A run is a bare Pod, and a Secret with the same name. A `Job` would start a second Pod beside a deleted one.
//!
//! - `template`: reads the owner's part of a Pod. `manifest` adds that of the job.
//! - `connection`: that to the API server. `watch` follows a Pod, and `status` says what its status means. `log`: its output.

mod connection;
pub(super) mod log;
mod manifest;
mod status;
mod template;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Mutex;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use kube::api::{DeleteParams, GetParams, ListParams, LogParams, Patch, PatchParams, Preconditions};
use serde_json::{Value, json};

use crate::config::PodConfig;
use crate::users::Users;
use chrono_flow_model::failpoint;
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::os::files;
use chrono_flow_platform::os::lock::Locked;

use super::plan::{ContainerAddress, ContainerPlan, OWNER_LABEL};
use super::service::{ASK_WAIT, Entries, Fault, Progress, Service, State, found};
use connection::{Connection, objects};
use status::items;

pub(super) struct Kubernetes {
    connection: Connection,
    namespace: String,
    /// Those of templates.
    other_namespaces: Mutex<BTreeSet<String>>,
    templates_dir: Option<PathBuf>,
    start_s: u64,
    users: Users,
}

impl Kubernetes {
    pub fn new(config: &PodConfig, start_s: u64, users: Users) -> Result<Kubernetes> {
        let connection = Connection::new(&config.service_account_dir).context("--containers kubernetes")?;
        let file = config.service_account_dir.join("namespace");
        let own = || files::word(&file).with_context(|| format!("can't read {}. Set --pod-namespace", file.display()));
        let namespace = config.namespace.clone().map_or_else(own, Ok)?;
        ensure!(template::is_namespace(&namespace), "--pod-namespace is `{namespace}`; allowed: lower-case letters, digits and `-`");
        if let Some(dir) = &config.templates_dir {
            dir.read_dir().with_context(|| format!("can't read --pod-templates {}", dir.display()))?;
        }
        let mut others = config.templates_dir.as_deref().map(template::namespaces).unwrap_or_default();
        others.remove(&namespace);
        Ok(Kubernetes {
            connection,
            namespace,
            other_namespaces: others.into(),
            templates_dir: config.templates_dir.clone(),
            start_s,
            users,
        })
    }

    async fn get(&self, kind: &str, place: &ContainerAddress) -> Result<Value, Fault> {
        self.connection.ask(objects(&place.namespace, kind).get(&place.name, &GetParams::default())).await
    }

    async fn delete(&self, kind: &str, place: &ContainerAddress, preconditions: Option<Preconditions>) -> Result<Value, Fault> {
        self.connection
            .ask(objects(&place.namespace, kind).delete(&place.name, &DeleteParams { preconditions, ..Default::default() }))
            .await
    }

    async fn read_log(&self, place: &ContainerAddress, wanted: LogParams) -> Result<Entries, Fault> {
        let container = Some(status::own_name(&self.get("pods", place).await?).to_owned());
        let call = objects(&place.namespace, "pods").logs(&place.name, &LogParams { container, timestamps: true, ..wanted });
        Ok(log::entries(self.connection.stream(call).await?, wanted.since_time.is_some()))
    }

    async fn list_in(&self, namespace: &str, owner: &str) -> Result<BTreeSet<ContainerAddress>, Fault> {
        let mut places = BTreeSet::new();
        // For any version, the server answers from its cache.
        let owned = ListParams::default().labels(&format!("{OWNER_LABEL}={owner}")).match_any();
        for kind in ["pods", "secrets"] {
            let list = self.connection.ask(objects(namespace, kind).list_metadata(&owned)).await?;
            let staying = items(&list["items"]).filter(|item| !status::is_overdue(item, wall_now()));
            let names = staying.filter_map(|item| item["metadata"]["name"].as_str());
            places.extend(names.map(|name| ContainerAddress { namespace: namespace.into(), name: name.into() }));
        }
        Ok(places)
    }

    /// Whether the kubelet is alive, and still pulls. It does nothing else for the Pod meanwhile, and reads the Secret only afterwards.
    async fn is_held_by_pull(&self, place: &ContainerAddress, object: &Value, events: &Value) -> Result<bool, Fault> {
        if !status::is_before_own_pull_ends(object, events) {
            return Ok(false);
        }
        let log = connection::within(ASK_WAIT, self.log(place, None, false)).await;
        Ok(matches!(log, Err(Fault::Refused(why)) if why.contains("is waiting to start")))
    }
}

#[async_trait]
impl Service for Kubernetes {
    fn complete(&self, plan: &mut ContainerPlan) -> Result<(), String> {
        self.users.of_job(&plan.launch.spec)?;
        let template = template::find(self.templates_dir.as_deref(), &plan.launch.spec.name, plan.container.template.as_deref())?;
        plan.place.namespace = template["metadata"]["namespace"].as_str().unwrap_or(&self.namespace).to_owned();
        plan.pod = manifest::pod(template, plan, self.start_s)?;
        Ok(())
    }

    async fn prepare(&self, plan: &ContainerPlan, _: &Progress) -> Result<(), Fault> {
        failpoint!("container-after-pull");
        let namespace = &plan.place.namespace;
        match self.connection.create(objects(namespace, "secrets"), &manifest::secret(plan)).await {
            Ok(_) | Err(Fault::Exists(_)) => {}
            Err(fault) => return Err(fault),
        }
        self.other_namespaces.locked().extend((*namespace != self.namespace).then(|| namespace.clone()));
        Ok(())
    }

    async fn start(&self, plan: &ContainerPlan) -> Result<(), Fault> {
        self.connection.create(objects(&plan.place.namespace, "pods"), &plan.pod).await.map(drop)
    }

    fn states<'a>(&'a self, place: &'a ContainerAddress) -> BoxStream<'a, State> {
        watch::states(&self.connection, place)
    }

    async fn log(&self, place: &ContainerAddress, since_s: Option<i64>, follows: bool) -> Result<Entries, Fault> {
        let since_time = since_s.and_then(|since| jiff::Timestamp::from_second(since).ok());
        self.read_log(place, LogParams { follow: follows, since_time, ..Default::default() }).await
    }

    async fn newest_log_file_ns(&self, place: &ContainerAddress) -> Result<Option<i64>, Fault> {
        let only_a_time = LogParams { limit_bytes: Some(64), ..Default::default() };
        let first = connection::within(ASK_WAIT, async { self.read_log(place, only_a_time).await?.try_next().await });
        Ok(first.await?.map(|entry| entry.at_ns))
    }

    async fn variables(&self, place: &ContainerAddress) -> Result<BTreeMap<String, String>, Fault> {
        Ok(manifest::variables(&self.get("secrets", place).await?))
    }

    /// A deletion would take the log and the exit code with it. The kubelet kills after the grace in the Pod.
    async fn stop(&self, place: &ContainerAddress, _: bool) -> Result<(), Fault> {
        let deadline = Patch::Merge(json!({"spec": {"activeDeadlineSeconds": 1}}));
        self.connection.ask(objects(&place.namespace, "pods").patch(&place.name, &PatchParams::default(), &deadline)).await.map(drop)
    }

    async fn withdraw(&self, place: &ContainerAddress) -> Result<bool, Fault> {
        let object = self.get("pods", place).await?;
        if object["spec"]["nodeName"].is_null() {
            let unchanged =
                Preconditions { resource_version: object["metadata"]["resourceVersion"].as_str().map(str::to_owned), uid: None };
            return self.delete("pods", place, Some(unchanged)).await.map(|_| true);
        }
        self.stop(place, true).await?;
        // Without its Secret, the container can't start. The kubelet has until the next call to hear of that.
        let was_gone = found(self.delete("secrets", place, None).await)?.is_none();
        let events = watch::events(&self.connection, place).await?;
        // While the kubelet waits for a volume, it ignores the deadline, but not a deletion.
        if status::latest(&events).is_some_and(|event| event["reason"] == "FailedMount" || event["reason"] == "FailedAttachVolume") {
            self.delete("pods", place, None).await?;
        }
        Ok(was_gone && self.is_held_by_pull(place, &object, &events).await?)
    }

    async fn stop_sidecars(&self, place: &ContainerAddress) -> Result<(), Fault> {
        let has_sidecars = items(&self.get("pods", place).await?["spec"]["containers"]).count() > 1;
        if has_sidecars { self.stop(place, true).await } else { Ok(()) }
    }

    async fn remove(&self, place: &ContainerAddress) -> Result<bool, Fault> {
        found(self.delete("secrets", place, None).await)?;
        let has_ended = |pod: &Value| matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
        Ok(found(self.delete("pods", place, None).await)?.is_none_or(|pod| has_ended(&pod) || status::is_overdue(&pod, wall_now())))
    }

    async fn list(&self, owner: &str) -> Result<Vec<ContainerAddress>, Fault> {
        let mut places = Vec::from_iter(self.list_in(&self.namespace, owner).await?);
        let others = self.other_namespaces.locked().clone();
        for namespace in others {
            match self.list_in(&namespace, owner).await {
                // A team may have deleted its namespace. That must not stop the runs of others.
                Err(Fault::Missing(_) | Fault::Refused(_)) => {}
                listed => places.extend(listed?),
            }
        }
        Ok(places)
    }
}
