//! Tests of the requests that a leader refuses or delays. They need neither a log nor a database.

use tokio::sync::oneshot;
use uuid::Uuid;

use super::*;
use chrono_flow_engine::core::{FATES_PER_ENTRY_MAX, Settings};
use chrono_flow_ledger::{Begin, Closing, Decide, Definition, Fate, Fire, Import, Lane, Write, decode_entry};
use chrono_flow_model::{ClusterId, JobId, JobSpec, Outcome, Overlap, RunState, Trigger, WorkerId};

const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(1));
const NOW: UnixMs = UnixMs(1_800_000_000_000);

fn apply(ledger: &mut Ledger, command: Command) {
    ledger.apply(ledger.applied() + 1, vec![command], &mut Vec::new());
}

fn write(ledger: &Ledger, author: &str, change: Change) -> Command {
    let request = chrono_flow_ledger::Request { id: Uuid::from_u128(ledger.applied().into()), is_named: false };
    Command::Write(Write { request, author: author.into(), at: NOW, beyond: UnixMs::MIN, change, missed: None })
}

fn put(name: &str, command: &str, is_enabled: bool) -> Change {
    let spec = JobSpec { is_enabled, ..JobSpec::new(name, "@yearly", command) };
    Change::PutByName { expected: None, definition: Definition::of(&spec, None).unwrap() }
}

fn refusal(ledger: &Ledger, change: Change) -> Option<EngineError> {
    refusal_of(ledger, write(ledger, "a test", change), &[])
}

fn after(ms: i64) -> Reading {
    Reading { wall: NOW + ms, boot_ms: ms }
}

/// The other voters have not sent their time.
fn leader(ledger: &Ledger, others: &[u64]) -> Turns {
    let settings = Settings {
        lookahead_ms: 2_000,
        skew_ms_max: 500,
        unrecorded_max: 1_000,
        jobs_bytes_max: 512 << 20,
        fates_max: FATES_PER_ENTRY_MAX,
    };
    let volatile = Arc::new(VolatileState::new(settings.skew_ms_max));
    volatile.clocks.set_other_voters(others.iter().copied());
    Turns::new(CLUSTER, settings, ledger.clone(), Status { first_own_applied: true, ..Status::default() }, volatile, after(0))
}

/// The error with which a leader refuses the command. None if it proposes it.
fn refusal_of(ledger: &Ledger, command: Command, others: &[u64]) -> Option<EngineError> {
    let (mut turns, now) = (leader(ledger, others), after(0));
    let (answer, mut answered) = oneshot::channel();
    let kind = std::mem::discriminant(&command);
    turns.request(Request { commands: vec![command], answer });
    let proposed = turns.turn(now).entry.map(|entry| decode_entry(&entry).unwrap()).unwrap_or_default();
    let error = answered.try_recv().ok().and_then(Result::err);
    assert_eq!(proposed.iter().any(|command| std::mem::discriminant(command) == kind), error.is_none(), "{error:?}");
    error
}

#[test]
fn while_unrecorded_changes_are_full_jobs_can_only_be_paused_or_deleted() {
    let mut ledger = Ledger::default();
    apply(&mut ledger, Command::Found { cluster: CLUSTER, number: 1 });
    let begin = Some(Begin { next_job: 1, watermark: NOW });
    apply(&mut ledger, Command::Import(Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin }));
    // A long author counts like a large job, but nothing has to parse it.
    let author = "x".repeat(1 << 20);
    for revision in 0..CHANGES_BYTES_MAX >> 20 {
        let edit = put("old", &format!("echo {revision}"), true);
        assert_eq!(refusal(&ledger, edit.clone()), None, "at {revision} MiB");
        let command = write(&ledger, &author, edit);
        apply(&mut ledger, command);
    }

    let why = "256 MiB of changes wait for the database; until it is back, jobs can only be paused or deleted";
    for name in ["old", "new"] {
        assert_eq!(refusal(&ledger, put(name, "true", true)), Some(EngineError::Busy(why.into())));
    }
    assert_eq!(refusal(&ledger, put("old", "echo 255", false)), None);
    assert_eq!(refusal(&ledger, Change::Delete { job: JobId(1), expected: None }), None);

    let up_to = ledger.applied();
    apply(&mut ledger, Command::Recorded { lane: Lane::Changes, up_to, without_output: Default::default() });
    assert_eq!(refusal(&ledger, put("new", "true", true)), None);
}

#[test]
fn a_leader_whose_clock_is_in_doubt_takes_no_run_with_the_time_of_another_clock() {
    let mut ledger = Ledger::default();
    apply(&mut ledger, Command::Found { cluster: CLUSTER, number: 1 });
    let (at, request) = (NOW + 3_600_000, chrono_flow_ledger::Request { id: uuid::Uuid::nil(), is_named: false });
    let trigger = || Command::Trigger { at, request, job: JobId(1), run: chrono_flow_model::RunId::at(at, 1), session: None };
    assert!(matches!(refusal_of(&ledger, trigger(), &[2, 3]), Some(EngineError::NoLeader(_))));
    assert_eq!(refusal_of(&ledger, trigger(), &[]), None);
}

