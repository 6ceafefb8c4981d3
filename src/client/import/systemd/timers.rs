//! Finds the timers and their services, and converts their settings.

use std::collections::BTreeMap;

use serde_json::Map;

use crate::client::import::carried::{Carried, Import};
use crate::client::import::units::{binary_bytes, span_s};
use crate::model::limits;

use super::unit_file::Unit;
use super::{calendar, syntax};

/// The names of exit codes, from 0 and from 64. See "Process Exit Codes" in systemd.exec(5).
const EXIT_NAMES: [(usize, &str); 2] = [
    (0, "SUCCESS FAILURE INVALIDARGUMENT NOTIMPLEMENTED NOPERMISSION NOTINSTALLED NOTCONFIGURED NOTRUNNING"),
    (64, "USAGE DATAERR NOINPUT NOUSER NOHOST UNAVAILABLE SOFTWARE OSERR OSFILE CANTCREAT IOERR TEMPFAIL PROTOCOL NOPERM CONFIG"),
];

/// The unit of a file. For example `a.timer`, also for `a.timer.d/override.conf`.
fn unit_of(path: &str) -> &str {
    let mut parts = path.rsplit('/');
    let file = parts.next().unwrap_or_default();
    parts.next().and_then(|folder| folder.strip_suffix(".d")).filter(|_| file.ends_with(".conf")).unwrap_or(file)
}

/// The name of a unit, followed by its template if it is an instance: `a@x.timer` and `a@.timer`.
pub fn with_template(name: &str) -> Vec<String> {
    let template = name.split_once('@').zip(name.rsplit_once('.')).map(|((prefix, _), (_, kind))| format!("{prefix}@.{kind}"));
    std::iter::once(name.to_owned()).chain(template.filter(|template| template != name)).collect()
}

/// The service that a timer starts.
pub fn service_of(path: &str, text: &str) -> Option<String> {
    let mut unit = Unit::new(unit_of(path), path);
    unit.add(text);
    started_by(&unit)
}

fn started_by(timer: &Unit) -> Option<String> {
    let stem = timer.name.strip_suffix(".timer")?;
    Some(timer.last("Timer", "Unit").map_or_else(|| format!("{stem}.service"), |name| syntax::resolve(name, &timer.name).0))
}

/// The files of a unit. A file that is in the input twice counts once, because several timers can share it.
#[derive(Default)]
struct Files<'a> {
    /// The path and the text.
    main: Option<(&'a str, String)>,
    /// By file name.
    drop_ins: BTreeMap<&'a str, String>,
}

pub fn read(files: &[(String, String)], zone: &str, import: &mut Import) {
    let mut units: BTreeMap<&str, Files<'_>> = BTreeMap::new();
    for (path, text) in files.iter().flat_map(|(path, text)| parts(path, text)) {
        let (name, file) = (unit_of(path), path.rsplit('/').next().unwrap_or_default());
        let known = units.entry(name).or_default();
        match &known.main {
            _ if name != file => known.drop_ins.extend([(file, text)]),
            None => known.main = Some((path, text)),
            Some((first, other)) if *first != path && *other != text => {
                import.lose(path, format!("skipped, because {first} has the same name"))
            }
            Some(_) => {}
        }
    }
    let timers: Vec<&str> = units.keys().copied().filter(|name| name.ends_with(".timer")).collect();
    if timers.is_empty() {
        import.fail("systemd", "there is no timer in the input");
    }
    let missing = |name: &str| format!("the unit {name} is missing. Add its file to the command");
    for name in timers {
        if let Some(prefix) = name.strip_suffix("@.timer") {
            if let Some((path, _)) = units[name].main {
                import.lose(
                    path,
                    format!("skipped, because it is a template. For an instance, import a link to it named {prefix}@NAME.timer"),
                );
            }
            continue;
        }
        let Some(timer) = load(name, &units) else {
            import.fail("systemd", missing(name));
            continue;
        };
        let service = started_by(&timer).unwrap_or_default();
        match load(&service, &units) {
            None => import.fail(timer.path, missing(&service)),
            Some(service) => read_timer(timer, service, zone, import),
        }
    }
}

/// The files in a text, with their paths. `systemctl cat` prints the path before each file.
fn parts<'a>(path: &'a str, text: &'a str) -> Vec<(&'a str, String)> {
    let is_path = |next: &&str| next.starts_with('/') && [".timer", ".service", ".conf"].iter().any(|ending| next.ends_with(ending));
    let mut parts = vec![(path, String::new())];
    for line in text.lines() {
        if let Some(next) = line.strip_prefix("# ").filter(is_path) {
            parts.push((next, String::new()));
        } else if let Some((_, part)) = parts.last_mut() {
            part.extend([line, "\n"]);
        }
    }
    // A unit file can begin with a comment that names its path.
    if parts.len() > 1 && parts[0].1.lines().all(|line| line.trim().is_empty() || line.starts_with(['#', ';'])) {
        parts.remove(0);
    }
    parts
}

