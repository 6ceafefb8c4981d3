//! Tests of values, of the variables of members, and of priorities.

use std::path::Path;

use chrono_flow_agent::fuzz::read_values;
use chrono_flow_agent::runs::{Action, Captured, Exit, Granted, Limits, Now, Runs};
use chrono_flow_model::{ClusterId, EnvValue, FanOut, JobId, JobSpec, RunState, SessionId, Trigger, UnixMs, Values};
use chrono_flow_rpc::services::wire::Stage;
use proptest::prelude::*;

use crate::leader::Ended;
use crate::support::{FLOW, World, inline_text, lines, member, stage, stage_in, until, with_spec};

async fn end_of(world: &World, stage: Stage) -> Ended {
    let runs = world.stage(vec![stage]).await;
    world.leader.ended(runs[0]).await
}

fn text(values: &Values) -> String {
    values.iter().map(|(name, value)| format!("[{name}={value}]")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn values_are_reported_however_their_file_is_written() {
    let world = World::new().await;
    for (command, expected) in [
        ("true", ""),
        ("echo A=1 > $V; echo 'B= \"$(x)\"=#' >> $V; echo A=2 >> $V", "[A=2][B= \"$(x)\"=#]"),
        ("test ! -e $V", ""),
        ("echo A=3 > $V.new; mv $V.new $V", "[A=3]"),
        ("t=$(mktemp); printf A=4 > $t; mv $t $V", "[A=4]"),
        ("(sleep 0.1; echo A=late >> $V) &", "[A=late]"),
        (": > $V", ""),
        ("rmdir ${V%/*}", ""),
        ("chmod 500 ${V%/*}", ""),
        ("echo A= > $V", "[A=]"),
    ] {
        let ended = end_of(&world, member(command)).await;
        assert_eq!((ended.outcome.state, text(&ended.values).as_str()), (RunState::Succeeded, expected), "{command}: {ended:?}");
    }
    assert_eq!(end_of(&world, member("printf 'A=%4094s' x > $V")).await.values["A"].len(), 4094);
    for command in ["echo A=1 > $V; exit 3", "echo A > $V; exit 3"] {
        let failed = end_of(&world, member(command)).await;
        assert_eq!((failed.values.len(), failed.outcome.error), (0, None));
    }
    let alone = world.run("echo A=1 > $CHRONO_FLOW_VALUES").await;
    assert_eq!((alone.outcome.state, alone.values.len()), (RunState::Succeeded, 0));
    assert_eq!(world.run("echo A > $CHRONO_FLOW_VALUES").await.outcome.state, RunState::Failed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_file_fails_the_run_and_its_content_is_not_shown() {
    let secrets = tempfile::tempdir().unwrap();
    std::fs::write(secrets.path().join("key"), "hiddenKey==\n").unwrap();
    let world = World::with(|config| config.secrets_dir = Some(secrets.path().into())).await;
    for (command, cause) in [
        (r"printf 'A=1\n\nhidden\n' > $V", "line 3 has no `=`"),
        ("echo export hidden=1 > $V", "line 1 begins with `export`"),
        ("echo 'hidden<<EOF' > $V", "line 1 has no `=`"),
        ("echo hidden = 1 > $V", "line 1 has no valid name"),
        ("echo =hidden > $V", "line 1 has no valid name"),
        (r"printf 'A=1\nB=hidden\000' > $V", "line 2 has a NUL byte"),
        (r"printf 'A=hidden\377' > $V", "line 1 is not UTF-8"),
        ("printf 'A=%4095s' hidden > $V", "more than 4 KiB"),
        ("echo URL=db://me:$KEY@host > $V", "line 1 contains a secret"),
        ("echo $KEY > $V", "line 1 contains a secret"),
        ("echo A=1 > $V.new; ln -s $V.new $V", "symbolic link"),
        ("mkfifo $V", "not a regular file"),
        ("mkdir $V", "not a regular file"),
    ] {
        let stage = with_spec(member(command), |spec| spec.env = [("KEY".into(), EnvValue::Secret("key".into()))].into());
        let Ended { outcome, values, .. } = end_of(&world, stage).await;
        assert_eq!((outcome.state, outcome.exit_code, values.len()), (RunState::Failed, Some(0), 0), "{command}");
        let error = outcome.error.unwrap();
        assert!(error.contains("$CHRONO_FLOW_VALUES") && error.contains(cause) && !error.contains("hidden"), "{command}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_untouched_directory_serves_the_next_run() {
    let world = World::new().await;
    let dir_of = async |command: &str| inline_text(&end_of(&world, member(&format!("{command}; printf %s ${{V%/*}}"))).await);
    let first = dir_of("true").await;
    assert_eq!(dir_of("touch $V.new").await, first);
    until("it is removed", || !Path::new(&first).exists()).await;
    std::fs::remove_dir(dir_of("true").await).unwrap();
    assert_eq!(end_of(&world, member("echo A=1 > $V")).await.values.len(), 1);
    let last = dir_of("true").await;
    world.agent.stop().await;
    assert!(!Path::new(&last).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_runs_have_their_own_values() {
    let world = World::new().await;
    let runs = world.stage((0..300).map(|n| member(&format!("[ {} != 0 ] || echo N{n}=1 >> $V", n % 3))).collect()).await;
    for (n, run) in runs.into_iter().enumerate() {
        assert_eq!(text(&world.leader.ended(run).await.values), if n % 3 == 0 { format!("[N{n}=1]") } else { String::new() });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_knows_its_worker_and_has_the_trace_of_its_flow() {
    let (world, stage) = (World::new().await, member("echo $CHRONO_FLOW_WORKER $TRACEPARENT"));
    let expected = format!("worker-1 00-{}-{:016x}-01\n", FLOW.simple(), stage.run.command_span());
    assert_eq!(inline_text(&end_of(&world, stage).await), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn due_runs_start_by_priority_and_a_future_run_delays_none() {
    let world = World::with(|config| config.slots = 1).await;
    let witness = world.path("witness");
    let stages = [("e", -1, -400), ("d", 0, -200), ("c", -9, -300), ("b", 5, -100), ("a", 7, -50), ("never", 9, 600_000)];
    let stages = stages.map(|(name, priority, in_ms)| {
        with_spec(stage_in(&format!("echo {name} >> {}", witness.display()), in_ms), |spec| {
            // With its lock, `c` counts as priority 0.
            (spec.priority, spec.locks) = (priority, Vec::from_iter((name == "c").then(|| "x".into())));
        })
    });
    world.stage(stages.into()).await;
    until("all due runs have started", || lines(&witness).len() == 5).await;
    assert_eq!(lines(&witness).concat(), "abcde");
}

#[tokio::test(flavor = "multi_thread")]
async fn later_runs_take_turns_with_waiting_shards() {
    let world = World::with(|config| config.slots = 1).await;
    let witness = world.path("witness");
    let stages = ["1", "2", "3", "4", "a", "b"].into_iter().zip(-9..).map(|(name, time)| {
        let fan_out = (name < "a").then(|| FanOut { shards: Some(4), ..FanOut::default() });
        with_spec(stage_in(&format!("echo {name} >> {}", witness.display()), time * 100), |spec| spec.fan_out = fan_out)
    });
    world.stage(stages.collect()).await;
    until("all runs have started", || lines(&witness).len() == 6).await;
    assert_eq!(lines(&witness).concat(), "1a2b34");
}

/// Runs three like this one after the other in a table. Returns which of their ends are reported at once.
fn awaited(stage: fn(&str) -> Stage, change: impl Fn(&mut JobSpec)) -> Vec<bool> {
    let (mut runs, now) = (Runs::new(Limits { slots: 1, held_max: 9 }, None, 0, None), Now { boot_us: 0, wall_us: 0 });
    let grant = Granted { ledger: 0, session: SessionId(1), term: 1, permit_end_us: 9, lease_end_us: 9, recorded_up_to: 0 };
    runs.opened(now, ClusterId(FLOW), &grant);
    let mut stages = [(); 3].map(|()| with_spec(stage("true"), &change));
    stages.iter_mut().for_each(|stage| stage.origin.job = JobId(1));
    runs.stage(now, stages.into());
    for token in 1..=3 {
        runs.tick(now);
        runs.spawned(now, token, 1, 1, UnixMs(0));
        runs.exited(now, token, Exit::Code(0), UnixMs(0));
        runs.captured(token, Captured::default());
        runs.group_gone(now, token);
    }
    runs.take_actions()
        .iter()
        .filter_map(|action| if let Action::ReportEnded(ended) = action { Some(ended.is_awaited) } else { None })
        .collect()
}

#[test]
fn only_ends_that_another_run_waits_for_are_reported_at_once() {
    let part = |parallel_max| {
        move |spec: &mut JobSpec| {
            spec.fan_out = Some(FanOut { shards: Some(3), parallel_max, ..FanOut::default() });
            spec.parameters.insert("CHRONO_FLOW_SHARD".into(), Some("0".into()));
        }
    };
    assert_eq!(awaited(stage, |_| {}), [false; 3]);
    assert_eq!(awaited(stage, |spec| spec.locks = vec!["a".into()]), [true; 3]);
    let of_backfill = |command: &str| {
        let mut stage = stage(command);
        stage.origin.trigger = Trigger::Backfill;
        stage
    };
    assert_eq!(awaited(of_backfill, |_| {}), [true; 3]);
    assert_eq!(awaited(member, |_| {}), [true; 3]);
    assert_eq!(awaited(member, part(Some(3))), [true; 3]);
    assert_eq!(awaited(member, part(None)), [false, false, true]);
}

#[test]
fn wrapped_base64_is_refused_but_an_empty_value_is_not() {
    let read = |value: &str, next: &str| read_values(format!("A={value}\n{next}\n").as_bytes(), &[]);
    for value in ["eHh4".repeat(19), format!("Basic {}", "eHh4".repeat(16))] {
        assert!(["eA==", "eHg=", "eHh4", "+/8="].iter().all(|rest| read(&value, rest).unwrap_err().contains("base64 -w0")));
        assert!(read(&value, "TAG=").is_ok());
    }
    assert!(read(&"0f".repeat(32), "DAY=").is_ok());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn every_way_to_save_values_gives_the_last_text_of_each_name(
        lines in prop::collection::vec(("[AaÜ_][1.-]?", "[ -~é日😀\t]{0,20}", "\r?\n( ?\r?\n)?"), 0..20),
        bom in "\u{feff}?",
    ) {
        let file = lines.iter().fold(bom, |file, (name, value, end)| format!("{file}{name}={value}{end}"));
        let expected: Values = lines.into_iter().map(|(name, value, _)| (name, value)).collect();
        prop_assert_eq!(read_values(file.as_bytes(), &[]), Ok(expected));
        let error = read_values(format!("{file}rest").as_bytes(), &[]).unwrap_err();
        let line = format!("line {} ", file.matches('\n').count() + 1);
        prop_assert!(error.starts_with(&line), "{}", error);
    }
}
