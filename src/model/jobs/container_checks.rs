//! The rules for a job with `container` that hold on every back end.

use crate::{Container, JobSpec, Misfit, OnWorkerLost, limits};

use super::container::{image::Image, mount::Mount};

pub(crate) fn check(job: &JobSpec) -> Result<(), Misfit> {
    let Some(container) = &job.container else { return Ok(()) };
    Image::parse(&container.image).map_err(|allowed| Misfit::value("container.image", format!("`{}`", container.image), allowed))?;
    check_mounts(&container.mounts)?;
    let is_plain = |name: &str| !name.starts_with('.') && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    for (path, name) in [("container.network", &container.network), ("container.template", &container.template)] {
        if let Some(name) = name.as_deref().filter(|name| !is_plain(name)) {
            return Err(Misfit::value(
                path,
                format!("`{name}`"),
                "a name of letters, digits, `_`, `-` and `.`, without a dot at its start",
            ));
        }
    }
    check_neighbours(job, container)
}

fn check_mounts(mounts: &[Box<str>]) -> Result<(), Misfit> {
    let mut targets = Vec::new();
    for text in mounts {
        let mount = Mount::parse(text).map_err(|allowed| Misfit::value("container.mounts", format!("`{text}`"), allowed))?;
        if targets.contains(&mount.target) {
            return Err(Misfit::value("container.mounts", format!("two mounts at `{}`", mount.target), "each place in the container once"));
        }
        targets.push(mount.target);
    }
    Ok(())
}

fn check_neighbours(job: &JobSpec, container: &Container) -> Result<(), Misfit> {
    const FOUND: &str = "a job with `container`";
    if job.http.is_some() {
        Err(Misfit::value("container", "a job with `http`", "a job with `command`, with `exec`, or with neither"))
    } else if job.stdin.is_some() {
        Err(Misfit::value("stdin", FOUND, "a here-document in `command`. A container has no standard input"))
    } else if job.on_worker_lost == OnWorkerLost::Retry {
        let allowed = "`wait`. A container outlives its worker, so a second attempt could run beside the first";
        Err(Misfit::value("on_worker_lost", format!("`retry` in {FOUND}"), allowed))
    } else if job.command.is_some() && !container.args.is_empty() {
        Err(Misfit::value("container.args", "`command` too", "the arguments in `command`, or `args` without it"))
    } else if job.shell.is_none() && job.command.as_ref().is_some_and(|text| text.len() > limits::ARGUMENT_BYTES_MAX) {
        let found = format!("more than {} KiB in {FOUND}", limits::ARGUMENT_BYTES_MAX / 1024);
        Err(Misfit::value("command", found, "a shorter one, or `shell: /bin/sh`, which reads it from a file"))
    } else if let Some(field) = field_of_docker(job, container).filter(|_| container.template.is_some()) {
        Err(Misfit::value("container.template", format!("`{field}` too"), "one of them, because no back end has both"))
    } else {
        Ok(())
    }
}

/// A field of the job that only Docker and Podman have.
pub(crate) fn field_of_docker(job: &JobSpec, container: &Container) -> Option<&'static str> {
    let fields = [
        ("container.mounts", !container.mounts.is_empty()),
        ("container.network", container.network.is_some()),
        ("user", job.user.is_some()),
        ("processes_max", job.processes_max.is_some()),
    ];
    fields.into_iter().find_map(|(name, is_given)| is_given.then_some(name))
}
