//! One planned history in which timers meet each rule of PROTOCOL M at the worst moment. The oracle is that of the random histories.

use chrono_flow_interface::*;
use chrono_flow_model::{JobId, JobSpec, NodeId, Policy, Values};
use chrono_flow_test_support::promises::{Answer, Edit, Story, TimerCall};
use serde_json::{from_value, json};

use crate::network::{Message, PeerAsk, Place};
use crate::random::Random;
use crate::shrink::Storm;
use crate::sim::Sim;

use super::observer::Observer;
use super::user::{User, me};
use super::verdict::check_promises;

const NAMES: [&str; 4] = ["plain", "f/limited", "paused", "deleted"];
/// A call has its answer within this time.
const CALL_MS: u64 = 200;

struct Race {
    sim: Sim,
    leader: NodeId,
    follower: NodeId,
}

pub fn live(seed: u64) -> Story {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    let story = runtime.block_on(async {
        let mut race = Race::start(seed).await;
        let [plain, limited, paused, deleted] = NAMES.map(|name| race.sim.job_named(name).expect("it was created"));

        let at_once = race.due_in(0);
        race.call(plain.id, "repeated", at_once).await;

        race.call(plain.id, "staged", race.due_in(1_500)).await;
        race.call(plain.id, "staged", Edit::Delete).await;

        race.call(plain.id, "owned", race.due_in(3_000)).await;
        race.send(plain.id, "owned", Edit::Delete, true);
        race.wait(CALL_MS).await;

        race.forward_again_after_deletion(plain.id).await;

        for key in ["first", "second"] {
            race.call(limited.id, key, race.due_in(3_000)).await;
        }

        race.call(deleted.id, "needs force", race.due_in(3_000)).await;
        race.sim.change(race.leader, JobChange::Delete { id: deleted.id, expected: None });

        race.call(paused.id, "held", race.due_in(1_500)).await;
        race.sim.write_job(paused.id, JobSpec { is_enabled: false, ..paused.spec });

        race.wait(2_000).await;
        race.call(plain.id, "repeated", at_once).await;
        race.sim.end_story().await.0
    });
    check_promises(seed, &story);
    story
}

impl Race {
    async fn start(seed: u64) -> Race {
        let mut sim = Sim::new(seed, &Storm { calendars_every: 1, ..Storm::with(None) });
        sim.witness.calendars = None;
        sim.observer = Some(Observer::default());
        sim.is_calm = true;
        sim.run_until(sim.now_ms + 8_000).await;
        let leader = sim.leader().expect("a leader");
        sim.ask(leader, async |engine, _| {
            engine.set_policy("f".into(), Policy { timers_max: Some(1), ..Policy::default() }, me()).await.expect("nothing has failed");
            for name in NAMES {
                let spec = from_value(json!({"name": name, "command": "30 0 0", "overlap": "allow"})).unwrap();
                engine.change(JobChange::Create(spec), me()).await.expect("nothing has failed");
            }
        });
        sim.run_until(sim.now_ms + 2_000).await;
        Race { sim, leader, follower: leader % 3 + 1 }
    }

    fn due_in(&self, ms: i64) -> Edit {
        Edit::Set((self.sim.now().0 + ms) | 1)
    }

    async fn wait(&mut self, ms: u64) {
        self.sim.run_until(self.sim.now_ms + ms).await;
    }

    fn send(&mut self, job: JobId, key: &str, edit: Edit, is_by_stranger: bool) {
        let mut user =
            User { now: self.sim.now(), sim: &mut self.sim, controller: self.follower, random: Random(0), job: None, call: None };
        let call = TimerCall { is_by_stranger, ..user.call_of(job, key.into(), edit) };
        user.send_edits(job, vec![(call, Values::new())]);
    }

    async fn call(&mut self, job: JobId, key: &str, edit: Edit) {
        self.send(job, key, edit, false);
        self.wait(CALL_MS).await;
    }

    async fn forward_again_after_deletion(&mut self, job: JobId) {
        // The request waits at the paused leader, where it can be copied.
        self.sim.controllers.get_mut(&self.leader).unwrap().paused_until_ms = self.sim.now_ms + CALL_MS + 1;
        self.call(job, "forwarded", self.due_in(4_000)).await;
        let copy = self.sim.controllers[&self.leader].arrivals.iter().find_map(|packet| match &packet.message {
            Message::PeerAsk { call, ask: PeerAsk::Propose(entry) } => {
                Some(Message::PeerAsk { call: *call, ask: PeerAsk::Propose(entry.clone()) })
            }
            _ => None,
        });
        self.wait(CALL_MS).await;
        self.call(job, "forwarded", Edit::Delete).await;
        self.sim.network.send(self.sim.now_ms, Place::Controller(self.follower), Place::Controller(self.leader), copy.expect("a request"));
    }
}

#[test]
fn each_race_of_a_timer_ends_as_its_rule_says() {
    use Answer::*;
    let story = live(1);
    let answers = Vec::from_iter(story.timer_calls.iter().map(|call| call.answer));
    assert_eq!(answers, [Created, Created, TooLate, Created, Refused, Created, Changed, Created, Refused, Created, Created, Repeated]);
    let mut keys = Vec::from_iter(story.commands.iter().filter_map(|command| command.key.as_deref()));
    keys.sort_unstable();
    assert_eq!(keys, ["first", "held", "needs force", "owned", "repeated", "staged"]);
    assert!(Some(story.timer_calls[0].sent) > story.outage_end, "the oracle has not judged these calls");
}
