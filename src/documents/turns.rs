//! The order of the steps of a plan, and the effect of a failed step on later ones.

use std::collections::HashSet;

use super::names::lies_in_any_form;
use super::plan::{Step, safeguard};

/// Splits the steps into turns. Each turn begins when the previous one has ended. New jobs have their own turn, and must be created in its
/// order. The steps of other turns may run in parallel.
pub fn of(steps: &mut [Step]) -> impl Iterator<Item = &[Step]> {
    let key = |step: &Step| (step.turn(), step.rank, !step.creates_job());
    steps.sort_by_key(key);
    steps.chunk_by(move |one, other| key(one) == key(other))
}

/// The failures so far that keep later steps from being taken.
pub struct Obstacles {
    /// The folders that lack their pause or their policy.
    unguarded: Vec<(String, &'static str)>,
    /// The jobs whose first of two steps has failed. The second expects the next revision, which may be somebody else's.
    halfway: HashSet<String>,
}

impl Obstacles {
    pub fn new(unguarded: Vec<(String, &'static str)>) -> Obstacles {
        Obstacles { unguarded, halfway: HashSet::new() }
    }

    pub fn check(&self, step: &Step) -> Result<(), String> {
        match self.unguarded.iter().find(|(folder, _)| lies_in_any_form(&step.name, folder)) {
            _ if !step.kind.is_job() => Ok(()),
            Some((folder, lack)) => Err(format!("not applied, because the folder `{folder}` could not {lack}")),
            None if self.halfway.contains(&step.name) => Err("not applied, because its first change has failed".to_owned()),
            None => Ok(()),
        }
    }

    pub fn note_failure(&mut self, step: &Step) {
        self.unguarded.extend(safeguard(&step.fields, &step.there).map(|lack| (step.name.clone(), lack)));
        self.halfway.extend(step.note.map(|_| step.name.clone()));
    }
}
