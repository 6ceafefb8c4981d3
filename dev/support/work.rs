//! The jobs of a test: calculates when each should have run, and checks whether it did.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::api::{Api, Row, instant, instant_ms};
use crate::audit::{AHEAD_MS_MAX, Span, Story, is_taken_back};
use crate::wait::{eventually, now_ms};
use crate::witness::{Line, Witness};

/// A cluster of processes, or of containers.
pub trait Site {
    fn witness(&self) -> &Witness;
    fn api(&self) -> Api;
    /// The API of each controller that is up.
    fn apis(&self) -> Vec<Api>;
    fn worker_logs(&self) -> Vec<String>;
    fn check_one_leader_a_term(&self);
}

/// The fate of each fire of a job: its state and its reason.
pub type Fates = BTreeMap<i64, (String, String)>;

/// A job, and the times during which it is enabled.
pub struct Job {
    pub name: String,
    pub value: Value,
    every_s: i64,
    spans: Vec<Span>,
    is_enabled: bool,
    /// The revisions, each with the instant after which it applies.
    edits: Vec<(u64, i64)>,
    /// Runs must not overlap.
    is_alone: bool,
    /// Its last run continues until it is cancelled.
    is_endless: bool,
}

#[derive(Default)]
pub struct Work {
    pub jobs: Vec<Job>,
}

/// The final result, from the witness and from the history.
pub struct Verdict {
    pub rows: Vec<Row>,
    pub lines: Vec<Line>,
    /// By job name.
    pub fates: BTreeMap<String, Fates>,
}

impl Job {
    pub fn id(&self) -> i64 {
        self.value["id"].as_i64().expect("an id")
    }

    fn is_allow(&self) -> bool {
        !self.is_alone
    }

    /// Changes the job, and waits until no run is pending. Returns the instant after which the new revision applies.
    #[track_caller]
    fn change(&mut self, api: &Api, change: &Value) -> i64 {
        let path = format!("/jobs/{}", self.value["id"]);
        let known = self.value["revision"].as_u64().expect("a revision");
        let answer = api.call("PATCH", &path, &[("if-match", &format!("\"{known}\""))], Some(&change.to_string()));
        // If an earlier attempt succeeded but its answer was lost, the job already has the next revision.
        let newer = || Some(api.get(&path).expect(200)).filter(|job| job["revision"].as_u64() > Some(known));
        let mut now =
            if answer.status == 412 { eventually("the job has a newer revision, as the 412 says", newer) } else { answer.expect(200) };
        assert_eq!(now["revision"].as_u64(), Some(known + 1), "nobody else changes it");
        if now["pending_revocations"].as_u64().unwrap_or(0) > 0 {
            self.wait_taken_back(api, &path);
        }
        now.as_object_mut().expect("a job").remove("pending_revocations");
        self.value = now;
        instant_ms(&self.value["effective_from"])
    }

