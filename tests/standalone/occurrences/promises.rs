//! The four promises in a short random history. The seed chooses jobs and calls, but can't repeat their timing.

use std::collections::BTreeMap;

use chrono_flow_test_support::promises::{Ask, Call, Command, End, Look, Message, Shown, Story, Version};
use serde_json::{Value, json};

use super::site::{Site, assert_has};
use crate::api::{instant, instant_ms, parse_ms};
use crate::caller::text;
use crate::random::{OnPanic, Random, seeds};
use crate::server::{eventually, now_ms, wait_until_ms};

const CALLS: usize = 50;
const CALL_PAUSE_MS: i64 = 120;
/// A slow machine has more occurrences.
const EXPLAINED_MAX: usize = 40;

const ROOTS: [&str; 4] = ["a/extract", "a/sync", "b/sum", "b/report"];
const JOBS: &str = "{lock: db}
    {name: a/extract, time_zone: Pacific/Kiritimati, notify: {to: [ops]}}
    {name: a/split, after: [a/extract], fan_out: {shards: 2}, notify: {to: [ops]}}
    {name: b/load, after: [a/split], locks: [db], notify: {to: [team]}}
    {name: b/undo, after: [{job: b/load, on: failure}], notify: {to: [team]}}
    {name: a/sync, locks: [db], notify: {to: [ops], after_failures: 2}}
    {name: b/sum, time_zone: Pacific/Pago_Pago, fan_out: {shards: 3, parallel_max: 2}, notify: {to: [team]}}
    {name: b/report, needs: [{job: a/sync}], wait_max_s: 1, notify: {to: [ops, team]}}";

/// Writes a line at its start, and a longer one at its end. Of a fan-out, only the first part fails.
const COMMAND: &str = r#"
line="$CHRONO_FLOW_RUN_ID,$CHRONO_FLOW_JOB_ID,$CHRONO_FLOW_SCHEDULED_AT,$CHRONO_FLOW_DATE,$CHRONO_FLOW_FLOW_ID"
line="$line,$CHRONO_FLOW_SHARD,$CHRONO_FLOW_SHARDS,$(date +%s%3N)"
echo "$line,," >> commands
sleep 0.1
test ! -e work/$CHRONO_FLOW_JOB_NAME.${CHRONO_FLOW_SHARD-0}.fail
status=$?
echo "$line,$(date +%s%3N),$status" >> commands
exit $status
"#;

struct History {
    site: Site,
    random: Random,
    story: Story,
    jobs: Vec<Value>,
}

impl History {
    fn begin(seed: u64) -> History {
        let site = Site::new(JOBS);
        let mut random = Random(seed);
        let mut story = Story { targets: vec!["ops".into(), "team".into()], ..Story::default() };
        let jobs = site.list("/jobs");
        for job in &jobs {
            let overlap = random.pick(&["allow", "skip", "queue_one", "queue_all", "replace"]);
            let retry = json!({"max_attempts": 1 + random.below(2), "backoff_s": random.below(2)});
            let spec = site.admin.0.patch(job, json!({"command": COMMAND, "overlap": overlap, "retry": retry}));
            story.jobs.insert(id(job), vec![Version { at: 0, spec }]);
        }
        History { site, random, story, jobs }
    }

    fn change_roots(&mut self, change: &Value) {
        for root in ROOTS {
            let spec = self.site.patch(root, change.clone());
            self.story.jobs.get_mut(&id(&spec)).unwrap().push(Version { at: now_ms(), spec });
        }
    }

    /// The oracle knows work by its due time, so it can't tell a manual run from a fire of the same millisecond.
    fn note_manual_run(&mut self, due: i64) {
        if due % 1_000 == 0 {
            self.story.gaps.push(due..=due);
        }
    }

    fn act(&mut self) {
        let job = &self.jobs[self.random.below(self.jobs.len() as u64) as usize];
        let name = text(&job["name"]);
        let part = format!("{name}.0");
        self.site.set(&part, "fail");
        if self.random.chance(65) {
            self.site.clear(&part, "fail");
        }
        let at = now_ms();
        match self.random.below(10) {
            0 => {
                let due = self.site.run(self.random.pick(&ROOTS));
                self.note_manual_run(due);
            }
            1 => {
                let due = self.site.run_with(name, json!({}));
                self.story.calls.push(Call { at, ask: Ask::RunAlone, job: Some(id(job)), times: due..=due });
                self.note_manual_run(due);
            }
            2 => {
                let folder = self.random.pick(&["a", "b"]);
                self.site.pause(folder);
                wait_until_ms(at + CALL_PAUSE_MS);
                self.site.unpause(folder);
                // It can also skip the repair of an earlier time, and runs that are planned ahead.
                self.story.calls.push(Call { at, ask: Ask::PauseFolder, job: None, times: 0..=now_ms() + 2_000 });
            }
            _ => {
                let history = self.site.history(name);
                if let Some(occurrence) = history.get(self.random.below(history.len().max(1) as u64) as usize) {
                    self.repair(occurrence);
                }
            }
        }
    }

