//! Tests that imported crontabs run at the same times as with Debian's cron. cron runs with a simulated clock (libfaketime), and in a mount
//! namespace without the machine's own crontabs.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::Schedule;
use serde_json::Value;

use crate::server::{eventually, now_ms};
use crate::shell::Shell;

const CRON: &str = "/usr/sbin/cron";
/// The crontabs of Debian's packages, without comments.
pub const PACKAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/client/cron.d");
/// How many times are tested.
const CLOCKS: usize = 12;
const RANDOM_SCHEDULES: usize = 80;
/// The first simulated day.
const FIRST_DAY: &str = "2027-01-01T00:00:00Z";
/// How long before a full minute cron starts. If that is too short, it runs only the next minute.
const HEAD_START_MS: i64 = 5_000;

/// Lines that packages don't have, but users do. The last part is the command, with standard input and special characters.
const OTHERS: &[&str] = &[
    "0 0 13 * fri",
    "0 0 */2 * 5",
    "0 0 1-7 * */7",
    "0 0 * * 5-7",
    "0 0 * * sun",
    "*/90 * * * *",
    "7-59/50 */5 * * *",
    "0 12 1,15 jan-mar mon-fri",
    "0 0 31 */2 *",
    "0 0 29 2 *",
    "0 22-2 * * *",
    "0 0 * * fri-mon",
    "@annually",
    "@midnight",
];
const INPUT: &str = r"input \% 100\\ \x%first%second \% third%%";

/// Records the commands that cron runs, with their time and input.
const RECORD: &str = "#!/bin/sh\ncd DIR || exit\n{ date +%s; printf '%s\\n' \"$2\"; cat; } >new.$$ && mv new.$$ run.$$\n";
/// cron reads crontabs only from these places.
const START: &str = "set -e
mount --make-rprivate /
mount -t tmpfs tmpfs /run
touch /run/crond.reboot
mkdir /run/pam
for rule in auth account session; do echo \"$rule required pam_permit.so\"; done >/run/pam/cron
mount --bind /run/pam /etc/pam.d
mount -t tmpfs tmpfs /var/spool
mkdir -p /var/spool/cron/crontabs
mkdir /run/none
touch /run/none/crontab
if [ -e /etc/crontab ]; then mount --bind /run/none/crontab /etc/crontab; fi
mount -t tmpfs tmpfs /etc/cron.d
cp DIR/crontab /etc/cron.d/test
exec env -i TZ=UTC PATH=/usr/bin:/bin LD_PRELOAD=LIBRARY FAKETIME=AHEADs NO_FAKE_STAT=1 CRON -f -L 0
";

/// Random numbers from a seed.
pub struct Dice(pub u64);

impl Dice {
    pub fn between(&mut self, first: u32, last: u32) -> u32 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        first + (self.0 >> 33) as u32 % (last - first + 1)
    }
}

/// A random schedule. Many of its fields are `*`, so that it is often due.
fn random_schedule(dice: &mut Dice) -> String {
    let fields = [(0, 59), (0, 23), (1, 28), (1, 12), (0, 7)].map(|(first, last)| {
        let items = (0..dice.between(1, 2)).map(|_| {
            let (from, step) = (dice.between(first, last), dice.between(1, last / 2 + 6));
            let to = dice.between(from, last);
            ["*".into(), "*".into(), format!("*/{step}"), format!("{from}"), format!("{from}-{to}"), format!("{from}-{to}/{step}")]
                [dice.between(0, 5) as usize]
                .clone()
        });
        items.collect::<Vec<String>>().join(",")
    });
    fields.join(" ")
}

fn library() -> Option<PathBuf> {
    let folders = fs::read_dir("/usr/lib").ok()?.flatten().map(|entry| entry.path());
    folders.map(|folder| folder.join("faketime/libfaketime.so.1")).find(|path| path.exists())
}

fn check_requirements() {
    assert!(Path::new(CRON).exists(), "Debian's cron is missing: install the package `cron`");
    assert!(library().is_some(), "libfaketime is missing: install the package `faketime`");
    let unshared = Command::new("unshare").args(["-m", "true"]).status();
    assert!(unshared.is_ok_and(|status| status.success()), "this test needs root, and the right to mount");
}

/// The crontab for cron. Each command is the number of its line. The first and the last one run every minute.
fn crontab(dir: &Path) -> String {
    let mut schedules: Vec<String> = OTHERS.iter().map(|text| (*text).to_owned()).collect();
    for entry in fs::read_dir(PACKAGES).unwrap() {
        let text = fs::read_to_string(entry.unwrap().path()).unwrap();
        let is_entry = |line: &&str| line.starts_with(|c: char| c.is_ascii_digit() || c == '*' || c == '@') && !line.starts_with("@reboot");
        let fields = |line: &str| line.split_whitespace().take(if line.starts_with('@') { 1 } else { 5 }).collect::<Vec<_>>().join(" ");
        schedules.extend(text.lines().filter(is_entry).map(fields));
    }
    assert!(schedules.len() > 50, "the crontabs of the packages have moved");
    let mut dice = Dice(1);
    schedules.extend((0..RANDOM_SCHEDULES).map(|_| random_schedule(&mut dice)));
    let lines = schedules.iter().enumerate().map(|(number, schedule)| format!("{schedule} root line {number}\n"));
    format!(
        "SHELL={}/record\n* * * * * root first\n{}* * * * * root {INPUT}\n* * * * * root last\n",
        dir.display(),
        lines.collect::<String>()
    )
}

