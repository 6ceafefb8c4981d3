//! Changes typed names to their stored spelling, among the jobs and folders that the caller may see. Rights are checked afterwards, on the
//! result, and byte by byte. So a role on a folder never counts for its twin.

use chrono_flow_interface::{EngineError, JobChange, Spellings};
use chrono_flow_model::Permit;
use chrono_flow_model::limits::NAME_CHARS_MAX;

use super::checks::{EngineGuard, Outcome};

impl EngineGuard {
    /// The name of the job that the caller means. If there is none, the name that a new job gets.
    pub async fn job_meant(&self, typed: &str) -> String {
        let (name, rights) = (self.spellings(typed).await.of_job(typed), &self.caller.rights);
        // A folder of the caller may still be empty. It is then not replaced by a twin in which the caller may do less.
        if rights.over_job(&name).include(rights.over_job(typed)) { name } else { typed.to_owned() }
    }

    /// The path of the folder that the caller means.
    pub async fn folder_meant(&self, typed: &str) -> String {
        let (path, rights) = (self.spellings(typed).await.of_folder(typed), &self.caller.rights);
        if rights.over_folder(&path).include(rights.over_folder(typed)) { path } else { typed.to_owned() }
    }

    /// A change whose name makes no twin of a job or a folder.
    pub(super) async fn respelled(&self, mut change: JobChange) -> Outcome<JobChange> {
        if let JobChange::Create(spec) | JobChange::PutByName { spec, .. } | JobChange::Replace { spec, .. } = &mut change {
            let name = self.job_meant(&spec.name).await;
            if name != *spec.name && name.chars().count() > NAME_CHARS_MAX {
                let why = format!("with the stored spelling of its folder, the name has more than {NAME_CHARS_MAX} characters. Shorten it");
                return Err(EngineError::Conflict(why));
            }
            spec.name = name.into();
            if let Some(calendar) = spec.calendar.as_mut().filter(|typed| !typed.is_ascii()) {
                self.for_cluster().catch_up().await;
                *calendar = self.for_calendars().calendar_meant(calendar).into();
            }
        }
        Ok(change)
    }

    async fn spellings(&self, typed: &str) -> Spellings {
        if typed.is_ascii() {
            return Spellings::default();
        }
        // Another controller may have just stored the other form.
        self.for_cluster().catch_up().await;
        let mut found = self.engine.read_async(|engine| engine.spellings(typed.to_owned())).await;
        found.jobs.retain(|name| self.caller.rights.over_job(name).has(Permit::See));
        found.folders.retain(|path| self.caller.rights.overlap(path));
        found
    }
}
