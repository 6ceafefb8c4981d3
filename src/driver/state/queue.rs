//! The queue of commands for the ledger. Combines the commands of many callers into one entry.

use std::collections::VecDeque;

use tokio::sync::{mpsc, oneshot};

use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{CalendarCommand, Change, Command, Definition, FlowCommand, OccurrenceCommand, Reply, TimerCommand};
use chrono_flow_model::TimerEdit;
use chrono_flow_model::flows::values;
use chrono_flow_model::testing::mutation::{self, Mutation};

/// How many callers may wait for a place in the channel. Others get `Busy`.
pub const PROPOSALS_WAITING_MAX: usize = 4_096;
/// Maximum number of commands in one entry, for changes and for other commands each. The commands of the core come on top.
const COMMANDS_PER_ENTRY_MAX: usize = 2_000;
/// Approximate size limit of an entry.
pub const ENTRY_BYTES_MAX: usize = 1024 * 1024;

/// The result of a caller's commands.
#[derive(Debug)]
pub struct Applied {
    pub index: u64,
    pub term: u64,
    pub replies: Vec<Reply>,
}

/// The commands of one caller. They go into the same entry.
pub struct Request {
    pub commands: Vec<Command>,
    pub answer: oneshot::Sender<Result<Applied, EngineError>>,
}

/// Sends commands to the queue.
#[derive(Clone)]
pub struct Proposer(pub mpsc::Sender<Request>);

impl Proposer {
    /// Applies commands. After the error `NoLeader`, they may still have been applied. All commands are idempotent, so the caller can
    /// retry.
    pub async fn propose(&self, commands: Vec<Command>) -> Result<Applied, EngineError> {
        let (answer, answered) = oneshot::channel();
        self.0.try_send(Request { commands, answer }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => EngineError::Busy(format!("{PROPOSALS_WAITING_MAX} requests are already waiting")),
            mpsc::error::TrySendError::Closed(_) => EngineError::NoLeader("this node is stopping".into()),
        })?;
        answered.await.unwrap_or_else(|_| Err(EngineError::NoLeader("this node is stopping".into())))
    }
}

/// Requests that wait for the next entry. Changes that could fire wait separately, because they need a decision in front of them (PROTOCOL
/// B3).
#[derive(Default)]
pub struct Queue {
    changes: VecDeque<Request>,
    others: VecDeque<Request>,
    /// An entry can open only one session, so these would hold up the others.
    openings: VecDeque<Request>,
}

/// An entry under construction.
#[derive(Default)]
pub struct NextEntry {
    pub commands: Vec<Command>,
    /// The callers in the order of their commands, with the number of replies for each. The replies to the first `unasked` commands belong
    /// to nobody.
    pub callers: Callers,
    /// The number of callers whose changes could fire.
    pub changes: usize,
}

#[derive(Default)]
pub struct Callers {
    unasked: usize,
    callers: Vec<(usize, oneshot::Sender<Result<Applied, EngineError>>)>,
}

impl Queue {
    pub fn push(&mut self, request: Request) {
        let may_fire = |command: &Command| match command {
            Command::Write(write) => write.change.may_fire(),
            Command::Calendar(CalendarCommand::Write { .. }) => !mutation::is(Mutation::CalendarChangesAtOnce),
            Command::Timer(TimerCommand::Change(change)) => change.may_fire(),
            other => matches!(other, Command::Calendar(CalendarCommand::StartBackfill { .. })),
        };
        match &request.commands {
            commands if commands.iter().any(may_fire) => self.changes.push_back(request),
            commands if commands.iter().any(|command| matches!(command, Command::OpenSession { .. })) => self.openings.push_back(request),
            _ => self.others.push_back(request),
        }
    }

    /// The number of waiting requests.
    pub fn len(&self) -> usize {
        self.changes.len() + self.others.len() + self.openings.len()
    }

    pub fn changes_len(&self) -> usize {
        self.changes.len()
    }

    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Appends waiting requests to an entry.
    pub fn fill(&mut self, entry: &mut NextEntry, takes_changes: bool) {
        entry.callers.unasked = entry.commands.len();
        if takes_changes {
            entry.fill(&mut self.changes);
            entry.changes = entry.callers.callers.len();
        }
        entry.fill(&mut self.others);
        // The index of the entry becomes the id of the session.
        entry.fill(&mut self.openings.pop_front().into_iter().collect());
    }

