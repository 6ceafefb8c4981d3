//! Tests of whole units.

use std::path::{Path, PathBuf};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::import::carried::{Carried, Import, Source};
use chrono_flow_model::input::encoding::{self, Text};

use super::{Disk, read};

const DAILY: &str = "[Timer]\nOnCalendar=daily\n";

struct Files<'a>(&'a [(&'a str, &'a [u8])]);

impl Disk for Files<'_> {
    fn file(&mut self, path: &Path) -> Result<Option<Source>, String> {
        let Some((name, bytes)) = self.0.iter().find(|(name, _)| Path::new(name) == path) else { return Ok(None) };
        let text = encoding::document(bytes).map_err(|error| format!("can't read {name}: {error}"))?;
        Ok(Some(Source { path: (*name).to_owned(), full_path: path.into(), text }))
    }

    fn drop_ins(&mut self, folder: &Path) -> Result<Vec<PathBuf>, String> {
        Ok(self.0.iter().map(|(name, _)| PathBuf::from(name)).filter(|path| path.parent() == Some(folder)).collect())
    }
}

/// Imports the first file. The others are on the disk.
fn import<T: AsRef<[u8]>>(files: &[(&str, T)]) -> Import {
    let files: Vec<(&str, &[u8])> = files.iter().map(|(path, text)| (*path, text.as_ref())).collect();
    let (mut import, mut disk) = (Import::default(), Files(&files));
    let source = disk.file(Path::new(files[0].0)).unwrap().unwrap();
    read(&[source], &mut disk, "Europe/Berlin", &mut import);
    import
}

fn of_service(settings: impl AsRef<[u8]>) -> Import {
    import(&[("/u/a.timer", DAILY.as_bytes()), ("/u/a.service", &[b"[Service]\n", settings.as_ref()].concat()[..])])
}

fn of_timer(settings: &str) -> Import {
    import(&[("/u/a.timer", format!("[Timer]\n{settings}").as_str()), ("/u/a.service", "[Service]\nExecStart=a\n")])
}

/// The only job of an import without warnings.
#[track_caller]
fn only(mut import: Import) -> Carried {
    assert_eq!((import.jobs.len(), import.lost.len() + import.failed.len()), (1, 0), "{:?} {:?}", import.lost, import.failed);
    import.jobs.remove(0)
}

fn lines(reports: &[(String, String)]) -> String {
    reports.iter().map(|(place, what)| format!("{place}: {what}\n")).collect()
}

#[test]
fn a_timer_with_its_service_is_a_job() {
    let timer = "[Timer]\nOnCalendar=Mon..Fri 06:00\nPersistent=True\nRandomizedDelaySec=10min\n[Install]\nWantedBy=timers.target\n";
    let service = "[Unit]\nDescription=Sends %p\n[Service]\nType=oneshot\nUser=shop\nEnvironment=A=1 \"B=2 3\"\nExecStart=/usr/bin/report --day \\\n  \
                   'a b' 100%%\nMemoryMax=1G\nCPUQuota=50%\nSuccessExitStatus=3 TEMPFAIL\nTimeoutStartSec=1h\nTimeoutStopSec=30\n";
    let job = only(import(&[("/etc/systemd/system/report.timer", timer), ("/usr/lib/systemd/system/report.service", service)]));
    let expected = json!({
        "schedule": "0 6 * * MON-FRI", "time_zone": "Europe/Berlin", "overlap": "skip", "catch_up": "last", "catch_up_window_s": 2_678_400,
        "jitter_s": 600, "exec": ["/usr/bin/report", "--day", "a b", "100%"], "user": "shop", "working_dir": "/", "env": {"A": "1", "B": "2 3"},
        "timeout_s": 3600, "kill_grace_s": 30, "memory_max_bytes": 1_073_741_824_u64, "cpu_max": 0.5, "success_exit_codes": [0, 3, 75],
        "description": "Sends report",
    });
    assert_eq!((job.name.as_str(), Value::Object(job.fields)), ("report", expected));
}

#[test]
fn comments_and_continued_lines_are_read_as_in_systemd() {
    for (settings, exec) in [
        ("ExecStart=a \\\n# --dry-run \\\n  ; x\n  --all\n", json!(["a", "--all"])),
        ("# old \\\nExecStart=a # b\n", json!(["a", "#", "b"])),
        ("ExecStart=a \\\\\nUser=b\n", json!(["a", "\\"])),
        ("ExecStart=a \\\n\nUser=b\n", json!(["a"])),
        ("ExecStart=old\nExecStart=\n  ExecStart = a\\", json!(["a"])),
    ] {
        assert_eq!(only(of_service(settings)).fields["exec"], exec, "{settings}");
    }
    assert!(lines(&of_service("ExecStart=a\n[Unit] # b\n").failed).starts_with("/u/a.service:3: `[Unit] # b` is not a valid section"));
}