    /// Waits until no run is pending. If one stays pending, names the job and its open runs.
    #[track_caller]
    fn wait_taken_back(&self, api: &Api, path: &str) {
        let mut pending = Value::Null;
        let taken_back = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            eventually("what was staged is taken back", || {
                pending = api.get(path).expect(200)["pending_revocations"].clone();
                (pending.as_u64().unwrap_or(0) == 0).then_some(())
            });
        }));
        assert!(taken_back.is_ok(), "{}: {pending} of these runs may still start: {:#?}", self.name, api.open_runs_of(&self.value));
    }

    #[track_caller]
    pub fn pause(&mut self, api: &Api) {
        if !self.is_enabled {
            return;
        }
        let from_ms = self.change(api, &json!({"is_enabled": false}));
        self.close(from_ms, from_ms);
    }

    /// Notes a pause by another request.
    pub fn was_paused(&mut self, value: Value) {
        self.value = value;
        let from_ms = instant_ms(&self.value["effective_from"]);
        self.close(from_ms, from_ms);
    }

    #[track_caller]
    pub fn resume(&mut self, api: &Api) {
        if self.is_enabled {
            return;
        }
        let from_ms = self.change(api, &json!({"is_enabled": true}));
        self.spans.push(Span::new(self.every_s, from_ms, from_ms));
        self.is_enabled = true;
    }

    /// Changes the command of the job, so that it prints the new revision.
    #[track_caller]
    pub fn edit(&mut self, api: &Api, cluster: &impl Site) {
        let revision = self.value["revision"].as_u64().expect("a revision") + 1;
        let from_ms = self.change(api, &json!({"command": cluster.witness().command(&says_revision(revision))}));
        self.edits.push((revision, from_ms));
    }

    #[track_caller]
    pub fn delete(&mut self, api: &Api) {
        let from_ms = now_ms();
        let answer = api.call("DELETE", &format!("/jobs/{}", self.value["id"]), &[], None);
        assert!([202, 204, 404].contains(&answer.status), "{}", answer.text);
        self.close(from_ms, now_ms() + AHEAD_MS_MAX);
    }

    fn close(&mut self, to_ms: i64, to_at_most_ms: i64) {
        if self.is_enabled {
            let span = self.spans.last_mut().expect("it was enabled");
            (span.to_ms, span.to_at_most_ms) = (to_ms, to_at_most_ms);
            self.is_enabled = false;
        }
    }
}

/// A command that prints the revision of its job.
pub fn says_revision(revision: u64) -> String {
    format!("w revision-{revision}; w end")
}

impl Work {
    /// A mix of jobs: every second, short and long, and with each value of `overlap`.
    pub fn start(cluster: &impl Site) -> Work {
        let mut work = Work::default();
        for number in 1..=3 {
            work.add(cluster, &format!("tick-{number}"), 1, "w end", json!({}));
        }
        work.add(cluster, "half-a-second", 1, "sleep 0.5; w end", json!({}));
        work.add(cluster, "long", 2, "sleep 3; w end", json!({}));
        work.add(cluster, "skip", 1, "sleep 1.3; w end", json!({"overlap": "skip"}));
        work.add(cluster, "queue-one", 1, "sleep 1.3; w end", json!({"overlap": "queue_one"}));
        work.add(cluster, "replace", 3, "trap 'w end; exit 0' TERM; sleep 40 & wait", json!({"overlap": "replace"}));
        work
    }

    /// A job that fires every `every_s` seconds (a divisor of 60) from now on. After its first line to the witness, it runs `rest`.
    #[track_caller]
    pub fn add(&mut self, cluster: &impl Site, name: &str, every_s: i64, rest: &str, more: Value) -> &mut Job {
        self.add_by(&cluster.api(), cluster, name, every_s, rest, more)
    }

    #[track_caller]
    pub fn add_by(&mut self, api: &Api, cluster: &impl Site, name: &str, every_s: i64, rest: &str, more: Value) -> &mut Job {
        let schedule = format!("*/{every_s} * * * * *");
        let mut job = json!({"name": name, "schedule": schedule, "command": cluster.witness().command(rest)});
        job.as_object_mut().expect("a job").extend(more.as_object().expect("fields").clone());
        let mut value = api.put(job);
        value.as_object_mut().expect("a job").remove("pending_revocations");
        let from_ms = instant_ms(&value["effective_from"]);
        let overlap = more["overlap"].as_str().unwrap_or("allow");
        self.jobs.push(Job {
            name: name.to_owned(),
            value,
            every_s,
            spans: vec![Span::new(every_s, from_ms, from_ms)],
            is_enabled: true,
            edits: Vec::new(),
            is_alone: overlap != "allow",
            is_endless: overlap == "replace",
        });
        self.jobs.last_mut().expect("just added")
    }

    pub fn job(&mut self, name: &str) -> &mut Job {
        self.jobs.iter_mut().find(|job| job.name == name).expect("a job")
    }

    /// Lets all jobs end, and checks them: every fire had one fate, and every controller's history matches the witness.
    #[track_caller]
    pub fn finish(&mut self, cluster: &impl Site) -> Verdict {
        self.finish_beside(cluster, &[])
    }

