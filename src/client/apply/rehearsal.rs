//! Answers in place of the server in a dry run: refuses the steps that the server would refuse. A real run leaves that to the server.

use serde::Deserialize;
use serde_json::Value;

use crate::client::api::Api;
use crate::client::failure::Failure;
use crate::client::screen::note;
use crate::model::input::encoding::Text;
use crate::model::input::tree::{self, BODY_VALUES_MAX};
use crate::model::jobs::folder::{folders_of, is_path};
use crate::model::jobs::namer::{self, Namer};
use crate::model::notifications::target::LIMITS_LEVEL;
use crate::model::{DeliveryState, Grant, Notify, Rights, Role, SpecText, Target, TargetKind, limits};
use crate::views::open::Open;
use crate::views::rights::WhoAmI;
use crate::views::summaries::{ClusterSummary, GrantSummary};

use super::existing::list;
use super::kinds::Kind;
use super::names::There;
use super::plan::{Action, Step};

/// The server's limit for the number of access rules.
const RULES_MAX: usize = 1_000;
/// The level that all objects except jobs need, and the level for names such as `a//b` (`ledger::Command::level`).
const SETTINGS_LEVEL: u32 = 3;
const ODD_NAMES_LEVEL: u32 = 4;

type Targets = Vec<(String, Target, DeliveryState)>;

/// The server as it would be after the steps so far. What the client can't know is None, and is not checked.
pub struct Rehearsal {
    caller: Box<str>,
    rights: Option<Rights>,
    targets: Option<Targets>,
    rules: usize,
    level: Option<u32>,
}

impl Rehearsal {
    pub fn new(api: &Api, who: WhoAmI<GrantSummary>, steps: &[Step], there: &There) -> Result<Rehearsal, Failure> {
        let rules = there.keys().filter(|(key, _)| *key == "access").count();
        let mut rehearsal = Rehearsal { caller: who.name, rights: None, targets: None, rules, level: None };
        if steps.is_empty() {
            return Ok(rehearsal);
        }
        let known = |GrantSummary { role, folder }| match role {
            Open::Known(role) => Some(Grant { role, folder: folder.map(String::into_boxed_str) }),
            Open::Unknown(_) => None,
        };
        rehearsal.rights = who.grants.into_iter().map(known).collect::<Option<_>>().map(Rights::of);
        // Such a token is for finding differences, and another one applies them.
        if rehearsal.rights.take_if(|rights| rights.somewhere() == Some(Role::Viewer)).is_some() {
            note(format_args!("warning: {} may only read, so the server would refuse these changes", rehearsal.caller));
        }
        if steps.iter().any(|step| step.kind.key == "target" || !added_targets(step).is_empty()) {
            rehearsal.targets = targets(api)?;
        }
        rehearsal.level = api.get("/cluster").and_then(|answer| answer.read()).ok().and_then(level);
        Ok(rehearsal)
    }

    /// Refuses a step, or notes its effect on later steps.
    pub fn take(&mut self, step: &Step) -> Result<(), Failure> {
        self.check_rights(step).map_err(Failure::Failed)?;
        if step.action == Action::Delete {
            return Ok(());
        }
        let checked = check_size(step).and_then(|()| self.check_targets(step)).and_then(|()| self.check_level(step));
        checked.and_then(|()| self.store(step)).map_err(Failure::Failed)
    }

    fn check_rights(&self, step: &Step) -> Result<(), String> {
        let name = step.name.as_str();
        match step.kind.key {
            "name" => {
                let folder =
                    folders_of(name).next().map_or("jobs outside of all folders".to_owned(), |path| format!("the folder `{path}`"));
                self.need(|rights| rights.on_job(name), Role::Editor, &folder)
            }
            "folder" => {
                let has_new_rule = notify(step.fields.get("notify")) != notify(step.there.get("notify"));
                let needed = if has_new_rule { Role::Editor } else { Role::Operator };
                self.need(|rights| rights.on_folder(name), needed, &format!("the folder `{name}`"))
            }
            _ => self.need(Rights::everywhere, Role::Admin, "everything"),
        }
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
        let Some(has) = self.level.filter(|has| *has < crate::level::level_max()) else { return Ok(()) };
        let needs = match step.job() {
            Some(job) if is_path(&job.name) => SpecText::of(&job).map_or(1, |text| text.level()),
            Some(_) => ODD_NAMES_LEVEL,
            None if step.fields.contains_key("folders") => LIMITS_LEVEL,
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

/// The targets that the caller sees. None if it may not list them, or if one has a kind that this client does not know.
fn targets(api: &Api) -> Result<Option<Targets>, Failure> {
    let (kind, mut targets) = (Kind::of_key("target"), Vec::new());
    let read = |thing: Value| {
        let target = Target::deserialize(&kind.fields(thing.as_object()?)).ok()?;
        Some((kind.name_of(&thing).to_owned(), target, DeliveryState::default()))
    };
    match list(api, kind, None, |thing| targets.push(read(thing))) {
        Err(refused) if refused.is("forbidden") => Ok(None),
        listed => listed.map(|()| targets.into_iter().collect()),
    }
}

/// The level of a cluster. If all members support a higher one, it rises before a request gives up.
fn level(cluster: ClusterSummary) -> Option<u32> {
    let supported = cluster.members.iter().map(|member| member.level.unwrap_or(0)).min().unwrap_or(0);
    cluster.level.filter(|level| *level > 0).map(|level| level.max(supported))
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
