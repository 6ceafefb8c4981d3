//! Finds what is paused in a backup. The original may have resumed it since, and the runs that a pause skips send no message.

use chrono_flow_model::settings::{DRAINED, FOLDER};
use chrono_flow_model::{Folder, UnixMs};
use chrono_flow_store::seal::Opened;
use chrono_flow_store::transfer::{Cell, JOBS};

const JOBS_NAMED_MAX: usize = 20;

#[derive(Default)]
pub struct Pauses {
    names: Vec<String>,
    jobs: usize,
}

impl Pauses {
    pub fn add_jobs(&mut self, rows: &[Vec<Cell>]) {
        let (name, is_enabled) = (JOBS.at("name"), JOBS.at("is_enabled"));
        for row in rows.iter().filter(|row| row[is_enabled].integer() == Some(0)) {
            self.jobs += 1;
            self.names.extend((self.jobs <= JOBS_NAMED_MAX).then(|| format!("job `{}`", String::from_utf8_lossy(row[name].bytes()))));
        }
    }

    pub fn add_settings(&mut self, opened: &Opened, backup_at: UnixMs) {
        for ((kind, name), text) in &opened.settings {
            let pause = || serde_json::from_str::<Folder>(text).ok()?.pause;
            if **kind == *FOLDER.name && pause().is_some_and(|pause| pause.until.is_none_or(|until| until > backup_at)) {
                self.names.push(if name.is_empty() { "all folders".to_owned() } else { format!("folder `{name}`") });
            } else if **kind == *DRAINED.name {
                self.names.push(format!("worker `{name}`"));
            }
        }
    }

    pub fn warning(&self) -> Option<String> {
        let more = (self.jobs > JOBS_NAMED_MAX).then(|| format!("and {} more jobs", self.jobs - JOBS_NAMED_MAX));
        let names = Vec::from_iter(self.names.iter().cloned().chain(more)).join(", ");
        (!names.is_empty()).then(|| format!("these stay paused or drained, even if you have resumed them since the backup: {names}"))
    }
}
