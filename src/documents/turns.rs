//! The order of the steps of a plan, and the effect of a failed step on later ones.

use super::names::lies_in_any_form;
use super::plan::{Step, begins_pause};

/// Splits the steps into turns. Each turn begins when the previous one has ended. New jobs have their own turn, and must be created in its
/// order. The steps of other turns may run in parallel.
pub fn of(steps: &mut [Step]) -> impl Iterator<Item = &[Step]> {
    let key = |step: &Step| (step.turn(), !step.creates_job());
    steps.sort_by_key(key);
    steps.chunk_by(move |one, other| key(one) == key(other))
}

/// The folders that should be paused, but are not.
pub struct Unpaused(pub Vec<String>);

impl Unpaused {
    /// Refuses a job that would run although its folder should be paused.
    pub fn check(&self, step: &Step) -> Result<(), String> {
        match self.0.iter().find(|folder| step.kind.is_job() && lies_in_any_form(&step.name, folder)) {
            Some(folder) => Err(format!("not applied, because the folder `{folder}` could not be paused")),
            None => Ok(()),
        }
    }

    pub fn note_failure(&mut self, step: &Step) {
        self.0.extend(begins_pause(&step.fields, &step.there).then(|| step.name.clone()));
    }
}
