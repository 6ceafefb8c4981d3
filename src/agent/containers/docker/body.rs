//! The settings of a container.

use bollard::models::{self, ContainerCreateBody, HealthConfig, HostConfig, HostConfigLogConfig, MountBindOptions, MountType};
use rustix::process::geteuid;

use crate::containers::plan::{ContainerPlan, FAIL_AFTER_MEMORY_KILL, JOB_LABEL};
use chrono_flow_model::containers::{Backend, ContainerRules, Mount};

use super::socket::Abilities;

const CPU_PERIOD_US: i64 = 100_000;

/// The error names a field that the daemon can't honour.
pub fn of(plan: &ContainerPlan, rules: &ContainerRules, abilities: &Abilities) -> Result<ContainerCreateBody, String> {
    let job = &plan.launch.spec;
    let title = rules.backend.title();
    for (field, is_lacking) in [
        ("memory_max_bytes", job.memory_max_bytes.is_some() && !abilities.limits_memory),
        ("cpu_max", job.cpu_max.is_some() && !abilities.limits_cpu),
        ("processes_max", job.processes_max.is_some() && !abilities.limits_processes),
    ] {
        if is_lacking {
            return Err(format!("{title} can't enforce `{field}` on this worker, because it has no control group for it"));
        }
    }
    let user = match &plan.user {
        None => None,
        Some(user) if !abilities.is_rootless => Some(format!("{}:{}", user.uid, user.gid)),
        // In a rootless container, root is the user of the daemon.
        Some(user) if user.uid == geteuid().as_raw() => Some("0:0".to_owned()),
        Some(_) => return Err(format!("rootless {title} can't run a container as a user of --run-as")),
    };
    let labels = plan.labels().into_iter().chain([(JOB_LABEL, job.name.to_string())]);
    Ok(ContainerCreateBody {
        image: Some(plan.image.to_string()),
        entrypoint: plan.entry_point(if abilities.limits_memory { FAIL_AFTER_MEMORY_KILL } else { "" }, ""),
        cmd: plan.arguments(),
        env: Some(plan.env.iter().map(|variable| format!("{}={}", variable.name, variable.value)).collect()),
        working_dir: job.working_dir.as_deref().map(str::to_owned),
        user,
        labels: Some(labels.map(|(name, value)| (name.to_owned(), value)).collect()),
        // The check of an image is for its server, and tools restart a container that fails it.
        healthcheck: Some(HealthConfig { test: Some(vec!["NONE".into()]), ..Default::default() }),
        // Only others stop by this signal, and leave no trace. A program that answers SIGTERM with the exit code 0 would seem done.
        stop_signal: Some(if plan.runs_in_sh() { "SIGTERM" } else { "SIGKILL" }.into()),
        stop_timeout: Some(job.kill_grace_s.into()),
        host_config: Some(host_config(plan, rules)?),
        ..Default::default()
    })
}

fn host_config(plan: &ContainerPlan, rules: &ContainerRules) -> Result<HostConfig, String> {
    let job = &plan.launch.spec;
    let memory = job.memory_max_bytes.map(u64::cast_signed);
    Ok(HostConfig {
        mounts: Some(plan.container.mounts.iter().map(|text| Mount::parse(text).map(bind)).collect::<Result<_, _>>()?),
        network_mode: rules.network(&job.name, &plan.container).map(str::to_owned),
        group_add: plan.user.as_ref().map(|user| user.groups.iter().map(u32::to_string).collect()),
        memory,
        memory_swap: memory,
        cpu_period: job.cpu_max.map(|_| CPU_PERIOD_US),
        cpu_quota: job.cpu_max.map(|cores| i64::from(cores.thousandths) * CPU_PERIOD_US / 1000),
        // The shell that passes SIGTERM on is not the job's.
        pids_limit: job.processes_max.map(|max| i64::from(max) + i64::from(plan.runs_in_sh())),
        security_opt: Some(vec!["no-new-privileges".into()]),
        cap_drop: Some(vec!["NET_RAW".into(), "MKNOD".into()]),
        log_config: Some(log_config(rules.backend)),
        ..Default::default()
    })
}

fn bind(mount: Mount) -> models::Mount {
    models::Mount {
        typ: Some(MountType::BIND),
        source: Some(mount.source),
        target: Some(mount.target),
        read_only: Some(mount.is_read_only),
        // File systems below it would stay writable.
        bind_options: mount.is_read_only.then(|| MountBindOptions { non_recursive: Some(true), ..Default::default() }),
        ..Default::default()
    }
}

/// The default driver of a daemon may drop lines, change bytes, or have no way to read them.
fn log_config(backend: Backend) -> HostConfigLogConfig {
    let (driver, options): (_, &[_]) = match backend {
        Backend::Podman => ("k8s-file", &[]),
        _ => ("local", &[("max-size", "512m"), ("max-file", "2"), ("compress", "false"), ("mode", "blocking")]),
    };
    HostConfigLogConfig {
        typ: Some(driver.into()),
        config: Some(options.iter().map(|&(name, value)| (name.into(), value.into())).collect()),
    }
}
