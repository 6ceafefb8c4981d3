//! A server with the webhooks `ops` and `team`. Files steer its commands, which record their work.
//!
//! A job's name and a due time stand for an occurrence. `sum.1` is the command of part 1 of the job `sum`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::api::{instant, instant_ms, parse_ms};
use crate::backups::Admin;
use crate::caller::{Caller, text};
use crate::inbox::{Inbox, Manner};
use crate::server::{Place, Server, eventually, now_ms, wait_until_ms};

pub const DAY_MS: i64 = 86_400_000;
pub const NEVER: [i64; 0] = [];

pub const FLAGS: &[&str] = &["--private-targets", "--lookahead-ms", "200", "--rpc-listen", "127.0.0.1:0"];

const COMMAND: &str = r#"
name=work/$CHRONO_FLOW_JOB_NAME${CHRONO_FLOW_SHARD:+.$CHRONO_FLOW_SHARD}
echo "$CHRONO_FLOW_SCHEDULED_AT " >> $name.started
while test -e $name.hold || test -e $name.hold-$WHO; do sleep 0.05; done
test -e $name.fail && exit 1
test -e $name.idle && exit 3
test -e $name.values && cat $name.values > "$CHRONO_FLOW_VALUES"
eval "note=\"${NOTE-$WHO}\""
echo "$CHRONO_FLOW_SCHEDULED_AT $note" >> $name.done
"#;

pub struct Worker(pub Child);

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill().and(self.0.wait());
    }
}

pub struct Site {
    pub server: Server,
    pub admin: Caller,
    pub place: Place,
    /// Each inbox with the number of messages that the test has read.
    inboxes: RefCell<BTreeMap<&'static str, (Inbox, usize)>>,
}

/// The server and its settings.
impl Site {
    pub fn new(yaml: &str) -> Site {
        Site::with_variables(yaml, &[])
    }

    pub fn with_variables(yaml: &str, variables: &[(&str, &str)]) -> Site {
        let place = Place::new();
        let server = place.start_with(FLAGS, variables);
        let site = Site { admin: Caller::admin(&server), server, place, inboxes: RefCell::default() };
        for name in ["ops", "team"] {
            site.inboxes.borrow_mut().insert(name, (site.target(name, "webhook"), 0));
        }
        site.add(yaml);
        site
    }

    pub fn target(&self, name: &str, kind: &str) -> Inbox {
        let inbox = Inbox::new(Manner::Answers(200));
        self.admin.send(&format!("PUT /targets/{name}"), json!({"kind": kind, "url": inbox.url()}), 201);
        inbox
    }

    /// Creates jobs, locks and calendars. Each line has one, as a YAML map.
    pub fn add(&self, yaml: &str) {
        for line in yaml.lines().map(str::trim) {
            let mut item: Value = serde_saphyr::from_str(line).unwrap();
            if let Some(name) = item["name"].as_str() {
                fs::create_dir_all(self.file(name, "done").parent().unwrap()).unwrap();
                item["command"] = COMMAND.into();
                self.admin.0.create(item);
            } else {
                let (kind, name) = item.as_object().unwrap().iter().next().unwrap();
                self.admin.send(&format!("PUT /{kind}s/{}", text(name)), json!({}), 201);
            }
        }
    }

    /// Starts the worker `w1`.
    pub fn start_worker(&self) -> Worker {
        let mut command = self.client().command("export PATH", "--role worker --data-dir worker");
        command.env("CHRONO_FLOW_INVITATION", self.client().ok("worker invite w1").trim()).stderr(Stdio::null());
        let worker = Worker(command.spawn().unwrap());
        eventually("the worker is ready", || self.list("/workers").into_iter().find(|it| it["id"] == "w1" && it["state"] == "ready"));
        worker
    }

    pub fn start_again(&mut self) {
        self.server = self.place.start_with(FLAGS, &[]);
        self.admin = Caller::admin(&self.server);
    }

    /// Replaces the server by one from a backup that has no waiting messages.
    pub fn restore(&mut self) {
        eventually("all messages are sent", || self.list("/targets").iter().all(|target| target["waiting"] == 0).then_some(()));
        self.restore_now();
    }

