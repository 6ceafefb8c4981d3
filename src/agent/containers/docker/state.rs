//! Watches a container. Only `inspect` counts: `wait` returns the exit code 0 for a container that has not started.

use std::time::Duration;

use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum as Status};
use bollard::query_parameters::{DownloadFromContainerOptions, InspectImageOptions};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tokio::time::{sleep, timeout};

use crate::containers::plan::values_path;
use crate::containers::service::{AGAIN, Exited, Fault, Interruption, State, found};
use crate::runs::Limit;
use chrono_flow_model::UnixMs;
use chrono_flow_model::containers::Image;

use super::files;
use super::socket::{Socket, insist};

const LOOK_EVERY: Duration = Duration::from_secs(5);
const LOOK_PAUSE_MIN: Duration = Duration::from_millis(50);

pub fn watch<'a>(socket: &'a Socket, name: &'a str) -> BoxStream<'a, State> {
    let exit = move || async move { socket.connect().await.ok()?.api.wait_container(name, None).next().await.map(drop) };
    // One `wait` serves many looks, because a daemon may not notice that its caller has left.
    let next = move |(last, mut exiting): (Option<State>, std::pin::Pin<Box<_>>)| async move {
        match last {
            None => {}
            Some(State::Running { .. }) => {
                let (answer, ()) = tokio::join!(timeout(LOOK_EVERY, &mut exiting), sleep(LOOK_PAUSE_MIN));
                if answer.is_ok() {
                    exiting = Box::pin(exit());
                }
            }
            Some(_) => sleep(AGAIN).await,
        }
        let state = look(socket, name).await.unwrap_or_else(|fault| State::Unknown(fault.to_string()));
        Some((state.clone(), (Some(state), exiting)))
    };
    stream::unfold((None, Box::pin(exit())), next).boxed()
}

pub async fn look(socket: &Socket, name: &str) -> Result<State, Fault> {
    let api = socket.connect().await?.api;
    // A daemon removes a container only after it has killed it.
    let Some(container) = found(socket.ask(api.inspect_container(name, None)).await)? else {
        return Ok(State::Removed("somebody has removed its container, so its result is unknown".into()));
    };
    let state = container.state.clone().unwrap_or_default();
    let time = |text: Option<String>| text?.parse::<UnixMs>().ok().filter(|at| at.0 > 0);
    let Some(started_at) = time(state.started_at) else { return Ok(State::Created) };
    if state.running == Some(true) || !matches!(state.status, Some(Status::EXITED | Status::STOPPED | Status::DEAD | Status::CREATED)) {
        return Ok(State::Running { since: started_at });
    }
    let finished_at = time(state.finished_at);
    let code = state.exit_code.and_then(|code| i32::try_from(code).ok()).unwrap_or(-1);
    let has_limit = container.host_config.as_ref().is_some_and(|host| host.memory.is_some_and(|bytes| bytes > 0));
    let interruption = if state.oom_killed == Some(true) {
        Some(Interruption::Memory(if has_limit { Limit::Memory } else { Limit::WorkerMemory }.error().into()))
    } else if finished_at.is_none() || code < 0 || state.status == Some(Status::CREATED) {
        // After a reboot, Podman shows the exit code 0.
        return Ok(State::Removed(format!("{} has lost the result of its container, perhaps in a reboot", socket.backend.title())));
    } else {
        Interruption::guess(code.into(), has_limit)
    };
    let (values, image_digest) = tokio::try_join!(values(socket, &api, name), digest(socket, &api, &container))?;
    let finished_at = finished_at.unwrap_or(started_at);
    Ok(State::Exited(Box::new(Exited { code, started_at, finished_at, interruption, values, image_digest })))
}

/// Unlike `look`, this is false for a container that hangs in its removal.
pub async fn has_processes(socket: &Socket, name: &str) -> Result<bool, Fault> {
    let container = found(socket.ask(socket.connect().await?.api.inspect_container(name, None)).await)?;
    Ok(container.and_then(|it| it.state).is_some_and(|state| state.running == Some(true) || state.status == Some(Status::STOPPING)))
}

async fn values(socket: &Socket, api: &bollard::Docker, name: &str) -> Result<Result<Vec<u8>, String>, Fault> {
    let download = || async {
        let mut chunks = api.download_from_container(name, Some(DownloadFromContainerOptions { path: values_path() }));
        let mut archive = Vec::new();
        while archive.len() < files::VALUES_ARCHIVE_BYTES_MAX
            && let Some(chunk) = chunks.try_next().await?
        {
            archive.extend_from_slice(&chunk);
        }
        Ok(archive)
    };
    // Podman sends its status first, so a copy that fails is only shorter.
    let read = || async { files::values(&socket.make(download()).await?).map_err(|error| Fault::Refused(error.to_string())) };
    match insist(read).await {
        Ok(bytes) => Ok(Ok(bytes)),
        Err(Fault::Missing(why) | Fault::Refused(why)) => Ok(Err(why)),
        Err(fault) => Err(fault),
    }
}

/// The digest in the registry of the image. Without one, its id.
async fn digest(socket: &Socket, api: &bollard::Docker, container: &ContainerInspectResponse) -> Result<Option<String>, Fault> {
    let Some(id) = container.image.as_deref().map(|id| id.trim_start_matches("sha256:")) else { return Ok(None) };
    let names = match insist(|| socket.ask(api.inspect_image(id, None::<InspectImageOptions>))).await {
        Err(Fault::Missing(_) | Fault::Refused(_)) => Vec::new(),
        other => other?.repo_digests.unwrap_or_default(),
    };
    let asked = container.config.as_ref().and_then(|config| Image::parse(config.image.as_deref()?).ok());
    let closeness = |image: &Image| asked.as_ref().map(|asked| (asked == image, asked.repository() == image.repository()));
    let nearest = names.iter().filter_map(|name| Image::parse(name).ok()).max_by_key(closeness);
    Ok(Some(nearest.map_or_else(|| format!("sha256:{id}"), |image| image.version().to_owned())))
}
