//! Many timers call a real nginx, while an application replaces and deletes some, leaders die and the database stops. Only the answers to
//! the application and the log of nginx decide what is right.
//!
//! CHRONO_FLOW_TIMERS sets the number of calls, and CHRONO_FLOW_TIMERS_PER_S their rate.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use chrono_flow_consensus::StoredLog;
use chrono_flow_ledger::{Ledger, decode_entry};
use chrono_flow_model::runs::timer::past_ms;
use chrono_flow_test_support::nginx::{Access, Nginx};
use serde_json::{Value, json};

use crate::api::{Api, Response, instant, parse_ms};
use crate::cluster::{Cluster, Options};
use crate::random::Random;
use crate::wait::{PATIENCE, eventually, now_ms, wait_until_ms};

/// Of so many timers, the application tries to delete one, and to replace another one.
const GROUP: i64 = 11;
/// How long before its time a timer is changed. Workers get it about 2 s ahead.
const LEADS_MS: [i64; 8] = [600_000, 60_000, 5_000, 2_500, 2_000, 1_500, 0, -1_000];
const BATCH: usize = 1_000;
const EDITORS: usize = 64;
/// Stands for the 10 minutes in which the ledger remembers an ended timer.
const PAST_MS: i64 = 4_000;
const PAST_VARIABLE: &str = "CHRONO_FLOW_TIMER_PAST_MS";
const OUTAGE_MS_MAX: i64 = 30_000;
const PROGRESS_EVERY_MS: i64 = 10_000;
/// Counters are longer at the end, and the job has a last run.
const GROWTH_BYTES_MAX: usize = 1_000;

/// The number of a timer, and 1 for the original or 2 for its replacement.
type Version = (i64, u8);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Promise {
    Runs,
    Deleted,
    Replaced,
    /// A leader died with the answer, and the next one came after the timer's time.
    AtMostOnce,
}

struct Plan {
    timers: i64,
    first_ms: i64,
    lasts_ms: i64,
}

impl Plan {
    fn of_environment() -> Plan {
        let number = |name: &str, default: i64| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
        let calls = number("CHRONO_FLOW_TIMERS", 4_000);
        let lasts_ms = calls * 1_000 / number("CHRONO_FLOW_TIMERS_PER_S", 400);
        Plan { timers: calls * GROUP / (GROUP - 1), first_ms: now_ms() + 4_000 + calls / 8, lasts_ms }
    }

    fn due_ms(&self, timer: i64) -> i64 {
        self.first_ms + timer * self.lasts_ms / self.timers
    }

    /// When to change which timer, in the order of time.
    fn edits(&self) -> Vec<(i64, i64)> {
        let mut random = Random(1);
        let edited = (0..self.timers).filter(|timer| timer % GROUP < 2);
        let mut edits = Vec::from_iter(edited.map(|timer| (self.due_ms(timer) - random.pick(&LEADS_MS), timer)));
        edits.sort_unstable();
        edits
    }

    /// In the order of time. The second leader dies while the database is down.
    fn faults(&self) -> Vec<(i64, Fault)> {
        let [first, second, third] = [1, 2, 3].map(|quarter| self.first_ms + quarter * self.lasts_ms / 4);
        let outage_ms = OUTAGE_MS_MAX.min(self.lasts_ms / 4);
        vec![
            (first, Fault::KillLeader),
            (second - outage_ms / 2, Fault::StopDatabase),
            (second, Fault::KillLeader),
            (second + outage_ms / 2, Fault::StartDatabase),
            (third, Fault::KillLeader),
        ]
    }
}

#[derive(Debug)]
enum Fault {
    KillLeader,
    StopDatabase,
    StartDatabase,
}

impl Fault {
    fn strike(&self, cluster: &mut Cluster) {
        eprintln!("{self:?}");
        match self {
            Fault::KillLeader => {
                let leader = cluster.wait_leader();
                cluster.controller(leader).kill();
                cluster.wait_leader_but(Some(leader));
                cluster.controller(leader).start();
            }
            Fault::StopDatabase => cluster.postgres.stop_immediate(),
            Fault::StartDatabase => cluster.postgres.start_again(),
        }
    }
}