    pub fn restore_now(&mut self) {
        self.client().ok("backup file");
        self.server.kill();
        self.server.wait_exit();
        fs::remove_dir_all(self.place.path("data")).unwrap();
        self.client().ok("restore file --data-dir data");
        self.start_again();
        self.admin.send("POST /cluster/resume", Value::Null, 200);
    }

    /// Replaces the server by one that has only the database. A backup waits until that has all runs that have ended.
    pub fn lose_ledger(&mut self) {
        self.lose_ledger_until(0);
    }

    pub fn lose_ledger_until(&mut self, back_at: i64) {
        self.client().ok("backup file");
        self.server.kill();
        self.server.wait_exit();
        wait_until_ms(back_at);
        fs::remove_dir_all(self.place.path("data/raft")).unwrap();
        self.start_again();
    }

    pub fn client(&self) -> Admin {
        Admin::new(&self.place, self.server.address())
    }

    pub fn job(&self, name: &str) -> Value {
        self.admin.get(&format!("/jobs/by-name/{name}"))
    }

    pub fn path(&self, job: &str) -> String {
        format!("/jobs/{}", self.job(job)["id"])
    }

    pub fn patch(&self, job: &str, change: Value) -> Value {
        self.admin.0.patch(&self.job(job), change)
    }

    pub fn delete(&self, job: &str) {
        let response = self.admin.0.call("DELETE", &format!("{}?force=true", self.path(job)), &[], None);
        assert!(response.status < 300, "{}", response.text);
    }

    pub fn pause(&self, folder: &str) {
        self.admin.send(&format!("PUT /folders/{folder}"), json!({"pause": {"reason": "repairs"}}), 200);
    }

    pub fn unpause(&self, folder: &str) {
        self.admin.send(&format!("PUT /folders/{folder}"), json!({"pause": null}), 200);
    }
}

/// The commands.
impl Site {
    fn file(&self, command: &str, kind: &str) -> PathBuf {
        self.place.path(&format!("work/{command}.{kind}"))
    }

    /// The switches are `fail`, `idle` (exit code 3), `hold`, and `hold-ann`, which holds only commands with `WHO=ann`.
    pub fn set(&self, command: &str, switch: &str) {
        fs::write(self.file(command, switch), "").unwrap();
    }

    pub fn clear(&self, command: &str, switch: &str) {
        fs::remove_file(self.file(command, switch)).unwrap();
    }

    pub fn set_values(&self, command: &str, values: &str) {
        fs::write(self.file(command, "values"), values).unwrap();
    }

    fn records(&self, command: &str, kind: &str) -> (Vec<i64>, Vec<String>) {
        let lines = fs::read_to_string(self.file(command, kind)).unwrap_or_default();
        lines.lines().filter_map(|line| line.split_once(' ')).map(|(due, note)| (parse_ms(due), note.to_owned())).unzip()
    }

    /// The due times of all starts.
    pub fn started(&self, command: &str) -> Vec<i64> {
        self.records(command, "started").0
    }

    /// The due times of all successes.
    pub fn done(&self, command: &str) -> Vec<i64> {
        self.records(command, "done").0
    }

    /// For each success: `$NOTE` with its variables filled in, or else `$WHO`.
    pub fn notes(&self, command: &str) -> Vec<String> {
        self.records(command, "done").1
    }

    #[track_caller]
    pub fn wait_starts(&self, command: &str, count: usize) {
        eventually("the command starts", || (self.started(command).len() >= count).then_some(()));
    }
}

/// The ways to start work.
impl Site {
    /// Starts a job and its steps by hand. Returns the due time.
    pub fn run(&self, job: &str) -> i64 {
        self.run_with(job, json!({"flow": true}))
    }

    pub fn run_for(&self, job: &str, who: &str) -> i64 {
        self.run_with(job, json!({"flow": true, "parameters": {"WHO": who}}))
    }

    pub fn run_with(&self, job: &str, body: Value) -> i64 {
        instant_ms(&self.admin.send(&format!("POST {}/run", self.path(job)), body, 202)["scheduled_at"])
    }

