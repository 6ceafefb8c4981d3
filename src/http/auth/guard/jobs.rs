//! Restricts jobs and folders to those that the caller may see, and checks the changes of folders.

use std::sync::Arc;

use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_interface::{Coming, EngineError, JobList, Plan, Requester, SortedJobs, Sorting};
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::settings::{FOLDER, POLICY};
use chrono_flow_model::{
    Folder, FolderInfo, Grant, Job, JobId, JobRecord, JobSpec, PausedBy, Permit, Policy, Reach, Rule, SpecText, UnixMs,
};
use chrono_flow_store::JobFilter;

use super::checks::{EngineGuard, Outcome};

impl EngineGuard {
    pub fn is_repeated(&self, requester: &Requester) -> bool {
        self.engine.read(|engine| engine.is_repeated(requester))
    }

    pub fn job(&self, id: JobId) -> Option<Job> {
        self.engine.read(|engine| engine.job(id)).and_then(|job| self.show(job))
    }

    pub fn job_named(&self, name: &str) -> Option<Job> {
        self.engine.read(|engine| engine.job_named(name)).and_then(|job| self.show(job))
    }

    pub fn job_existed(&self, id: JobId) -> bool {
        self.engine.read(|engine| engine.job_existed(id)) && self.sees(id)
    }

    pub async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Outcome<JobList> {
        let list = self.engine.get()?.jobs(&JobFilter { within: self.within(), ..filter.clone() }, after, limit).await?;
        Ok(JobList { jobs: list.jobs.into_iter().filter_map(|job| self.show(job)).collect(), ..list })
    }

    pub async fn sorted_jobs(&self, mut sorting: Sorting) -> Outcome<SortedJobs> {
        sorting.filter.within = self.within();
        let page = self.engine.get()?.sorted_jobs(sorting).await?;
        let (jobs, places) = page.jobs.into_iter().zip(page.places).filter_map(|(job, place)| Some((self.show(job)?, place))).unzip();
        Ok(SortedJobs { jobs, places, ..page })
    }

    pub fn job_names(&self, ids: &[JobId]) -> Vec<Box<str>> {
        let mut names = self.engine.read(|engine| engine.job_names(ids));
        names.retain(|name| self.caller.rights.over_job(name).has(Permit::See));
        names
    }

    /// Leaves out the names of the targets if the caller may not read the settings that name them.
    pub fn notification_rule(&self, id: JobId) -> Option<Rule> {
        let rule = self.engine.read(|engine| engine.notification_rule(id)).filter(|_| self.sees(id))?;
        let is_seen = match rule.folder.as_deref() {
            None => true,
            Some("") => self.caller.rights.over_any().has(Permit::Edit),
            Some(folder) => self.caller.rights.over_folder(folder).has(Permit::See),
        };
        Some(if is_seen { rule } else { Rule { to: Vec::new(), ..rule } })
    }

    pub fn pending(&self, job: JobId) -> u32 {
        self.engine.read(|engine| engine.pending(job))
    }

