//! The entries of “Needs attention”. Each takes queries of its own, and stays the same until its job has another run.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use chrono_flow_model::{JobId, Run, RunId, RunState};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_ui::pages::overview::attention::Concern;

/// An older run that ends late changes the count of an entry, but not its key.
const AGE_MAX: Duration = Duration::from_secs(600);
const JOBS_MAX: usize = 256;

/// The last launched run of a job, and its newest run that went wrong.
pub type Key = [Option<(RunId, RunState)>; 2];
/// None if the job needs no attention.
pub type Found = Option<(Run, Concern)>;

/// All callers share the entries, because whoever may see a job may see all of its runs.
#[derive(Default)]
pub struct Concerns(Mutex<HashMap<JobId, (Key, Instant, Found)>>);

impl Concerns {
    pub fn get(&self, job: JobId, key: &Key) -> Option<Found> {
        self.0.locked().get(&job).filter(|(known, since, _)| known == key && since.elapsed() < AGE_MAX).map(|(.., found)| found.clone())
    }

    pub fn put(&self, job: JobId, key: Key, found: Found) {
        let mut entries = self.0.locked();
        if entries.len() >= JOBS_MAX {
            entries.clear();
        }
        entries.insert(job, (key, Instant::now(), found));
    }
}
