//! [`Ledger::apply`] changes the ledger by one command. These are its rules. Each group uses only those below it.
//!
//! - Commands of users: `changes` of jobs, `put` for settings, and `repair`. `forgive` lifts the wait after a wrong clock.
//! - Commands of the leader: `import` fills a new ledger, `sessions` follows the workers, and `decide` gives fires their fates.
//!   `occurrences` and `notifications` pass its reports on.
//! - `calendars` moves and skips fires, and opens runs for past instants. `timers` opens those that applications have asked for.
//! - `flows` opens runs after others, splits them into parts, and admits them at the gate.
//! - `runs` opens and closes single runs. It gives each `run_end` to the files below.
//! - `timer_queues` ends timers with their work, `backfill_results` counts for backfills, and `coverage` notes successes for later runs.
//!   `repair_turns` lets waiting repairs begin.
//! - `health` judges the work that has ended, and `messages` tells the targets.
//! - `facts` forgets what is known about a run. `settings` stores settings and the audit. `requests` recognizes repetitions.
//! - `turn` is the entry that is being applied.

mod backfill_results;
mod calendars;
mod changes;
mod coverage;
mod decide;
pub(crate) mod facts;
mod flows;
mod forgive;
mod health;
mod import;
mod messages;
mod notifications;
mod occurrences;
mod put;
mod repair;
mod repair_turns;
mod requests;
mod run_end;
mod runs;
mod sessions;
mod settings;
mod timer_queues;
mod timers;
mod turn;

use std::sync::Arc;

use crate::command::{Command, Effect, Reply};
use crate::groups::Broken;
use crate::state::Ledger;
use chrono_flow_model::{UnixMs, level};

use turn::Turn;

impl Ledger {
    /// Applies the commands of one entry in order. Appends to `effects` what they changed.
    pub fn apply(&mut self, index: u64, commands: Vec<Command>, effects: &mut Vec<Effect>) -> Vec<Reply> {
        let mut turn = Turn::new(index, effects);
        let mut replies = Vec::with_capacity(commands.len());
        let mut commands = commands.into_iter().peekable();
        while let Some(command) = commands.next() {
            let before = matches!(commands.peek(), Some(Command::Audit(_))).then(|| settings::before(self, &command));
            let reply = apply_one(self, &mut turn, command);
            settle(self, &mut turn);
            replies.push(reply);
            if let Some(before) = before
                && let Some(Command::Audit(asked)) = commands.next()
                && let Some(reply) = replies.last()
            {
                let noted = settings::record_audit(self, &before, reply, *asked);
                replies.push(noted);
            }
        }
        self.applied = index;
        replies
    }

    /// Keeps an invariant that did not hold. `apply` goes on, and the cluster gets a trouble.
    pub(crate) fn note_broken(&mut self, at: UnixMs, result: Result<(), Broken>) {
        if let Err(Broken(what)) = result
            && self.level() >= level::OCCURRENCES
        {
            self.broken = Some((at, what.into()));
        }
    }
}

