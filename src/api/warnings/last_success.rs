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
    script_texts(spec).find(|text| text.contains(LAST_SUCCESS_VARIABLE))?;
    let (overlap, whose) = match spec.after.first() {
        None => (spec.overlap, "this job"),
        Some(edge) => (root(&edge.job, around).filter(|root| root.spec.after.is_empty())?.spec.overlap, "its root"),
    };
    let text = format!("`{LAST_SUCCESS_VARIABLE}` is never set, because {whose} has `overlap: allow`.");
    (overlap == Overlap::Allow).then(|| Code::LastSuccessUnset.warn(text, format!("Set `overlap` of {whose} to `skip`.")))
}
