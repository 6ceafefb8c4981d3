//! Tests of commands that run as other users. They need root.

use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;

use chrono_flow_agent::guardian::{End, Guardian, Leftover, Setuid, SpawnError};
use chrono_flow_model::JobSpec;

use crate::support::{EXE, Fixture, is_alive, kept_by, kill_guardian_and_keeper, stat_field, until};

const NOBODY: u32 = 65_534;
const DAEMON: u32 = 1;

fn rules() -> [(String, String); 3] {
    [("billing", "nobody"), ("billing", "daemon"), ("ops", "root")].map(|(folder, user)| (folder.to_owned(), user.to_owned()))
}

/// A guardian that runs jobs of `billing` as `nobody` or `daemon`, and those of `ops` as root.
fn fixture() -> Fixture {
    assert!(rustix::process::geteuid().is_root(), "only root can run commands as other users");
    let fixture = Fixture::of(|dir| Guardian::start(Path::new(EXE), &rules()).unwrap().begin(dir).unwrap());
    fixture.guardian.set_lease(u64::MAX, u64::MAX);
    std::fs::set_permissions(fixture.dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    fixture
}

async fn run_as(fixture: &mut Fixture, job: &str, change: impl FnOnce(&mut JobSpec), command: &str) -> String {
    let running = fixture
        .start_with(command, |spawn| {
            let spec = std::sync::Arc::make_mut(&mut spawn.spec);
            (spec.name, spec.working_dir) = (job.into(), None);
            change(spec);
        })
        .await;
    let outcome = fixture.finish(running).await;
    assert_eq!(outcome.end, End::Code(0), "{}", outcome.stderr);
    outcome.stdout + &outcome.stderr
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_command_runs_fully_as_its_user_without_extra_privileges() {
    let mut fixture = fixture();
    let script = "id -u; id -G; grep -hE '^(Uid|Gid|Groups|Cap...|NoNewPrivs):' /proc/self/status; pwd; echo $HOME $USER $LOGNAME $SHELL";
    let told = run_as(&mut fixture, "billing/a", |_| {}, script).await;
    let lines: Vec<&str> = told.lines().collect();
    assert_eq!(lines[..2], ["65534", "65534"]);
    assert!(lines.contains(&"Uid:\t65534\t65534\t65534\t65534") && lines.contains(&"Gid:\t65534\t65534\t65534\t65534"), "{told}");
    for set in ["CapInh", "CapPrm", "CapEff", "CapAmb"] {
        assert!(lines.contains(&&*format!("{set}:\t0000000000000000")), "{told}");
    }
    assert!(lines.contains(&"NoNewPrivs:\t1"), "{told}");
    assert_eq!(lines[lines.len() - 2..], ["/", "/nonexistent nobody nobody /bin/sh"], "a home that is missing is no reason to fail");

    let other = run_as(&mut fixture, "billing/eu/a", |spec| spec.user = Some("daemon".into()), "id -un; pwd").await;
    assert_eq!(other, "daemon\n/usr/sbin\n", "the home is where it starts");
    let own = |spec: &mut JobSpec| {
        spec.env.insert("HOME".into(), "/tmp".into());
        spec.working_dir = Some("/usr".into());
    };
    let environment = |spawn: &mut chrono_flow_agent::guardian::Spawn| spawn.env.push(("HOME".into(), "/tmp".into()));
    let running = fixture
        .start_with("echo $HOME; pwd", |spawn| {
            environment(spawn);
            let spec = std::sync::Arc::make_mut(&mut spawn.spec);
            spec.name = "billing/a".into();
            own(spec);
        })
        .await;
    assert_eq!(fixture.finish(running).await.stdout, "/tmp\n/usr\n", "what the job says goes first");
    assert_eq!(run_as(&mut fixture, "ops/a", |_| {}, "id -u; pwd").await, "0\n/root\n", "root only where it is named");
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_script_belongs_to_the_user_of_its_run_alone_and_is_gone_afterwards() {
    let mut fixture = fixture();
    let script = "stat -c '%u %a' \"${0%/*}\" \"$0\"; touch \"$0.cache\"; dirname \"$(readlink -f \"$0\")\"";
    let told = run_as(&mut fixture, "billing/a", |spec| spec.shell = Some("bash".into()), script).await;
    let dir = told.strip_prefix("65534 700\n65534 700\n").expect(&told).trim();
    until("it is gone", || !Path::new(dir).exists()).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn setuid_programs_work_unless_they_are_turned_off_or_jobs_run_as_other_users() {
    let may_gain_privileges = rustix::process::geteuid().is_root() && !rustix::thread::no_new_privs().unwrap();
    assert!(may_gain_privileges, "this test needs root with the right to gain privileges");
    let (rules, exe) = (rules(), Path::new(EXE));
    let guardians = [
        (Guardian::start(exe, &[]), 0),
        (Guardian::start_with(exe, &[], Setuid::Off), 1),
        (Guardian::start(exe, &rules), 1),
        (Guardian::start_with(exe, &rules, Setuid::Allowed), 0),
    ];
    for (guardian, expected) in guardians {
        let mut fixture = Fixture::of(|dir| guardian.unwrap().begin(dir).unwrap());
        fixture.guardian.set_lease(u64::MAX, u64::MAX);
        let told = run_as(&mut fixture, "billing/a", |_| {}, "grep NoNewPrivs /proc/self/status").await;
        assert_eq!(told, format!("NoNewPrivs:\t{expected}\n"));
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn jobs_outside_the_rules_are_refused() {
    let mut fixture = fixture();
    for (job, user, why) in [
        ("billing/a", Some("root"), "allows only `nobody`, `daemon` in the folder `billing`"),
        ("billing", None, "no jobs of this folder"),
        ("opsx/a", None, "no jobs of this folder"),
    ] {
        let refusal = fixture.refusal(":", |spawn| {
            let spec = std::sync::Arc::make_mut(&mut spawn.spec);
            (spec.name, spec.user) = (job.into(), user.map(Into::into));
        });
        let SpawnError::Io { text, .. } = refusal.await else { panic!("{job} has run") };
        assert!(text.contains(why), "{text}");
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_directory_that_is_closed_to_the_user_is_closed_to_its_commands() {
    let mut fixture = fixture();
    let closed = fixture.path("closed");
    std::fs::create_dir(&closed).unwrap();
    std::fs::set_permissions(&closed, std::fs::Permissions::from_mode(0o700)).unwrap();
    let refusal = fixture.refusal(":", |spawn| {
        let spec = std::sync::Arc::make_mut(&mut spawn.spec);
        (spec.name, spec.working_dir) = ("billing/a".into(), closed.to_str().map(Into::into));
    });
    let text = refusal.await.to_string();
    assert!(text.contains("Permission denied") && text.contains("closed"), "{text}");
    chown(&closed, Some(NOBODY), Some(NOBODY)).unwrap();
    let dir = closed.to_str().unwrap().to_owned();
    let told = run_as(&mut fixture, "billing/a", |spec| spec.working_dir = Some(dir.as_str().into()), "touch made; stat -c %u made").await;
    assert_eq!(told, "65534\n");
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_guardian_ends_processes_of_other_users() {
    let mut fixture = fixture();
    let script = "trap '' TERM; sleep 1000 & setsid sh -c 'echo up; exec sleep 1000' & wait";
    let mut running = fixture
        .start_with(script, |spawn| {
            let spec = std::sync::Arc::make_mut(&mut spawn.spec);
            (spec.name, spec.user, spec.working_dir) = ("billing/a".into(), Some("daemon".into()), None);
        })
        .await;
    running.says("up").await;
    let pid = running.spawned.pid;
    let owner = std::os::unix::fs::MetadataExt::uid(&std::fs::metadata(format!("/proc/{pid}")).unwrap());
    assert_eq!((owner, stat_field(pid, 5)), (DAEMON, Some(pid.to_string())));
    fixture.guardian.stop(running.token, 100);
    assert_eq!(fixture.ended(running.token).await.0, End::Signal(9));
    assert_eq!(kept_by(fixture.pid), [0_u32; 0], "also the process that has left its group");
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_next_guardian_with_the_same_rules_kills_the_leftovers_of_a_killed_one() {
    let mut fixture = fixture();
    let mut running = fixture
        .start_with("sleep 1000 & echo up; wait", |spawn| {
            let spec = std::sync::Arc::make_mut(&mut spawn.spec);
            (spec.name, spec.user, spec.working_dir) = ("billing/a".into(), Some("daemon".into()), None);
        })
        .await;
    running.says("up").await;
    let (pid, since) = (running.spawned.pid, running.spawned.start_time_ticks);
    kill_guardian_and_keeper(&mut fixture, pid).await;
    until("the main process has ended by itself", || !is_alive(pid)).await;
    let next = |rules: &[(String, String)]| {
        let dir = tempfile::tempdir().unwrap();
        Guardian::start(Path::new(EXE), rules).unwrap().begin(dir.path()).unwrap().kill_leftover(pid, since)
    };
    let others = [("billing".to_owned(), "nobody".to_owned())];
    assert_eq!(next(&others), Leftover::Remains, "it ends nothing of users that it runs nothing as");
    assert_eq!((next(&rules()), next(&rules())), (Leftover::Killed, Leftover::Gone));
}
