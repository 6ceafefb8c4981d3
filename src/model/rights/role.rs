//! The table of rights: each role is a set of permits. Pure.

use std::cmp::Ordering;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// A role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// See jobs without their secrets, runs and their output.
    Viewer,
    /// Also run jobs, cancel runs, and pause jobs and folders.
    Operator,
    /// Also create, change and delete jobs, and see their secrets.
    Editor,
    /// Also manage tokens, workers and controllers. Only for all folders.
    Admin,
    /// Only see jobs with their runs, and start them.
    Runner,
    /// An editor who also manages the tokens and targets of the folder, and reads its audit.
    Owner,
}

/// Something that a role allows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, VariantArray)]
pub enum Permit {
    /// See jobs without their secrets, their runs, and the output.
    See,
    /// See old versions, locks, calendars, the settings of folders, metrics, workers and controllers.
    Inspect,
    /// Start a manual run.
    Start,
    /// Cancel, repair, backfill, skip and pause.
    Operate,
    /// Write jobs, locks, calendars and secrets.
    Edit,
    /// Manage the tokens and targets of a folder, and read its audit.
    Manage,
    Administer,
}

impl Role {
    /// The roles of which each includes the ones before it. [`Role::EVERY`] also has the others.
    pub const ALL: [Role; 4] = [Role::Viewer, Role::Operator, Role::Editor, Role::Admin];
    pub const EVERY: [Role; Role::VARIANTS.len()] = [Role::Runner, Role::Viewer, Role::Operator, Role::Editor, Role::Owner, Role::Admin];

    pub fn name(self) -> &'static str {
        match self {
            Role::Runner => "runner",
            Role::Viewer => "viewer",
            Role::Operator => "operator",
            Role::Editor => "editor",
            Role::Owner => "owner",
            Role::Admin => "admin",
        }
    }

    pub fn permits(self) -> Permits {
        use Permit::{Administer, Edit, Inspect, Manage, Operate, See, Start};
        Permits::of(match self {
            Role::Runner => &[See, Start],
            Role::Viewer => &[See, Inspect],
            Role::Operator => &[See, Inspect, Start, Operate],
            Role::Editor => &[See, Inspect, Start, Operate, Edit],
            Role::Owner => &[See, Inspect, Start, Operate, Edit, Manage],
            Role::Admin => &[See, Inspect, Start, Operate, Edit, Manage, Administer],
        })
    }
}

/// The order of [`Role::EVERY`]. A role that is at least one of [`Role::ALL`] has its permits. To check a right, use [`Role::permits`].
impl Ord for Role {
    fn cmp(&self, other: &Role) -> Ordering {
        let rank = |role: &Role| Role::EVERY.iter().position(|known| known == role);
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for Role {
    fn partial_cmp(&self, other: &Role) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Permit {
    /// The role from which on all roles have this permit.
    pub fn role(self) -> Role {
        match self {
            Permit::See | Permit::Inspect => Role::Viewer,
            Permit::Start | Permit::Operate => Role::Operator,
            Permit::Edit => Role::Editor,
            Permit::Manage => Role::Owner,
            Permit::Administer => Role::Admin,
        }
    }

    /// The words for a refusal, such as "the role `editor`".
    pub fn in_words(self) -> String {
        match self {
            Permit::Start => "the role `runner` or the role `operator`".to_owned(),
            Permit::Manage => "the role `admin` or the role `owner`".to_owned(),
            _ => format!("the role `{}`", self.role().name()),
        }
    }
}

/// A set of permits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Permits(u8);

impl Permits {
    fn of(permits: &[Permit]) -> Permits {
        permits.iter().map(|permit| Permits(1 << *permit as u8)).collect()
    }

    pub fn has(self, permit: Permit) -> bool {
        self.include(Permits::of(&[permit]))
    }

    pub fn include(self, other: Permits) -> bool {
        self.0 & other.0 == other.0
    }

    /// The roles that allow nothing beyond these permits, in their order.
    pub fn roles(self) -> impl DoubleEndedIterator<Item = Role> {
        Role::EVERY.into_iter().filter(move |role| self.include(role.permits()))
    }
}

/// The union.
impl FromIterator<Permits> for Permits {
    fn from_iter<T: IntoIterator<Item = Permits>>(sets: T) -> Permits {
        Permits(sets.into_iter().fold(0, |all, set| all | set.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_compares_with_a_released_role_gets_the_answer_of_the_table() {
        for own in Role::EVERY {
            for needed in Role::ALL {
                assert_eq!(own >= needed, own.permits().include(needed.permits()), "{own:?} {needed:?}");
            }
        }
    }

    #[test]
    fn a_viewer_who_is_also_a_runner_is_no_operator() {
        let both = Permits::from_iter([Role::Viewer, Role::Runner].map(Role::permits));
        assert_eq!(Vec::from_iter(both.roles()), [Role::Runner, Role::Viewer]);
    }
}
