//! `repair` runs what is not done, for its own due time, by today's jobs.
//!
//! `selection`: which work. `steps`: which steps. `doubts`: what stops it. `turns`: how it waits.

mod doubts;
mod selection;
mod steps;
mod turns;

use serde_json::{Value, json};

use super::site::{DAY_MS, Site, past_days};
use crate::api::instant;
use crate::caller::text;

impl Site {
    #[track_caller]
    fn repair(&self, job: &str, body: Value, status: u16) -> Value {
        self.admin.send(&format!("POST {}/repairs", self.path(job)), body, status)
    }

    /// Returns the plan.
    #[track_caller]
    fn repair_at(&self, job: &str, due: i64) -> Value {
        self.repair(job, json!({"when": [instant(due)]}), 202)["occurrences"][0].take()
    }

    /// Checks that exactly one doubt stops the repair, and returns it.
    #[track_caller]
    fn doubts(&self, job: &str, due: i64, code: &str) -> Value {
        let mut problem = self.repair(job, json!({"when": [instant(due)]}), 409);
        assert_eq!(problem["code"], "in_doubt", "{problem}");
        let doubts = problem["occurrences"][0]["doubts"].take();
        assert_eq!(Vec::from_iter(doubts.as_array().unwrap().iter().map(|doubt| text(&doubt["code"]))), [code], "{doubts}");
        doubts[0].clone()
    }

    /// Lets a command fail in one fire of its root.
    fn fail_once(&self, root: &str, command: &str) -> i64 {
        self.set(command, "fail");
        let due = self.fire_to(root, "failed");
        self.clear(command, "fail");
        due
    }

    /// Gives a root a daily schedule, and lets a command fail in its last nights. Returns those, the oldest first.
    fn failed_nights(&self, root: &str, command: &str, count: i64) -> Vec<i64> {
        let last = past_days(self, root, 2)[2];
        let nights = Vec::from_iter((0..count).rev().map(|days| last - days * DAY_MS));
        self.set(command, "fail");
        self.backfill(root, &nights, "missing");
        self.clear(command, "fail");
        nights
    }
}

fn states(answer: &Value) -> Vec<&str> {
    answer["occurrences"].as_array().unwrap().iter().map(|it| text(&it["state"])).collect()
}

/// The steps that a plan keeps, and those that it runs.
fn keeps_and_runs(plan: &Value) -> Value {
    json!([plan["keep"], plan["run"]])
}

fn date(due: i64) -> String {
    instant(due)[..10].to_owned()
}
