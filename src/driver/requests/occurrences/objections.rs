//! The words for a repair that can't begin.

use crate::occurrences::reader::Reader;
use crate::requests::flows::refusals::{Subject, refusal};
use chrono_flow_engine::query::occurrences::repair::Objection;
use chrono_flow_interface::FlowError;
use chrono_flow_ledger::Unfit;
use chrono_flow_model::ErrorCode;

/// `field` is the one that names a step.
pub(super) fn in_words(reader: &Reader, objection: Objection, field: &str) -> FlowError {
    const FROM_ROOT: &str = "Run the whole flow again, from its root";
    match objection {
        Objection::Open => refusal(&reader.ledger, Unfit::OccurrenceOpen, &Subject::default()),
        Objection::SeveralTimes(count) => FlowError::new(
            ErrorCode::SeveralTimes,
            format!("this run stands for {count} skipped times"),
            "A backfill runs them: chrono-flow job backfill JOB",
        ),
        Objection::JobDeleted => FlowError::new(
            ErrorCode::JobDeleted,
            "the job of this work, or its root, was deleted",
            "Without a step, `repair` runs today's flow. A root needs a new job, and a backfill of the time",
        ),
        Objection::NoSuchStep => FlowError::no_such_step().at(field),
        Objection::StepsUnknown => FlowError::new(
            ErrorCode::HistoryUnknown,
            "the history lacks the runs of some steps for this time",
            "They may have run. Only if their work is missing, repair or backfill the whole flow",
        ),
        Objection::StepsMayHaveRun => FlowError::new(
            ErrorCode::HistoryUnknown,
            "a mark would start the later steps, and they may have run already",
            "Check their work. If it is done too, mark all steps, with `--all-steps`. Otherwise use `repair`",
        ),
        Objection::FlowUnknown => FlowError::new(
            ErrorCode::HistoryUnknown,
            "the history does not say whether this manual run had later steps",
            "To repeat it with them, name its job in `from`. To run the job alone: chrono-flow job run JOB",
        ),
        Objection::ValuesUnknown => FlowError::new(
            ErrorCode::ValuesGone,
            "the history does not say which parameters this manual run was given",
            "Start a new run with the right values: chrono-flow job run JOB -p NAME=VALUE",
        ),
        Objection::ValueGone { step, parameter } => FlowError::new(
            ErrorCode::ValuesGone,
            format!("earlier steps may have written a value for `{parameter}`, which is no longer kept, and this step has that parameter"),
            FROM_ROOT,
        )
        .about(vec![step]),
        Objection::ValueForeign { step, parameter } => FlowError::new(
            ErrorCode::ValueRefused,
            format!("steps of another folder could write `{parameter}`, which this step did not get before it left them"),
            FROM_ROOT,
        )
        .about(vec![step]),
        Objection::MessageGone(target) => FlowError::new(
            ErrorCode::ValuesGone,
            format!("the target `{target}` starts this job, and the variables of its message are not kept"),
            "To run it without a message: chrono-flow job run JOB",
        ),
        Objection::ValueMissing { step, parameter } => {
            let advice = "Give the value that the command would have written. If a step in between writes it, give an empty one";
            FlowError::new(ErrorCode::ValueMissing, format!("a later step needs a value for `{parameter}`"), advice)
                .at("values")
                .about(vec![step])
        }
        Objection::ValueRefused { step, refusal } => {
            FlowError::new(ErrorCode::InvalidValue, format!("{refusal}. That is the rule of a later step"), "Nothing was marked")
                .at(format!("values.{}", refusal.name))
                .about(vec![step])
        }
        Objection::ValueOutdated { step, refusal } => FlowError::new(
            ErrorCode::ValueRefused,
            format!("{refusal}. That is today's rule of the job"),
            "Change the rule, or start a new run with other values: chrono-flow job run JOB -p NAME=VALUE",
        )
        .about(vec![step]),
        Objection::ValueUnused(name) => FlowError::new(
            ErrorCode::InvalidValue,
            format!("no later step that is still to run has the parameter `{name}`"),
            "Check the name, or leave it out",
        )
        .at("values"),
        Objection::DoneAlready(left) if left.is_empty() => {
            FlowError::new(ErrorCode::DoneAlready, "this work is done, or was not needed", "There is nothing to mark")
        }
        Objection::DoneAlready(left) => FlowError::new(
            ErrorCode::DoneAlready,
            "this step has no work left, but others have",
            "Mark the run of such a step: chrono-flow flow show RUN",
        )
        .about(left),
        Objection::NoRest => {
            FlowError::new(ErrorCode::DoneAlready, "this work is done, or was not needed", "Only `repair --again` runs it once more")
        }
        Objection::NothingWouldRun => FlowError::new(
            ErrorCode::ParentNotDone,
            "no step would run, because the edges of those that are left don't hold",
            "Begin with an earlier step, or mark the work as done",
        ),
        Objection::Paused(step) => {
            FlowError::new(ErrorCode::StepPaused, "a step that would have to run is paused", "End the pause first").about(vec![step])
        }
        Objection::ParentDeleted(step) => {
            FlowError::new(ErrorCode::JobDeleted, "a step that would have to run has a deleted parent", "Give it a parent that exists")
                .about(vec![step])
        }
        Objection::RootIsStep => FlowError::new(
            ErrorCode::IsStep,
            "the job that was due at this time has become a step of another one",
            "To run today's flow for this time, backfill its root: chrono-flow job backfill JOB",
        ),
        Objection::IsPart => FlowError::new(
            ErrorCode::IsPart,
            "this run is one part of a fan-out",
            "Mark the run of the whole fan-out: chrono-flow flow show RUN",
        ),
        Objection::Drained { step, worker } => FlowError::new(
            ErrorCode::WorkerDrained,
            format!("a part has failed on {worker}, which is drained, so a new try would leave it out"),
            "Undo the drain, or mark the step as done",
        )
        .about(vec![step]),
        Objection::MayStillRun(worker) => {
            let cause = format!("the command may still be running on {worker}, which does not respond");
            FlowError::new(ErrorCode::MayStillRun, cause, "Wait for that worker. If it is gone for good: chrono-flow worker forget NAME")
        }
    }
}