/// A ledger with this many workers, and the ends of two runs. Another fire waits for the second one.
fn fleet(workers: u128) -> (Ledger, [Command; 2]) {
    let mut ledger = Ledger::default();
    apply(&mut ledger, Command::Found { cluster: CLUSTER, number: 1 });
    let begin = Some(Begin { next_job: 1, watermark: NOW });
    apply(&mut ledger, Command::Import(Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin }));
    for number in 0..workers {
        let (worker, data_dir) = (WorkerId(number.to_string()), Uuid::from_u128(number));
        let (address, labels, not_started, held, strangers, previous) = Default::default();
        let (at, slots, unstarted_after) = (NOW, 1, NOW);
        let open =
            Command::OpenSession { at, worker, data_dir, address, labels, slots, not_started, held, strangers, previous, unstarted_after };
        apply(&mut ledger, open);
    }
    for name in ["alone", "awaited"] {
        let spec = JobSpec { overlap: Overlap::QueueOne, ..JobSpec::new(name, "@yearly", "true") };
        let command = write(&ledger, "a test", Change::Create(Definition::of(&spec, None).unwrap()));
        apply(&mut ledger, command);
    }
    let fate = Fate::Launch { session: ledger.sessions().next().map(|session| session.id) };
    let fire = |(job, ms): (i64, i64)| Fire { job: JobId(job), scheduled_at: NOW + ms, trigger: Trigger::Schedule, fate };
    let fires = [(1, 1), (2, 1), (2, 1_500)].map(fire).into();
    let decide = Decide { at: NOW, after: ledger.last_change(), to: NOW + 2_000, fires, ..Decide::default() };
    apply(&mut ledger, Command::Decide(decide));
    let end = |job| {
        let run = ledger.open_runs_of(JobId(job)).next().unwrap();
        let outcome = Outcome::unstarted(RunState::Succeeded, None, NOW);
        Command::Close { at: NOW, runs: vec![Closing { run: run.id, epoch: run.epoch, outcome }] }
    };
    let ends = [1, 2].map(end);
    (ledger, ends)
}

#[test]
fn a_large_fleet_gathers_only_the_ends_that_hold_up_nothing() {
    let client = || Command::ForgetAudit { up_to: 0 };
    // Returns when the commands are proposed, if they come a millisecond after an entry.
    let proposed_at = |workers: u128, commands: &dyn Fn([Command; 2]) -> Vec<Command>| {
        let (ledger, ends) = fleet(workers);
        let mut turns = leader(&ledger, &[]);
        turns.request(Request { commands: vec![client()], answer: oneshot::channel().0 });
        assert!(turns.turn(after(0)).entry.is_some());
        turns.landed(Ok(Applied { index: 1, term: 1, outcome: vec![Reply::Done] }), after(1));
        let (commands, mut ms) = (commands(ends), 1);
        commands.iter().for_each(|command| turns.request(Request { commands: vec![command.clone()], answer: oneshot::channel().0 }));
        loop {
            match turns.turn(after(ms)).entry {
                Some(entry) => break (decode_entry(&entry).unwrap() == commands).then_some(ms),
                None => {
                    // The loop reads the clock again after a turn, and the pause can be over by then.
                    assert_eq!(turns.wake_in_ms(after(100)), 1);
                    ms += turns.wake_in_ms(after(ms));
                }
            }
        }
    };
    for (workers, ms) in [(29, 1), (200, 20), (600, 50)] {
        assert_eq!(proposed_at(workers, &|[alone, _]| vec![alone]), Some(ms), "{workers} workers");
    }
    assert_eq!(proposed_at(200, &|ends| ends.into()), Some(1));
    assert_eq!(proposed_at(200, &|[alone, _]| vec![alone, client()]), Some(1));
}