    fn repair(&mut self, occurrence: &Value) {
        let due = instant_ms(&occurrence["due_at"]);
        let run = format!("/runs/{}", text(&occurrence["run_id"]));
        let is_step = !ROOTS.contains(&text(&occurrence["job_name"]));
        let backfills = format!("/jobs/{}/backfills", if is_step { &self.jobs[0]["id"] } else { &occurrence["job_id"] });
        let span = |only: &str| json!({"from": instant(due), "until": instant(due + 1), "only": only});
        let (path, body, ask) = match self.random.below(9) {
            0 | 1 => (format!("{run}/resume"), json!({}), None),
            2 => (format!("{run}/repeat"), json!({}), Some(Ask::Redo)),
            3 => (format!("{run}/repeat"), json!({"from": occurrence["job_name"]}), Some(Ask::Redo)),
            4 => (format!("{run}/repeat"), json!({"only": occurrence["job_name"]}), Some(Ask::RedoOnly)),
            5 => (format!("{run}/mark-done"), json!({"reason": "by hand"}), Some(Ask::MarkDone)),
            6 => (format!("{run}/cancel"), json!({}), Some(Ask::Cancel)),
            7 => (backfills, span(self.random.pick(&["missing", "failed"])), None),
            _ => (backfills, span("all"), Some(Ask::Redo)),
        };
        let at = now_ms();
        let job = self.site.admin.get(&run)["job_id"].as_i64();
        let response = self.site.admin.0.call("POST", &path, &[], Some(&body.to_string()));
        println!("{at}: {path} {body} for {job:?} at {due}: {}", response.status);
        assert!(response.status < 500, "{}", response.text);
        self.story.calls.extend(ask.filter(|_| response.status < 300).map(|ask| Call { at, ask, job, times: due..=due }));
    }

    fn come_to_rest(&mut self) {
        self.change_roots(&json!({"schedule": null}));
        wait_until_ms(ROOTS.map(|root| instant_ms(&self.site.job(root)["effective_from"])).into_iter().max().unwrap());
        // A backfill can wait for `needs` without a limit.
        for backfill in self.site.list("/backfills").iter().filter(|it| it["ended_at"].is_null()) {
            let times = instant_ms(&backfill["from"])..=instant_ms(&backfill["until"]);
            self.story.calls.push(Call { at: now_ms(), ask: Ask::Cancel, job: backfill["job_id"].as_i64(), times });
            self.site.admin.0.call("POST", &format!("/backfills/{}/cancel", backfill["id"].to_string().trim_matches('"')), &[], None);
        }
        let mut last = Vec::new();
        eventually("all work ends", || {
            let runs = self.site.admin.0.wait_settled();
            (std::mem::replace(&mut last, runs) == last).then_some(())
        });
    }

    fn read_commands(&mut self) {
        let lines = std::fs::read_to_string(self.site.place.path("commands")).unwrap();
        for (run, line) in BTreeMap::from_iter(lines.lines().filter_map(|line| line.split_once(','))) {
            let [job, due, date, flow, shard, shards, started, ended, status] = Vec::from_iter(line.split(','))[..] else {
                panic!("{line}")
            };
            let run = self.site.admin.0.wait_ended(run);
            self.story.commands.push(Command {
                job: job.parse().unwrap(),
                due: parse_ms(due),
                date: Some(date.into()),
                flow: (!flow.is_empty()).then(|| flow.into()),
                shard: shard.parse().ok().zip(shards.parse().ok()),
                started: started.parse().unwrap(),
                ended: ended.parse().ok().or(run.finished_ms).unwrap(),
                end: match status {
                    "" => End::Killed,
                    "0" => End::Succeeded,
                    _ => End::Failed,
                },
                was_given_up: run.state == "cancelled",
                ..Command::default()
            });
        }
        self.story.commands.sort_by_key(|it| it.started);
    }

