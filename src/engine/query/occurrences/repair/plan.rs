//! The answers of the planner: a plan, or the objection to it. The driver has the words for each objection.

use chrono_flow_ledger::Repair;
use chrono_flow_model::jobs::parameters::Refusal;
use chrono_flow_model::{Occurrence, RunId, WorkerId};

/// A repair that was checked, and has not begun. `Repaired` explains the lists from `stale` on.
#[derive(Clone, Debug)]
pub struct RepairPlan {
    /// The run that the request names.
    pub run: RunId,
    pub flow: RunId,
    pub root: Occurrence,
    /// None if the ledger has this request already.
    pub command: Option<Repair>,
    /// The steps that it runs or marks. The caller needs the role `operator` on each.
    pub selected: Vec<String>,
    pub stale: Vec<String>,
    pub paused: Vec<String>,
    pub reused: Vec<String>,
    pub defaulted: Vec<String>,
    pub old_defaults: Vec<String>,
    pub undone_by: Vec<String>,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Objection {
    /// The occurrence has not ended.
    Open,
    /// The run stands for this many skipped times.
    SeveralTimes(u64),
    JobDeleted,
    /// The request names a job that is not in the flow.
    NoSuchStep,
    /// The history lacks the runs of some steps.
    StepsUnknown,
    /// The record does not say whether this manual run had later steps.
    FlowUnknown,
    /// The record does not say which values this manual run was given.
    ValuesUnknown,
    /// A mark would start steps that a lost ledger, the original of a backup, or a later manual flow may have run.
    StepsMayHaveRun,
    /// An earlier step may have written this parameter, and the history lacks the value.
    ValueGone {
        step: String,
        parameter: String,
    },
    /// The step has added this parameter after it left the steps of another folder.
    ValueForeign {
        step: String,
        parameter: String,
    },
    /// This target may have started the run. The history does not keep the variables of its message.
    MessageGone(String),
    /// A later step needs a value that the mark does not give.
    ValueMissing {
        step: String,
        parameter: String,
    },
    /// The mark gives a value for this parameter, which no later step has.
    ValueUnused(String),
    /// A later step refuses a value of the mark.
    ValueRefused {
        step: String,
        refusal: Refusal,
    },
    /// A step refuses a value that it had, because its rules have changed.
    ValueOutdated {
        step: String,
        refusal: Refusal,
    },
    /// The step to mark is done. These other steps have work left.
    DoneAlready(Vec<String>),
    /// A repeat of the rest would run nothing.
    NoRest,
    /// The edges rule out each step that has work left, or that the request names.
    NothingWouldRun,
    /// This step would have to run, and is paused.
    Paused(String),
    /// This step would have to run, and a parent of it was deleted.
    ParentDeleted(String),
    /// The job that had the schedule has become a step.
    RootIsStep,
    /// The run to mark is one part of a fan-out.
    IsPart,
    /// The command to mark may still run on this silent worker.
    MayStillRun(WorkerId),
    /// A part of the step has failed on a worker that is drained.
    Drained {
        step: String,
        worker: WorkerId,
    },
}
