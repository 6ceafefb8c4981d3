//! Checks targets, rules and folders, and returns them in the form that the server stores. The API uses some of these checks too.

use serde::Deserialize;
use serde_json::{Value, json};

use chrono_flow_api::views::fields::field;
use chrono_flow_model::jobs::folder::is_path;
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::{AccessRule, Announcements, EnvValue, Grant, Misfit, Permit, Reach, Role, Target, form, limits};

/// Maximum number of access rules. Each request with an ID token checks all of them.
pub const RULES_MAX: usize = 1_000;

/// `field` is the field with the name.
pub fn check_target_name(name: &str, field: &str) -> Result<(), Misfit> {
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) && !name.starts_with('.');
    if !is_name || !(1..=limits::TARGET_NAME_CHARS_MAX).contains(&name.len()) {
        let allowed = "1 to 100 letters, digits, `.`, `_` and `-`, not starting with a dot";
        return Err(Misfit::value(field, form::shown(&name.into()), allowed));
    }
    Ok(())
}

/// `field` is the field with the name.
pub fn check_lock_name(name: &str, field: &str) -> Result<(), Misfit> {
    match is_path(name) && !name.contains(char::is_control) && name.chars().count() <= limits::NAME_CHARS_MAX {
        true => Ok(()),
        false => {
            Err(Misfit::value(field, form::shown(&name.into()), "a name like that of a job, such as `warehouse` or `billing/database`"))
        }
    }
}

pub fn check_hook_name(name: &str, field: &str) -> Result<(), Misfit> {
    if name.split('/').any(|part| matches!(part, "." | "..")) {
        return Err(Misfit::value(field, form::shown(&name.into()), "a name without the parts `.` and `..`, which a URL would lose"));
    }
    check_lock_name(name, field)
}

pub fn target(name: &str, mut target: Target) -> Result<Target, Misfit> {
    check_target_name(name, "target")?;
    Target { url: stand_in(&target.url), key: stand_in(&target.key), ..target.clone() }.check()?;
    for folder in target.folders.iter_mut().chain(&mut target.owner) {
        *folder = folder_path(folder, "folders")?;
    }
    target.check_owner().map(|()| target)
}

pub fn announcements(all: Announcements) -> Result<Announcements, Misfit> {
    Announcements { heartbeat_url: stand_in(&all.heartbeat_url), ..all.clone() }.check().map(|()| all)
}

pub fn access_rule(name: &str, mut rule: AccessRule) -> Result<AccessRule, Misfit> {
    if !(1..=limits::TOKEN_NAME_CHARS_MAX).contains(&name.trim().chars().count()) || name.contains(char::is_control) {
        return Err(Misfit::value("access", form::shown(&name.into()), "1 to 100 characters"));
    }
    if !rule.has_condition() {
        return Err(Misfit::Missing { path: "group".into(), instead: " (or `person`, or `claims`)" });
    }
    for (index, grant) in rule.grants.iter_mut().enumerate() {
        let path = format!("grants[{index}]");
        check_grant(grant, &path)?;
        if let Reach::Folder(folder) = grant.reach() {
            grant.folder = Some(folder_path(folder, &format!("{path}.folder"))?);
        }
    }
    Ok(rule)
}

/// Checks the fields of the grant at `path` that depend on each other.
pub fn check_grant(grant: &Grant, path: &str) -> Result<(), Misfit> {
    let refuse = |field: &str, found: &str, allowed: &str| Err(Misfit::value(format!("{path}.{field}"), format!("`{found}`"), allowed));
    match (&grant.job, &grant.folder) {
        (Some(_), _) if grant.role.permits().has(Permit::Manage) => {
            refuse("role", grant.role.name(), "`runner`, `viewer`, `operator` or `editor` on one job")
        }
        (Some(_), Some(folder)) if grant.reach() == Reach::Nothing => refuse("folder", folder, "either `folder` or `job`"),
        (None, Some(folder)) if grant.role == Role::Admin => refuse("folder", folder, "null, because the role `admin` is for everything"),
        _ => Ok(()),
    }
}

/// Gives the stored grants on jobs their names in place of their ids, which differ between servers.
pub fn name_granted_jobs(grants: &mut Value) {
    for value in grants.as_array_mut().into_iter().flatten() {
        if let Ok(grant) = Grant::deserialize(&*value)
            && let Reach::Job(_, name) = grant.reach()
        {
            *value = json!({field!(Grant, role): grant.role, field!(Grant, job): name});
        }
    }
}

/// The path of a folder without a slash at its end.
pub fn folder_path(text: &str, field: &str) -> Result<Box<str>, Misfit> {
    let path = text.strip_suffix('/').unwrap_or(text);
    match is_path(path) && !path.contains(char::is_control) && path.chars().count() < limits::NAME_CHARS_MAX {
        true => Ok(path.into()),
        false => Err(Misfit::value(field, form::shown(&text.into()), "the path of a folder, such as `billing` or `billing/invoices`")),
    }
}

/// Replaces `***` by a value that passes the checks, as the stored secret has done.
fn stand_in(secret: &Option<EnvValue>) -> Option<EnvValue> {
    match secret {
        Some(EnvValue::Text(text)) if text == HIDDEN => Some(EnvValue::Secret("stored".to_owned())),
        other => other.clone(),
    }
}