    /// Like `finish`, but ignores jobs that the test checks itself.
    #[track_caller]
    pub fn finish_beside(&mut self, cluster: &impl Site, others: &[&Value]) -> Verdict {
        let api = cluster.api();
        cluster.check_one_leader_a_term();
        for job in self.jobs.iter_mut().filter(|job| job.is_enabled) {
            job.pause(&api);
        }
        self.end_the_endless(&api);
        let rows = settled(cluster);
        let lines = cluster.witness().lines();
        let mut fates = BTreeMap::new();
        for job in &self.jobs {
            let story = Story::of(&job.value, &rows, &lines);
            fates.insert(job.name.clone(), story.check(&job.spans));
            if job.is_alone {
                story.check_one_at_a_time();
            }
            check_revisions(job, &story);
        }
        for other in others {
            Story::of(other, &rows, &lines).check(&[]);
        }
        let mut known: BTreeSet<i64> = self.jobs.iter().map(Job::id).collect();
        known.extend(others.iter().filter_map(|job| job["id"].as_i64()));
        let stranger = lines.iter().find(|line| !known.contains(&line.job));
        assert_eq!(stranger, None, "a job that nobody made");
        Verdict { rows, lines, fates }
    }

    /// Cancels the last run of each job that otherwise never ends.
    #[track_caller]
    fn end_the_endless(&self, api: &Api) {
        for job in self.jobs.iter().filter(|job| job.is_endless) {
            eventually(&format!("the last run of {} ends", job.name), || {
                let open = api.open_runs_of(&job.value);
                for row in &open {
                    api.call("POST", &format!("/runs/{}/cancel", row.id), &[], None);
                }
                open.is_empty().then_some(())
            });
        }
    }
}

/// Waits until all runs have ended. Returns the history, which must be the same on every controller.
#[track_caller]
pub fn settled(cluster: &impl Site) -> Vec<Row> {
    let apis: Vec<Api> = cluster.apis();
    for api in &apis {
        let mut open = Vec::new();
        let settled = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            eventually("all runs end", || {
                open = api.open_runs();
                open.is_empty().then_some(())
            });
        }));
        assert!(settled.is_ok(), "these runs don't end: {open:#?}");
    }
    eventually("every controller has the same history", || {
        let mut told: Vec<Vec<Row>> = apis.iter().map(Api::runs).collect();
        let first = told.pop().expect("a controller");
        (first.iter().all(Row::is_final) && told.iter().all(|rows| *rows == first)).then_some(first)
    })
}

/// Checks that the run used the revision in the history, and no outdated one.
#[track_caller]
fn check_revisions(job: &Job, story: &Story) {
    if job.edits.is_empty() {
        return;
    }
    for row in story.rows.iter().filter(|row| !row.is_skipped()) {
        let said = story.lines.iter().find_map(|line| (line.run == row.id).then(|| line.word.strip_prefix("revision-")).flatten());
        assert!(said.is_none_or(|said| said == row.revision.to_string()), "another revision ran than history says: {row:?} {said:?}");
        // A late run may use a newer revision than that of its instant, but never an older one (PROTOCOL B6).
        for (revision, from_ms) in &job.edits {
            let is_right = row.revision >= *revision || row.at_ms <= *from_ms;
            assert!(is_right, "revision {revision} was in effect: {row:?}\n{}", story.told());
        }
    }
}

impl Verdict {
    /// Every fire of a job with `overlap: allow` succeeded. For the others, each fire ran or has the reason of its policy.
    #[track_caller]
    pub fn check_undisturbed(&self, work: &Work) {
        self.check_fates(work, |_, _| false);
    }