    /// Adds the next possible second to the schedule, and waits for it.
    pub fn fire(&self, job: &str) -> i64 {
        let earlier = self.job(job)["schedule"].as_str().map_or(String::new(), |schedule| format!("{schedule}; "));
        let mut lead_ms = 200;
        let due = eventually("the change comes in time", || {
            lead_ms *= 2;
            let due = ((now_ms() + lead_ms) / 1_000 + 1) * 1_000;
            let changed = self.patch(job, json!({"schedule": format!("{earlier}{}", schedule_for(due))}));
            (instant_ms(&changed["effective_from"]) < due).then_some(due)
        });
        wait_until_ms(due + 1);
        due
    }

    /// Requests a backfill from the first to the last of these times.
    #[track_caller]
    pub fn ask_backfill(&self, job: &str, times: &[i64], mut body: Value, status: u16) -> Value {
        body["from"] = instant(times[0]).into();
        body["until"] = instant(times[times.len() - 1] + 1_000).into();
        self.admin.send(&format!("POST {}/backfills", self.path(job)), body, status)
    }

    /// Returns the path of the backfill.
    #[track_caller]
    pub fn start_backfill(&self, job: &str, times: &[i64], only: &str) -> String {
        let id = self.ask_backfill(job, times, json!({"only": only}), 201)["id"].to_string();
        format!("/backfills/{}", id.trim_matches('"'))
    }

    /// Returns its last state.
    #[track_caller]
    pub fn wait_backfill(&self, path: &str) -> Value {
        eventually("the backfill ends", || Some(self.admin.get(path)).filter(|it| !it["ended_at"].is_null()))["state"].take()
    }

    #[track_caller]
    pub fn backfill(&self, job: &str, times: &[i64], only: &str) -> Value {
        self.wait_backfill(&self.start_backfill(job, times, only))
    }

    /// The kinds of backfill that would run this time.
    #[track_caller]
    pub fn backfills_for(&self, job: &str, due: i64) -> Vec<&str> {
        let takes = |only: &&str| self.ask_backfill(job, &[due], json!({"only": only, "dry_run": true}), 200)["total"] == 1;
        ["missing", "failed", "all"].into_iter().filter(takes).collect()
    }

    /// Sends `resume`, `repeat`, `mark-done` or `cancel` for the run that counts.
    #[track_caller]
    pub fn ask(&self, verb: &str, job: &str, due: i64, body: Value, status: u16) -> Value {
        self.admin.send(&format!("POST /runs/{}/{verb}", self.run_id(job, due)), body, status)
    }

    #[track_caller]
    pub fn resume(&self, job: &str, due: i64) {
        self.ask("resume", job, due, json!({}), 202);
    }

    #[track_caller]
    pub fn repeat(&self, job: &str, due: i64) {
        self.ask("repeat", job, due, json!({}), 202);
    }
}

/// The answers of the server.
impl Site {
    /// All pages of a list.
    pub fn list(&self, path: &str) -> Vec<Value> {
        let response = self.admin.0.get(path);
        let later = response.header("link").map(|link| self.list(link[1..].split_once('>').unwrap().0));
        [response.expect(200).as_array().unwrap().clone(), later.unwrap_or_default()].concat()
    }

    pub fn history(&self, job: &str) -> Vec<Value> {
        self.list(&format!("{}/occurrences", self.path(job)))
    }

    #[track_caller]
    pub fn occurrence(&self, job: &str, due: i64) -> Value {
        eventually("the occurrence is listed", || self.history(job).into_iter().find(|it| instant_ms(&it["due_at"]) == due))
    }

    #[track_caller]
    pub fn run_id(&self, job: &str, due: i64) -> String {
        text(&self.occurrence(job, due)["run_id"]).to_owned()
    }

    /// Waits for the end of an occurrence, and checks its result. A cause can follow the result, as in `missed upstream`.
    #[track_caller]
    pub fn ends(&self, job: &str, due: i64, expected: &str) -> Value {
        let ended = eventually("the occurrence ends", || Some(self.occurrence(job, due)).filter(|it| it["result"] != "open"));
        for (field, word) in ["result", "cause"].into_iter().zip(expected.split(' ')) {
            assert_eq!(ended[field], word, "{ended}");
        }
        ended
    }

    /// Runs a job by hand until it ends as expected.
    #[track_caller]
    pub fn run_to(&self, job: &str, expected: &str) -> i64 {
        instant_ms(&self.ends(job, self.run(job), expected)["due_at"])
    }