    fn read_messages(&mut self) {
        for target in &self.story.targets {
            for message in self.site.messages(target, 0) {
                self.story.messages.extend(message["data"]["runs"].as_array().unwrap().iter().map(|run| Message {
                    at: message["arrived_ms"].as_i64().unwrap(),
                    target: target.clone(),
                    event: text(&message["type"]).trim_start_matches("job.").into(),
                    job: run["job_id"].as_i64().unwrap(),
                    due: instant_ms(&run["scheduled_at"]),
                    deadline: None,
                    is_of_backfill: !run["backfill_id"].is_null(),
                    is_notice: text(&message["data"]["text"]).contains("This opens no alarm"),
                }));
            }
        }
        self.story.messages.sort_by_key(|it| it.at);
    }

    /// Gives the oracle the answers of the API, the client and the metrics. Compares "Why?" and the pages with them.
    fn look(&mut self) {
        let site = &self.site;
        let listed = site.list("/occurrences?limit=7");
        for occurrence in listed.iter().step_by(listed.len().div_ceil(EXPLAINED_MAX)) {
            let why = site.why(text(&occurrence["job_name"]), instant_ms(&occurrence["due_at"]));
            assert_eq!(why["occurrence"].to_string(), occurrence.to_string(), "{}", why["answer"]);
            let run = text(&occurrence["run_id"]);
            // A step of a skipped root has no run of its own.
            if site.admin.get(&format!("/runs/{run}"))["job_id"] == occurrence["job_id"] {
                assert_eq!(site.admin.get(&format!("/runs/{run}/occurrence")).to_string(), occurrence.to_string());
            }
        }
        let mut of_client = Look::default();
        for job in &self.jobs {
            let name = text(&job["name"]);
            of_client.occurrences.extend(site.client().json(&format!("job history {name}")).as_array().unwrap().iter().map(Shown::of));
            of_client.failures.insert(id(job), eventually("the job has metrics", || site.metric(name, "failures")) as u64);
            assert_page(site, job);
        }
        let of_api = Look { occurrences: listed.iter().map(Shown::of).collect(), failures: of_client.failures.clone(), ..Look::default() };
        self.story.looks.extend([of_api, of_client]);
    }
}

/// The page of a job lists its newest occurrences with their results.
fn assert_page(site: &Site, job: &Value) {
    let page = site.admin.0.get(&format!("/ui/jobs/{}?days=7", id(job))).text.to_lowercase();
    let (_, table) = page.split_once("rows occurrences").expect("a table of occurrences");
    let mut rows = table.split("<tr>").skip(2);
    for occurrence in site.history(text(&job["name"])).iter().take(10) {
        let words = match occurrence["cause"].as_str() {
            Some("marked_done") => "marked as done",
            Some("not_needed") => "not needed",
            _ => text(&occurrence["result"]),
        };
        let row = rows.next().expect("a row");
        assert_has(row, text(&occurrence["run_id"]));
        assert_has(row, &format!(">{words}<"));
    }
}

fn id(job: &Value) -> i64 {
    job["id"].as_i64().unwrap()
}

#[test]
fn a_random_history_keeps_the_four_promises_before_and_after_a_restart() {
    for seed in seeds(1) {
        let _seed = OnPanic(seed);
        let mut history = History::begin(seed);
        history.change_roots(&json!({"schedule": "* * * * * *"}));
        for _ in 0..CALLS {
            wait_until_ms(now_ms() + CALL_PAUSE_MS);
            history.act();
        }
        history.come_to_rest();
        history.look();
        history.read_messages();
        history.site.server.stop();
        history.site.start_again();
        history.look();
        history.read_commands();
        let History { site, story, .. } = history;
        for target in &story.targets {
            site.hears(target, &[]);
        }

        let findings = story.findings();
        for finding in &findings {
            println!("{finding:?}");
            story.commands.iter().filter(|it| it.due == finding.due).for_each(|it| println!("  {it:?}"));
            story.messages.iter().filter(|it| it.job == finding.job).for_each(|it| println!("  {it:?}"));
            story.looks[0].occurrences.iter().filter(|it| it.job == finding.job).for_each(|it| println!("  {it:?}"));
        }
        assert_eq!(findings, []);
        assert!(!story.commands.is_empty() && !story.messages.is_empty(), "nothing happened");
    }
}
