//! One planned history in which people do ordinary things after a failure: they pause, try by hand, and repair (PROTOCOL I10, I13, K2,
//! K3, K8). Random histories have these meetings too seldom. The oracle is the same.

use chrono_flow_interface::*;
use chrono_flow_model::occurrences::repairs::RepairJob;
use chrono_flow_model::{JobSpec, Target, TargetKind, UnixMs, Values};
use chrono_flow_test_support::promises::{Ask, End, RepairAnswer, Story};
use serde_json::{Value, from_value, json};

use crate::kept_parts::{calm, keyed, runs_of};
use crate::random::Random;
use crate::sim::Sim;

use super::jobs::TARGETS;
use super::user::{User, me};
use super::verdict::check_promises;

// A simulated command takes between half and one and a half of its time.
const FAILS: &str = "30 100 0";
const QUICK: &str = "30 0 0";
const SLOW: &str = "2500 0 0";
/// The jobs of a night are due this long after they were made.
const DUE_IN_MS: u64 = 7_000;

pub fn live(seed: u64) -> Story {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    let story = runtime.block_on(async {
        let mut sim = calm(seed, []).await;
        sim.ask(sim.leader().expect("a leader"), async |engine, _| {
            let target = Some(Target { kind: TargetKind::Webhook, url: Some("https://example.invalid".into()), ..Target::default() });
            let change = NotificationsChange::Target { name: TARGETS[0].into(), target };
            engine.change_notifications(change, me()).await.expect("nothing has failed");
        });
        // The oracle can't tell a manual run at a round time from a fire.
        sim.wait(1_050).await;
        sim.pause_and_roll_back().await;
        sim.try_by_hand().await;
        sim.repair_busy_job().await;
        sim.run_flow_by_hand().await;
        sim.end_story().await.0
    });
    check_promises(seed, &story);
    story
}

impl Sim {
    /// A pause stops one flow, and a failure rolls back another one. Its repair then loads again.
    async fn pause_and_roll_back(&mut self) {
        let at = self.tonight();
        let undo = |root: &str| json!([{"job": root, "on": "flow_failure"}]);
        self.add([
            json!({"name": "bill", "command": QUICK, "at": at}),
            json!({"name": "mail", "command": QUICK, "after": ["bill"], "is_enabled": false}),
            json!({"name": "unbill", "command": QUICK, "after": undo("bill")}),
            json!({"name": "read", "command": QUICK, "at": at}),
            json!({"name": "load", "command": QUICK, "after": ["read"]}),
            json!({"name": "check", "command": FAILS, "after": ["load"]}),
            json!({"name": "unload", "command": QUICK, "after": undo("read"), "undoes": true}),
        ]);
        self.wait(DUE_IN_MS + 2_000).await;
        self.set_command("check", QUICK).await;
        self.repair_first_run("check").await;
    }

    /// One night fails, and a dry run succeeds. Another night comes due during a dry run.
    async fn try_by_hand(&mut self) {
        let at = self.tonight();
        self.add([
            json!({"name": "pay", "command": FAILS, "at": at, "parameters": {"B": "real"}}),
            json!({"name": "close", "command": "16000 0 0", "at": at, "parameters": {"B": "real"}, "overlap": "skip"}),
        ]);
        self.wait(500).await;
        self.run_by_hand("close", "dry").await;
        self.wait(DUE_IN_MS + 2_000).await;
        self.set_command("pay", QUICK).await;
        self.run_by_hand("pay", "dry").await;
        self.wait_for_all_runs().await;
    }

    /// A night fails, and somebody runs the whole flow by hand. The way out of the doubt then runs nothing.
    async fn run_flow_by_hand(&mut self) {
        let at = self.tonight();
        self.add([
            json!({"name": "fetch", "command": QUICK, "at": at}),
            json!({"name": "sum", "command": FAILS, "after": ["fetch"]}),
            json!({"name": "send", "command": QUICK, "after": ["sum"]}),
        ]);
        self.wait(DUE_IN_MS + 2_000).await;
        self.set_command("sum", QUICK).await;
        let (root, requester) = (self.job_named("fetch").expect("it was created").id, keyed("by hand"));
        self.ask(self.leader().expect("a leader"), async move |engine, _| {
            engine.trigger_flow(root, Values::new(), requester).await.expect("nothing has failed");
        });
        self.wait_for_all_runs().await;
        self.repair_first_run("sum").await;
        let night = runs_of(self, "sum").next().expect("it has ended").id;
        self.user().mark_all_steps(night, "done by hand".into(), keyed("mark"));
        self.wait_for_all_runs().await;
    }

