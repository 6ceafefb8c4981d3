//! How the time and the memory of `apply --dry-run` and of each importer grow if the input is ten times as large.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use crate::server::Server;
use crate::support::figures::median;
use crate::support::{Effort, directory, exe};

const APPLY: &str = "apply --dry-run -f";
const JSON_JOB: &str = r#"{"name": "jN", "schedule": "0 6 1 1 *", "command": "echo N", "env": {"A": "1"}, "retry": {"max_attempts": 3}}"#;
const YAML_JOB: &str = "name: jN\nschedule: 0 6 1 1 *\ncommand: echo N\nenv: {A: '1'}\nretry: {max_attempts: 3}\n";
const DEFAULTS: &str = "- &d {name: d, schedule: 0 6 1 1 *, command: echo, env: {A: '1'}, retry: {max_attempts: 3}}\n";
const UNITS: &str = "# /jN.timer\n[Timer]\nOnCalendar=06:00\n# /jN.service\n[Service]\nExecStart=/bin/echo N\n";
const CRON_JOB: &str = "\
- kind: CronJob
  metadata: {name: jN}
  spec:
    schedule: 0 6 * * *
    jobTemplate: {spec: {template: {spec: {containers: [{name: a, image: a, command: [echo]}]}}}}
";
const DKRON_JOB: &str = r#"{"name": "jN", "schedule": "0 0 6 * * *", "executor": "shell", "executor_config": {"command": "echo N"}}"#;
const EVENT: &str = r#"{"title": "jN", "enabled": 1, "plugin": "shellplug", "params": {"script": "echo N"}, "timing": {"minutes": [0]}}"#;

/// A name, the command, and the parts of its file: the start, a job whose `N` is its number, what stands between jobs, and the end.
const CASES: &[(&str, &str, [&str; 4])] = &[
    ("YAML documents", APPLY, ["", YAML_JOB, "---\n", ""]),
    ("YAML list with merges", APPLY, [DEFAULTS, "- {<<: *d, name: jN}", "\n", ""]),
    ("JSON array", APPLY, ["[", JSON_JOB, ",\n", "]"]),
    ("JSON objects in a row", APPLY, ["", JSON_JOB, "\n", ""]),
    ("crontab", "import crontab", ["", "0 6 * * * jN --all\n", "", ""]),
    ("systemctl cat", "import systemd", ["", UNITS, "", ""]),
    ("kubectl List", "import kubernetes", ["kind: List\nitems:\n", CRON_JOB, "", ""]),
    ("JSON array", "import dkron", ["[", DKRON_JOB, ",\n", "]"]),
    ("get_schedule", "import cronicle", ["{\"rows\": [", EVENT, ",\n", "]}"]),
];

pub fn run(effort: Effort) -> Result<()> {
    let (dir, few) = (directory()?, effort.pick(10_000, 1_000));
    let server = Server::start(dir.path(), 1)?;
    println!("\n## Files with {few} and {} jobs: processor time and peak memory of the client\n", few * 10);
    println!("| command | input | s | s, 10 times the jobs | ratio | MB | MB, 10 times the jobs | ratio |");
    println!("|---|---|--:|--:|--:|--:|--:|--:|");
    for (name, command, parts) in CASES {
        let cost = |jobs: usize| -> Result<(f64, f64)> {
            let file = dir.path().join("input");
            write(&file, parts, jobs)?;
            let rounds = (0..effort.rounds()).map(|_| measure(&server, command, &file)).collect::<Result<Vec<_>>>()?;
            let (seconds, megabytes) = rounds.into_iter().unzip();
            Ok((median(seconds), median(megabytes)))
        };
        let ((s, mb), (more_s, more_mb)) = (cost(few)?, cost(few * 10)?);
        let command = command.trim_end_matches(" -f");
        println!("| `{command}` | {name} | {s:.2} | {more_s:.2} | {:.1} | {mb:.0} | {more_mb:.0} | {:.1} |", more_s / s, more_mb / mb);
    }
    Ok(())
}

/// Writes job by job, because the peak memory of a child is at least that of this process.
fn write(path: &Path, [start, job, between, end]: &[&str; 4], jobs: usize) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for number in 0..jobs {
        write!(file, "{}{}", if number == 0 { start } else { between }, job.replace('N', &number.to_string()))?;
    }
    writeln!(file, "{end}")?;
    Ok(file.flush()?)
}

/// The processor time in seconds, and the peak memory in megabytes.
fn measure(server: &Server, command: &str, file: &Path) -> Result<(f64, f64)> {
    let log = file.with_extension("log");
    let mut client = Command::new(exe());
    client.args(["--server", &server.url("")]).args(command.split(' ')).arg(file).stdout(Stdio::null()).stderr(File::create(&log)?);
    let (pid, mut status) = (i32::try_from(client.spawn()?.id())?, 0);
    // SAFETY: all zeros are a valid `rusage`, and both pointers are valid during the call.
    let (ended, usage) = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        (libc::wait4(pid, &mut status, 0, &mut usage), usage)
    };
    ensure!(ended == pid && status == 0, "`{command}` failed: {}", fs::read_to_string(&log)?);
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    Ok((seconds(usage.ru_utime) + seconds(usage.ru_stime), usage.ru_maxrss as f64 * 1024.0 / 1e6))
}