/// A unit from its own file or else from its template, with the drop-ins of both in the order of their names.
fn load(name: &str, units: &BTreeMap<&str, Files<'_>>) -> Option<Unit> {
    let files: Vec<&Files<'_>> = with_template(name).iter().filter_map(|name| units.get(name.as_str())).collect();
    let (path, text) = files.iter().find_map(|files| files.main.as_ref())?;
    let drop_ins: BTreeMap<_, _> = files.iter().rev().flat_map(|files| &files.drop_ins).collect();
    let mut unit = Unit::new(name, path);
    for text in std::iter::once(text).chain(drop_ins.into_values()) {
        unit.add(text);
    }
    Some(unit)
}

fn read_timer(mut timer: Unit, mut service: Unit, zone: &str, import: &mut Import) {
    let schedules = schedules(&mut timer, import);
    if schedules.is_empty() {
        return;
    }
    let mut common = Carried::new(&timer.path, timer.name.trim_end_matches(".timer"));
    common.set("overlap", "skip");
    if schedules.len() > 1 {
        common.note("The timer has several schedules, and each is a separate job. `overlap` applies to each job alone.");
    }
    common.set_delay(&mut timer);
    for condition in timer.conditions().chain(service.conditions()) {
        common.note(format!("systemd runs this job only if {condition}. Check this in the command."));
    }
    if let Err(why) = common.set_service(&mut service) {
        return import.fail(service.path, why);
    }
    let is_persistent = timer.take_flag("Timer", "Persistent");
    for (schedule, own_zone, is_calendar) in schedules {
        let mut job = common.clone();
        job.set("schedule", schedule);
        job.set("time_zone", own_zone.as_deref().unwrap_or(zone));
        if is_calendar && is_persistent {
            // In systemd, a missed run starts even after a long time.
            job.set("catch_up", "last");
            job.set("catch_up_window_s", limits::CATCH_UP_WINDOW_S_MAX);
        } else {
            job.set("catch_up", "none");
        }
        if !is_calendar {
            job.note("The interval starts when the job is created, not when the previous run ends.");
        }
        import.jobs.push(job);
    }
    if !service.take_all("Unit", "OnFailure").is_empty() {
        import.lose(&service.path, "OnFailure is not supported. Use `notify` to get a message when the job fails");
    }
    for unit in [timer, service] {
        let lost = unit.lost();
        if !lost.is_empty() {
            import.lose(unit.path, format!("these settings are not supported: {}", lost.join(", ")));
        }
    }
}

/// Each schedule of a timer, with its own time zone, and whether it comes from `OnCalendar`.
fn schedules(timer: &mut Unit, import: &mut Import) -> Vec<(String, Option<String>, bool)> {
    let (mut schedules, reported) = (Vec::new(), import.failed.len() + import.lost.len());
    for text in timer.take_all("Timer", "OnCalendar") {
        match calendar::schedule(&syntax::resolve(&text, &timer.name).0) {
            Ok((schedule, zone)) => schedules.push((schedule, zone, true)),
            Err(why) => import.fail(&timer.path, format!("OnCalendar={text}: {why}")),
        }
    }
    for setting in ["OnUnitActiveSec", "OnUnitInactiveSec"] {
        for span in timer.take_all("Timer", setting) {
            match span_s(&span) {
                Some(seconds @ 1..) => schedules.push((format!("@every {seconds}s"), None, false)),
                _ => import.fail(&timer.path, format!("{setting}={span} is not a valid time span")),
            }
        }
    }
    for setting in ["OnBootSec", "OnStartupSec", "OnActiveSec"] {
        if !timer.take_all("Timer", setting).is_empty() {
            import.lose(&timer.path, format!("{setting}: a cluster doesn't boot. Use a systemd unit on the machine instead"));
        }
    }
    if schedules.is_empty() && reported == import.failed.len() + import.lost.len() {
        import.fail(&timer.path, "it has no schedule, such as `OnCalendar`");
    }
    schedules
}

fn exit_code(text: &str) -> Option<usize> {
    let named = EXIT_NAMES.iter().find_map(|(first, names)| Some(first + names.split(' ').position(|name| name == text)?));
    named.or_else(|| text.parse::<u8>().ok().map(usize::from))
}

/// Takes a limit of a service. `infinity` and 0 mean that there is none.
fn limit(service: &mut Unit, name: &str, parse: fn(&str) -> Option<u64>) -> Option<u64> {
    service.take("Service", name, |text| if text == "infinity" { Some(0) } else { parse(text) }).filter(|limit| *limit > 0)
}

