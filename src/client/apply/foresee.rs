//! Asks the server what it would say to the jobs of a plan. Its check passes the same guard as their changes.

use std::collections::HashMap;

use serde_json::json;

use crate::api::{Api, Ask};
use crate::failure::Failure;
use chrono_flow_api::views::jobs::batch::{BatchWarnings, NewJobs};
use chrono_flow_documents::kinds::AFTER;
use chrono_flow_documents::plan::{Action, Step};
use chrono_flow_model::input::tree::FilePosition;
use chrono_flow_model::{JobSpec, Warning, secrets};

use super::send::next_batch;

#[derive(Default)]
pub struct Foreseen {
    pub warnings: Vec<(FilePosition, Warning)>,
    /// By the name of a job: the right that its change lacks.
    refusals: HashMap<String, String>,
}

impl Foreseen {
    /// The server tells nothing if it is older, or if the caller may only read.
    pub fn ask(api: &Api, plan: &[Step]) -> Foreseen {
        let matters = |job: JobSpec| job.container.is_some() || !job.after.is_empty() || !secrets::named_by(&job).is_empty();
        let steps = Vec::from_iter(plan.iter().filter(|step| step.changes_parameters_or_times() || step.job().is_some_and(matters)));
        let deciding = plan.iter().filter(|step| affects_rights_of_others(step)).count();
        let mut rest = &steps[..];
        let mut foreseen = Foreseen::default();
        while !rest.is_empty() {
            let jobs = next_batch(rest);
            // A job that is too large for a batch is passed over.
            let (asked, later) = rest.split_at(jobs.len().max(1));
            let ask = Ask::send("POST", "/jobs/check", Some(json!(NewJobs { jobs }))).repeatable();
            let Ok(BatchWarnings { results, errors }) = api.call(&ask).and_then(|answer| answer.read()) else { break };
            for (step, warnings) in asked.iter().zip(results) {
                let named = |it: Warning| Warning { text: format!("job `{}`: {}", step.name, it.text), ..it };
                foreseen.warnings.extend(warnings.details.into_iter().filter_map(|it| Some((step.place.clone()?, named(it)))));
            }
            for (step, error) in asked.iter().zip(errors) {
                // The server judges each job by the present state. So its refusal holds only if no other step can change the reason.
                let is_alone = deciding == usize::from(affects_rights_of_others(step));
                if let Some(error) = error.filter(|error| error.status == 403 && is_alone) {
                    foreseen.refusals.insert(step.name.clone(), error.detail);
                }
            }
            rest = later;
        }
        foreseen
    }

    pub fn check(&self, step: &Step) -> Result<(), Failure> {
        match self.refusals.get(&step.name).filter(|_| step.kind.is_job()) {
            Some(why) => Err(Failure::Failed(why.clone())),
            None => Ok(()),
        }
    }
}

/// The rights for a job depend on the settings that it names, on hooks, and on the edges of its flow.
fn affects_rights_of_others(step: &Step) -> bool {
    !step.kind.is_job() || step.action == Action::Delete || step.changes.iter().any(|change| change.path.starts_with(AFTER))
}
