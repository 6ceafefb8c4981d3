//! Lists the troubles of the cluster, as one controller sees them: what is wrong, the effect, and what to do. `/readyz`, `/cluster`, the
//! pages, `chrono-flow cluster status`, metrics and notifications all show this list. Pure.
//!
//! Failed runs are not listed. They belong to jobs, and each has its own reason.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{NodeId, RunId, Trouble, UnixMs, WorkerId, WorkerInfo, WorkerState};

use super::time_zones::NewerZones;

/// Maximum number of troubles in the list. Those that stop runs come first.
const TROUBLES_MAX: usize = 100;
/// From this fill level, a queue for the database is a trouble.
const QUEUE_PERCENT: u64 = 80;
/// The same for the size of all jobs.
const JOBS_PERCENT: u64 = 90;
/// Certificates are renewed earlier than this. One that ends sooner was not renewed.
const CERTIFICATE_DAYS: i64 = 14;
/// A disk is nearly full if less than this percentage is free, and less than this number of bytes.
const DISK_FREE_PERCENT: u64 = 5;
const DISK_FREE_BYTES: u64 = 4 << 30;
const DAY_MS: i64 = 86_400_000;

/// A queue in the ledger for the database.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Queue {
    pub is: u64,
    pub max: u64,
}

impl Queue {
    fn is_full(self) -> bool {
        self.is >= self.max
    }

    fn is_filling(self) -> bool {
        self.is * 100 >= self.max * QUEUE_PERCENT && !self.is_full()
    }
}

/// Facts from other parts of the process.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostFacts {
    /// Everybody who can reach the API may do everything.
    pub is_open: bool,
    /// Has no effect. Programs that were written against a release may set it.
    #[doc(hidden)]
    pub plain_peers: Vec<String>,
    /// Nodes that still use the old cluster secret while it is being replaced.
    pub old_secret: Vec<String>,
    /// The owner of each certificate, and when it ends.
    pub certificates: Vec<(String, UnixMs)>,
    /// The free and the total bytes of the disk with the data directory.
    pub disk: Option<(u64, u64)>,
}

/// The facts that a controller knows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Facts {
    pub now: UnixMs,
    /// The reason why this controller has no ledger yet.
    pub starting: Option<String>,
    pub leader: Option<NodeId>,
    /// The voters, and whether each was heard recently.
    pub voters: Vec<(NodeId, bool)>,
    /// The time zone data of each controller that has told it.
    pub zone_data: Vec<(NodeId, ZoneDataVersion)>,
    /// The effect of newer time zone data of this system.
    pub newer_zones: Option<NewerZones>,
    /// The only worker is part of this process.
    pub is_standalone: bool,
    pub workers: Vec<WorkerInfo>,
    /// Workers that stopped in order. Their absence is not a trouble.
    pub stopped: BTreeSet<WorkerId>,
    /// Drained workers that were restarted since their drain began.
    pub still_drained: BTreeSet<WorkerId>,
    /// Open runs with processes that can't be killed, each with its worker and the worker's message.
    pub stuck: BTreeSet<(WorkerId, RunId, String)>,
    /// The reason why the clock is not good.
    pub clock: Option<String>,
    /// The number of this ledger, and of the later one that has claimed the database.
    pub shut_out: Option<(u64, u64)>,
    /// The import of jobs from the database is not finished.
    pub is_importing: bool,
    pub runs: Queue,
    /// In bytes.
    pub changes: Queue,
    /// The reason why the database is unavailable.
    pub store: Option<String>,
    /// When jobs fire again that wait because of a wrong clock.
    pub waits_until: Option<UnixMs>,
    /// Jobs in the database that could not be read.
    pub left_out: Option<String>,
    /// Runs that were due in the last 24 hours and have no record.
    pub unexplained: u64,
    /// The targets that rules name in vain, each with the reason.
    pub unreached: Vec<(String, String)>,
    pub premises: HostFacts,
    /// The time of the backup, while the cluster is on hold after a restore.
    pub on_hold_since: Option<UnixMs>,
    /// There are settings, and no secret to seal them with.
    pub lacks_secret: bool,
    /// The rows of settings in the database that don't count.
    pub settings_left_out: Option<String>,
    /// The settings that the database had lost when this ledger began.
    pub settings_missing: Option<String>,
    /// The size of all jobs, in bytes.
    pub jobs: Queue,
}