impl Carried {
    fn set_delay(&mut self, timer: &mut Unit) {
        let is_fixed = timer.take_flag("Timer", "FixedRandomDelay");
        if let Some(delay @ 1..) = timer.take("Timer", "RandomizedDelaySec", span_s) {
            self.set_at_most("jitter_s", delay, limits::JITTER_S_MAX);
            if is_fixed {
                self.note("With `FixedRandomDelay`, the delay is always the same. `jitter_s` chooses a new one for each run.");
            }
        }
    }

    fn set_service(&mut self, service: &mut Unit) -> Result<(), String> {
        let is_of_user = service.path.contains("/user/") || service.path.contains("/.config/");
        let [user, folder] = ["User", "WorkingDirectory"].map(|name| {
            let value = service.take_all("Service", name).pop();
            value.map(|value| self.resolve(&value, &service.name))
        });
        match user {
            Some(user) => self.set("user", user),
            None if !is_of_user => self.set("user", "root"),
            None => {}
        }
        match folder.as_deref().map(|folder| folder.trim_start_matches('-')) {
            Some("~") => {}
            Some(folder) => self.set("working_dir", folder),
            None if !is_of_user => self.set("working_dir", "/"),
            None => {}
        }
        self.set_environment(service);
        self.set_service_limits(service);
        let mut codes = vec![0];
        for text in service.take_all("Service", "SuccessExitStatus").join(" ").split_whitespace() {
            match exit_code(text) {
                Some(code) if codes.contains(&code) => {}
                Some(code) => codes.push(code),
                None => service.refuse("SuccessExitStatus", text),
            }
        }
        if codes.len() > 1 {
            self.set("success_exit_codes", codes);
        }
        self.set_commands(&service.take_all("Service", "ExecStart"), &service.name)
    }

    fn set_environment(&mut self, service: &mut Unit) {
        let mut env = Map::new();
        for line in service.take_all("Service", "Environment") {
            let Ok(pairs) = syntax::words(&line) else {
                service.refuse("Environment", &line);
                continue;
            };
            for (_, pair) in pairs {
                match self.resolve(&pair, &service.name).split_once('=') {
                    Some((name, value)) => env.extend([(name.to_owned(), value.into())]),
                    None => service.refuse("Environment", &pair),
                }
            }
        }
        if !env.is_empty() {
            self.set("env", env);
        }
    }

