//! Gives each team its own threads and memory for requests, so that a costly request delays only its team.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::{Reach, Rights};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::team_threads::TeamThreads;

use super::budget::Budget;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum TeamName {
    /// The callers with a role in this top folder.
    Folder(String),
    /// A caller whose roles are all on everything.
    Caller(String),
    /// The senders of the hooks of this top folder. They give up soon, so they don't wait behind its other requests.
    Hooks(String),
    /// The routes that need no role, such as health checks.
    Anyone,
}

impl TeamName {
    /// A folder counts before the name, because the owner of a folder can create many tokens.
    pub fn of_caller(name: &str, rights: &Rights) -> TeamName {
        let mut folders = Vec::new();
        for grant in rights.grants() {
            match grant.reach() {
                Reach::Folder(path) => folders.push(path.split_once('/').map_or(path, |(top, _)| top)),
                Reach::Job(_, job) => folders.push(top_of(job)),
                Reach::Everything | Reach::Nothing => {}
            }
        }
        match folders.into_iter().min() {
            Some(folder) => TeamName::Folder(folder.to_owned()),
            None => TeamName::Caller(name.to_owned()),
        }
    }

    pub fn of_hook(name: &str) -> TeamName {
        TeamName::Hooks(top_of(name).to_owned())
    }
}

/// Each request holds its team once, until its response is sent.
pub struct Team {
    pub threads: Arc<TeamThreads>,
    pub bodies: Budget,
    pub answers: Budget,
}

pub struct Teams {
    active: Mutex<HashMap<TeamName, Weak<Team>>>,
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
        if let Some(team) = active.get(&name).and_then(Weak::upgrade) {
            return team;
        }
        if active.len() == active.capacity() {
            active.retain(|_, team| team.strong_count() > 0);
        }
        let team = Arc::new(Team { threads: TeamThreads::new(), bodies: self.bodies.for_team(), answers: self.answers.for_team() });
        active.insert(name, Arc::downgrade(&team));
        team
    }

    /// The team whose requests take more than half of this many connections.
    pub fn crowding(&self, connections: usize) -> Option<TeamName> {
        let active = self.active.locked();
        let (name, team) = active.iter().max_by_key(|(_, team)| team.strong_count())?;
        (team.strong_count() > connections / 2).then(|| name.clone())
    }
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