struct Application {
    controllers: Vec<Api>,
    path: String,
    plan: Plan,
    /// With the due times. A version that is not here must never run.
    promises: Mutex<BTreeMap<Version, (i64, Promise)>>,
}

impl Application {
    /// Tries the controllers in turn until one answers. Also returns whether an earlier try may have had an effect.
    fn call(&self, timer: i64, method: &str, path: &str, body: Option<Value>) -> (Response, bool) {
        let body = body.map(|body| body.to_string());
        let mut tries = 0;
        let response = eventually("a controller answers", || {
            tries += 1;
            let api = &self.controllers[(timer as usize + tries) % self.controllers.len()];
            api.try_call(method, path, &[], body.as_deref()).ok().filter(|response| response.status != 503)
        });
        (response, tries > 1)
    }

    fn note(&self, version: Version, due_ms: i64, promise: Promise) {
        self.promises.lock().unwrap().insert(version, (due_ms, promise));
    }

    fn set_all(&self) {
        let began = Instant::now();
        let mut unset = Vec::from_iter((0..self.plan.timers).rev());
        while !unset.is_empty() {
            let batch = unset.split_off(unset.len().saturating_sub(BATCH));
            let set = batch.iter().map(|timer| json!({"key": timer.to_string(), "at": instant(self.plan.due_ms(*timer))}));
            let results = self.call(batch[0], "POST", &self.path, Some(json!({"set": Value::from_iter(set)}))).0.expect(200);
            for (place, timer) in batch.into_iter().enumerate() {
                match results["set"][place]["status"].as_u64() {
                    Some(200 | 201) => self.note((timer, 1), self.plan.due_ms(timer), Promise::Runs),
                    Some(503) => unset.push(timer),
                    _ => panic!("timer {timer}: {}", results["set"][place]),
                }
            }
        }
        eprintln!("{} timers set in {:.1?}", self.plan.timers, began.elapsed());
    }

    fn edit(&self, timer: i64) {
        let path = format!("{}/{timer}", self.path);
        let promise = if timer % GROUP == 0 { self.delete(timer, &path) } else { self.replace(timer, &path) };
        self.note((timer, 1), self.plan.due_ms(timer), promise);
    }

    /// Returns the promise for the original.
    fn delete(&self, timer: i64, path: &str) -> Promise {
        let (response, is_repeated) = self.call(timer, "DELETE", path, None);
        let is_ahead = now_ms() < self.plan.due_ms(timer);
        match response.status {
            204 => Promise::Deleted,
            404 if is_repeated && is_ahead => Promise::Deleted,
            404 if is_repeated => Promise::AtMostOnce,
            404 if !is_ahead => Promise::Runs,
            409 if response.text.contains("too_late") => Promise::Runs,
            status => panic!("DELETE {path}: {status} {}", response.text),
        }
    }

    /// Moves a timer a bit in either direction. Returns the promise for the original.
    fn replace(&self, timer: i64, path: &str) -> Promise {
        let due_ms = (self.plan.due_ms(timer) + [-700, 0, 900][timer as usize % 3]).max(now_ms());
        let (response, is_repeated) = self.call(timer, "PUT", path, Some(json!({"at": instant(due_ms), "parameters": {"VERSION": "2"}})));
        let is_ahead = now_ms() < self.plan.due_ms(timer);
        let (original, replacement) = match response.status {
            200 if is_repeated && !is_ahead => (Promise::AtMostOnce, Promise::Runs),
            200 => (Promise::Replaced, Promise::Runs),
            // The original has ended, so its key was free.
            201 if !is_ahead => (Promise::Runs, Promise::Runs),
            409 if response.text.contains("too_late") && is_repeated => (Promise::Runs, Promise::AtMostOnce),
            409 if response.text.contains("too_late") => return Promise::Runs,
            422 if now_ms() >= due_ms + PAST_MS && is_repeated => (Promise::AtMostOnce, Promise::AtMostOnce),
            422 if now_ms() >= due_ms + PAST_MS => return Promise::Runs,
            status => panic!("PUT {path}: {status} {}", response.text),
        };
        self.note((timer, 2), due_ms, replacement);
        original
    }
}