    #[track_caller]
    pub fn fire_to(&self, job: &str, expected: &str) -> i64 {
        instant_ms(&self.ends(job, self.fire(job), expected)["due_at"])
    }

    /// Waits until a run of the job waits for this, by its `error`.
    #[track_caller]
    pub fn waits_for(&self, job: &str, name: &str) {
        let path = format!("{}/runs?state=queued", self.path(job));
        eventually("a run waits", || self.list(&path).into_iter().find(|run| run["error"].to_string().contains(name)));
    }

    pub fn why(&self, job: &str, due: i64) -> Value {
        self.admin.get(&format!("{}/explain?at={}", self.path(job), instant(due)))
    }

    pub fn metric(&self, job: &str, name: &str) -> Option<f64> {
        let start = format!("chrono_flow_job_{name}{{job_name=\"{job}\"}} ");
        self.admin.0.get("/metrics").text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
    }

    #[track_caller]
    pub fn has_metric(&self, job: &str, name: &str, value: u32) {
        eventually(&format!("`{name}` of {job} is {value}"), || (self.metric(job, name) == Some(value.into())).then_some(()));
    }

    #[track_caller]
    pub fn answer(&self, target: &str, status: u16) {
        self.inboxes.borrow()[target].0.set(Manner::Answers(status));
    }

    pub fn wait_delivered(&self, target: &str) {
        eventually("no message waits", || (self.admin.get(&format!("/targets/{target}"))["waiting"] == 0).then_some(()));
    }

    /// The unread messages, once there are at least `count` and none waits. Each also gets `arrived_ms`.
    #[track_caller]
    pub fn messages(&self, target: &str, count: usize) -> Vec<Value> {
        let mut inboxes = self.inboxes.borrow_mut();
        let (inbox, read) = inboxes.get_mut(target).unwrap();
        eventually("the messages arrive", || (inbox.taken().len() >= *read + count).then_some(()));
        self.wait_delivered(target);
        let messages = Vec::from_iter(inbox.taken()[*read..].iter().map(|letter| {
            let mut message = letter.json();
            let age_ms = letter.at.elapsed().as_millis() as i64;
            message["arrived_ms"] = (now_ms() - age_ms).into();
            message
        }));
        *read += messages.len();
        messages
    }

    /// Checks all unread messages, such as `load failure`, in the order of the alphabet. Returns the `data` of the first.
    #[track_caller]
    pub fn hears(&self, target: &str, expected: &[&str]) -> Value {
        let mut messages = self.messages(target, expected.len());
        messages.sort_by_key(subject);
        let texts = Vec::from_iter(messages.iter().map(|it| &it["data"]["text"]));
        assert_eq!(Vec::from_iter(messages.iter().map(subject)), expected, "{texts:#?}");
        messages.first().map_or(Value::Null, |first| first["data"].clone())
    }
}

pub fn subject(message: &Value) -> String {
    format!("{} {}", text(&message["data"]["runs"][0]["job_name"]), text(&message["type"]).trim_start_matches("job."))
}

/// The single times that a message names as not done.
pub fn not_done(data: &Value) -> Vec<i64> {
    data["occurrences"][0]["not_done"].as_array().unwrap().iter().map(|times| instant_ms(&times["last"])).collect()
}

/// A schedule that has this time, and no other within a year.
pub fn schedule_for(due: i64) -> String {
    jiff::Timestamp::from_millisecond(due).unwrap().strftime("%-S %-M %-H %-d %-m *").to_string()
}

/// Gives a job a daily schedule that is not due in the next hours. Returns its last three times.
pub fn past_days(site: &Site, job: &str, hours_ago: i64) -> [i64; 3] {
    let hour = now_ms() / 3_600_000 - hours_ago;
    site.patch(job, json!({"schedule": format!("0 {} * * *", hour % 24)}));
    [2, 1, 0].map(|days| hour * 3_600_000 - days * DAY_MS)
}

#[track_caller]
pub fn assert_has(whole: impl ToString, part: &str) {
    assert!(whole.to_string().contains(part), "no {part:?} in {}", whole.to_string());
}
