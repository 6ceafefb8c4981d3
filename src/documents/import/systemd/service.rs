//! Converts the settings of a service, with the defaults of systemd.exec(5).

use std::collections::BTreeMap;

use serde_json::Map;

use crate::import::carried::Carried;
use crate::import::units::{binary_bytes, span_s};
use chrono_flow_model::limits::{KILL_GRACE_S_MAX, TIMEOUT_S_MAX};

use super::exec_start;
use super::syntax::{self, MARK, for_shell};
use super::unit::Unit;

/// The names of exit codes, from 0 and from 64. See "Process Exit Codes" in systemd.exec(5).
const EXIT_NAMES: [(usize, &str); 2] = [
    (0, "SUCCESS FAILURE INVALIDARGUMENT NOTIMPLEMENTED NOPERMISSION NOTINSTALLED NOTCONFIGURED NOTRUNNING"),
    (64, "USAGE DATAERR NOINPUT NOUSER NOHOST UNAVAILABLE SOFTWARE OSERR OSFILE CANTCREAT IOERR TEMPFAIL PROTOCOL NOPERM CONFIG"),
];

pub const SPAN: &str = "a time span such as `1h 30min`";
const SECTION: &str = "Service";

pub fn convert(service: &mut Unit, job: &mut Carried) {
    let kinds = ["oneshot", "simple", "exec", "idle"];
    let kind = service.value(SECTION, &["Type"], &kinds.join(", "), |text| kinds.into_iter().find(|kind| *kind == text));
    let is_oneshot = kind == Some("oneshot");
    set_user(service, job);
    set_limits(service, job, is_oneshot);
    set_exit_codes(service, job);
    let preparations: Vec<String> = set_folder(service, job).into_iter().chain(set_environment(service, job)).collect();
    // Only after a `oneshot` does `ExecStartPost` wait for the end.
    let names = ["ExecStartPre", "ExecStart", "ExecStartPost"];
    let lists: Vec<_> = names[..if is_oneshot { 3 } else { 2 }].iter().map(|name| service.list(SECTION, &[name])).collect();
    if lists[1].is_empty() {
        service.error.get_or_insert_with(|| (service.file.path.clone(), "it has no `ExecStart` in [Service]".to_owned()));
    }
    exec_start::set_commands(&lists.concat(), preparations, service, job);
    for setting in service.list("Unit", &["OnFailure", "OnSuccess"]) {
        service.warn(&setting, format!("{} is not supported. Use `notify` to get a message about the job", setting.name));
    }
}

fn set_user(service: &mut Unit, job: &mut Carried) {
    let is_dynamic = service.flag(SECTION, "DynamicUser");
    match service.text(SECTION, "User") {
        Some(user) => job.set("user", service.resolve_fully(&user)),
        None if is_dynamic || service.is_of_user() => {}
        None => job.set("user", "root"),
    }
    if is_dynamic {
        job.note("With `DynamicUser`, systemd makes a user without rights for each run. Set `user` to such a user, which must exist.");
    }
}

/// Returns a command for a shell if `working_dir` can't say the folder.
fn set_folder(service: &mut Unit, job: &mut Carried) -> Option<String> {
    let default = if service.is_of_user() { "~" } else { "/" };
    let folder = service.text(SECTION, "WorkingDirectory").map_or(default.to_owned(), |setting| service.resolve(&setting, setting.text()));
    let (folder, may_be_missing) = folder.strip_prefix('-').map_or((folder.as_str(), false), |folder| (folder, true));
    let command = match folder {
        "~" => "cd".to_owned(),
        _ if may_be_missing || folder.contains(MARK) => format!("cd {}", for_shell(folder)),
        _ => {
            job.set("working_dir", folder);
            return None;
        }
    };
    Some(if may_be_missing { format!("{{ {command} 2>/dev/null || cd /; }}") } else { command })
}