    fn set_service_limits(&mut self, service: &mut Unit) {
        // A service of the type `oneshot` is still starting while its command runs. The other types have started by then.
        let timeout = match service.last("Service", "Type") {
            Some("oneshot") if service.last("Service", "TimeoutStartSec").is_some() => "TimeoutStartSec",
            Some("oneshot") => "TimeoutSec",
            _ => "RuntimeMaxSec",
        };
        let found = [
            ("timeout_s", limit(service, timeout, span_s)),
            ("memory_max_bytes", limit(service, "MemoryMax", binary_bytes)),
            ("processes_max", limit(service, "TasksMax", |tasks| tasks.parse().ok())),
        ];
        for (field, value) in found {
            if let Some(value) = value {
                self.set(field, value);
            }
        }
        if let Some(percent) = service.take("Service", "CPUQuota", |quota| quota.strip_suffix('%')?.parse::<f64>().ok()) {
            self.set("cpu_max", percent / 100.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn import(files: &[(&str, &str)]) -> Import {
        let mut import = Import::default();
        let files: Vec<(String, String)> = files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect();
        read(&files, "Europe/Berlin", &mut import);
        import
    }

    const TIMER: &str =
        "[Timer]\nOnCalendar=Mon..Fri 06:00\nPersistent=true\nRandomizedDelaySec=10min\n[Install]\nWantedBy=timers.target\n";

    #[test]
    fn a_timer_with_its_service_is_a_job() {
        let service = "[Service]\nType=oneshot\nUser=shop\nEnvironment=A=1 \"B=2 3\"\nExecStart=/usr/bin/report --day \\\n  'a b' 100%%\nMemoryMax=1G\n\
                       CPUQuota=50%\nSuccessExitStatus=3\nPrivateTmp=yes\nTimeoutStartSec=1h\n";
        let import = import(&[("/etc/systemd/system/report.timer", TIMER), ("/etc/systemd/system/report.service", service)]);
        let expected = json!({
            "schedule": "0 6 * * MON-FRI", "time_zone": "Europe/Berlin", "overlap": "skip", "catch_up": "last", "catch_up_window_s": 2_678_400, "jitter_s": 600,
            "exec": ["/usr/bin/report", "--day", "a b", "100%"], "user": "shop", "working_dir": "/", "env": {"A": "1", "B": "2 3"}, "timeout_s": 3600,
            "memory_max_bytes": 1_073_741_824_u64, "cpu_max": 0.5, "success_exit_codes": [0, 3],
        });
        assert_eq!((import.jobs[0].name.as_str(), Value::Object(import.jobs[0].fields.clone())), ("report", expected));
        assert_eq!(
            import.lost,
            [("/etc/systemd/system/report.service".to_owned(), "these settings are not supported: PrivateTmp".to_owned())]
        );
    }

    #[test]
    fn drop_ins_apply_also_in_the_output_of_systemctl_cat() {
        let text = "# /lib/systemd/system/a.timer\n[Timer]\nOnCalendar=daily\n\n# /etc/systemd/system/a.timer.d/override.conf\n[Timer]\nOnCalendar=\nOnCalendar=hourly\n\n\
                    # /lib/systemd/system/a.service\n[Service]\nExecStart=-/bin/a $ARGS\nExecStart=/bin/b ${C}\n";
        let import = import(&[("standard input", text)]);
        assert_eq!((import.jobs.len(), import.lost.len()), (1, 0), "{:?}", import.lost);
        let job = &import.jobs[0].fields;
        assert_eq!(
            (&job["schedule"], &job["command"]),
            (&json!("0 * * * *"), &json!("set -f\n{ /bin/a $ARGS || true; } &&\n/bin/b \"${C}\""))
        );
        assert_eq!((&job["catch_up"], &job["user"]), (&json!("none"), &json!("root")));
    }

    #[test]
    fn settings_relative_to_the_boot_are_reported() {
        let files =
            [("a.timer", "[Timer]\nOnBootSec=15min\nOnUnitActiveSec=1d\n"), ("a.service", "[Service]\nExecStart=a\n"), ("b.timer", TIMER)];
        let import = import(&files);
        assert_eq!((import.jobs.len(), &import.jobs[0].fields["schedule"]), (1, &json!("@every 86400s")));
        assert_eq!(import.lost[0].1, "OnBootSec: a cluster doesn't boot. Use a systemd unit on the machine instead");
        assert_eq!(import.failed[0].1, "the unit b.service is missing. Add its file to the command");
    }

    #[test]
    fn every_setting_is_converted_or_reported() {
        let timer = "[Unit]\nDescription=a\nAssertPathExists=/a\n[Timer]\nOnCalendar=daily\nPersistent=True\nWakeSystem=yes\n";
        let service = "[Unit]\nConditionACPower=true\n[Service]\nExecStart=a\nEnvironment=H=%h/x\nStandardOutput=append:/log\n\
                       StandardError=journal\nMemoryMax=50%\nTasksMax=infinity\nSuccessExitStatus=TEMPFAIL SIGKILL\n";
        let import = import(&[("a.timer", timer), ("a.service", service)]);
        let lost: Vec<&str> = import.lost.iter().filter_map(|(_, what)| what.strip_prefix("these settings are not supported: ")).collect();
        let of_service = "StandardOutput=append:/log, ConditionACPower, MemoryMax=50%, SuccessExitStatus=SIGKILL";
        assert_eq!(lost, ["WakeSystem, AssertPathExists", of_service]);
        let job = &import.jobs[0];
        assert_eq!((&job.fields["catch_up"], &job.fields["success_exit_codes"]), (&json!("last"), &json!([0, 75])));
        for text in ["AssertPathExists=/a", "ConditionACPower=true", "`%h`"] {
            assert!(job.notes.concat().contains(text), "{text}: {:?}", job.notes);
        }
    }

    #[test]
    fn the_type_of_a_service_decides_which_timeout_applies() {
        for (kind, seconds) in [("oneshot", 1), ("simple", 2)] {
            let service = format!("[Service]\nType={kind}\nExecStart=a\nTimeoutStartSec=1\nRuntimeMaxSec=2\n");
            assert_eq!(import(&[("a.timer", TIMER), ("a.service", &service)]).jobs[0].fields["timeout_s"], seconds);
        }
    }

    #[test]
    fn a_timer_without_a_schedule_fails() {
        assert_eq!(import(&[("a.timer", "[Timer]\n"), ("a.service", "[Service]\nExecStart=a\n")]).failed.len(), 1);
    }

    #[test]
    fn a_fixed_delay_gets_a_comment() {
        let timer = "[Timer]\nOnCalendar=daily\nRandomizedDelaySec=1h\nFixedRandomDelay=yes\n";
        let import = import(&[("a.timer", timer), ("a.service", "[Service]\nExecStart=a\n")]);
        assert!(import.jobs[0].notes[0].contains("`jitter_s` chooses a new one"), "{:?}", import.jobs[0].notes);
    }
}
