//! Jobs that name `CHRONO_FLOW_LAST_SUCCESS_AT`, and don't get it.

use chrono_flow_model::flows::member::LAST_SUCCESS_VARIABLE;
use chrono_flow_model::jobs::request::template;
use chrono_flow_model::{Code, JobSpec, Overlap, Warning};

use super::action::script_texts;
use super::ties::{Around, root};

pub fn warning(spec: &JobSpec, around: &dyn Around) -> Option<Warning> {
    if let Some(request) = spec.http.as_ref().filter(|request| request.expand) {
        let (field, _) = template::names(request).find(|(_, name)| *name == LAST_SUCCESS_VARIABLE)?;
        let text = format!("`{LAST_SUCCESS_VARIABLE}` is unset before the first success, and a request with an unset name fails.");
        return Some(Code::LastSuccessUnset.warn(text, "Use a command, which can give it a default.").at(field));
    }
    if !reads_last_success(spec) {
        return None;
    }
    let (overlap, whose) = match spec.after.first() {
        None => (spec.overlap, "this job"),
        Some(edge) => (root(&edge.job, around).filter(|root| root.spec.after.is_empty())?.spec.overlap, "its root"),
    };
    let text = format!("`{LAST_SUCCESS_VARIABLE}` is never set, because {whose} has `overlap: allow`.");
    (overlap == Overlap::Allow).then(|| Code::LastSuccessUnset.warn(text, format!("Set `overlap` of {whose} to `skip`.")))
}

/// Whether a command names the variable, and its job wants to hear of that.
pub fn reads_last_success(spec: &JobSpec) -> bool {
    let is_silenced = spec.ignore_warnings.iter().any(|code| **code == *Code::LastSuccessUnset.name());
    !is_silenced && script_texts(spec).any(|text| text.contains(LAST_SUCCESS_VARIABLE))
}

/// For a backfill or a repeat of these jobs.
pub fn repair_lacks_last_success(jobs: String) -> String {
    let text = format!("The command of {jobs} gets no `{LAST_SUCCESS_VARIABLE}` here, so it starts from its own default.");
    Code::LastSuccessUnset.warn(text, "Its next scheduled run covers a gap by itself.").to_string()
}
