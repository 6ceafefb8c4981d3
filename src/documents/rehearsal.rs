//! Refuses the steps that the server would refuse, before they are sent. The server still checks each step.

use serde::Deserialize;
use serde_json::Value;

use chrono_flow_api::views::jobs::folders::{PolicyInfo, Refusal};
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::input::tree::{self, BODY_VALUES_MAX};
use chrono_flow_model::jobs::folder::{common_folder, folders_of, is_path};
use chrono_flow_model::jobs::namer::{self, Namer};
use chrono_flow_model::level;
use chrono_flow_model::{DeliveryState, Grant, Notify, Permit, Permits, Rights, SpecText, Target, TargetKind, limits};

use super::kinds::{AFTER, CALENDAR, HOOK, LOCK, LOCKS, NEEDS};
use super::names::{There, names};
use super::plan::{Action, Step};
use super::settings::RULES_MAX;

pub type Targets = Vec<(String, Target, DeliveryState)>;

/// The server as it would be after the steps so far. A field that is None is unknown, and is not checked.
pub struct Rehearsal {
    caller: Box<str>,
    pub rights: Option<Rights>,
    /// The targets that the caller sees.
    pub targets: Option<Targets>,
    pub policies: Vec<PolicyInfo>,
    rules: usize,
    pub level: Option<u32>,
}

impl Rehearsal {
    pub fn new(caller: &str, there: &There) -> Rehearsal {
        let rules = there.keys().filter(|(key, _)| *key == "access").count();
        Rehearsal { caller: caller.into(), rights: None, targets: None, policies: Vec::new(), rules, level: None }
    }

    /// Whether the checks of these steps need `targets`.
    pub fn needs_targets(steps: &[Step]) -> bool {
        steps.iter().any(|step| step.kind.key == "target" || !added_targets(step).is_empty())
    }

    /// Refuses a step, or notes its effect on later steps.
    pub fn take(&mut self, step: &Step) -> Result<(), String> {
        self.check_rights(step)?;
        if step.action == Action::Delete {
            return Ok(());
        }
        check_size(step).and_then(|()| self.check_targets(step)).and_then(|()| self.check_level(step))?;
        self.count_under_policies(step).map_err(|Refusal { cause, advice }| format!("{cause}. {advice}"))?;
        self.store(step)
    }

    fn count_under_policies(&mut self, step: &Step) -> Result<(), Refusal> {
        if let Some(policy) = step.policy() {
            self.policies.retain(|it| it.folder != step.name);
            let jobs = step.there["jobs"].as_u64().unwrap_or(0);
            self.policies.push(PolicyInfo { folder: step.name.clone(), policy, jobs, ..PolicyInfo::default() });
        }
        let covering = Vec::from_iter(self.policies.iter_mut().filter(|it| step.kind.is_job() && it.covers(&step.name)));
        for it in &covering {
            if let Some(max) = it.policy.jobs_max.filter(|max| step.creates_job() && it.jobs >= u64::from(*max)) {
                return Err(Refusal::folder_full(&it.folder, max));
            }
            if let Some(max) = it.policy.priority_max.filter(|max| raised_priority(step) > Some(i64::from(*max))) {
                return Err(Refusal::priority_too_high(&it.folder, max));
            }
        }
        covering.into_iter().for_each(|it| it.jobs += u64::from(step.creates_job()));
        Ok(())
    }

    fn check_rights(&self, step: &Step) -> Result<(), String> {
        let name = step.name.as_str();
        match step.kind.key {
            "name" | LOCK | CALENDAR | HOOK => {
                let folder = folders_of(name)
                    .next()
                    .map_or(format!("{} outside of all folders", step.kind.plural()), |path| format!("the folder `{path}`"));
                self.need(|rights| if step.kind.is_job() { rights.over_job(name) } else { rights.over_name(name) }, Permit::Edit, &folder)?;
                if let Some(job) = step.fields.get("job").and_then(Value::as_str) {
                    self.need(|rights| rights.over_job(job), Permit::Start, &format!("the job `{job}`"))?;
                }
                self.check_ties(step)
            }
            "folder" if step.policy().is_some() => self.need(Rights::over_all, Permit::Administer, "everything to change `policy`"),
            "folder" => {
                let has_new_rule = notify(step.fields.get("notify")) != notify(step.there.get("notify"));
                let needed = if has_new_rule { Permit::Edit } else { Permit::Operate };
                self.need(|rights| rights.over_folder(name), needed, &format!("the folder `{name}`"))
            }
            "target" if self.is_owner() => {
                let folders = Target::deserialize(&step.fields).unwrap_or_default().folders;
                let new = common_folder(&Vec::from_iter(folders.iter().map(Box::as_ref)));
                let old = if step.there.is_null() { new } else { step.there["owner"].as_str() };
                let (Some(old), Some(new)) = (old, new) else {
                    return Err("an owner can only change its own targets, and they need `folders` within one of its folders".into());
                };
                [old, new]
                    .iter()
                    .try_for_each(|path| self.need(|rights| rights.over_folder(path), Permit::Manage, &format!("the folder `{path}`")))
            }
            _ => self.need(Rights::over_all, Permit::Administer, "everything"),
        }
    }

    fn is_owner(&self) -> bool {
        self.rights.as_ref().is_some_and(|rights| rights.over_any().has(Permit::Manage) && !rights.over_all().has(Permit::Administer))
    }