/// Returns commands for the variables whose values only a shell knows. Warnings have no values, which can be secrets.
fn set_environment(service: &mut Unit, job: &mut Carried) -> Vec<String> {
    let mut all = BTreeMap::new();
    for setting in service.list(SECTION, &["Environment"]) {
        for (word, number) in syntax::words(setting.text(), true).zip(1..) {
            let pair = word.map(|(_, pair)| service.resolve(&setting, &pair));
            match pair.as_ref().map(|pair| pair.split_once('=').filter(|(name, _)| syntax::is_variable_name(name))) {
                Ok(Some((name, value))) => all.extend([(name.to_owned(), value.to_owned())]),
                Ok(None) => service.warn(&setting, format!("Environment: word {number} is ignored, because it is not NAME=value")),
                Err(why) => service.warn(&setting, format!("Environment is ignored from word {number}, as in systemd, because {why}")),
            }
        }
    }
    let exports = all.extract_if(.., |_, value| value.contains(MARK)).map(|(name, value)| format!("export {name}={}", for_shell(&value)));
    let exports = exports.collect();
    if !all.is_empty() {
        job.set("env", all.into_iter().map(|(name, value)| (name, value.into())).collect::<Map<_, _>>());
    }
    exports
}

fn set_limits(service: &mut Unit, job: &mut Carried, is_oneshot: bool) {
    // A service of the type `oneshot` is still starting while its command runs. The other types have started by then.
    let timeouts: &[&str] = if is_oneshot { &["TimeoutStartSec", "TimeoutSec"] } else { &["RuntimeMaxSec"] };
    if let Some(seconds) = limit(service, timeouts, SPAN, span_s) {
        job.set_at_most("timeout_s", seconds, TIMEOUT_S_MAX);
    }
    let endless = |text: &str| if text == "infinity" || text == "0" { Some(KILL_GRACE_S_MAX.into()) } else { span_s(text) };
    if let Some(seconds) = service.value(SECTION, &["TimeoutStopSec", "TimeoutSec"], SPAN, endless) {
        job.set_at_most("kill_grace_s", seconds, KILL_GRACE_S_MAX);
    }
    if let Some(bytes) = limit(service, &["MemoryMax", "MemoryLimit"], "a size such as 512M", binary_bytes) {
        job.set("memory_max_bytes", bytes);
    }
    if let Some(count) = limit(service, &["TasksMax"], "a number", |count| count.parse().ok()) {
        job.set("processes_max", count);
    }
    let hundredths =
        |text: &str| Some((text.strip_suffix('%')?.parse::<f64>().ok().filter(|percent| *percent > 0.0)? * 100.0).round() as u64);
    if let Some(quota) = limit(service, &["CPUQuota"], "a percentage", hundredths) {
        job.set("cpu_max", quota as f64 / 10_000.0);
    }
}

/// Takes a limit. `infinity`, 0 and an empty value mean that there is none.
fn limit(service: &mut Unit, names: &[&str], allowed: &str, parse: fn(&str) -> Option<u64>) -> Option<u64> {
    let parse = |text: &str| if text.is_empty() || text == "infinity" { Some(0) } else { parse(text) };
    service.value(SECTION, names, allowed, parse).filter(|limit| *limit > 0)
}

fn set_exit_codes(service: &mut Unit, job: &mut Carried) {
    let mut codes = vec![0];
    for setting in service.list(SECTION, &["SuccessExitStatus"]) {
        for text in setting.text().split_whitespace() {
            match exit_code(text) {
                Some(code) if codes.contains(&code) => {}
                Some(code) => codes.push(code),
                None => service.warn(&setting, format!("SuccessExitStatus={text} is ignored; allowed: exit codes, but no signals")),
            }
        }
    }
    if codes.len() > 1 {
        job.set("success_exit_codes", codes);
    }
}

fn exit_code(text: &str) -> Option<usize> {
    let named = EXIT_NAMES.iter().find_map(|(first, names)| Some(first + names.split(' ').position(|name| name == text)?));
    named.or_else(|| text.parse::<u8>().ok().map(usize::from))
}