#[test]
fn the_output_of_systemctl_cat_has_all_files() {
    let text = "# /lib/systemd/system/a.timer \n[Timer]\nOnUnitActiveSec=1h\n\n# /etc/systemd/system/a.timer.d/override.conf\t\n[Timer]\n\
                OnCalendar=\n# /etc/other.service\nOnCalendar=hourly\n\n# /lib/systemd/system/a.service\n# /etc/a.conf\n[Service]\nExecStart=a\n\
                # /lib/systemd/system/service.d/all.conf\n[Service]\nUser=b\n";
    let job = only(import(&[("saved", text), ("/lib/systemd/system/a.service.d/on-disk.conf", "[Service]\nExecStart=c\n")])).fields;
    assert_eq!(json!([job["schedule"], job["exec"], job["user"]]), json!(["0 * * * *", ["a"], "b"]));
    let copy = format!("# /etc/systemd/system/original.timer\n{DAILY}");
    assert_eq!(only(import(&[("/u/a.timer", copy.as_str()), ("/u/a.service", "[Service]\nExecStart=a\n")])).name, "a");
}

#[test]
fn drop_ins_apply_by_name_and_hide_each_other_by_folder() {
    let files = [
        ("/x/lib/systemd/system/a-b@i.timer", DAILY),
        ("/x/etc/systemd/system/a-b@i.timer.d/unit.conf", "[Timer]\nUnit=a-c@%i.service\n"),
        ("/x/lib/systemd/system/a-c@.service", "[Service]\nExecStart=hidden\n"),
        ("/x/etc/systemd/system/a-c@.service", "[Service]\nType=oneshot\nExecStart=main\n"),
        ("/x/etc/systemd/system/service.d/1.conf", "[Service]\nExecStart=one\n"),
        ("/x/etc/systemd/system/service.d/2.conf", "[Service]\nExecStart=hidden\n"),
        ("/x/lib/systemd/system/a-.service.d/2.conf", "[Service]\nExecStart=two\n"),
        ("/x/lib/systemd/system/a-c@i.service.d/3.conf", "[Service]\nExecStart=hidden\n"),
        ("/x/etc/systemd/system/a-c@.service.d/3.conf", "[Service]\nExecStart=three\n"),
        ("/x/lib/systemd/system/a-c@i.service.d/4.conf", "[Service]\nExecStart=hidden\n"),
        ("/x/run/systemd/system/a-c@i.service.d/4.conf", ""),
    ];
    assert_eq!(only(import(&files)).fields["command"], "main &&\none &&\ntwo &&\nthree");
}

#[test]
fn an_unreadable_masked_or_missing_file_fails_its_job() {
    for (file, text, cause) in [
        ("/u/a.timer.d/b.conf", "x\0", "can't read /u/a.timer.d/b.conf"),
        ("/u/a.service", "x\0", "can't read /u/a.service"),
        ("/u/a.service", "", "masked"),
        ("/u/a.service", "[service]\nExecStart=a\n", "no `ExecStart`"),
        ("/u/b.service", "", "the unit a.service is missing"),
        ("/u/a.timer.d/b.conf", "[Timer]\nUnit=a.target\n", "not the name of a service"),
        ("/u/a.timer.d/b.conf", "[Timer]\nOnBootSec=\n", "no schedule"),
    ] {
        let import = import(&[("/u/a.timer", DAILY), (file, text)]);
        assert!(import.jobs.is_empty() && lines(&import.failed).contains(cause), "{cause}: {:?}", import.failed);
    }
}

#[test]
fn latin_1_fails_only_a_job_that_it_would_change() {
    let job = only(of_service(b"# \xfc\nUser=\xfc\nUser=b\nExecStart=a \\\n# \xfc\n b\n[Unit]\nDescription=f\xfcr\n"));
    assert_eq!(job.fields["description"], "für");
    for settings in [&b"ExecStart=a \\\n \xfc"[..], b"ExecStart=a\nEnvironment=A=\xfc", b"ExecStart=a\nWorkingDirectory=/\xfc"] {
        let import = of_service(settings);
        assert_eq!((import.jobs.len(), lines(&import.failed)), (0, format!("/u/a.service:3: {}\n", Text::GUESSED)));
    }
}