    pub fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        self.show_records(job, self.engine.read(|engine| engine.unrecorded_changes(job)))
    }

    pub async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Outcome<Vec<Coming>> {
        let is_seen = |folder: &String| self.caller.rights.over_folder(folder).has(Permit::See);
        let folders = match (self.within(), folder) {
            (None, folder) => vec![folder],
            (_, Some(folder)) if is_seen(&folder) => vec![Some(folder)],
            (Some(_), folder) => {
                let is_asked_for = |grant: &&Grant| matches!(grant.reach(), Reach::Folder(own) | Reach::Job(_, own) if folder.iter().all(|it| lies_in(own, it)));
                self.caller.rights.grants().iter().filter(is_asked_for).map(|grant| grant.folder.as_deref().map(str::to_owned)).collect()
            }
        };
        let mut coming = Vec::new();
        for folder in folders {
            coming.extend(self.engine.get()?.coming(folder, now, count).await?);
        }
        coming.sort_unstable();
        coming.dedup();
        coming.truncate(count);
        Ok(coming)
    }

    /// The plan of all jobs, so the caller must see all of them.
    pub async fn plan(&self, now: UnixMs) -> Outcome<Arc<Plan>> {
        self.need(self.caller.rights.over_all(), Permit::Inspect, "everything")?;
        self.plans.current(&self.engine, now).await
    }

    /// Like `plan`, but does not wait if there is no plan yet.
    pub fn known_plan(&self, now: UnixMs) -> Option<Arc<Plan>> {
        self.inspects_all().then(|| self.plans.known(&self.engine, now))?
    }

    pub async fn folders(&self) -> Outcome<Vec<FolderInfo>> {
        let mut folders = self.engine.get()?.folders().await?;
        folders.retain(|folder| self.caller.rights.over_folder(&folder.path).has(Permit::See));
        Ok(folders)
    }

    pub async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Outcome<()> {
        if !self.caller.may_do_all() {
            let known = self.engine.get()?.folders().await?.into_iter().find(|known| known.path == path);
            let old = known.map(|known| known.notify).unwrap_or_default();
            let needed = if old == folder.notify { FOLDER.writer.right.permit() } else { Permit::Edit };
            self.need(self.caller.rights.over_folder(&path), needed, &format!("the folder `{path}`"))?;
            self.for_notifications().need_targets(Namer::Folder(path.as_str().into()), &folder.notify, Some(&old)).await?;
        }
        self.engine.get()?.set_folder(path, folder, requester).await
    }

    /// Callers also see the policies above their folders, because these limit them. No policy names a job.
    pub fn policies(&self, job: Option<&str>) -> Vec<PolicyInfo> {
        let mut policies = self.engine.read(|engine| engine.policies(job));
        policies.retain(|it| self.caller.rights.over_part_of(&it.folder).has(Permit::Inspect));
        policies
    }

    pub fn may_set_policy(&self, path: &str) -> Outcome<()> {
        self.to_change(POLICY, path).map(drop).map_err(|error| match error {
            EngineError::Forbidden(why) => EngineError::Forbidden(format!("`policy`: {why}. To keep the policy, leave the field out")),
            other => other,
        })
    }

    pub async fn set_policy(&self, path: String, policy: Policy, requester: Requester) -> Outcome<()> {
        self.to_change(POLICY, &path)?.set_policy(path, policy, requester).await
    }

    pub fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.engine.read(|engine| engine.paused_by(name))
    }

    /// The job without the parts that the caller may not see.
    pub(super) fn show(&self, job: Job) -> Option<Job> {
        let own = self.caller.rights.over_job(&job.spec.name);
        own.has(Permit::See).then(|| if own.has(Permit::Edit) { job } else { Job { spec: job.spec.without_secrets(), ..job } })
    }

    /// A version from the time before a move needs the role on its own folder, too.
    pub(super) fn show_records(&self, job: JobId, records: Vec<JobRecord>) -> Vec<JobRecord> {
        if self.caller.may_do_all() {
            return records;
        }
        let own = self.over_job(job);
        if !own.has(Permit::See) {
            return Vec::new();
        }
        let name = self.engine.read(|engine| engine.job_names(&[job])).pop();
        let show = |record: JobRecord| {
            // A text that can't be read is not shown.
            let blank = || SpecText::from_text("");
            let text = |spec: JobSpec| Some(SpecText::of(&spec).unwrap_or_else(|_| blank()));
            let spec = match record.spec.as_ref().map(SpecText::read) {
                None => return record,
                Some(Err(_)) => return JobRecord { spec: Some(blank()), ..record },
                Some(Ok(spec)) => spec,
            };
            let has_moved = name.as_ref().is_none_or(|name| split(name).0 != split(&spec.name).0);
            let then = if has_moved { self.caller.rights.over_name(&spec.name) } else { own };
            if then.has(Permit::Edit) && own.has(Permit::Edit) {
                record
            } else if then.has(Permit::See) {
                JobRecord { spec: text(spec.without_secrets()), ..record }
            } else {
                JobRecord { spec: text(spec.without_content()), author: HIDDEN.into(), ..record }
            }
        };
        records.into_iter().map(show).collect()
    }
}