fn apply_one(ledger: &mut Ledger, turn: &mut Turn, command: Command) -> Reply {
    match command {
        Command::Found { cluster, number } => import::found(ledger, cluster, number),
        Command::Renumber { number } => import::renumber(ledger, number),
        Command::Import(jobs) => import::import(ledger, turn, jobs),
        Command::Write(write) => changes::write(ledger, turn, write),
        Command::Decide(decision) => decide::decide(ledger, turn, &decision),
        Command::Rewind { after, to } => decide::rewind(ledger, turn, after, to),
        Command::Resolve { at, fires } => decide::resolve(ledger, turn, at, &fires),
        Command::OpenSession { .. } => sessions::open_session(ledger, turn, command),
        Command::EndSession { at, session, unstarted_after } => sessions::end_session(ledger, turn, at, session, unstarted_after),
        Command::Assign { runs } => runs::assign(ledger, turn, &runs),
        Command::Unstarted { at, runs } => runs::take_in_unstarted(ledger, turn, at, &runs),
        Command::GiveUp { at, runs } => runs::give_up(ledger, turn, at, runs),
        Command::Trigger { at, request, job, run, session } => runs::trigger(ledger, turn, at, request, job, run, session),
        Command::Cancel { at, run, reason } => runs::cancel(ledger, turn, at, run, reason),
        Command::Close { at, runs } => runs::close_reported(ledger, turn, at, runs),
        Command::Correct { at, run } => runs::correct(ledger, turn, at, *run),
        Command::Recorded { lane, up_to, without_output } => runs::recorded(ledger, turn, lane, up_to, &without_output),
        Command::ForgetSessions { sessions } => sessions::forget_sessions(ledger, turn, &sessions),
        Command::ForgetWorker { at, worker, author } => sessions::forget_worker(ledger, turn, at, &worker, &author),
        Command::Raise { level } => raise(ledger, level),
        Command::Put { request, kind, key, value } => put::put(ledger, turn, &request, kind, key, value),
        Command::Audit(asked) => settings::record_audit(ledger, &settings::Before::default(), &Reply::Done, *asked),
        Command::ForgetAudit { up_to } => settings::forget_audit(ledger, up_to),
        Command::Join { at, invitation, worker, key } => settings::join(ledger, at, invitation, &worker, key),
        Command::SetParameters { run, parameters } => runs::set_parameters(ledger, run, parameters),
        Command::ForgiveClock(asked) => forgive::forgive(ledger, turn, &asked),
        Command::ImportSettings(settings) => import::import_settings(ledger, settings),
        Command::Resume { after } => import::resume(ledger, after),
        Command::Flow(command) => flows::apply_flow(ledger, turn, command),
        Command::Calendar(command) => calendars::apply_calendar(ledger, turn, command),
        Command::Occurrence(command) => occurrences::apply_occurrence(ledger, turn, command),
        Command::Secret(command) => put::apply_secret(ledger, turn.index, command),
        Command::Timer(command) => timers::apply_timer(ledger, turn, command),
        Command::Images(images) => runs::note_images(ledger, turn.index, images),
        Command::Tell(update) => notifications::apply_tell(ledger, update),
        Command::ForgetOutput { run } => runs::forget_output(ledger, run),
    }
}

/// Draws the consequences of the ends that a command has caused. So no command finds runs opened or closed behind its back.
fn settle(ledger: &mut Ledger, turn: &mut Turn) {
    loop {
        settle_ends(ledger, turn);
        let begun = repair_turns::begin_next(ledger, turn);
        if begun.is_empty() {
            return;
        }
        for flow in begun {
            flows::end_carried_steps(ledger, turn, flow);
        }
    }
}

fn settle_ends(ledger: &mut Ledger, turn: &mut Turn) {
    health::judge_ends(ledger, turn);
    while let Some((id, at)) = turn.unsettled.pop_last() {
        let result = flows::go_on(ledger, turn, at, id);
        ledger.note_broken(at, result);
        health::judge_ends(ledger, turn);
    }
    health::forget_successes(ledger, turn);
    while let Some((id, at)) = turn.backfills.pop_last() {
        calendars::settle_backfill(ledger, turn, at, id);
    }
    timer_queues::end_finished(ledger, turn);
}

fn raise(ledger: &mut Ledger, new_level: u32) -> Reply {
    let old_level = ledger.level;
    ledger.level = old_level.max(new_level);
    if old_level < level::CALENDARS && new_level >= level::CALENDARS {
        for job in ledger.jobs.clone().keys() {
            coverage::reset_coverage(ledger, *job);
        }
    }
    if old_level < level::OCCURRENCES && new_level >= level::OCCURRENCES {
        health::take_over_level_6(ledger);
    }
    if old_level < level::UNDONE_DUE_TIMES && new_level >= level::UNDONE_DUE_TIMES {
        for (job, _) in ledger.health.clone().iter() {
            health::inherit_due_times(ledger, job);
        }
    }
    Reply::Done
}

/// Stores a setting of a snapshot.
pub(crate) fn restore_setting(ledger: &mut Ledger, kind: &str, key: &str, value: Arc<str>) {
    settings::store(ledger, kind, key, Some(value));
}

/// Builds the indexes after a snapshot was read.
pub(crate) fn build_indexes(ledger: &mut Ledger) {
    for job in ledger.jobs.clone().values() {
        flows::index_ties(ledger, job.head().id, Some(job));
    }
    for run in ledger.open.clone().values() {
        facts::take_locks(ledger, run);
    }
    for ((kind, _), text) in &ledger.settings {
        ledger.calendars.index(kind, text, true);
    }
    ledger.flows.index();
    facts::index_origins(ledger);
    ledger.backfills.index();
    ledger.timers.index();
    settings::count_jobs(ledger);
}