#[test]
fn every_setting_is_converted_or_reported() {
    let import = of_service(
        "ExecStart=a %m\nEnvironment=A=1 1=secret C=\\. D=1\nStandardOutput=append:/log\nStandardError=journal\nMemoryMax=1G\nMemoryMax=50%\n\
         TasksMax=infinity\nSuccessExitStatus=SIGKILL\nNice=1\nNice=\n--all\nDescription=x\nType=forking\n[Timer]\nPersistent=1\n\
         [Unit]\nConditionHost=a\nConditionUser=\nConditionACPower=true\n[Install]\nWantedby=a\n",
    );
    let lost = lines(&import.lost);
    let left = "not supported: ConditionACPower, Description, Persistent in [Timer], StandardOutput=append:/log, Wantedby\n";
    for part in [left, ":2: `%m`", ":3: Environment: word 2", "from word 3", ":7: MemoryMax=50%", "=SIGKILL", ":12: the line", "=forking"] {
        assert!(lost.contains(part) && !lost.contains("secret"), "{part}\n{lost}");
    }
    let job = &import.jobs[0];
    assert_eq!((&job.fields["env"], &job.fields["memory_max_bytes"], import.lost.len()), (&json!({"A": "1"}), &json!(1 << 30), 8));
    assert!(job.notes[0].contains("only if ConditionACPower=true."), "{:?}", job.notes);
}

#[test]
fn a_program_that_the_path_of_the_job_may_hide_gets_a_note() {
    for (settings, has_note) in [("tar\nEnvironment=PATH=/opt", true), ("/bin/tar\nEnvironment=PATH=/opt", false), ("tar", false)] {
        let notes = only(of_service(format!("ExecStart={settings}\n"))).notes;
        assert_eq!(notes.iter().any(|note| note.contains("write the whole path")), has_note, "{settings}");
    }
}

#[test]
fn the_settings_of_a_timer_are_carried_over() {
    let import = of_timer("OnBootSec=15min\nOnUnitActiveSec=1d\nPersistent=maybe\n");
    assert_eq!((import.jobs.len(), &import.jobs[0].fields["schedule"]), (1, &json!("@every 86400s")));
    assert!(lines(&import.lost).contains(":2: OnBootSec: a cluster doesn't boot") && lines(&import.lost).contains(":4: Persistent=maybe"));
    assert!(only(of_timer("OnCalendar=daily\nRandomizedDelaySec=1h\nFixedRandomDelay=yes\n")).notes[0].contains("chooses a new one"));
    let job = only(of_timer("OnCalendar=2030-06-01")).fields;
    let instant = |field: &str| job[field].as_str().unwrap().parse::<jiff::Timestamp>().unwrap().to_string();
    assert_eq!([instant("starts_at"), instant("ends_at")], ["2029-12-31T23:00:00Z", "2030-12-31T23:00:00Z"]);
    let years: String = (2030..=2130).map(|year| format!("OnCalendar={year}-01-01\n")).collect();
    assert!(lines(&of_timer(&years).failed).contains("more than 100 jobs"));
}

#[test]
fn the_type_of_a_service_decides_which_timeout_applies() {
    for (kind, seconds) in [("oneshot", 1), ("simple", 2)] {
        let import = of_service(format!("Type={kind}\nExecStart=a\nTimeoutStartSec=9\nTimeoutSec=1\nRuntimeMaxSec=2\n"));
        assert_eq!(import.jobs[0].fields["timeout_s"], seconds);
    }
}