    /// A new edge, need or lock takes the role `editor` on its other end.
    fn check_ties(&self, step: &Step) -> Result<(), String> {
        let is_raised = raised_priority(step).is_some();
        for field in [AFTER, NEEDS, LOCKS] {
            let kept = step.there[field].as_array().filter(|_| !(field == LOCKS && is_raised));
            let ties = step.fields.get(field).and_then(Value::as_array).into_iter().flatten();
            let added: Value = ties.filter(|tie| !kept.is_some_and(|kept| kept.contains(tie))).cloned().collect();
            for name in names(Some(&added)) {
                self.need(|rights| rights.over_job(&name), Permit::Edit, &format!("`{name}` in `{field}`"))?;
            }
        }
        Ok(())
    }

    fn need(&self, own: impl Fn(&Rights) -> Permits, needed: Permit, on: &str) -> Result<(), String> {
        match self.rights.as_ref().is_none_or(|rights| own(rights).has(needed)) {
            true => Ok(()),
            false => Err(format!("this needs {} on {on}, which {} does not have", needed.in_words(), self.caller)),
        }
    }

    fn check_targets(&self, step: &Step) -> Result<(), String> {
        let Some(targets) = &self.targets else { return Ok(()) };
        for (namer, name) in added_targets(step) {
            let target = namer.choose(&name, targets)?;
            if target.kind == TargetKind::Job {
                let own = |rights: &Rights| target.job.as_deref().map(|job| rights.over_job(job)).unwrap_or_default();
                self.need(own, Permit::Operate, &format!("the job that the target `{name}` starts"))?;
            }
        }
        Ok(())
    }

    fn check_level(&self, step: &Step) -> Result<(), String> {
        let Some(has) = self.level.filter(|has| *has < chrono_flow_model::level::level_max()) else { return Ok(()) };
        let needs = match step.job() {
            Some(job) => SpecText::of(&job).map_or(1, |text| text.level()).max(if is_path(&job.name) { 1 } else { level::ODD_NAMES }),
            None if step.policy().is_some() || step.kind.key == HOOK => chrono_flow_model::level::TEAMS,
            None if step.kind.key == LOCK => level::FLOWS,
            None if step.kind.key == CALENDAR => level::CALENDARS,
            None if step.fields.contains_key("owner") || step.grants().iter().any(Grant::is_of_teams) => chrono_flow_model::level::TEAMS,
            None if step.fields.contains_key("folders") => level::FOLDERS_OF_TARGETS,
            None if notify(step.fields.get("notify")).field_of_level_7().is_some() => chrono_flow_model::level::OCCURRENCES,
            None => level::MESSAGES,
        };
        match has >= needs {
            true => Ok(()),
            false => Err(format!(
                "this needs a newer version on all controllers (level {needs}, the cluster has {has}). Upgrade and start all of them"
            )),
        }
    }

    fn store(&mut self, step: &Step) -> Result<(), String> {
        let full = |count: usize| Err(format!("there are already {count} {}, which is the limit", step.kind.plural()));
        let is_owner = self.is_owner();
        match (step.kind.key, &mut self.targets) {
            ("access", _) if step.action == Action::Create && self.rules >= RULES_MAX => return full(RULES_MAX),
            ("access", _) if step.action == Action::Create => self.rules += 1,
            ("target", Some(targets)) => {
                targets.retain(|(name, ..)| *name != step.name);
                let Ok(mut target) = Target::deserialize(&step.fields) else { return Ok(()) };
                target.owner = target.owner.or(target.folders.first().filter(|_| is_owner).cloned());
                target.check_room(targets.iter().map(|(_, other, _)| other))?;
                targets.push((step.name.clone(), target, DeliveryState::default()));
            }
            _ => {}
        }
        Ok(())
    }
}

fn raised_priority(step: &Step) -> Option<i64> {
    let priority = |priority: Option<&Value>| priority.and_then(Value::as_i64).unwrap_or(0);
    Some(priority(step.fields.get("priority"))).filter(|new| *new > priority(step.there.get("priority")))
}

fn notify(rule: Option<&Value>) -> Notify {
    rule.and_then(|rule| Notify::deserialize(rule).ok()).unwrap_or_default()
}

/// The names of targets that a step adds to a rule.
fn added_targets(step: &Step) -> Vec<(Namer, String)> {
    let names = |list: Option<&Value>| list.and_then(|list| Vec::<Box<str>>::deserialize(list).ok());
    let added = |namer: Namer, new: Option<&Value>, old: &Value| -> Vec<(Namer, String)> {
        namer::added(names(new).as_deref(), names(Some(old)).as_deref()).into_iter().map(|name| (namer.clone(), name.to_owned())).collect()
    };
    let namer = match step.kind.key {
        "name" => Namer::Job(step.name.as_str().into()),
        "folder" => Namer::Folder(step.name.as_str().into()),
        _ => Namer::AllJobs,
    };
    let of_jobs = added(namer, step.fields.get("notify").map(|rule| &rule["to"]), &step.there["notify"]["to"]);
    [of_jobs, added(Namer::Cluster, step.fields.get("cluster_to"), &step.there["cluster_to"])].concat()
}

fn check_size(step: &Step) -> Result<(), String> {
    let body = serde_json::to_string(&step.fields).unwrap_or_default();
    if body.len() > limits::BODY_BYTES_MAX {
        return Err(format!("it has {} bytes as JSON; allowed: {} bytes in a request", body.len(), limits::BODY_BYTES_MAX));
    }
    // A shorter body can't have too many values.
    if body.len() > BODY_VALUES_MAX {
        tree::body(&Text::from(body.as_str())).map_err(|flaw| flaw.why)?;
    }
    Ok(())
}