    /// Like `check_undisturbed`, but accepts the fates in `is_excused`, which the test has caused.
    #[track_caller]
    pub fn check_fates(&self, work: &Work, is_excused: impl Fn(&str, &str) -> bool) {
        for job in &work.jobs {
            for (at_ms, (state, reason)) in &self.fates[&job.name] {
                let by_policy = ["overlap", "queue_full", "superseded", "replaced", "requested"];
                let is_taken_back = is_taken_back(&(state.clone(), reason.clone()));
                let is_right = state == "succeeded"
                    || (job.is_alone && by_policy.contains(&reason.as_str()))
                    || is_taken_back
                    || is_excused(state, reason);
                assert!(is_right, "{}: the fire of {} is {state} ({reason})\n{}", job.name, instant(*at_ms), self.told(job));
            }
        }
    }

    /// In this time, all runs of jobs with `overlap: allow` reached their workers before their instants, according to the workers' logs.
    #[track_caller]
    pub fn check_staged_ahead(&self, cluster: &impl Site, work: &Work, from_ms: i64, to_ms: i64) {
        let staged = stagings(cluster);
        let allow: BTreeSet<i64> = work.jobs.iter().filter(|job| job.is_allow()).map(Job::id).collect();
        let is_due = |row: &Row| allow.contains(&row.job) && (from_ms..=to_ms).contains(&row.at_ms);
        let within = |row: &&Row| is_due(row) && row.is_started && row.attempt == 1;
        let fires: Vec<&Row> = self.rows.iter().filter(within).collect();
        let late: Vec<_> = fires.iter().filter(|row| staged.get(&row.id).is_none_or(|in_ms| *in_ms < 0)).collect();
        assert!(fires.len() > 5, "too few fires to speak of: {}", fires.len());
        assert!(late.is_empty(), "{} of {} fires were staged after their instant: {late:?}", late.len(), fires.len());
    }

    /// Checks that the explanation of every fire matches the history and the witness.
    #[track_caller]
    pub fn check_why(&self, cluster: &impl Site, work: &Work) {
        let api = cluster.api();
        for job in &work.jobs {
            for (at_ms, (state, reason)) in &self.fates[&job.name] {
                let told = api.get(&format!("/jobs/{}/explain?at={}", job.id(), instant(*at_ms))).expect(200);
                let last = self.rows.iter().filter(|row| row.job == job.id() && row.at_ms == *at_ms && row.trigger != "manual");
                let (state, reason) = last.max_by_key(|row| row.attempt).map_or((state, reason), |row| (&row.state, &row.reason));
                let words = match (state.as_str(), reason.as_str()) {
                    ("succeeded", _) => "and succeeded",
                    ("lost", _) => "It was lost with worker-",
                    ("cancelled", "replaced") => "A newer run of the job stopped it",
                    ("cancelled", _) => "Somebody cancelled it",
                    ("skipped", "missed") => "It was missed",
                    ("skipped", _) => "It was skipped, because ",
                    _ => "It ran on ",
                };
                let answer = told["answer"].as_str().expect("an answer");
                assert!(answer.contains(words), "{}: {} is {state} ({reason}), and \"why?\" says: {told:#}", job.name, instant(*at_ms));
                let ran = self.lines.iter().any(|line| line.job == job.id() && line.at_ms == *at_ms);
                assert!(ran || !answer.starts_with("It ran"), "{}: {} did not run: {told:#}", job.name, instant(*at_ms));
            }
        }
    }

    fn told(&self, job: &Job) -> String {
        Story::of(&job.value, &self.rows, &self.lines).told()
    }
}

/// How long before its instant each run was accepted by a worker, from the log line `staged run <id> of job <name>, starts in <ms> ms`.
fn stagings(cluster: &impl Site) -> BTreeMap<String, i64> {
    let mut first = BTreeMap::new();
    for line in cluster.worker_logs() {
        let parsed = line.split_once("staged run ").and_then(|(_, rest)| {
            let run = rest.split(' ').next()?;
            let in_ms: i64 = rest.rsplit_once("starts in ")?.1.split(' ').next()?.parse().ok()?;
            Some((run.to_owned(), in_ms))
        });
        if let Some((run, in_ms)) = parsed {
            let earliest = first.entry(run).or_insert(in_ms);
            *earliest = in_ms.max(*earliest);
        }
    }
    first
}
