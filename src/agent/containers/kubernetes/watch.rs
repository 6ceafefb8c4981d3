//! Follows one Pod. Polling would miss the last status of a deleted Pod, which is the only proof of its end.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use crate::containers::plan::Place;
use crate::containers::service::{AGAIN, ASK_WAIT, Fault, State};

use super::api::{self, Api, BODY_BYTES_MAX, Lines};
use super::status;

/// The server ends each watch after this time. So a silent server is noticed.
const WATCH: Duration = Duration::from_secs(10);
const WATCH_MARGIN: Duration = Duration::from_secs(5);
/// How often the events of a pending Pod are read.
const EVENTS_EVERY: Duration = Duration::from_secs(2);

struct Watch<'a> {
    api: &'a Api,
    place: &'a Place,
    /// All changes up to this version are known.
    version: Option<String>,
    /// Null if it was never seen.
    pod: Value,
    is_gone: bool,
    events: Value,
    /// With the time by which it must have ended.
    changes: Option<(Lines, Instant)>,
    has_failed: bool,
}

pub fn states<'a>(api: &'a Api, place: &'a Place) -> BoxStream<'a, State> {
    let watch =
        Watch { api, place, version: None, pod: Value::Null, is_gone: false, events: Value::Null, changes: None, has_failed: false };
    futures::stream::unfold(watch, |mut watch| async move { Some((watch.next().await, watch)) }).boxed()
}

pub async fn events(api: &Api, place: &Place) -> Result<Value, Fault> {
    api.get(&format!("{}/events?fieldSelector=involvedObject.name%3D{}", place.namespace, place.name)).await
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
        let path = format!("{}/pods?fieldSelector=metadata.name%3D{}", self.place.namespace, self.place.name);
        let Some(version) = &self.version else { return self.list(&path).await };
        let is_pending = matches!(self.state(), State::Pending(_));
        let Some((changes, until)) = &mut self.changes else {
            let path = format!("{path}&watch=true&allowWatchBookmarks=true&resourceVersion={version}&timeoutSeconds={}", WATCH.as_secs());
            self.changes = Some((api::within(ASK_WAIT, self.api.lines(&path)).await?, Instant::now() + WATCH + WATCH_MARGIN));
            // After a failure, the known state may be old. The missed changes come at once.
            return if self.has_failed { self.catch_up().await } else { Ok(()) };
        };
        let next = api::within(until.saturating_duration_since(Instant::now()), changes.next(BODY_BYTES_MAX));
        tokio::select! {
            line = next => self.take(line?.as_deref()),
            () = sleep(EVENTS_EVERY), if is_pending => {
                self.events = events(self.api, self.place).await.unwrap_or_default();
                Ok(())
            }
        }
    }

    async fn list(&mut self, path: &str) -> Result<(), Fault> {
        let list = self.api.get(path).await?;
        self.version = list["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        self.pod = list["items"][0].clone();
        self.is_gone = self.pod.is_null();
        Ok(())
    }

    async fn catch_up(&mut self) -> Result<(), Fault> {
        let until = Instant::now() + AGAIN;
        while !matches!(self.state(), State::Exited(_))
            && let Some((changes, _)) = &mut self.changes
            && let Ok(line) = timeout_at(until, changes.next(BODY_BYTES_MAX)).await
        {
            self.take(line?.as_deref())?;
        }
        Ok(())
    }

    fn take(&mut self, line: Option<&[u8]>) -> Result<(), Fault> {
        let Some(change) = line.map(api::json).transpose()? else {
            self.changes = None;
            return Ok(());
        };
        // An error has no version, so the next step lists the Pod anew.
        self.version = change["object"]["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        match change["type"].as_str() {
            Some("BOOKMARK") => {}
            Some(kind @ ("ADDED" | "MODIFIED" | "DELETED")) => {
                self.pod = change["object"].clone();
                self.is_gone = kind == "DELETED";
            }
            _ => self.changes = None,
        }
        Ok(())
    }
}