    /// Two repairs wait for a busy job. Meanwhile somebody does the work of the second one by hand.
    async fn repair_busy_job(&mut self) {
        self.add([json!({"name": "ship", "command": FAILS, "parameters": {"B": null}, "overlap": "queue_all"})]);
        self.wait(500).await;
        for order in ["first", "second"] {
            self.run_by_hand("ship", order).await;
        }
        // An order that started only after the edit would succeed.
        self.wait_for_all_runs().await;
        self.set_command("ship", SLOW).await;
        self.run_by_hand("ship", "third").await;
        self.repair("ship", RepairJob { all: true, ..RepairJob::default() }).await;
        self.run_by_hand("ship", "second").await;
        self.wait_for_all_runs().await;
        let shipped = runs_of(self, "ship").filter(|run| run.exit_code == Some(0));
        check_eq!(DoneOnce, shipped.count(), 3, "the successes for three orders, of which one was done by hand while its repair waited");
    }

    fn tonight(&self) -> UnixMs {
        UnixMs((self.now().0 + DUE_IN_MS as i64) / 1_000 * 1_000)
    }

    async fn wait(&mut self, ms: u64) {
        self.run_until(self.now_ms + ms).await;
    }

    async fn wait_for_all_runs(&mut self) {
        for _ in 0..60 {
            self.wait(1_000).await;
            if self.witness.ledger.open_runs().next().is_none() {
                return;
            }
        }
        panic!("runs are still open after a minute");
    }

    fn add<const N: usize>(&mut self, jobs: [Value; N]) {
        self.ask(self.leader().expect("a leader"), async |engine, _| {
            for mut job in jobs {
                job["notify"] = json!({"to": [TARGETS[0]]});
                engine.change(JobChange::Create(from_value(job).unwrap()), me()).await.expect("nothing has failed");
            }
        });
    }

    async fn set_command(&mut self, name: &str, command: &str) {
        let job = self.job_named(name).expect("it was created");
        self.write_job(job.id, JobSpec { command: Some(command.into()), ..job.spec });
        self.wait(500).await;
    }

    async fn run_by_hand(&mut self, name: &str, value: &str) {
        let job = self.job_named(name).expect("it was created").id;
        let values = Values::from([("B".into(), value.into())]);
        let requester = keyed(&self.now_ms.to_string());
        self.ask(self.leader().expect("a leader"), async move |engine, _| {
            engine.trigger(job, values, requester).await.expect("nothing has failed");
        });
        self.wait(500).await;
    }

    async fn repair_first_run(&mut self, name: &str) {
        let run = runs_of(self, name).next().expect("it has ended").id;
        self.repair(name, RepairJob { run: vec![run], ..RepairJob::default() }).await;
    }

    async fn repair(&mut self, name: &str, asked: RepairJob) {
        let job = self.job_named(name).expect("it was created").id;
        self.user().ask_for_repair(job, asked, None);
        self.wait(500).await;
    }

    fn user(&mut self) -> User<'_> {
        let (controller, random) = (self.leader().expect("a leader"), Random(self.now_ms));
        User { now: self.now(), sim: self, controller, random, job: None, call: None }
    }
}

#[test]
fn pauses_manual_runs_and_repairs_after_a_failure_lose_no_work_and_do_none_twice() {
    for seed in 1..=30 {
        check_counts(&live(seed));
    }
}

fn check_counts(story: &Story) {
    let successes = |name: &str| {
        let (job, _) = story.jobs.iter().find(|(_, versions)| versions[0].spec["name"] == name).expect("it was created");
        story.commands.iter().filter(|it| it.job == *job && it.end == End::Succeeded).count()
    };
    let names = ["bill", "unbill", "load", "unload", "check", "pay", "close", "ship", "sum", "send"];
    assert_eq!(names.map(successes), [1, 0, 2, 1, 1, 1, 1, 3, 1, 1]);
    assert_eq!(story.calls.iter().filter(|call| call.ask == Ask::MarkDone).count(), 2);
    assert_eq!(Vec::from_iter(story.repairs.iter().map(|it| it.answer)), [RepairAnswer::Started; 3]);
    assert_eq!(story.gaps, [], "the oracle has not judged all of it");
}
