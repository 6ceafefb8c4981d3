//! Follows one Pod. Polling would miss the last status of a deleted Pod, which is the only proof of its end.

use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use kube::api::{ListParams, WatchEvent, WatchParams};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use crate::containers::plan::ContainerAddress;
use crate::containers::service::{AGAIN, Fault, State};

use super::connection::{self, Changes, Connection, objects};
use super::status;

/// The server ends each watch after this time. So a silent server is noticed.
const WATCH_S: u32 = 10;
const WATCH_WAIT: Duration = Duration::from_secs(WATCH_S as u64 + 5);
/// How often the events of a pending Pod are read.
const EVENTS_EVERY: Duration = Duration::from_secs(2);

struct Watch<'a> {
    connection: &'a Connection,
    place: &'a ContainerAddress,
    /// All changes up to this version are known.
    version: Option<String>,
    /// Null if it was never seen.
    pod: Value,
    is_gone: bool,
    events: Value,
    /// With the time of its beginning.
    changes: Option<(Changes, Instant)>,
    has_failed: bool,
}

pub fn states<'a>(connection: &'a Connection, place: &'a ContainerAddress) -> BoxStream<'a, State> {
    let watch =
        Watch { connection, place, version: None, pod: Value::Null, is_gone: false, events: Value::Null, changes: None, has_failed: false };
    futures::stream::unfold(watch, |mut watch| async move { Some((watch.next().await, watch)) }).boxed()
}

pub async fn events(connection: &Connection, place: &ContainerAddress) -> Result<Value, Fault> {
    let of_pod = ListParams::default().fields(&format!("involvedObject.name={}", place.name));
    connection.ask(objects(&place.namespace, "events").list(&of_pod)).await
}

impl Watch<'_> {
    async fn next(&mut self) -> State {
        if self.has_failed {
            self.changes = None;
            sleep(AGAIN).await;
        }
        let result = self.advance().await;
        self.has_failed = result.is_err();
        result.map_or_else(|fault| State::Unknown(fault.to_string()), |()| self.state())
    }

    fn state(&self) -> State {
        if self.is_gone { status::of_deleted(&self.pod) } else { status::of(&self.pod, &self.events) }
    }

    async fn advance(&mut self) -> Result<(), Fault> {
        let pods = objects(&self.place.namespace, "pods");
        let by_name = format!("metadata.name={}", self.place.name);
        let Some(version) = &self.version else {
            let list = self.connection.ask(pods.list(&ListParams::default().fields(&by_name))).await?;
            self.take_list(&list);
            // After a restart, the time for the start may be over at once, and only an event may have the reason.
            if matches!(self.state(), State::Pending(_)) {
                self.events = events(self.connection, self.place).await.unwrap_or_default();
            }
            return Ok(());
        };
        let is_pending = matches!(self.state(), State::Pending(_));
        let Some((changes, began)) = &mut self.changes else {
            let call = pods.watch(&WatchParams::default().fields(&by_name).timeout(WATCH_S), version);
            self.changes = Some((self.connection.watch(call).await?, Instant::now()));
            // After a failure, the known state may be old. The missed changes come at once.
            return if self.has_failed { self.catch_up().await } else { Ok(()) };
        };
        let next = connection::within(WATCH_WAIT.saturating_sub(began.elapsed()), changes.try_next());
        tokio::select! {
            change = next => self.take(change?)?,
            () = sleep(EVENTS_EVERY), if is_pending => self.events = events(self.connection, self.place).await.unwrap_or_default(),
        }
        Ok(())
    }

    fn take_list(&mut self, list: &Value) {
        self.version = list["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        self.pod = list["items"][0].clone();
        self.is_gone = self.pod.is_null();
    }

    async fn catch_up(&mut self) -> Result<(), Fault> {
        let until = Instant::now() + AGAIN;
        while !matches!(self.state(), State::Exited(_))
            && let Some((changes, _)) = &mut self.changes
            && let Ok(change) = timeout_at(until, changes.try_next()).await
        {
            self.take(change?)?;
        }
        Ok(())
    }

    fn take(&mut self, change: Option<WatchEvent<Value>>) -> Result<(), Fault> {
        let is_gone = matches!(change, Some(WatchEvent::Deleted(_)));
        match change {
            // For kube, a broken connection is an end too.
            None if self.changes.as_ref().is_some_and(|(_, began)| began.elapsed() < AGAIN) => {
                return Err(Fault::Unanswered("Kubernetes has hung up".into()));
            }
            None => self.changes = None,
            // The version is too old or too new for the server. Without one, the next step lists the Pod anew.
            Some(WatchEvent::Error(status)) if matches!(status.code, 410 | 504) => (self.version, self.changes) = (None, None),
            Some(WatchEvent::Error(status)) => return Err(connection::refusal(&status)),
            Some(WatchEvent::Bookmark(mark)) => self.version = Some(mark.metadata.resource_version),
            Some(WatchEvent::Added(pod) | WatchEvent::Modified(pod) | WatchEvent::Deleted(pod)) => {
                self.version = pod["metadata"]["resourceVersion"].as_str().map(str::to_owned);
                self.pod = pod;
                self.is_gone = is_gone;
            }
        }
        Ok(())
    }
}