#[test]
fn workers_that_only_seem_full_are_asked_in_turns_and_full_ones_at_once() {
    // The runs are past their deadline, and no worker has reported a start. Each has one slot.
    for (runs_of_each, asked) in [(1, [25, 25, 9, 0]), (2, [59, 0, 0, 0])] {
        let (mut ledger, ends) = fleet(60);
        ends.into_iter().for_each(|end| apply(&mut ledger, end));
        let command = write(&ledger, "a test", put("everywhere", "true", true));
        apply(&mut ledger, command);
        let sessions = Vec::from_iter(ledger.sessions().skip(1).map(|session| session.id));
        let fates = sessions.repeat(runs_of_each).into_iter().map(|session| Fate::Launch { session: Some(session) });
        let fires = fates.zip(2_001..).map(|(fate, ms)| Fire { job: JobId(3), scheduled_at: NOW + ms, trigger: Trigger::Schedule, fate });
        let decide = Decide { at: NOW, after: ledger.last_change(), to: NOW + 3_000, fires: fires.collect(), ..Decide::default() };
        apply(&mut ledger, Command::Decide(decide));
        let mut core = leader(&ledger, &[]).core;
        let look = |_| {
            core.ask_back_stuck(&ledger, NOW + 60_000, &Fleet::default(), |_| false);
            sessions.iter().filter(|session| !core.staging.take_orders(**session).revoke.is_empty()).count()
        };
        assert_eq!(asked.map(look), asked);
    }
}

/// A leader that has just answered the changes of so many clients.
fn after_changes(clients: usize) -> Turns {
    let (mut ledger, ends) = fleet(1);
    ends.into_iter().for_each(|end| apply(&mut ledger, end));
    let decide = Decide { at: NOW, after: ledger.last_change(), to: NOW + 2_200, ..Decide::default() };
    apply(&mut ledger, Command::Decide(decide));
    let mut turns = leader(&ledger, &[]);
    send(&mut turns, clients, &put("a", "true", true));
    assert_eq!(changes_proposed(&mut turns, 0), Some(clients));
    turns.landed(Ok(Applied { index: 1, term: 1, outcome: Vec::new() }), after(1));
    assert_eq!(changes_proposed(&mut turns, 1), None);
    turns
}

fn send(turns: &mut Turns, count: usize, change: &Change) {
    for _ in 0..count {
        turns.request(Request { commands: vec![write(turns.ledger(), "a test", change.clone())], answer: oneshot::channel().0 });
    }
}

fn changes_proposed(turns: &mut Turns, ms: i64) -> Option<usize> {
    let commands = decode_entry(&turns.turn(after(ms)).entry?).unwrap();
    Some(commands.iter().filter(|command| matches!(command, Command::Write(_))).count())
}

#[test]
fn a_change_waits_for_many_other_clients_but_not_for_few_and_not_for_long() {
    for (clients, returned, waits_ms) in [(7, 1, 0), (8, 5, 2), (8, 6, 0), (20, 1, 5), (400, 299, 10), (400, 300, 0)] {
        let mut turns = after_changes(clients);
        send(&mut turns, returned, &put("b", "true", true));
        if waits_ms > 0 {
            assert_eq!((changes_proposed(&mut turns, 1), turns.wake_in_ms(after(1))), (None, waits_ms), "{returned} of {clients}");
        }
        assert_eq!(changes_proposed(&mut turns, 1 + waits_ms), Some(returned), "{returned} of {clients}");
    }
}

#[test]
fn a_pause_and_a_decision_wait_for_no_client_and_the_size_limit_still_holds() {
    let mut turns = after_changes(64);
    send(&mut turns, 1, &put("b", "true", true));
    send(&mut turns, 1, &put("alone", "true", false));
    assert_eq!(changes_proposed(&mut turns, 2), Some(2));
    for (jobs_bytes_max, proposed) in [(1 << 20, 1), (0, 0)] {
        let mut turns = after_changes(64);
        turns.settings.jobs_bytes_max = jobs_bytes_max;
        send(&mut turns, 1, &put("b", "true", true));
        // The watermark is behind by this clock.
        let entry = turns.turn(Reading { wall: NOW + 210, boot_ms: 2 }).entry.unwrap();
        assert!(matches!(&decode_entry(&entry).unwrap()[..], [Command::Decide(_), rest @ ..] if rest.len() == proposed));
    }
}

#[test]
fn the_edit_of_a_frequent_job_counts_from_its_next_decision() {
    let (mut ledger, _) = fleet(0);
    let mut core = leader(&ledger, &[]).core;
    for (round, overlap) in [Overlap::Allow, Overlap::Skip, Overlap::Allow].into_iter().enumerate() {
        let definition = Definition::of(&JobSpec { overlap, ..JobSpec::new("frequent", "* * * * * *", "true") }, None).unwrap();
        let mut command = write(&ledger, "a test", Change::PutByName { expected: None, definition });
        for second in 1..=4 {
            let mut effects = Vec::new();
            ledger.apply(ledger.applied() + 1, vec![command], &mut effects);
            core.absorb(&ledger, &effects);
            let now = NOW + (4 * round as i64 + second) * 1_000;
            command = core.plan(&ledger, now, &mut Fleet::default(), false).first.unwrap();
            let fire = command.decision().unwrap().fires.last().unwrap();
            assert_eq!(matches!(fire.fate, Fate::Launch { .. }), overlap == Overlap::Allow, "{round}, {second}: {fire:?}");
        }
    }
}
