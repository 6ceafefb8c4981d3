//! The rules for HTTP requests that share a process (PROTOCOL E7).

use chrono_flow_model::JobSpec;
use chrono_flow_model::runs::error_detail::of_request;

/// The requests of a process that was killed for its silence end with SIGSTOP, of which no process dies. The frozen messages about
/// kept runs have no other place for the cause.
pub(crate) const SILENCE_SIGNAL: i32 = 19;

/// Whether the job is a request that can share a process. Limits, a directory, and variables of the C library apply to a whole process.
pub(crate) fn shares_process(job: &JobSpec) -> bool {
    let has_limits = job.memory_max_bytes.is_some() || job.cpu_max.is_some() || job.processes_max.is_some();
    let is_for_libc = |name: &String| name.starts_with("LD_") || ["HOSTALIASES", "LOCALDOMAIN", "RES_OPTIONS"].contains(&name.as_str());
    job.http.is_some() && !has_limits && job.working_dir.is_none() && !job.env.keys().chain(job.parameters.keys()).any(is_for_libc)
}

/// The error of a request whose process has ended before it.
pub(super) fn error_of_death(signal: i32) -> String {
    let what = if signal == SILENCE_SIGNAL { "did not respond, and was killed" } else { "has died" };
    of_request(format_args!("request failed: the worker's process for requests {what}. The server may have received the request"))
}