/// The output of a job's command.
fn run(job: &Carried, variable: (&str, &str)) -> String {
    let command = job.fields["command"].as_str().unwrap();
    let output = std::process::Command::new("sh").args(["-c", command]).env(variable.0, variable.1).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_unit_of_a_user_starts_in_the_home_folder() {
    let of_user = |settings: &str| {
        let service = format!("[Service]\nEnvironment=A=%h/a\nExecStart=sh -c 'echo $(pwd) $A $0' %h\n{settings}");
        only(import(&[("/h/.config/systemd/user/a.timer", DAILY), ("/h/.config/systemd/user/a.service", &service)]))
    };
    assert_eq!((run(&of_user(""), ("HOME", "/usr")), of_user("").fields.get("user")), ("/usr /usr/a /usr\n".to_owned(), None));
    assert_eq!(run(&of_user("WorkingDirectory=%h/bin"), ("HOME", "/usr")), "/usr/bin /usr/a /usr\n");
    assert_eq!(run(&of_user("WorkingDirectory=-%h/missing"), ("HOME", "/usr")), "/ /usr/a /usr\n");
    assert_eq!(only(import(&[("/home/user/a.timer", DAILY), ("/home/user/a.service", "[Service]\nExecStart=a")])).fields["user"], "root");
}

#[test]
fn the_command_checks_weekdays_that_no_schedule_can_say() {
    let import = import(&[("/u/a.timer", "[Timer]\nOnCalendar=Mon *-*-2..8"), ("/u/a.service", "[Service]\nExecStart=printf 'a b'")]);
    // In Berlin, the first of these is on a Monday.
    let outputs = ["2027-01-03T23:00:00Z", "2027-01-04T23:00:00Z"].map(|at| run(&import.jobs[0], ("CHRONO_FLOW_SCHEDULED_AT", at)));
    assert_eq!((outputs, import.lost.len()), (["a b".to_owned(), String::new()], 1));
}

#[test]
fn a_program_gets_the_same_arguments_as_from_systemd() {
    for (value, exec) in [
        ("sh -c 'for f in a b; do echo file=$f; done'", json!(["sh", "-c", "for f in a b; do echo file=$f; done"])),
        ("awk '{print $1}' $$5 ${A:-b}", json!(["awk", "{print $1}", "$5", "${A:-b}"])),
        (r#"printf "a\tb\n""#, json!(["printf", "a\tb\n"])),
        (r#"find \; ";" a;"#, json!(["find", ";", ";", "a;"])),
        (":echo $A ${B} $$", json!(["echo", "$A", "${B}", "$$"])),
    ] {
        let job = only(of_service(format!("ExecStart={value}")));
        assert_eq!((job.fields.get("exec"), job.notes.len()), (Some(&exec), 0), "{value}");
    }
}

#[test]
fn a_shell_replaces_only_what_systemd_replaces() {
    let settings = r#"ExecStart=-false ; printf [%%s] $A "it's ${A} $A `x`" ''"#;
    let job = only(of_service(format!("Type=oneshot\nExecStartPost=printf end\n{settings}\nExecStartPre=printf begin")));
    assert_eq!(run(&job, ("A", "1 *")), "begin[1][*][it's 1 * $A `x`][]end");
}

#[test]
fn differences_in_commands_get_a_comment() {
    assert_eq!(only(of_service("ExecStart=@/bin/echo myname hello")).fields["exec"], json!(["/bin/echo", "hello"]));
    for (value, note) in [
        ("@/bin/echo myname hello", "`myname`"),
        ("+a", "as root"),
        ("a $A", "the quotes"),
        ("a $1", "`$1` is removed"),
        ("a x${1}", "`${1}` is removed"),
        ("a ; b", "skips the remaining"),
    ] {
        let job = only(of_service(format!("User=shop\nEnvironment=\"A='a b'\"\nSuccessExitStatus=3\nExecStart={value}")));
        assert!(job.notes.concat().contains(note), "{value}");
    }
}

const LINE: &str = "(\\[(Unit|Service|Timer)\\]|(ExecStart|Environment|WorkingDirectory|User|OnCalendar|TimeoutSec|CPUQuota|Unit)=|[#;]|)\
                    ([ -~é]|%h|\\$\\{|\\.\\.|[0-9*:~-]){0,10}";

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn any_unit_gives_a_job_or_an_error_however_it_is_saved(
        timer in prop::collection::vec(LINE, 0..3), service in prop::collection::vec(LINE, 0..6), key in "Key[a-z]{1,5}",
    ) {
        let texts = [
            format!("{DAILY}{}\n\n{key}1=a\n", timer.join("\n")),
            format!("[Service]\nExecStart=a\n{}\n\n{key}2=a\n", service.join("\n")),
        ];
        let result = |[timer, service]: [String; 2]| {
            let import = import(&[("/h/.config/a.timer", timer), ("/h/.config/a.service", service)]);
            (import.jobs.into_iter().map(|job| (job.fields, job.notes)).collect::<Vec<_>>(), lines(&import.lost), lines(&import.failed))
        };
        let (jobs, lost, failed) = result(texts.clone());
        prop_assert!(!jobs.is_empty() || !failed.is_empty());
        let is_reported = |number: u32| lost.contains(&format!("{key}{number}"));
        prop_assert!(is_reported(1) && (jobs.is_empty() || is_reported(2)), "{}", lost);
        prop_assert!(!json!(jobs).to_string().contains("\\u0000"), "a mark is left");
        prop_assert_eq!(result(texts.map(|text| format!("\u{feff}{}", text.replace('\n', "\r\n")))), (jobs, lost, failed));
    }
}
