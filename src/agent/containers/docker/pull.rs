//! Gets the image of a run, and tells how far that has come.

use std::collections::BTreeMap;

use bollard::auth::DockerCredentials;
use bollard::models::ProgressDetail;
use bollard::query_parameters::{CreateImageOptions, InspectImageOptions};
use futures::StreamExt;

use crate::containers::plan::ContainerPlan;
use crate::containers::registry::{self, PullFailure};
use crate::containers::service::{Fault, Progress, found};
use chrono_flow_model::Pull;
use chrono_flow_model::containers::{Backend, Image};

use super::socket::{Socket, insist};

pub async fn provide(socket: &Socket, plan: &ContainerPlan, progress: &Progress) -> Result<(), Fault> {
    let image = plan.image.to_string();
    let api = socket.connect().await?.api;
    let cached = found(insist(|| socket.ask(api.inspect_image(&image, None::<InspectImageOptions>))).await)?;
    // Podman finds an image by its digest alone, whatever name stands before it.
    let is_named = |names: &Vec<String>| !image.contains('@') || names.iter().any(|name| Image::parse(name).as_ref() == Ok(&plan.image));
    let digests = cached.map(|cached| cached.repo_digests.unwrap_or_default()).filter(is_named);
    // An image without a digest has never been in a registry.
    let is_usable = digests.map(|digests| plan.may_use_cache || digests.is_empty());
    let wish = if plan.image.is_local() { Pull::Never } else { plan.container.pull };
    match (wish, is_usable) {
        (Pull::Missing | Pull::Never, Some(true)) => Ok(()),
        (Pull::Never, Some(false)) => Err(Fault::Refused(registry::not_vouched_for(&plan.image))),
        (Pull::Never, None) => Err(Fault::Refused(registry::not_on_machine(&image))),
        (Pull::Missing | Pull::Always, _) => pull(socket, plan, progress).await.map_err(|fault| match fault {
            Fault::Refused(error) | Fault::Missing(error) => match registry::explain(&image, plan.login.is_some(), &error) {
                PullFailure::Final(why) => Fault::Refused(why),
                PullFailure::Passing(why) => Fault::Busy(why),
            },
            other => other,
        }),
    }
}

async fn pull(socket: &Socket, plan: &ContainerPlan, progress: &Progress) -> Result<(), Fault> {
    let pulling = format!("pulling the image `{}`", plan.image);
    progress.send_replace(pulling.clone());
    let options =
        CreateImageOptions { from_image: Some(plan.image.repository()), tag: Some(plan.image.version().into()), ..Default::default() };
    let login = plan.login.clone().map(|login| DockerCredentials {
        username: Some(login.user),
        password: Some(login.password),
        serveraddress: Some(plan.image.registry.clone()),
        ..Default::default()
    });
    let api = socket.connect().await?.api;
    // For a digest that it knows, Docker's pull does not ask the registry.
    let name = plan.image.to_string();
    if socket.backend == Backend::Docker && name.contains('@') && (!plan.may_use_cache || plan.container.pull == Pull::Always) {
        socket.make(api.inspect_registry_image(&name, login.clone())).await?;
    }
    let mut messages = api.create_image(Some(options), None, login);
    let mut layers = BTreeMap::new();
    while let Some(message) = messages.next().await {
        let message = message.map_err(|error| socket.fault(error))?;
        match (message.status.as_deref(), message.progress_detail) {
            (Some("Downloading"), Some(ProgressDetail { current: Some(done), total })) => {
                layers.insert(message.id, (done, total.unwrap_or(0).max(done)));
            }
            (Some("Download complete"), _) => _ = layers.entry(message.id).and_modify(|(done, total)| *done = *total),
            _ => continue,
        }
        let done_mb = layers.values().map(|(done, _)| *done as f64 / 1e6).sum::<f64>();
        let total_mb = layers.values().map(|(_, total)| *total as f64 / 1e6).sum::<f64>();
        if total_mb > 0.0 {
            progress.send_replace(format!("{pulling}: {done_mb:.1} of {total_mb:.1} MB"));
        }
    }
    Ok(())
}
