//! The lists in the forms of jobs and folders, as far as the caller may use them, and the errors that both forms can have.

use std::collections::BTreeSet;

use crate::context::Context;
use crate::message::problem::Problem;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::{Permit, Target, TargetKind};
use chrono_flow_store::JobFilter;
use chrono_flow_ui::pages::edit::{Mistake, Offers};

/// Other names of jobs and locks must be typed.
const NAMES_OFFERED: u32 = 200;

/// A job without a name gets all lists, because it can still move into any folder.
pub async fn offers(context: &Context, namer: &Namer) -> Offers {
    let name = match namer {
        Namer::Job(name) | Namer::Folder(name) => &**name,
        Namer::AllJobs | Namer::Cluster => "",
    };
    let (rights, notifications) = (&context.caller.rights, context.engine.for_notifications().notifications());
    let may_start = |target: &Target| target.job.as_deref().is_some_and(|job| rights.over_job(job).has(Permit::Operate));
    let is_usable = |target: &Target| (name.is_empty() || target.serves(namer)) && (target.kind != TargetKind::Job || may_start(target));
    let targets = notifications.targets.iter().filter(|(_, target, _)| is_usable(target));
    let folders = if folders_of(name).next().is_some() { context.engine.folders().await.unwrap_or_default() } else { Vec::new() };
    let above = folders_of(name).filter_map(|path| folders.iter().find(|folder| folder.path == path));
    let above = above.map(|folder| (folder.path.clone(), folder.notify.clone()));
    let mut workers = context.engine.for_workers().workers();
    workers.retain(|worker| name.is_empty() || worker.folders.is_empty() || worker.folders.iter().any(|folder| lies_in(name, folder)));
    Offers {
        targets: targets.map(|(name, target, _)| (name.clone(), target.kind.name())).collect(),
        inherited: above.chain([(String::new(), notifications.announcements.notify)]).collect(),
        is_partly_hidden: folders_of(name).any(|path| !rights.over_folder(path).has(Permit::See)),
        workers: workers.into_iter().map(|worker| (worker.id, worker.labels)).collect(),
        calendars: context.engine.for_calendars().calendars().iter().map(|calendar| calendar.name.clone()).collect(),
        time_zone: context.settings.time_zone.clone(),
        ..Offers::default()
    }
}

/// The jobs that the job with this name may follow or need, those of its own folder first, and the locks that it may take.
pub async fn links(context: &Context, name: &str) -> (Vec<String>, Vec<String>) {
    let is_usable = |other: &String| context.caller.rights.over_job(other).has(Permit::Edit);
    let mut jobs = Vec::new();
    for folder in folders_of(name).take(1).map(|folder| Some(folder.to_owned())).chain([None]) {
        let found = context.engine.jobs(&JobFilter { folder, ..JobFilter::default() }, None, NAMES_OFFERED).await.unwrap_or_default();
        let names = found.jobs.into_iter().map(|job| String::from(job.spec.name));
        let new: BTreeSet<String> = names.filter(|other| other != name && is_usable(other) && !jobs.contains(other)).collect();
        jobs.extend(new);
    }
    (jobs, context.engine.for_flows().locks().into_iter().map(|lock| lock.name).filter(is_usable).take(NAMES_OFFERED as usize).collect())
}

/// An error for each of the `ticked` targets that can't be added to the `old` ones.
pub fn refused_targets(context: &Context, namer: &Namer, ticked: &[&str], old: Option<&[Box<str>]>) -> Vec<Mistake> {
    let targets = context.engine.for_notifications().notifications().targets;
    let added = ticked.iter().filter(|name| !old.unwrap_or_default().iter().any(|old| **old == ***name));
    added.filter_map(|name| namer.choose(name, &targets).err()).map(|why| Mistake::at("notify.to", why)).collect()
}

pub fn mistake(problem: &Problem) -> Mistake {
    let place = problem.members.column.zip(problem.members.length);
    Mistake { place, misfit: problem.misfit.clone(), ..Mistake::at(problem.field_named().unwrap_or_default(), &problem.detail) }
}