    pub fn refuse_if(&mut self, mut is_refused: impl FnMut(&[Command]) -> bool, error: impl Fn() -> EngineError) {
        for queue in [&mut self.changes, &mut self.others] {
            for request in std::mem::take(queue) {
                if is_refused(&request.commands) { drop(request.answer.send(Err(error()))) } else { queue.push_back(request) }
            }
        }
    }

    /// Refuses all waiting changes that could fire.
    pub fn refuse_changes(&mut self, error: &EngineError) {
        for request in self.changes.drain(..) {
            let _ = request.answer.send(Err(error.clone()));
        }
    }

    /// Refuses all waiting requests.
    pub fn refuse_all(&mut self, error: &EngineError) {
        self.refuse_changes(error);
        for request in self.others.drain(..).chain(self.openings.drain(..)) {
            let _ = request.answer.send(Err(error.clone()));
        }
    }
}

impl NextEntry {
    fn fill(&mut self, from: &mut VecDeque<Request>) {
        let (mut count, mut bytes) = (0, 0);
        while let Some(request) = from.front() {
            let (more, heavier) = (count + request.commands.len(), bytes + request.commands.iter().map(weight).sum::<usize>());
            let is_full = more > COMMANDS_PER_ENTRY_MAX || heavier > ENTRY_BYTES_MAX;
            if count > 0 && is_full {
                return;
            }
            let Some(request) = from.pop_front() else { return };
            (count, bytes) = (more, heavier);
            // A record of the audit is about the command before it. One that stands alone gets a command that changes nothing.
            if matches!(request.commands.first(), Some(Command::Audit(_))) {
                self.callers.callers.push((1, oneshot::channel().0));
                self.commands.push(Command::ForgetAudit { up_to: 0 });
            }
            self.callers.callers.push((request.commands.len(), request.answer));
            self.commands.extend(request.commands);
        }
    }
}

impl Callers {
    /// Sends each caller its replies.
    pub fn answer(self, index: u64, term: u64, replies: Vec<Reply>) {
        let mut replies = replies.into_iter().skip(self.unasked);
        for (count, caller) in self.callers {
            let _ = caller.send(Ok(Applied { index, term, replies: replies.by_ref().take(count).collect() }));
        }
    }

    pub fn refuse(self, error: &EngineError) {
        for (_, caller) in self.callers {
            let _ = caller.send(Err(error.clone()));
        }
    }
}

/// The approximate size of a command in an entry.
pub fn weight(command: &Command) -> usize {
    match command {
        Command::Write(write) => 100 + write.author.len() + change_bytes(&write.change),
        Command::Import(import) => import.jobs.iter().map(|job| 100 + definition_bytes(&job.definition)).sum(),
        Command::ImportSettings(settings) => settings.iter().map(|(kind, key, value)| kind.len() + key.len() + value.len()).sum(),
        Command::Close { runs, .. } => 200 * runs.len(),
        Command::OpenSession { not_started, held, strangers, .. } => 300 + 24 * (not_started.len() + held.len()) + 400 * strangers.len(),
        Command::Flow(FlowCommand::Values(runs)) => {
            runs.iter().flat_map(|(.., values)| values).map(|(name, text)| name.len() + text.len()).sum()
        }
        Command::Calendar(CalendarCommand::Write { calendar, .. }) => postcard::to_vec(calendar).map_or(0, |bytes| 100 + bytes.len()),
        Command::Occurrence(OccurrenceCommand::Lost { work, .. }) => 100 + 1_000 * work.len(),
        Command::Occurrence(OccurrenceCommand::RecallTimers { timers, .. }) => 100 + 1_000 * timers.len(),
        Command::Occurrence(OccurrenceCommand::Gaps { gaps, .. }) => 100 + 300 * gaps.len(),
        Command::Timer(TimerCommand::Change(change)) => 50 + change.owner.len() + change.edits.iter().map(edit_bytes).sum::<usize>(),
        Command::Timer(TimerCommand::Settle { runs, .. }) => 100 + 30 * runs.len(),
        Command::Timer(TimerCommand::Import { timers, spent }) => {
            timers.iter().chain(spent).map(|timer| 30 + timer.key.len() + timer.owner.len() + values::size(&timer.parameters)).sum()
        }
        _ => 100,
    }
}

