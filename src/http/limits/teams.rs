//! Gives each team its own threads and memory for requests, so that a costly request delays only its team.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::{Reach, Rights};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::team_threads::TeamThreads;

use super::budget::Budget;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum TeamName {
    /// The callers whose strongest role is in this top folder.
    Folder(String),
    /// A caller whose strongest role is on everything.
    Caller(String),
    /// The senders of the hooks of this top folder. They give up soon, so they don't wait behind its other requests.
    Hooks(String),
    /// The routes that need no role, such as health checks.
    Anyone,
}

impl TeamName {
    /// Of equal roles, one on a folder counts first, because the owner of a folder can create many tokens.
    pub fn of_caller(name: &str, rights: &Rights) -> TeamName {
        let mut teams = Vec::new();
        for grant in rights.grants() {
            let team = match grant.reach() {
                Reach::Folder(path) => TeamName::Folder(path.split_once('/').map_or(path, |(top, _)| top).to_owned()),
                Reach::Job(_, job) => TeamName::Folder(top_of(job).to_owned()),
                Reach::Everything | Reach::Nothing => TeamName::Caller(name.to_owned()),
            };
            teams.push((Reverse(grant.role), team));
        }
        teams.into_iter().min().map_or_else(|| TeamName::Caller(name.to_owned()), |(_, team)| team)
    }

    pub fn of_hook(name: &str) -> TeamName {
        TeamName::Hooks(top_of(name).to_owned())
    }
}

/// Each request holds its team once, until its response is sent.
pub struct Team {
    pub name: TeamName,
    pub threads: Arc<TeamThreads>,
    pub bodies: Budget,
    pub answers: Budget,
}

pub struct Teams {
    active: Mutex<HashMap<TeamName, Arc<Team>>>,
    bodies: Budget,
    answers: Budget,
}

impl Teams {
    /// The limits are those of one team.
    pub fn new(bodies_bytes_max: usize, answers_bytes_max: usize) -> Teams {
        Teams { active: Mutex::default(), bodies: Budget::new(bodies_bytes_max), answers: Budget::new(answers_bytes_max) }
    }

    pub fn enter(&self, name: TeamName) -> Arc<Team> {
        let mut active = self.active.locked();
        if let Some(team) = active.get(&name) {
            return team.clone();
        }
        if active.len() == active.capacity() {
            // Work can outlast its request, and must still count for its team.
            active.retain(|_, team| requests_of(team) > 0 || Arc::strong_count(&team.threads) > 1);
        }
        let (bodies, answers) = (self.bodies.for_team(), self.answers.for_team());
        let team = Arc::new(Team { name: name.clone(), threads: TeamThreads::new(), bodies, answers });
        active.insert(name, team.clone());
        team
    }

    /// The team whose requests take more than half of this many connections.
    pub fn crowding(&self, connections: usize) -> Option<TeamName> {
        let active = self.active.locked();
        let (name, team) = active.iter().max_by_key(|(_, team)| requests_of(team))?;
        (requests_of(team) > connections / 2).then(|| name.clone())
    }
}

/// One reference is that of `Teams`.
fn requests_of(team: &Arc<Team>) -> usize {
    Arc::strong_count(team) - 1
}

#[cfg(test)]
mod tests {
    use chrono_flow_model::{Grant, Role};

    use super::*;

    #[test]
    fn all_callers_of_a_top_folder_are_one_team() {
        let team = |name, folders: &[Option<&str>]| {
            let grant = |folder: &Option<&str>| serde_json::from_value(serde_json::json!({"role": Role::Viewer, "folder": folder}));
            let grants: Vec<Grant> = folders.iter().map(grant).collect::<Result<_, _>>().unwrap();
            TeamName::of_caller(name, &Rights::of(grants))
        };
        for folders in [&[Some("a")][..], &[Some("a/eu")], &[None, Some("a")], &[Some("b"), Some("a/us")]] {
            assert_eq!(team("any", folders), TeamName::Folder("a".into()), "{folders:?}");
        }
        assert_ne!(team("one", &[None]), team("other", &[None]));
    }

    #[test]
    fn a_caller_belongs_to_the_folder_of_its_strongest_role() {
        let grants = serde_json::json!([{"role": "viewer", "folder": "common"}, {"role": "editor", "folder": "shop"}]);
        let rights = Rights::of(serde_json::from_value::<Vec<Grant>>(grants).unwrap());
        assert_eq!(TeamName::of_caller("any", &rights), TeamName::Folder("shop".into()));
    }

    #[tokio::test]
    async fn work_that_outlasts_its_request_keeps_the_threads_of_its_team() {
        let teams = Teams::new(100, 100);
        let working = teams.enter(TeamName::Anyone).threads.clone();
        for number in 0..100 {
            teams.enter(TeamName::Folder(number.to_string()));
        }
        assert!(Arc::ptr_eq(&working, &teams.enter(TeamName::Anyone).threads));
        assert!(teams.active.locked().len() < 10, "idle teams are forgotten");
    }

    #[tokio::test]
    async fn a_team_that_takes_all_it_can_leaves_room_for_others() {
        let teams = Teams::new(100, 100);
        let greedy = Vec::from_iter((0..3).map(|_| teams.enter(TeamName::of_hook("a/push"))));
        let mut share = greedy[0].bodies.share();
        assert!(share.grow_to(100) && !greedy[1].bodies.share().grow_to(1));
        assert!(teams.enter(TeamName::of_hook("b/push")).bodies.share().grow_to(25));
        assert_eq!([teams.crowding(4), teams.crowding(6)], [Some(TeamName::of_hook("a/other")), None]);
    }
}
