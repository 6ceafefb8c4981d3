//! Keeps a watch for each job with `notify.finish_by`, as jobs and rules change (PROTOCOL K6). Other jobs are not even parsed.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::occurrences::deadline::Watch;
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::schedule::LocalClock;
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER};
use chrono_flow_model::{JobId, TimeOfDay, UnixMs};

use super::alarms::Alarms;

const FIELD: &str = "finish_by";

#[doc(hidden)]
impl Ledger {
    pub fn watches(&self) -> impl Iterator<Item = (JobId, &Watch)> {
        self.work.watches.iter().map(|(job, watch)| (*job, &**watch))
    }

    pub fn watch(&self, job: JobId) -> Option<&Watch> {
        self.work.watches.get(&job).map(|watch| &**watch)
    }

    /// The deadline in the rule of a folder, or in that of all jobs.
    pub(crate) fn deadline_in(&self, kind: &str, key: &str) -> Option<TimeOfDay> {
        let text = self.setting(kind, key).filter(|text| [FOLDER.name, ANNOUNCEMENTS.name].contains(&kind) && text.contains(FIELD))?;
        serde_json::from_str::<serde_json::Value>(text).ok()?["notify"][FIELD].as_str()?.parse().ok()
    }

    fn inherited_deadline(&self, name: &str) -> Option<TimeOfDay> {
        folders_of(name).find_map(|folder| self.deadline_in(FOLDER.name, folder)).or_else(|| self.deadline_in(ANNOUNCEMENTS.name, ""))
    }

    /// Follows a new revision of a job. Its later steps may have got another zone.
    pub(crate) fn watch_job(&mut self, job: JobId, at: UnixMs) {
        let has_steps = !self.work.watches.is_empty() && self.children_of(job).next().is_some();
        for job in has_steps.then(|| self.later_steps(job)).into_iter().flatten().chain([job]) {
            let inherited = self.jobs.get(&job).and_then(|job| self.inherited_deadline(job.head().name));
            self.renew_watch(job, inherited, Some(at));
        }
    }

    /// Follows a new deadline of a folder. `""` stands for all jobs.
    pub(crate) fn watch_folder(&mut self, folder: &str) {
        let jobs = self.jobs.clone();
        let mut of_folders = BTreeMap::new();
        for head in jobs.values().map(PackedJob::head).filter(|head| folder.is_empty() || lies_in(head.name, folder)) {
            let inherited = *of_folders.entry(folders_of(head.name).next()).or_insert_with(|| self.inherited_deadline(head.name));
            self.renew_watch(head.id, inherited, None);
        }
    }

    fn renew_watch(&mut self, id: JobId, inherited: Option<TimeOfDay>, set_at: Option<UnixMs>) {
        let Some(job) = self.jobs.get(&id).filter(|_| self.level() >= OCCURRENCES) else { return };
        let own = job.mentions(FIELD).then(|| job.unpack().spec.notify.finish_by).flatten();
        let Some(time) = own.or(inherited) else {
            if self.work.watches.contains_key(&id) {
                self.work.watches.remove(&id);
                // Its targets get their recovery with the next success.
                Alarms(self).drop_deadline(id);
            }
            return;
        };
        let zone = Box::from(LocalClock::of(&self.jobs.get(&self.root_of(id)).unwrap_or(job).unpack().spec).zone_name());
        let version = self.applied;
        let watch = match self.watch(id) {
            Some(old) if old.time == time && old.zone == zone => return,
            Some(old) => Watch { time, zone, version, set_at, day: None, ..old.clone() },
            None => {
                let has_no_past = self.has_begun && set_at.is_some() && job.head().revision == 1;
                let known_since = if has_no_past { UnixMs::MIN } else { UnixMs::MAX };
                Watch {
                    time,
                    zone,
                    version,
                    set_at,
                    day: None,
                    last: None,
                    ends: Vec::new(),
                    made_up: None,
                    known_since,
                    results: Vec::new(),
                }
            }
        };
        self.work.watches.insert(id, Arc::new(watch));
    }
}