/// An imported job.
struct Imported {
    schedule: Schedule,
    stdin: String,
}

fn import(file: &Path) -> BTreeMap<String, Imported> {
    let left = Shell::at("http://127.0.0.1:1").run(&["import", "crontab", "--system", "--time-zone", "UTC", &file.display().to_string()]);
    assert!(left.err.contains("Not converted: 2."), "only the backward ranges fail: {}", left.err);
    let read = |document: &str| {
        let job: Value = serde_saphyr::from_str(document).unwrap_or_else(|error| panic!("{error}\n{document}"));
        let schedule = Schedule::parse(job["schedule"].as_str().unwrap(), Some("UTC"), 0, UnixMs(0)).unwrap();
        (job["command"].as_str().unwrap().to_owned(), Imported { schedule, stdin: job["stdin"].as_str().unwrap_or_default().to_owned() })
    };
    left.out.split("---\n").map(read).collect()
}

/// A cron with a simulated clock.
struct Cron {
    process: Child,
    dir: tempfile::TempDir,
    ahead_ms: i64,
}

impl Cron {
    fn start(minute: UnixMs) -> Cron {
        let dir = tempfile::tempdir().unwrap();
        let ahead_ms = (minute.0 - HEAD_START_MS - now_ms()).div_euclid(1_000) * 1_000;
        let path = dir.path().display().to_string();
        fs::write(dir.path().join("record"), RECORD.replace("DIR", &path)).unwrap();
        fs::set_permissions(dir.path().join("record"), fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(dir.path().join("crontab"), crontab(dir.path())).unwrap();
        let library = library().unwrap().display().to_string();
        let script = START
            .replace("DIR", &path)
            .replace("LIBRARY", &library)
            .replace("AHEAD", &format!("{:+}", ahead_ms / 1_000))
            .replace("CRON", CRON);
        let process = Command::new("unshare").args(["-m", "sh", "-c", &script]).stdin(Stdio::null()).spawn().unwrap();
        Cron { process, dir, ahead_ms }
    }

    /// The commands of its first minute: the minute, and each command with its input.
    fn ran(mut self) -> (UnixMs, BTreeMap<String, String>) {
        // cron starts the lines from the last to the first, and can be without a child between two of them.
        eventually("cron has started all lines, and they have ended", || {
            assert_eq!(self.process.try_wait().unwrap(), None, "cron goes on");
            let has_run = |line: &str| self.runs().iter().any(|(_, command, _)| command == line);
            (has_run("first") && has_run("last") && !has_children(self.process.id())).then_some(())
        });
        let runs = self.runs();
        let minute = runs.iter().filter(|(_, command, _)| command == "last").map(|(minute, ..)| *minute).min().unwrap();
        (UnixMs(minute), runs.into_iter().filter(|(at, ..)| *at == minute).map(|(_, command, input)| (command, input)).collect())
    }

    fn runs(&self) -> Vec<(i64, String, String)> {
        let files = fs::read_dir(self.dir.path()).unwrap().map(|entry| entry.unwrap().path());
        let read = |path: PathBuf| {
            let text = fs::read_to_string(path).unwrap();
            let (at, rest) = text.split_once('\n').unwrap();
            let (command, input) = rest.split_once('\n').unwrap();
            let minute = (at.parse::<i64>().unwrap() * 1_000 + self.ahead_ms).div_euclid(60_000) * 60_000;
            (minute, command.to_owned(), input.to_owned())
        };
        files.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("run.")).map(read).collect()
    }
}

impl Drop for Cron {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn has_children(parent: u32) -> bool {
    let parent_of = |stat: String| stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse::<u32>().ok();
    let stats = fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| fs::read_to_string(entry.path().join("stat")).ok());
    stats.filter_map(parent_of).any(|of| of == parent)
}

#[test]
#[ignore = "needs root, cron and libfaketime"]
fn imported_jobs_are_due_when_cron_runs_them() {
    check_requirements();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("crontab");
    fs::write(&file, crontab(dir.path())).unwrap();
    let jobs = import(&file);
    // Minutes throughout the year at which unusual commands are due.
    let first: UnixMs = FIRST_DAY.parse().unwrap();
    let mut minutes: Vec<UnixMs> = jobs.values().filter_map(|job| job.schedule.next_after(first)).collect();
    minutes.sort();
    minutes.dedup();
    let every = minutes.len().div_ceil(CLOCKS);
    let crons: Vec<Cron> = minutes.into_iter().step_by(every).map(Cron::start).collect();
    let mut seen = 0;
    for cron in crons {
        let (minute, ran) = cron.ran();
        let due = jobs.iter().filter(|(_, job)| job.schedule.next_after(minute - 1) == Some(minute));
        let due: BTreeMap<String, String> = due.map(|(command, job)| (command.clone(), job.stdin.clone())).collect();
        assert_eq!(due, ran, "at {minute}");
        seen += ran.len();
    }
    assert!(seen > 6 * CLOCKS, "too little was due to say anything: {seen}");
}