struct Endpoint {
    nginx: Nginx,
    calls: BTreeMap<Version, Access>,
    prints_at_ms: i64,
}

impl Endpoint {
    /// Reads the log after a short pause. Returns the number of new calls.
    fn watch(&mut self) -> usize {
        std::thread::sleep(Duration::from_millis(100));
        let accesses = self.nginx.new_accesses();
        for access in &accesses {
            let (timer, version) = access.uri[1..].split_once('/').expect("a key and a version");
            let earlier = self.calls.insert((timer.parse().unwrap(), version.parse().unwrap()), access.clone());
            assert!(earlier.is_none(), "called twice: {earlier:?} and {access:?}");
        }
        if let Some(last) = accesses.last().filter(|_| now_ms() >= self.prints_at_ms) {
            self.prints_at_ms = now_ms() + PROGRESS_EVERY_MS;
            eprintln!("{} calls, the last one {} ms late", self.calls.len(), last.at_ms - parse_ms(&last.scheduled_at));
        }
        accesses.len()
    }

    fn check(&self, promises: &BTreeMap<Version, (i64, Promise)>) {
        let mut late_ms = Vec::new();
        for (version, call) in &self.calls {
            let (due_ms, promise) = promises.get(version).unwrap_or_else(|| panic!("called after a refusal: {call:?}"));
            assert!(matches!(promise, Promise::Runs | Promise::AtMostOnce), "called although it was {promise:?}: {call:?}");
            assert_eq!(parse_ms(&call.scheduled_at), *due_ms, "{call:?}");
            assert!(call.at_ms >= *due_ms, "called early: {call:?}");
            late_ms.push(call.at_ms - due_ms);
        }
        let with = |promise: Promise| promises.iter().filter(move |(_, it)| it.1 == promise).map(|(version, _)| version);
        let lost = Vec::from_iter(with(Promise::Runs).filter(|version| !self.calls.contains_key(version)));
        assert!(lost.is_empty(), "{} timers are lost, such as {:?}", lost.len(), &lost[..lost.len().min(20)]);

        let [deleted, replaced, unsure] = [Promise::Deleted, Promise::Replaced, Promise::AtMostOnce].map(|promise| with(promise).count());
        let too_late = with(Promise::Runs).filter(|(timer, version)| timer % GROUP < 2 && *version == 1).count();
        eprintln!("{deleted} deleted, {replaced} replaced, {too_late} changes too late, {unsure} without a certain answer");
        assert!(deleted > 0 && replaced > 0 && too_late > 0, "the test has missed a kind of change");

        late_ms.sort_unstable();
        let [p50, p99, max] = [50, 99, 100].map(|percent| late_ms[(late_ms.len() - 1) * percent / 100]);
        let times = self.calls.values().map(|call| call.at_ms);
        let per_s = late_ms.len() as i64 * 1_000 / (times.clone().max().unwrap() - times.min().unwrap());
        eprintln!("{} calls, {per_s} a second; late by {p50} ms (p50), {p99} ms (p99), {max} ms at most", late_ms.len());
    }
}

/// The ledger that a follower has on its disk.
fn stored_ledger(cluster: &mut Cluster) -> Ledger {
    let follower = cluster.wait_leader() % 3 + 1;
    // The follower catches up before it answers.
    eventually("the follower has the job", || (cluster.api_of(follower).get("/jobs/1").status == 200).then_some(()));
    cluster.controller(follower).stop();
    let log = StoredLog::read(&cluster.controller(follower).data_dir().join("raft")).expect("a log");
    let mut ledger = log.snapshot().unwrap().map_or_else(Ledger::default, |snapshot| Ledger::decode(&snapshot.body).unwrap());
    let applied = ledger.applied();
    for (index, entry) in log.commands().filter(|(index, _)| *index > applied) {
        ledger.apply(index, decode_entry(entry).unwrap(), &mut Vec::new());
    }
    drop(log);
    cluster.controller(follower).start();
    cluster.wait_ready();
    assert_eq!(ledger.job_count(), 1);
    ledger
}