/// It includes the work of applying the edit, so that no entry holds up the heartbeats of Raft.
fn edit_bytes(edit: &TimerEdit) -> usize {
    match edit {
        TimerEdit::Set { key, parameters, .. } | TimerEdit::Deliver { key, parameters, .. } => 100 + key.len() + values::size(parameters),
        TimerEdit::Delete { key } => 100 + key.len(),
    }
}

fn change_bytes(change: &Change) -> usize {
    match change {
        Change::Create(definition) | Change::Replace { definition, .. } | Change::PutByName { definition, .. } => {
            definition_bytes(definition)
        }
        Change::Delete { .. } | Change::ForceDelete { .. } => 0,
    }
}

pub fn definition_bytes(definition: &Definition) -> usize {
    definition.name.len() + definition.text.as_str().len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_ledger::{Write, encode_entry};
    use chrono_flow_model::{JobSpec, UnixMs};

    fn large(n: u128) -> Command {
        let mut spec = JobSpec::new("large", "* * * * *", &"x".repeat(256 * 1024));
        spec.env.insert("LARGE".into(), "y".repeat(60 * 1024).into());
        let request = chrono_flow_ledger::Request { id: uuid::Uuid::from_u128(n), is_named: false };
        let change = Change::Create(Definition::of(&spec, None).unwrap());
        Command::Write(Write { request, author: "".into(), at: UnixMs(0), beyond: UnixMs(0), change, missed: None })
    }

    #[test]
    fn changes_of_large_jobs_share_an_entry_up_to_its_size_limit() {
        let mut queue = Queue::default();
        let mut answers = Vec::new();
        for n in 0..20 {
            let (answer, answered) = oneshot::channel();
            queue.push(Request { commands: vec![large(n)], answer });
            answers.push(answered);
        }
        let mut entry = NextEntry::default();
        queue.fill(&mut entry, false);
        assert!(entry.commands.is_empty(), "they wait for a decision");
        queue.fill(&mut entry, true);
        let count = entry.commands.len();
        assert!((1..20).contains(&count) && encode_entry(&entry.commands).len() <= 2 * ENTRY_BYTES_MAX, "{count} jobs");
        assert_eq!(queue.len(), 20 - count);
    }

    #[test]
    fn a_record_that_stands_alone_is_kept_whatever_shares_its_entry() {
        let request = chrono_flow_ledger::Request { id: uuid::Uuid::from_u128(1), is_named: false };
        let at = chrono_flow_model::UnixMs(0);
        let audit =
            chrono_flow_ledger::Audit { request, at, actor: "".into(), address: "".into(), action: "backup".into(), object: "".into() };
        let mut queue = Queue::default();
        let (answer, mut answered) = oneshot::channel();
        queue.push(Request { commands: vec![Command::Audit(Box::new(audit))], answer });
        let mut entry = NextEntry { commands: vec![Command::Close { at, runs: Vec::new() }], ..NextEntry::default() };
        queue.fill(&mut entry, true);

        let mut ledger = chrono_flow_ledger::Ledger::default();
        entry.callers.answer(1, 1, ledger.apply(1, entry.commands, &mut Vec::new()));
        assert_eq!(Vec::from_iter(ledger.audit().map(|record| record.action)), ["backup".into()]);
        assert_eq!(answered.try_recv().unwrap().unwrap().replies, [Reply::Done]);
    }

    #[test]
    fn callers_get_the_replies_to_their_own_commands() {
        let mut queue = Queue::default();
        let (answer, mut answered) = oneshot::channel();
        queue.push(Request { commands: vec![large(1)], answer });
        let mut entry = NextEntry { commands: vec![Command::Raise { level: 1 }], ..NextEntry::default() };
        queue.fill(&mut entry, true);
        entry.callers.answer(7, 1, vec![Reply::Refused, Reply::Full, Reply::Done]);
        let applied = answered.try_recv().unwrap().unwrap();
        assert_eq!((applied.index, applied.replies), (7, vec![Reply::Full]));
    }
}