/// Lists the troubles. An empty list means that all is well.
pub fn troubles(facts: &Facts) -> Vec<Trouble> {
    if let Some(why) = &facts.starting {
        let starting = trouble("starting", &format!("this controller is starting: {why}"))
            .blocks("leader")
            .means("It can't show or change anything yet. Use another controller.")
            .advise("Wait. If it takes long, check that the controllers reach each other at the addresses in --cluster.");
        return vec![Trouble { since: facts.now, ..starting }];
    }
    let mut found = Vec::new();
    found.extend(leading(facts));
    found.extend(deciding(facts));
    found.extend(clock(facts));
    found.extend(time_zones(facts));
    found.extend(facts.on_hold_since.map_or_else(|| workers(facts), |backup_at| vec![on_hold(backup_at)]));
    found.extend(stuck(facts));
    found.extend(database(facts));
    found.extend(settings(facts));
    found.extend(premises(&facts.premises, facts.now));
    found.extend(facts.unreached.iter().map(|(target, why)| unreached(target, why)));
    found.sort_by_key(|trouble| !trouble.stops_runs());
    found.truncate(TROUBLES_MAX);
    found.iter_mut().for_each(|trouble| trouble.since = facts.now);
    found
}

/// Remembers when each trouble began.
#[derive(Default, Debug)]
pub struct Since(BTreeMap<(&'static str, Option<String>), UnixMs>);

impl Since {
    /// Sets the time when each trouble began. If a trouble was gone in between, its time starts again.
    pub fn date(&mut self, troubles: &mut [Trouble]) {
        let before = std::mem::take(&mut self.0);
        for trouble in troubles {
            let key = (trouble.code, trouble.subject.clone());
            trouble.since = before.get(&key).copied().unwrap_or(trouble.since);
            self.0.insert(key, trouble.since);
        }
    }
}

// ---- the troubles, by part

fn leading(facts: &Facts) -> Vec<Trouble> {
    let all = facts.voters.len();
    let there = facts.voters.iter().filter(|(_, is_heard)| *is_heard).count();
    let nobody = facts.leader.is_none().then(|| {
        trouble("no_leader", &format!("there is no leader ({there} of {all} controllers are reachable)"))
            .blocks("leader")
            .means("Workers still start the runs that they already have. After that, nothing new starts, and nobody can change jobs.")
            .advise("Start the controllers that are down, and check the network between them. The cluster needs more than half of them.")
    });
    let spare = there.saturating_sub(all / 2 + 1);
    let means = match spare {
        0 => "Jobs run as usual. If one more controller fails, nothing new starts.".to_owned(),
        _ => format!("Jobs run as usual, even if {spare} more controllers fail."),
    };
    let away = facts.voters.iter().filter(|(_, is_heard)| !is_heard).map(|(id, _)| {
        trouble("controller_away", &format!("controller {id} is unreachable"))
            .about(id)
            .means(if facts.leader.is_some() { &means } else { "The cluster needs more than half of its controllers." })
            .advise_command("Start it again. If its machine is gone for good", &format!("cluster replace {id}"))
    });
    nobody.into_iter().chain(away).collect()
}

fn deciding(facts: &Facts) -> Option<Trouble> {
    if let Some((own, newer)) = facts.shut_out {
        let text = format!("a newer cluster uses the database (ledger {newer}; this controller has ledger {own})");
        return Some(
            trouble("founded_anew", &text)
                .blocks("deciding")
                .means("This controller starts no more runs.")
                .advise("Stop it. If it belongs to the new cluster, start it again with an empty data directory."),
        );
    }
    facts.is_importing.then(|| {
        trouble("reading_jobs", "the leader is still reading the jobs from the database")
            .blocks("deciding")
            .means("No job runs until the leader has read all of them.")
            .advise("Wait. If the database or another controller is down, start it.")
    })
}

/// The controller stays ready, because people need its API to check the data and to resume.
fn on_hold(backup_at: UnixMs) -> Trouble {
    trouble("on_hold", &format!("the cluster is on hold, because it was restored from a backup of {backup_at}"))
        .means("It starts no runs, sends no notifications and admits no workers.")
        .advise_command("To use it in place of the original, stop the original, and then run", "cluster resume")
}

fn clock(facts: &Facts) -> Vec<Trouble> {
    let off = facts.clock.as_ref().map(|why| {
        trouble("clock_off", why)
            .blocks("clock")
            .means(
                "This controller starts no runs until its clock is correct. If another controller has a correct clock, it is the leader.",
            )
            .advise("Check that the machine sets its clock by NTP: chronyc tracking, or timedatectl.")
    });
    let was_ahead = facts.waits_until.map(|until| {
        let text = format!("the clock was ahead and is now set back, so some jobs have already run for times up to {until}");
        trouble("clock_was_ahead", &text)
            .means("These jobs run again after that time. New jobs run as usual.")
            .advise_command("Wait, or see which times may run twice, and lift the wait", "cluster forgive-clock")
    });
    off.into_iter().chain(was_ahead).collect()
}

fn time_zones(facts: &Facts) -> Vec<Trouble> {
    let differ = facts.zone_data.windows(2).any(|pair| pair[0].1 != pair[1].1).then(|| {
        let each: Vec<String> = facts.zone_data.iter().map(|(id, version)| format!("controller {id} has {version}")).collect();
        trouble("time_zones_differ", &format!("the controllers have different time zone data: {}", each.join(", ")))
            .means("The data of the leader counts. In a zone whose rules differ, a change of leader moves the times of jobs.")
            .advise("Install the same version of Chrono-Flow on all controllers.")
    });
    let outdated = facts.newer_zones.as_ref().map(|NewerZones { version, first, zones, jobs, more }| {
        let (zones, bundled) = (Vec::from_iter(zones.iter().cloned()).join(", "), ZoneDataVersion::BUNDLED);
        let more = if *more > 0 { format!(" and {more} more") } else { String::new() };
        trouble("time_zones_outdated", &format!("the rules for {zones} have changed: the system has {version}, Chrono-Flow has {bundled}"))
            .means(&format!("These jobs run at the wrong time of day, next around {first}: {}{more}.", jobs.join(", ")))
            .advise(&format!("Install a Chrono-Flow with time zone data {version} or later. Until then, schedule these jobs in UTC."))
    });
    differ.into_iter().chain(outdated).collect()
}

fn workers(facts: &Facts) -> Vec<Trouble> {
    let is_ready = |worker: &WorkerInfo| worker.state == WorkerState::Ready;
    let nobody = (!facts.workers.iter().any(is_ready)).then(|| {
        let text = if facts.workers.is_empty() { "no worker has connected yet" } else { "no worker takes runs" };
        let trouble = trouble("no_worker", text)
            .means("Runs wait. If they wait for longer than `start_deadline_s`, they are skipped.")
            .advise("Start a worker, or solve the problems of the workers below.");
        // A controller stays ready, because people need its API to invite and repair workers.
        if facts.is_standalone { trouble.blocks("worker") } else { trouble }
    });
    let refused = facts.workers.iter().filter_map(refused);
    nobody.into_iter().chain(refused).chain(facts.workers.iter().filter_map(|worker| of_worker(worker, facts))).collect()
}

fn refused(worker: &WorkerInfo) -> Option<Trouble> {
    let (id, refusal) = (&worker.id, worker.refusal.as_ref()?);
    let who = if worker.state == WorkerState::Ready { "another worker named" } else { "worker" };
    let trouble = trouble("worker_refused", &format!("{who} {id} is refused: {}", refusal.reason));
    Some(trouble.about(id).means("It gets no runs.").advise(&refusal.advice))
}

fn of_worker(worker: &WorkerInfo, facts: &Facts) -> Option<Trouble> {
    let id = &worker.id;
    let trouble = match worker.state {
        // Without a leader, no worker gets a lease.
        WorkerState::Unreachable if facts.leader.is_none() => return None,
        WorkerState::Unreachable if !facts.stopped.contains(id) => trouble("worker_away", &format!("worker {id} does not respond"))
            .means("The state of its runs is unknown. Jobs without overlap wait for them. Other jobs run on other workers.")
            .advise_command(
                "Start it again, with its data directory. If its machine is gone for good",
                &format!("worker forget {}", operand(&id.0)),
            ),
        WorkerState::Draining if facts.still_drained.contains(id) => {
            trouble("worker_drained", &format!("worker {id} is back, but still drained"))
                .means("It takes no runs.")
                .advise_command("To keep it so, drain it again. To end the drain", &format!("worker drain --undo {}", operand(&id.0)))
        }
        WorkerState::Blocked if worker.refusal.is_none() => {
            let why = worker.trouble.as_deref().unwrap_or("unknown reason");
            trouble("worker_blocked", &format!("worker {id} takes no runs: {why}"))
                .means("Other workers take its runs if they have the right labels.")
                .advise("Solve this problem. The worker then takes runs again by itself.")
        }
        WorkerState::BadClock => trouble("worker_clock_off", &format!("the clock of worker {id} is wrong"))
            .means("It gets no runs. Other workers take them.")
            .advise("Check that its machine sets its clock by NTP: chronyc tracking, or timedatectl."),
        _ => return None,
    };
    Some(trouble.about(id))
}

/// One trouble for each worker, so that many such runs don't hide other troubles.
fn stuck(facts: &Facts) -> Vec<Trouble> {
    let all: Vec<_> = facts.stuck.iter().collect();
    let of_worker = |runs: &[&(WorkerId, RunId, String)]| {
        let (worker, run, why) = runs[0];
        let more = if runs.len() > 1 { format!(". It has {} such runs", runs.len()) } else { String::new() };
        trouble("process_unkillable", &format!("run {run} on worker {worker} does not end: {why}{more}"))
            .about(worker)
            .means("The run stays open until the process ends, or up to its `lost_after_s`. The worker takes other runs as usual.")
            .advise("Kill the process as root. If it hangs in the kernel (state D in ps), repair the disk or the mount that it waits for.")
    };
    all.chunk_by(|one, next| one.0 == next.0).map(of_worker).collect()
}

fn database(facts: &Facts) -> Vec<Trouble> {
    let Queue { is: runs, max: runs_max } = facts.runs;
    let (mib, mib_max) = (facts.changes.is >> 20, facts.changes.max >> 20);
    let bring_back = "Start the database, or find out why it is slow. The controllers then write everything that waits.";
    let mut found = Vec::new();
    if let Some(why) = &facts.store {
        found.push(
            trouble("database_away", &format!("the database is unreachable: {why}"))
                .means("Jobs run as usual, and you can change them. Old runs are missing. New history waits for the database.")
                .advise("Start the database, and check that this controller reaches it. The controllers then write everything that waits."),
        );
    }
    if facts.runs.is_full() {
        found.push(
            trouble("history_full", &format!("too many ended runs wait for the database: {runs}"))
                .blocks("deciding")
                .means("Nothing new starts until the database is back. Due runs then start late, and none is lost.")
                .advise(bring_back),
        );
    } else if facts.runs.is_filling() {
        found.push(
            trouble("history_filling", &format!("many ended runs wait for the database: {runs}"))
                .means(&format!("Jobs run as usual. At {runs_max} runs, nothing new starts."))
                .advise(bring_back),
        );
    }
    if facts.changes.is_full() {
        found.push(
            trouble("changes_full", &format!("too many changes of jobs wait for the database: {mib} MiB"))
                .means("Jobs run as usual, but you can only pause or delete them.")
                .advise(bring_back),
        );
    } else if facts.changes.is_filling() {
        found.push(
            trouble("changes_filling", &format!("many changes of jobs wait for the database: {mib} MiB"))
                .means(&format!("Jobs run as usual. At {mib_max} MiB, you can only pause or delete them."))
                .advise(bring_back),
        );
    }
    if let Some(percent) = (facts.jobs.is * 100).checked_div(facts.jobs.max).filter(|percent| *percent >= JOBS_PERCENT) {
        found.push(
            trouble("jobs_filling", &format!("the jobs take {percent}% of their size limit of {} MiB", facts.jobs.max >> 20))
                .means("Jobs run as usual. At the limit, you can't add a job or make one larger.")
                .advise("Delete jobs, or restart with a higher --max-jobs-mib."),
        );
    }
    if let Some(jobs) = &facts.left_out {
        found.push(
            trouble("jobs_unreadable", &format!("can't read these jobs from the database: {jobs}"))
                .means("They do not run.")
                .advise("Create them again. The log of the leader has the details."),
        );
    }
    if facts.unexplained > 0 {
        found.push(
            trouble("runs_unexplained", &format!("the history has no result for {} runs of the last 24 hours", facts.unexplained))
                .means("They may not have run. Either the database has lost history, or this is a bug.")
                .advise(
                    "GET /fates counts them as `unexplained`. If you have not restored the database from a backup, please report this.",
                ),
        );
    }
    found
}

fn settings(facts: &Facts) -> Vec<Trouble> {
    let unsealed = facts.lacks_secret.then(|| {
        trouble("no_secret", "this controller has no cluster secret, so it does not write settings to the database")
            .means("A backup of the database has no tokens, access rules, targets or pauses of folders.")
            .advise("Give every controller the same secret with --cluster-secret-file.")
    });
    let left_out = facts.settings_left_out.as_ref().map(|names| {
        trouble("settings_unreadable", &format!("these settings in the database were changed there, or need another secret: {names}"))
            .means("These rows have no effect, and stay in the database.")
            .advise(
                "If the secret is wrong, restore again with the right one. Otherwise run `DELETE FROM settings` in the database: the leader \
                 then writes its own settings again.",
            )
    });
    let missing = facts.settings_missing.as_ref().map(|names| {
        trouble("settings_missing", &format!("these settings were removed from the database, or damaged there: {names}"))
            .means("The cluster has begun without them.")
            .advise("Set them again, and find out who has changed the database. This warning ends after a day.")
    });
    [unsealed, left_out, missing].into_iter().flatten().collect()
}

fn premises(premises: &HostFacts, now: UnixMs) -> Vec<Trouble> {
    let mut found = Vec::new();
    for (whose, ends_at) in premises.certificates.iter().filter(|(_, ends_at)| ends_at.since(now) < CERTIFICATE_DAYS * DAY_MS) {
        let text = if *ends_at > now {
            format!("the certificate of {whose} expires at {ends_at}")
        } else {
            format!("the certificate of {whose} has expired")
        };
        found.push(
            trouble("certificate_ends", &text)
                .about(whose)
                .means("Clients and nodes refuse an expired certificate.")
                .advise("Put a new certificate into the same files. The server loads it within seconds, without a restart."),
        );
    }
    let is_low = |(free, all): &(u64, u64)| *free < DISK_FREE_BYTES && *free < all / 100 * DISK_FREE_PERCENT;
    if let Some((free, _)) = premises.disk.filter(is_low) {
        found.push(
            trouble("disk_filling", &format!("the disk with the data directory has only {} MiB left", free >> 20))
                .means("When it is full, this controller stops.")
                .advise("Free some space on this disk."),
        );
    }
    if premises.is_open {
        found.push(
            trouble("api_open", "the API is open: everybody who reaches it can run commands (--http-open)")
                .means("Callers need no token.")
                .advise("Create tokens, and remove --http-open. Keep it only behind a proxy that checks its callers."),
        );
    }
    if !premises.old_secret.is_empty() {
        found.push(
            trouble("old_secret", &format!("these nodes still use the old cluster secret: {}", premises.old_secret.join(", ")))
                .means("If you delete the old secret now, these nodes can't connect.")
                .advise(
                    "Give them the new secret. Invited workers get it by themselves within an hour. Then delete the line with the old secret.",
                ),
        );
    }
    found
}

fn unreached(target: &str, why: &str) -> Trouble {
    trouble("target_unreached", why)
        .about(target)
        .means("This target gets no messages from them. If a rule has no other target, the rule of the folder above it applies.")
        .advise_command("Remove the name from these rules, or create or change the target", &format!("target set {}", operand(target)))
}

// ---- texts

/// Creates a trouble. Makes a sentence of its summary.
pub fn trouble(code: &'static str, summary: &str) -> Trouble {
    let mut letters = summary.trim_end_matches('.').chars();
    let first = letters.next().map(|first| first.to_uppercase().to_string()).unwrap_or_default();
    let summary = format!("{first}{}.", letters.as_str());
    Trouble { code, subject: None, since: UnixMs(0), blocks: None, summary, impact: String::new(), action: String::new(), command: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMs = UnixMs(1_790_000_000_000);

    fn worker(id: &str, state: WorkerState) -> WorkerInfo {
        let trouble = (state == WorkerState::Blocked).then(|| "its disk is full".to_owned());
        WorkerInfo { trouble, ..WorkerInfo::named(WorkerId(id.into()), state) }
    }

    /// The facts of a healthy cluster of three.
    fn good() -> Facts {
        Facts {
            now: NOW,
            leader: Some(2),
            voters: vec![(1, true), (2, true), (3, true)],
            zone_data: vec![(1, ZoneDataVersion::BUNDLED), (3, ZoneDataVersion::BUNDLED)],
            workers: vec![worker("w-1", WorkerState::Ready)],
            runs: Queue { is: 700, max: 1_000 },
            changes: Queue { is: 0, max: 256 << 20 },
            premises: HostFacts {
                disk: Some((100 << 30, 1000 << 30)),
                certificates: vec![("the API".into(), NOW + 90 * DAY_MS)],
                ..HostFacts::default()
            },
            ..Facts::default()
        }
    }

    /// The codes of the troubles, and what each blocks.
    fn told(facts: &Facts) -> Vec<(&'static str, Option<&'static str>)> {
        troubles(facts).iter().map(|trouble| (trouble.code, trouble.blocks)).collect()
    }

    #[test]
    fn a_healthy_cluster_has_no_troubles() {
        assert_eq!(troubles(&good()), []);
        let mut facts = good();
        facts.workers.extend([worker("w-2", WorkerState::Draining), worker("w-3", WorkerState::Unreachable)]);
        facts.stopped.insert(WorkerId("w-3".into()));
        assert_eq!(troubles(&facts), [], "a worker that was stopped is not missed");
    }

    #[test]
    fn each_trouble_has_a_code_and_says_whether_the_controller_is_ready() {
        type Case = (&'static str, Option<&'static str>, fn(&mut Facts));
        let cases: [Case; 31] = [
            ("on_hold", None, |facts| (facts.on_hold_since, facts.workers, facts.is_standalone) = (Some(NOW), Vec::new(), true)),
            ("no_secret", None, |facts| facts.lacks_secret = true),
            ("settings_unreadable", None, |facts| facts.settings_left_out = Some("token a".into())),
            ("settings_missing", None, |facts| facts.settings_missing = Some("token a".into())),
            ("starting", Some("leader"), |facts| facts.starting = Some("waiting for the database".into())),
            ("no_leader", Some("leader"), |facts| facts.leader = None),
            ("controller_away", None, |facts| facts.voters[0].1 = false),
            ("founded_anew", Some("deciding"), |facts| facts.shut_out = Some((1, 2))),
            ("reading_jobs", Some("deciding"), |facts| facts.is_importing = true),
            ("clock_off", Some("clock"), |facts| facts.clock = Some("the clock of this controller jumped by 5000 ms".into())),
            ("clock_was_ahead", None, |facts| facts.waits_until = Some(NOW + 1)),
            ("time_zones_differ", None, |facts| facts.zone_data.push((2, ZoneDataVersion::read("2020a").unwrap()))),
            ("no_worker", None, |facts| facts.workers.clear()),
            ("no_worker", Some("worker"), |facts| (facts.workers, facts.is_standalone) = (Vec::new(), true)),
            ("worker_away", None, |facts| facts.workers.push(worker("w-2", WorkerState::Unreachable))),
            ("worker_blocked", None, |facts| facts.workers.push(worker("w-2", WorkerState::Blocked))),
            ("worker_drained", None, |facts| {
                facts.workers.push(worker("w-2", WorkerState::Draining));
                facts.still_drained.insert(WorkerId("w-2".into()));
            }),
            ("process_unkillable", None, |facts| _ = facts.stuck.insert((WorkerId("w-1".into()), RunId(uuid::Uuid::nil()), "why".into()))),
            ("worker_clock_off", None, |facts| facts.workers.push(worker("w-2", WorkerState::BadClock))),
            ("database_away", None, |facts| facts.store = Some("connection refused".into())),
            ("history_full", Some("deciding"), |facts| facts.runs.is = 1_000),
            ("history_filling", None, |facts| facts.runs.is = 800),
            ("changes_full", None, |facts| facts.changes.is = 256 << 20),
            ("changes_filling", None, |facts| facts.changes.is = 250 << 20),
            ("jobs_filling", None, |facts| facts.jobs = Queue { is: 9 << 20, max: 10 << 20 }),
            ("jobs_unreadable", None, |facts| facts.left_out = Some("7, 9".into())),
            ("runs_unexplained", None, |facts| facts.unexplained = 1),
            ("certificate_ends", None, |facts| facts.premises.certificates[0].1 = NOW + 13 * DAY_MS),
            ("disk_filling", None, |facts| facts.premises.disk = Some((1 << 30, 1000 << 30))),
            ("api_open", None, |facts| facts.premises.is_open = true),
            ("old_secret", None, |facts| facts.premises.old_secret = vec!["worker w-1".into()]),
        ];
        for (code, blocks, happen) in cases {
            let mut facts = good();
            happen(&mut facts);
            assert_eq!(told(&facts), [(code, blocks)]);
            let trouble = &troubles(&facts)[0];
            for sentence in [&trouble.summary, &trouble.impact, &trouble.action] {
                assert!(sentence.starts_with(|first: char| first.is_uppercase()) && sentence.len() > 10, "{code}: {sentence:?}");
            }
            assert!(trouble.summary.ends_with('.'), "{code}: {}", trouble.summary);
        }
    }

    #[test]
    fn troubles_that_stop_runs_come_first_and_the_list_is_limited() {
        let mut facts = good();
        facts.workers = (0..500).map(|id| worker(&format!("w-{id}"), WorkerState::Unreachable)).collect();
        facts.store = Some("connection refused".into());
        facts.voters[0].1 = false;
        let found = told(&facts);
        assert_eq!((found[0], found.len()), (("no_worker", None), TROUBLES_MAX));
    }

    #[test]
    fn without_a_leader_no_worker_is_blamed_for_its_silence() {
        let mut facts = Facts { leader: None, ..good() };
        facts.workers.push(worker("w-2", WorkerState::Unreachable));
        assert_eq!(told(&facts), [("no_leader", Some("leader"))]);
    }

    #[test]
    fn a_trouble_keeps_its_start_time_until_it_ends() {
        let mut since = Since::default();
        let mut dated = |facts: &Facts| {
            let mut found = troubles(facts);
            since.date(&mut found);
            found.into_iter().map(|trouble| (trouble.code, trouble.since.since(NOW))).collect::<Vec<_>>()
        };
        let away = |after_ms| Facts { now: NOW + after_ms, store: Some(format!("try {after_ms}")), ..good() };
        assert_eq!(dated(&away(0)), [("database_away", 0)]);
        assert_eq!(dated(&Facts { unexplained: 1, ..away(5) }), [("database_away", 0), ("runs_unexplained", 5)]);
        assert_eq!(dated(&good()), []);
        assert_eq!(dated(&away(9)), [("database_away", 9)]);
    }
}