/// The successful runs and the timers in the database.
fn recorded(cluster: &Cluster) -> (i64, i64) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let query = "SELECT (SELECT count(*) FROM runs WHERE state = 'succeeded'), (SELECT count(*) FROM timers)";
        let row = cluster.postgres.client(&cluster.postgres.url()).await.query_one(query, &[]).await.unwrap();
        (row.get(0), row.get(1))
    })
}

fn start_cluster() -> Cluster {
    let mut cluster = Cluster::prepare(Options::default());
    cluster.controllers.values_mut().for_each(|node| node.env.push((PAST_VARIABLE, PAST_MS.to_string().into())));
    cluster.workers.values_mut().for_each(|node| node.env.push(("RUST_LOG", "info".into())));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_level(7);
    cluster
}

#[test]
#[ignore = "needs PostgreSQL and nginx"]
fn no_timer_is_lost_doubled_early_or_called_after_its_deletion_and_the_ledger_shrinks_again() {
    if std::env::var(PAST_VARIABLE) == Ok(PAST_MS.to_string()) {
        return live();
    }
    // `stored_ledger` applies entries, so it needs a process with the variable of the controllers.
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args([module_path!().split_once("::").unwrap().1, "--ignored", "--nocapture"]).env(PAST_VARIABLE, PAST_MS.to_string());
    assert!(test.status().unwrap().success());
}

fn live() {
    let mut endpoint = Endpoint { nginx: Nginx::start(), calls: BTreeMap::new(), prints_at_ms: 0 };
    let mut cluster = start_cluster();
    let http = json!({"url": endpoint.nginx.url("/${CHRONO_FLOW_KEY}/${VERSION}"), "method": "POST", "expand": true});
    let job = cluster.api().put(json!({"name": "remind", "http": http, "parameters": {"VERSION": "1"}, "overlap": "allow"}));
    let bytes_before = stored_ledger(&mut cluster).encode().len();
    let application = Application {
        controllers: cluster.up().into_iter().map(|id| cluster.api_of(id)).collect(),
        path: format!("/jobs/{}/timers", job["id"]),
        plan: Plan::of_environment(),
        promises: Mutex::default(),
    };
    application.set_all();

    let edits = Mutex::new(application.plan.edits().into_iter());
    let next_edit = || edits.lock().unwrap().next();
    std::thread::scope(|scope| {
        let editor = || {
            while let Some((at_ms, timer)) = next_edit() {
                wait_until_ms(at_ms);
                application.edit(timer);
            }
        };
        let editors = [editor; EDITORS].map(|editor| scope.spawn(editor));
        for (at_ms, fault) in application.plan.faults() {
            while now_ms() < at_ms {
                endpoint.watch();
            }
            fault.strike(&mut cluster);
        }
        while !editors.iter().all(|editor| editor.is_finished()) {
            endpoint.watch();
        }
    });
    // A slow machine may take any time, as long as the calls go on.
    let mut progress = Instant::now();
    while progress.elapsed() < PATIENCE && cluster.api().get(&format!("{}?limit=1", application.path)).expect(200) != json!([]) {
        if endpoint.watch() > 0 {
            progress = Instant::now();
        }
    }
    let ended_ms = now_ms();
    wait_until_ms(ended_ms + PAST_MS);
    endpoint.watch();
    endpoint.check(&application.promises.lock().unwrap());
    eventually("the database has each call, and no timer", || (recorded(&cluster) == (endpoint.calls.len() as i64, 0)).then_some(()));

    // A release build ignores the variable.
    eprintln!("the ledger may forget the last timer after {} s", past_ms() / 1_000);
    wait_until_ms(ended_ms + past_ms());
    cluster.wait_ready();
    let began = Instant::now();
    eventually("the ledger is as small as before", || {
        let ledger = stored_ledger(&mut cluster);
        let bytes = ledger.encode().len();
        eprintln!("the ledger had {bytes_before} bytes before, and has {bytes} now");
        let is_small = bytes <= bytes_before + GROWTH_BYTES_MAX;
        assert!(is_small || began.elapsed() < PATIENCE, "the ledger stays large: {:.20000}", format!("{ledger:?}"));
        is_small.then_some(())
    });
    assert_eq!(endpoint.watch(), 0, "calls after the end");
}
