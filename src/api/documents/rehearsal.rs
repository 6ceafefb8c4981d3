//! Refuses the steps that the server would refuse, before they are sent. The server still checks each step.

use serde::Deserialize;
use serde_json::Value;

use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::input::tree::{self, BODY_VALUES_MAX};
use chrono_flow_model::jobs::folder::{folders_of, is_path};
use chrono_flow_model::jobs::namer::{self, Namer};
use chrono_flow_model::notifications::target::LIMITS_LEVEL;
use chrono_flow_model::{DeliveryState, Notify, Rights, Role, SpecText, Target, TargetKind, limits};

use super::kinds::{AFTER, CALENDAR, LOCK, LOCKS, NEEDS};
use super::names::{There, names};
use super::plan::{Action, Step};
use super::settings::RULES_MAX;

/// The level that all objects except jobs need, and the level for names such as `a//b` (`ledger::Command::level`).
const SETTINGS_LEVEL: u32 = 3;
const ODD_NAMES_LEVEL: u32 = 4;
const LOCKS_LEVEL: u32 = 5;
const CALENDARS_LEVEL: u32 = 6;

pub type Targets = Vec<(String, Target, DeliveryState)>;

/// The server as it would be after the steps so far. A field that is None is unknown, and is not checked.
pub struct Rehearsal {
    caller: Box<str>,
    pub rights: Option<Rights>,
    /// The targets that the caller sees.
    pub targets: Option<Targets>,
    rules: usize,
    pub level: Option<u32>,
}

impl Rehearsal {
    pub fn new(caller: &str, there: &There) -> Rehearsal {
        let rules = there.keys().filter(|(key, _)| *key == "access").count();
        Rehearsal { caller: caller.into(), rights: None, targets: None, rules, level: None }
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
        check_size(step).and_then(|()| self.check_targets(step)).and_then(|()| self.check_level(step)).and_then(|()| self.store(step))
    }

    fn check_rights(&self, step: &Step) -> Result<(), String> {
        let name = step.name.as_str();
        match step.kind.key {
            "name" | LOCK | CALENDAR => {
                let folder = folders_of(name)
                    .next()
                    .map_or(format!("{} outside of all folders", step.kind.plural()), |path| format!("the folder `{path}`"));
                self.need(|rights| rights.on_job(name), Role::Editor, &folder)?;
                self.check_ties(step)
            }
            "folder" => {
                let has_new_rule = notify(step.fields.get("notify")) != notify(step.there.get("notify"));
                let needed = if has_new_rule { Role::Editor } else { Role::Operator };
                self.need(|rights| rights.on_folder(name), needed, &format!("the folder `{name}`"))
            }
            _ => self.need(Rights::everywhere, Role::Admin, "everything"),
        }
    }

    /// A new edge, need or lock takes the role `editor` on its other end.
    fn check_ties(&self, step: &Step) -> Result<(), String> {
        let priority = |priority: Option<&Value>| priority.and_then(Value::as_i64).unwrap_or(0);
        let is_raised = priority(step.fields.get("priority")) > priority(step.there.get("priority"));
        for field in [AFTER, NEEDS, LOCKS] {
            let kept = step.there[field].as_array().filter(|_| !(field == LOCKS && is_raised));
            let ties = step.fields.get(field).and_then(Value::as_array).into_iter().flatten();
            let added: Value = ties.filter(|tie| !kept.is_some_and(|kept| kept.contains(tie))).cloned().collect();
            for name in names(Some(&added)) {
                self.need(|rights| rights.on_job(&name), Role::Editor, &format!("`{name}` in `{field}`"))?;
            }
        }
        Ok(())
    }

    fn need(&self, own: impl Fn(&Rights) -> Option<Role>, needed: Role, on: &str) -> Result<(), String> {
        match self.rights.as_ref().is_none_or(|rights| own(rights) >= Some(needed)) {
            true => Ok(()),
            false => Err(format!("this needs the role `{}` on {on}, which {} does not have", needed.name(), self.caller)),
        }
    }

    fn check_targets(&self, step: &Step) -> Result<(), String> {
        let Some(targets) = &self.targets else { return Ok(()) };
        for (namer, name) in added_targets(step) {
            let target = namer.choose(&name, targets)?;
            if target.kind == TargetKind::Job {
                let own = |rights: &Rights| target.job.as_deref().and_then(|job| rights.on_job(job));
                self.need(own, Role::Operator, &format!("the job that the target `{name}` starts"))?;
            }
        }
        Ok(())
    }

    fn check_level(&self, step: &Step) -> Result<(), String> {
        let Some(has) = self.level.filter(|has| *has < chrono_flow_model::level::level_max()) else { return Ok(()) };
        let needs = match step.job() {
            Some(job) => SpecText::of(&job).map_or(1, |text| text.level()).max(if is_path(&job.name) { 1 } else { ODD_NAMES_LEVEL }),
            None if step.kind.key == LOCK => LOCKS_LEVEL,
            None if step.kind.key == CALENDAR => CALENDARS_LEVEL,
            None if step.fields.contains_key("folders") => LIMITS_LEVEL,
            None if notify(step.fields.get("notify")).field_of_level_7().is_some() => chrono_flow_model::level::OCCURRENCES,
            None => SETTINGS_LEVEL,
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
        match (step.kind.key, &mut self.targets) {
            ("access", _) if step.action == Action::Create && self.rules >= RULES_MAX => return full(RULES_MAX),
            ("access", _) if step.action == Action::Create => self.rules += 1,
            ("target", Some(targets)) => {
                targets.retain(|(name, ..)| *name != step.name);
                if targets.len() >= limits::TARGETS_MAX {
                    return full(limits::TARGETS_MAX);
                }
                let target = Target::deserialize(&step.fields).ok();
                targets.extend(target.map(|target| (step.name.clone(), target, DeliveryState::default())));
            }
            _ => {}
        }
        Ok(())
    }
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
