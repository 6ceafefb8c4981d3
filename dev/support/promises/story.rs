//! All that the users of one history know.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde_json::Value;

/// Milliseconds since 1970.
pub type Ms = i64;

/// Each list is in the order of time. No name goes to a second job.
#[derive(Default, Debug)]
pub struct Story {
    /// By the id of the job.
    pub jobs: BTreeMap<i64, Vec<Version>>,
    /// The `notify` of top folders.
    pub folders: BTreeMap<String, Value>,
    /// The targets whose messages are all in `messages`.
    pub targets: Vec<String>,
    /// Those that were accepted, or got no answer.
    pub calls: Vec<Call>,
    pub commands: Vec<Command>,
    /// The jobs and due times that have had a lost run.
    pub losses: BTreeSet<(i64, Ms)>,
    pub repairs: Vec<Repair>,
    pub pastes: Vec<Paste>,
    pub timer_calls: Vec<TimerCall>,
    pub messages: Vec<Message>,
    pub digests: Vec<Digest>,
    /// When the last run of a job for a due time was seen to end. If that is given, its message must have arrived by then.
    pub ends: BTreeMap<(i64, Ms), Ms>,
    /// Taken after all work has ended and all messages have arrived: by several ways, or before and after a restart.
    pub looks: Vec<Look>,
    /// The due times whose records an operator has given up, as by a restore. For these, only a false success is a finding.
    pub gaps: Vec<RangeInclusive<Ms>>,
    /// Jobs fire again after this time, if all controllers have lost their disks.
    pub outage_end: Option<Ms>,
    /// Most clocks were wrong together, so times may have come twice.
    pub were_clocks_wrong: bool,
    /// The messages about all deadlines before this time have arrived.
    pub deadlines_until: Ms,
}

#[derive(Debug)]
pub struct Version {
    pub at: Ms,
    /// As in the API. null: the job was deleted.
    pub spec: Value,
}

