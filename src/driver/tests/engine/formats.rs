//! Formats on disk and between members. These bytes are frozen: changing them makes logs and snapshots of other versions unreadable, and
//! needs a new level.

use std::collections::BTreeMap;

use chrono_flow_ledger::deadline::{Day, DeadlineUpdate, DueWork, Progress};
use chrono_flow_ledger::{
    Audit, Awaited, Begin, Change, Command, Decide, Definition, EntryError, Fate, Fire, FlowCommand, ForeignRun as Stranger, Forgive, Gap,
    Group, Import, Imported, Lane, Ledger, LostWork, NotificationUpdate as Tell, OccurrenceCommand, PastFlow, QueuedRepair, Repair,
    RepairAction, RepairTerms, Reply, Request, Rivals, Skip, WaitingFate, Write, decode_entry, encode_entry,
};
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::{
    Cause, ClusterTrouble, Event, FanOut, JobHealth, JobId, JobSpec, Move, OccurrenceResult, OnWorkerLost, Origin, Reason, RunId,
    SessionId, Times, Trigger, Undone, UnixMs, Verdict, WorkerId,
};
use uuid::Uuid;

use super::world::{CLUSTER, DAY, Habit, World};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Compares with the frozen bytes. `UPDATE_GOLDENFILES=1` writes new files.
fn assert_frozen(bytes: &[u8], name: &str) {
    let path = format!("{}/tests/engine/{name}.hex", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !std::path::Path::new(&path).exists() {
        std::fs::write(&path, hex(bytes) + "\n").unwrap();
    }
    let frozen = std::fs::read_to_string(&path).unwrap();
    assert!(hex(bytes) == frozen.trim(), "{name} is written otherwise than before:\n{}\n{frozen}", hex(bytes));
}

fn definition() -> Definition {
    let mut spec = JobSpec::new("n", "* * * * *", "c");
    spec.worker_selector.insert("zone".into(), "eu".into());
    spec.on_worker_lost = OnWorkerLost::Retry;
    Definition::of(&spec, None).unwrap()
}

#[test]
fn the_entry_format_does_not_change() {
    let session = SessionId(4);
    let run = RunId(Uuid::from_u128(15));
    let fire = Fire { job: JobId(1), scheduled_at: UnixMs(7), trigger: Trigger::Schedule, fate: Fate::Launch { session: None } };
    let imported = Imported {
        id: JobId(1),
        revision: 2,
        created_at: UnixMs(4),
        updated_at: UnixMs(5),
        effective_from: UnixMs(6),
        definition: definition(),
    };
    let begin = Some(Begin { next_job: 1_000_001, watermark: UnixMs(6) });
    let request = Request { id: Uuid::from_u128(3), is_named: true };
    let origin = Origin {
        job: JobId(1),
        job_name: "n".into(),
        revision: 2,
        trigger: Trigger::Retry,
        is_by_hand: false,
        retry_of: Some(run),
        scheduled_at: UnixMs(7),
        attempt: 2,
        dies_with_lease: true,
    };
    let level_1 = vec![
        Command::Found { cluster: CLUSTER, number: 9 },
        Command::Import(Import { after: JobId(0), up_to: JobId(1), jobs: vec![imported], begin }),
        Command::Write(Write {
            request,
            author: "somebody".into(),
            at: UnixMs(8),
            beyond: UnixMs(9),
            change: Change::Replace { job: JobId(1), expected: Some(2), definition: definition() },
            missed: Some(Skip { job: JobId(1), from: UnixMs(6), to: UnixMs(7), count: 2, reason: Reason::Missed }),
        }),
        Command::Decide(Decide { at: UnixMs(8), after: 3, to: UnixMs(9), part: Some(JobId(1)), fires: vec![fire], skips: Vec::new() }),
        Command::Rewind { after: 4, to: UnixMs(5) },
        Command::Recorded { lane: Lane::Changes, up_to: 5, without_output: vec![run] },
        Command::EndSession { at: UnixMs(10), session, unstarted_after: UnixMs(11) },
        Command::ForgetSessions { sessions: vec![session] },
        Command::OpenSession {
            at: UnixMs(12),
            worker: WorkerId("w".into()),
            data_dir: Uuid::from_u128(13),
            address: "a:1".into(),
            labels: BTreeMap::from([("zone".into(), "eu".into())]),
            slots: 14,
            not_started: vec![(run, 16)],
            held: vec![(RunId(Uuid::from_u128(17)), 18)],
            unstarted_after: UnixMs::MIN,
            previous: Some(session),
            strangers: vec![Stranger { run, epoch: 19, has_ended: true, origin }],
        },
        Command::Raise { level: 1 },
    ];
    let level_2 = vec![Command::Raise { level: 2 }, Command::Put { request, kind: "k".into(), key: "a".into(), value: Some("1".into()) }];
    let delayed = Fire { job: JobId(2), scheduled_at: UnixMs(3), trigger: Trigger::Schedule, fate: Fate::Delay { start_at: UnixMs(4) } };
    let level_3 = vec![
        Command::SetParameters { run, parameters: BTreeMap::from([("DAY".into(), "monday".into())]) },
        Command::Put { request, kind: FOLDER.name.into(), key: "a/b".into(), value: None },
        Command::Decide(Decide { at: UnixMs(1), after: 2, to: UnixMs(5), part: None, fires: vec![delayed], skips: Vec::new() }),
        Command::Resolve { at: UnixMs(1), fires: vec![(JobId(2), UnixMs(3), run, WaitingFate::Delay { start_at: UnixMs(4) })] },
    ];
    for (commands, level) in [(level_1, 1), (level_2, 2), (level_3, 3)] {
        assert_eq!(commands.iter().map(Command::level).max(), Some(level));
        let bytes = encode_entry(&commands);
        assert_frozen(&bytes, &format!("entry-{level}"));
        assert_eq!(decode_entry(&bytes).unwrap(), commands);
    }
}

#[test]
fn the_join_format_does_not_change() {
    let (invitation, worker, key) = ("ab".into(), WorkerId("w".into()), "cd".into());
    let commands = vec![Command::Join { at: UnixMs(4), invitation, worker, key }];
    assert_eq!(commands[0].level(), 3);
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-3-join");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_forgetting_an_output_does_not_change() {
    let commands = vec![Command::ForgetOutput { run: RunId(Uuid::from_u128(15)) }];
    assert_eq!(commands[0].level(), 3);
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-3-output");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_audit_commands_does_not_change() {
    let request = Request { id: Uuid::from_u128(3), is_named: false };
    let (actor, address, action, object) = ("deploy".into(), "10.0.0.1".into(), "run_job".into(), "job 1 n".into());
    let commands =
        vec![Command::Audit(Box::new(Audit { request, at: UnixMs(4), actor, address, action, object })), Command::ForgetAudit { up_to: 5 }];
    assert_eq!(commands.iter().map(Command::level).min(), Some(3));
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-3-audit");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_notification_commands_does_not_change() {
    let run = RunId(Uuid::from_u128(15));
    let trouble = ClusterTrouble { code: "c".into(), since: UnixMs(1), sentence: "s".into(), advice: "a".into() };
    let tell = [
        Tell::Runs { at: UnixMs(1), runs: vec![(run, Event::Late, Some(UnixMs(2)))] },
        Tell::Cluster { at: UnixMs(3), troubles: vec![trouble] },
        Tell::Seal { messages: vec![4] },
        Tell::Arrived { messages: vec![5] },
        Tell::GivenUp { messages: vec![6] },
        Tell::Failing { target: "t".into(), at: UnixMs(7), why: "w".into() },
    ];
    let commands: Vec<Command> = tell.into_iter().map(Command::Tell).collect();
    assert_eq!(commands.iter().map(Command::level).min(), Some(3));
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-3-tell");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_forgiving_a_clock_does_not_change() {
    let request = Request { id: Uuid::from_u128(3), is_named: false };
    let commands =
        vec![Command::ForgiveClock(Forgive { request, author: "a".into(), until: UnixMs(9), times: Some((UnixMs(4), UnixMs(5))) })];
    assert_eq!(commands[0].level(), 4);
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-4");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_a_restore_does_not_change() {
    let commands = vec![Command::ImportSettings(vec![("k".into(), "a".into(), "1".into())]), Command::Resume { after: Some(UnixMs(4)) }];
    assert_eq!(commands.iter().map(Command::level).min(), Some(4));
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-4-restore");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_flow_commands_does_not_change() {
    let (at, run, request) = (UnixMs(4), RunId(Uuid::from_u128(15)), Request { id: Uuid::from_u128(3), is_named: false });
    let commands = [
        FlowCommand::Start { run },
        FlowCommand::Values(vec![(run, 1, [("A".into(), "b".into())].into())]),
        FlowCommand::Resume { at, request, flow: run, from: Some(JobId(2)) },
        FlowCommand::Succeeded { job: JobId(2), at },
        FlowCommand::Spread { at, runs: vec![(run, 5)] },
        FlowCommand::Admit { at, runs: vec![(run, SessionId(6))] },
    ]
    .map(Command::Flow);
    assert_eq!(commands.iter().map(Command::level).min(), Some(5));
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-5");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn the_format_of_displaced_fires_does_not_change() {
    let commands = [Command::Occurrence(OccurrenceCommand::Displaced { at: UnixMs(4), fires: vec![(JobId(2), UnixMs(3), true)] })];
    assert_eq!(commands[0].level(), 8);
    let bytes = encode_entry(&commands);
    assert_frozen(&bytes, "entry-8-displaced");
    assert_eq!(decode_entry(&bytes).unwrap(), commands);
}

#[test]
fn an_entry_that_cant_be_read_says_why() {
    assert_eq!(decode_entry(&[]), Err(EntryError::Empty));
    assert_eq!(decode_entry(&[9, 0]), Err(EntryError::Version(9)));
    let whole = encode_entry(&[Command::Found { cluster: CLUSTER, number: 1 }]);
    for end in 1..whole.len() {
        assert!(matches!(decode_entry(&whole[..end]), Err(EntryError::Malformed(_))), "cut at {end}");
    }
}

#[test]
fn a_snapshot_has_the_whole_state_and_its_format_does_not_change() {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    let mut spec = JobSpec::new("a", "*/2 * * * * *", "c");
    spec.overlap = chrono_flow_model::Overlap::QueueOne;
    world.records_automatically = false;
    let id = world.create(spec, Habit { lasts_ms: 3_000, succeeds: false });
    world.run_to(DAY + 5_000);
    // A closed session with an unreachable run.
    world.worker_up("v", BTreeMap::new());
    world.apply(vec![Command::EndSession { at: world.now, session: SessionId(2), unstarted_after: world.now }]);
    world.workers.clear();
    assert_eq!(world.ledger.ended_sessions().count(), 1);
    world.edit(id, |spec| spec.command = Some("d".into()));
    for level in 1..=8 {
        if level == 8 {
            let commands = vec![Command::Raise { level }, queued_repair(&world.ledger, world.now)];
            assert_frozen(&encode_entry(&commands), "entry-8");
            assert_eq!(decode_entry(&encode_entry(&commands)).unwrap(), commands);
            assert_eq!(world.ledger.apply(world.ledger.applied() + 1, commands, &mut Vec::new()), [Reply::Done, Reply::Done]);
        }
        if level == 7 {
            let commands = commands_of_level_7(&world.ledger, world.now);
            assert_frozen(&encode_entry(&commands), "entry-7");
            assert_eq!(decode_entry(&encode_entry(&commands)).unwrap(), commands);
            let replies = world.ledger.apply(world.ledger.applied() + 1, commands, &mut Vec::new());
            assert_eq!(replies[..3], [Reply::Done, Reply::Done, Reply::Done]);
            assert_eq!(world.ledger.health().failures(JobId(2)), 3);
            let commands = crate::timer_seed::commands(&world.ledger, JobId(2));
            assert_eq!(commands.iter().map(Command::level).min(), Some(7));
            assert_frozen(&encode_entry(&commands), "entry-timers-7");
            world.ledger.apply(world.ledger.applied() + 1, commands, &mut Vec::new());
            assert_eq!((world.ledger.timers().len(), world.ledger.timers().released_len()), (3, 1));
        }
        if level == 6 {
            let commands = crate::calendar_seed::commands(&world.ledger);
            assert_eq!(commands.iter().map(Command::level).min(), Some(6));
            assert_frozen(&encode_entry(&commands), "entry-6");
            world.ledger.apply(world.ledger.applied() + 1, commands, &mut Vec::new());
        }
        if level == 5 {
            world.apply(vec![Command::Raise { level }]);
            let fan_out = Some(FanOut { shards: Some(2), parallel_max: Some(1), ..FanOut::default() });
            let job = world.create(JobSpec { fan_out, ..JobSpec::new("b", "@yearly", "c") }, Habit { lasts_ms: 1, succeeds: true });
            let (at, run) = (world.now, RunId(Uuid::from_u128(0xf10)));
            let trigger = Command::Trigger { at, request: Request { id: run.0, is_named: false }, job, run, session: None };
            world.apply(vec![trigger, Command::Flow(FlowCommand::Spread { at, runs: vec![(run, 9)] })]);
            let part = world.ledger.open_runs_of(job).find(|part| part.id != run).unwrap().id;
            world.apply(vec![Command::Cancel { at, run: part, reason: Reason::Requested }]);
            assert_eq!(world.ledger.open_flows().count(), 1);
        }
        if level == 4 {
            let (now, until) = (world.now, world.ledger.watermark());
            let request = Request { id: Uuid::from_u128(7), is_named: false };
            let rewind = Command::Rewind { after: world.ledger.last_change(), to: DAY };
            let forgive = Command::ForgiveClock(Forgive { request, author: "a".into(), until, times: Some((now, DAY)) });
            world.apply(vec![Command::Raise { level }, rewind, forgive]);
            assert!(world.ledger.forgiven().is_some());
        }
        if level == 3 {
            let asked = RunId(Uuid::from_u128(6));
            let request = Request { id: asked.0, is_named: false };
            let trigger = Command::Trigger { at: world.now, request, job: id, run: asked, session: None };
            let parameters = BTreeMap::from([("DAY".into(), "monday".into())]);
            world.apply(vec![Command::Raise { level }, trigger, Command::SetParameters { run: asked, parameters }]);
            assert!(world.ledger.parameters(asked).is_some());
            let put = |kind: &str, key: &str, value: &str| Command::Put {
                request: Request { id: Uuid::new_v5(&Uuid::nil(), kind.as_bytes()), is_named: false },
                kind: kind.into(),
                key: key.into(),
                value: Some(value.into()),
            };
            let trouble = ClusterTrouble { code: "c".into(), since: UnixMs(1), sentence: "s".into(), advice: "a".into() };
            world.apply(vec![
                put(TARGET.name, "t", r#"{"kind":"slack","url":"https://a"}"#),
                put(ANNOUNCEMENTS.name, "", r#"{"notify":{"to":["t"]},"cluster_to":["t"]}"#),
                Command::Tell(Tell::Cluster { at: world.now, troubles: vec![trouble] }),
                Command::Tell(Tell::Runs { at: world.now, runs: vec![(asked, Event::Failure, None)] }),
            ]);
            assert_eq!(world.ledger.messages().count(), 2);
        }
        if level == 2 {
            let request = Request { id: Uuid::from_u128(5), is_named: false };
            let put = Command::Put { request, kind: "k".into(), key: "a".into(), value: Some("1".into()) };
            world.apply(vec![Command::Raise { level }, put]);
        }
        let bytes = world.ledger.encode();
        assert_eq!(Ledger::decode(&bytes).unwrap(), world.ledger);
        assert_frozen(&bytes, &format!("snapshot-{level}"));
        for end in 0..bytes.len() {
            assert!(Ledger::decode(&bytes[..end]).is_err(), "cut at {end}");
        }
    }
}

fn queued_repair(ledger: &Ledger, at: UnixMs) -> Command {
    let job = JobId(2);
    let flow = RunId::at(at - 9, 8);
    let past = PastFlow {
        steps: Group::new(at - 9, ledger.graph().new_steps(job, true)),
        parts: BTreeMap::new(),
        parameters: BTreeMap::new(),
        moved_from: None,
        found_by: None,
        is_manual: false,
        worker: None,
        had_work: [].into(),
        undone: [].into(),
    };
    let repair = Repair {
        at,
        request: Request { id: flow.0, is_named: false },
        flow,
        action: RepairAction::Steps { jobs: vec![job], anew: vec![job] },
        past: Some(past),
        checked_at: None,
        overtaken: Vec::new(),
        request_keys: Vec::new(),
        defaults: BTreeMap::new(),
    };
    let rivals = Rivals { manual_runs: vec![(job, [("A".into(), "b".into())].into())], later_timer: true, later_fire: true };
    let terms = RepairTerms { carried: [3].into(), last_success: Some(DAY), rivals };
    Command::Occurrence(OccurrenceCommand::QueueRepair(Box::new(QueuedRepair { repair, terms })))
}

/// Each kind once, for the job that fans out.
fn commands_of_level_7(ledger: &Ledger, at: UnixMs) -> Vec<Command> {
    let job = JobId(2);
    let run = ledger.open_runs_of(job).next().unwrap().id;
    let verdict = Verdict::new(OccurrenceResult::Failed, Cause::TimedOut);
    let undone = Undone { times: Times::one(at), verdict, run, is_partial: false };
    let values = BTreeMap::from([("A".to_owned(), "b".to_owned())]);
    let repair = |ago: i64, action| {
        let flow = RunId::at(at - ago, 7);
        let steps = Group::new(at - ago, ledger.graph().new_steps(job, true));
        let past = PastFlow {
            undone: [JobId(1)].into(),
            worker: Some(chrono_flow_model::WorkerId("w".into())),
            had_work: [JobId(1)].into(),
            steps,
            parts: BTreeMap::new(),
            parameters: [(0, values.clone())].into(),
            moved_from: Some(DAY),
            found_by: Some(run),
            is_manual: false,
        };
        let request = Request { id: flow.0, is_named: false };
        OccurrenceCommand::Repair(Box::new(Repair {
            at,
            request,
            flow,
            action,
            past: Some(past),
            checked_at: Some(1),
            request_keys: vec![((job, Some(1)), run)],
            overtaken: vec![job],
            defaults: [(0, values.clone())].into(),
        }))
    };
    let lost = LostWork { run: ledger.run(run).unwrap(), verdict, is_manual: false, is_partial: true, is_overtaken: false };
    let fires = Skip { job, from: at - 1, to: at, count: 2, reason: Reason::Unknown };
    let commands = [
        repair(1, RepairAction::MarkDone { jobs: vec![job], note: "n".into(), values: values.clone() }),
        repair(2, RepairAction::RepeatFrom(vec![job])),
        repair(3, RepairAction::RepeatOnly(vec![job])),
        repair(4, RepairAction::Resume { from: Some(job) }),
        OccurrenceCommand::Await(vec![(run, JobId(1), Awaited { asked_for: at, due: Some(at), verdict: Some(verdict) })]),
        OccurrenceCommand::CancelFlow {
            at,
            request: Request { id: uuid::Uuid::from_u128(76), is_named: true },
            flow: RunId::at(at - 2, 7),
        },
        OccurrenceCommand::NewestDone(vec![(job, Some(at))]),
        OccurrenceCommand::Recall { jobs: vec![(job, JobHealth::inherited(undone, 3))], is_last: true },
        OccurrenceCommand::Remind { at, jobs: vec![job] },
        OccurrenceCommand::Overdue { at, steps: vec![(run, 1)] },
        OccurrenceCommand::Lost { at, work: vec![lost], is_last: true },
        OccurrenceCommand::Gaps {
            at,
            gaps: vec![
                Gap::Unknown { fires, revision: 2, newest_done: Some(at) },
                Gap::LeftOut(fires, "c".into()),
                Gap::Moved(Move { job_id: job, job_name: "n".into(), from: at, to: at + 1, cause: "c".into() }),
            ],
        },
    ];
    let trouble = ClusterTrouble { code: "c s".into(), since: at, sentence: "s".into(), advice: "a".into() };
    let alarms = Command::Tell(Tell::ClusterAlarms { at, troubles: vec![trouble], given_up: vec!["c".into()] });
    let request = Request { id: uuid::Uuid::from_u128(77), is_named: false };
    let rule = Command::Put {
        request,
        kind: ANNOUNCEMENTS.name.into(),
        key: "".into(),
        value: Some(r#"{"notify":{"finish_by":"06:00"}}"#.into()),
    };
    let work = DueWork { times: Times::one(DAY), run: Some(run), verdict: Verdict::DONE, progress: Progress::Done(at) };
    let updates = [
        DeadlineUpdate::Begin(Day { since: DAY, deadline: at }),
        DeadlineUpdate::Recall { since: DAY, results: vec![work], ends: vec![DAY] },
        DeadlineUpdate::Judge { next: Day { since: at, deadline: at + 1 }, undecided: Some(DAY) },
    ];
    let deadlines = Command::Tell(Tell::Deadlines { at, jobs: updates.map(|update| (job, ledger.applied(), update)).into() });
    [Command::Raise { level: 7 }].into_iter().chain(commands.map(Command::Occurrence)).chain([alarms, rule, deadlines]).collect()
}
