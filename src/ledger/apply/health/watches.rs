//! Keeps a watch for each job with `notify.finish_by`, as jobs and rules change (PROTOCOL K6). Other jobs are not even parsed.

use std::collections::BTreeMap;

use crate::occurrences::deadline::Watch;
use crate::packed::PackedJob;
use crate::read::deadlines::FIELD;
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::schedule::LocalClock;
use chrono_flow_model::{JobId, TimeOfDay, UnixMs, level};

/// Follows a new revision of a job. Its later steps may have got another zone.
pub(crate) fn watch_job(ledger: &mut Ledger, job: JobId, at: UnixMs) {
    let has_steps = !ledger.watches.is_empty() && ledger.graph().has_children(job);
    for job in has_steps.then(|| ledger.later_steps(job)).into_iter().flatten().chain([job]) {
        let inherited = ledger.jobs.get(&job).and_then(|job| ledger.occurrences().inherited_deadline(job.head().name));
        renew_watch(ledger, job, inherited, Some(at));
    }
}

/// Follows a new deadline of a folder. `""` stands for all jobs.
pub(crate) fn watch_folder(ledger: &mut Ledger, folder: &str) {
    let jobs = ledger.jobs.clone();
    let mut of_folders = BTreeMap::new();
    for head in jobs.values().map(PackedJob::head).filter(|head| folder.is_empty() || lies_in(head.name, folder)) {
        let inherited =
            *of_folders.entry(folders_of(head.name).next()).or_insert_with(|| ledger.occurrences().inherited_deadline(head.name));
        renew_watch(ledger, head.id, inherited, None);
    }
}

fn renew_watch(ledger: &mut Ledger, id: JobId, inherited: Option<TimeOfDay>, set_at: Option<UnixMs>) {
    let Some(job) = ledger.jobs.get(&id).filter(|_| ledger.level() >= level::DEADLINES) else { return };
    let own = job.mentions(FIELD).then(|| job.unpack().spec.notify.finish_by).flatten();
    let Some(time) = own.or(inherited) else {
        if ledger.watches.of(id).is_some() {
            ledger.watches.forget_job(id);
            // Its targets get their recovery with the next success.
            ledger.alarms.drop_deadline(id);
        }
        return;
    };
    let zone = Box::from(LocalClock::of(&ledger.jobs.get(&ledger.graph().root_of(id)).unwrap_or(job).unpack().spec).zone_name());
    let version = ledger.applied;
    let watch = match ledger.watches.of(id) {
        Some(old) if old.time == time && old.zone == zone => return,
        Some(old) => Watch { time, zone, version, set_at, day: None, ..old.clone() },
        None => {
            let has_no_past = ledger.has_begun && set_at.is_some() && job.head().revision == 1;
            let known_since = if has_no_past { UnixMs::MIN } else { UnixMs::MAX };
            Watch { time, zone, version, set_at, day: None, last: None, ends: Vec::new(), made_up: None, known_since, results: Vec::new() }
        }
    };
    ledger.watches.set(id, watch);
}