#[derive(Clone, Debug)]
pub struct Call {
    pub at: Ms,
    pub ask: Ask,
    /// None for a call about a folder or a worker.
    pub job: Option<i64>,
    /// The due times that it is about.
    pub times: RangeInclusive<Ms>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ask {
    /// A manual run without the other steps of its flow.
    RunAlone,
    /// A repeat, a resume with `from`, or a backfill with `only: all`.
    Redo,
    /// A repeat with `only`.
    RedoOnly,
    /// A repeat with `rest`. Of the work that is done, only final steps may run again.
    Rest,
    /// Any other resume or backfill, or a repeat of timers. It takes only work that is not done.
    Resume,
    /// `repair`. Of the work that is done, only handlers may run again.
    Repair,
    /// Its option `from`, with that step as the job. If the work is not done, this step and all after it may run again.
    From,
    /// Its option `again`, or `force` against a doubt. They may also run if the work is done.
    Again,
    MarkDone,
    /// A cancellation or a skip.
    Cancel,
    PauseFolder,
    EditCalendar,
    /// A worker is drained, stopped or forgotten.
    Drain,
    /// An edit or a deletion with `force`.
    Force,
    /// The timers that are not done are given up.
    Dismiss,
}

/// One occurrence in a request for `repair`.
#[derive(Clone, Debug)]
pub struct Repair {
    /// The same for all occurrences of one request.
    pub request: u64,
    /// The first job of its flow.
    pub job: i64,
    pub due: Ms,
    /// When its plan was made.
    pub sent: Ms,
    pub answered: Ms,
    pub answer: RepairAnswer,
    /// The steps that the plan keeps.
    pub keep: Vec<i64>,
    pub flow: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RepairAnswer {
    None,
    Started,
    Done,
}

/// A command that a message, a page or a doubt has advised for this work, and that somebody has pasted.
#[derive(Debug)]
pub struct Paste {
    pub at: Ms,
    pub job: i64,
    pub due: Ms,
    pub command: String,
    /// The client asks twice: for a plan, and then for the work of that plan. These are its due times, in the second request.
    pub planned: Vec<Ms>,
    pub answered: Ms,
    /// The answer, if it says that the command itself is wrong.
    pub error: Option<String>,
}

/// A call about one timer or delivery. After one without an answer, its key gets only repetitions of it.
#[derive(Clone, Debug)]
pub struct TimerCall {
    pub job: i64,
    pub key: String,
    pub edit: Edit,
    /// Somebody else has set the timer.
    pub is_by_stranger: bool,
    pub sent: Ms,
    pub answered: Ms,
    pub answer: Answer,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Edit {
    Set(Ms),
    Delete,
    /// With the due time from the answer.
    Deliver(Option<Ms>),
}

impl Edit {
    pub fn due(self) -> Option<Ms> {
        match self {
            Edit::Set(due) => Some(due),
            Edit::Delete => None,
            Edit::Deliver(due) => due,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    None,
    Created,
    /// Replaced or deleted.
    Changed,
    Repeated,
    TooLate,
    Refused,
}

/// A command that has started, with its `CHRONO_FLOW_` variables.
#[derive(Clone, Default, Debug)]
pub struct Command {
    pub job: i64,
    pub due: Ms,
    pub moved_from: Option<Ms>,
    pub date: Option<String>,
    pub flow: Option<String>,
    /// Its number, and the number of parts.
    pub shard: Option<(u32, u32)>,
    pub started: Ms,
    pub ended: Ms,
    pub end: End,
    /// It has succeeded with one of its `idle_exit_codes`.
    pub is_idle: bool,
    pub worker: Option<String>,
    pub result: Option<String>,
    /// Its run was given up or stopped before its end was known, so its work may be tried again.
    pub was_given_up: bool,
    /// The worker has refused its parameters.
    pub is_refused: bool,
    /// The worker has refused its parameters or its container, so nothing ran.
    pub has_no_process: bool,
    pub key: Option<String>,
    /// Its trigger is `timer` or `hook`.
    pub is_first_of_timer: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum End {
    Succeeded,
    Failed,
    #[default]
    Killed,
}

/// One of the `runs` of a message.
#[derive(Debug)]
pub struct Message {
    pub at: Ms,
    pub target: String,
    /// As in `notify.on`, or `ping`.
    pub event: String,
    pub job: i64,
    pub due: Ms,
    /// The deadline of `finish_by` that it tells as missed. None in a reminder.
    pub deadline: Option<Ms>,
    pub is_of_backfill: bool,
    /// It says that it opens no alarm, because it is about other work than a due time, or about a fire that gave way to such work.
    pub is_notice: bool,
}

/// A message about the timers and deliveries of a job.
#[derive(Debug)]
pub struct Digest {
    pub at: Ms,
    pub target: String,
    pub job: i64,
    /// That of its example.
    pub due: Ms,
    pub news: News,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum News {
    Undone,
    AllDone,
    Dismissed,
}

#[derive(Default, Debug)]
pub struct Look {
    pub occurrences: Vec<Shown>,
    /// The metric `chrono_flow_job_failures`, by job: without timers, and their share.
    pub failures: BTreeMap<i64, u64>,
    pub undone_timers: BTreeMap<i64, u64>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Shown {
    pub job: i64,
    pub due: Ms,
    pub moved_from: Option<Ms>,
    pub result: String,
    pub cause: String,
    pub key: Option<String>,
    pub parameters: BTreeMap<String, String>,
    pub is_manual: bool,
    pub is_repaired: bool,
    /// It stands for some of the times up to `due`.
    pub is_range: bool,
}

impl Shown {
    /// Reads an item of `GET /occurrences`.
    pub fn of(json: &Value) -> Shown {
        Shown {
            job: json["job_id"].as_i64().expect("a job"),
            due: ms(json["due_at"].as_str().expect("a due time")),
            moved_from: json["moved_from"].as_str().map(ms),
            result: json["result"].as_str().expect("a result").into(),
            cause: json["cause"].as_str().unwrap_or_default().into(),
            key: json["key"].as_str().map(String::from),
            parameters: serde_json::from_value(json["parameters"].clone()).expect("parameters"),
            is_manual: json["is_manual"] == true,
            is_repaired: json["is_repaired"] == true,
            is_range: json["first_due_at"].is_string(),
        }
    }
}

/// Reads a time in RFC 3339.
pub fn ms(text: &str) -> Ms {
    text.parse::<jiff::Timestamp>().expect("a time").as_millisecond()
}

impl Command {
    /// Whether both are parts of a fan-out, and not tries of the same work.
    pub fn is_beside(&self, other: &Command) -> bool {
        self.shard.zip(other.shard).is_some_and(|(one, other)| one != other)
    }
}
