//! Lists the troubles of the cluster, as one controller sees them: what is wrong, the effect, and what to do. `/readyz`, `/cluster`, the
//! pages, `chrono-flow cluster status`, metrics and notifications all show this list. Pure.
//!
//! Failed runs are not listed. They belong to jobs, and each has its own reason.
//!
//! - `facts`: what the list follows from. `workers`, `hosts` and `credentials` have the troubles of these parts, and this file the rest.
//! - `unmatched` finds the jobs without a worker. That takes longer, so the driver asks it separately.
//!
//! `edits` warns of the troubles that the edit of a job causes.

pub mod credentials;
pub mod edits;
mod facts;
mod hosts;
pub mod unmatched;
mod workers;

use std::collections::BTreeMap;

use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::trouble::some_names;
pub use chrono_flow_model::trouble::trouble;
use chrono_flow_model::{Trouble, TroubleCode, UnixMs};

use super::time_zones::NewerZones;

pub use facts::{Facts, HostFacts, Queue};

/// From this fill level, the size of all jobs is a trouble.
const JOBS_PERCENT: u64 = 90;
const MEND_EMBEDDED: &str = "Free space on the disk of the data directory, or repair it. The server then writes everything that waits.";
/// The way on for a cluster without a majority, for all messages that meet one.
pub const MAJORITY_LOST: &str =
    "If more than half of the controllers are lost for good, stop the others, and run `chrono-flow recover` there";

/// Lists the troubles, those that stop runs first. An empty list means that all is well.
pub fn troubles(facts: &Facts) -> Vec<Trouble> {
    if let Some(why) = &facts.starting {
        let starting = trouble(TroubleCode::Starting, &format!("this controller is starting: {why}"))
            .blocks("leader")
            .means("It can't show or change anything yet. Use another controller.")
            .advise("Wait. If it takes long, check that the controllers reach each other at the addresses in --cluster.");
        return vec![Trouble { since: facts.now, ..starting }];
    }
    let mut found = Vec::new();
    found.extend(leading(facts));
    found.extend(too_few_voters(facts));
    found.extend(deciding(facts));
    found.extend(clock(facts));
    found.extend(time_zones(facts));
    found.extend(facts.on_hold_since.map_or_else(|| workers::workers(facts), |backup_at| vec![on_hold(backup_at)]));
    found.extend(workers::stuck(facts));
    found.extend(database(facts));
    found.extend(settings(facts));
    found.extend(hosts::hosts(facts));
    found.extend(facts.unreached.iter().map(|(target, why)| unreached(target, why, facts)));
    found.sort_by_key(|trouble| !trouble.stops_runs());
    found.iter_mut().filter(|trouble| trouble.since == UnixMs(0)).for_each(|trouble| trouble.since = facts.now);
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
            trouble.since = before.get(&key).map_or(trouble.since, |known| trouble.since.min(*known));
            self.0.insert(key, trouble.since);
        }
    }
}

// ---- the troubles, by part

fn leading(facts: &Facts) -> Vec<Trouble> {
    let all = facts.voters.len();
    let there = facts.voters.iter().filter(|(_, is_heard)| *is_heard).count();
    let nobody = facts.leader.is_none().then(|| {
        let (cause, advice) = if there > all / 2 {
            let advice = "An election takes a few seconds. If this lasts, check the logs of the controllers, and the network between them.";
            ("the controllers have not elected one yet".to_owned(), advice.to_owned())
        } else {
            let advice = format!("Start the controllers that are down, and check the network between them. {MAJORITY_LOST}.");
            (format!("{there} of {all} controllers are reachable"), advice)
        };
        trouble(TroubleCode::NoLeader, &format!("there is no leader ({cause})"))
            .blocks("leader")
            .means("Workers still start the runs that they already have. After that, nothing new starts, and nobody can change jobs.")
            .advise(&advice)
    });
    let spare = there.saturating_sub(all / 2 + 1);
    let means = match spare {
        0 => "Jobs run as usual. If one more controller fails, nothing new starts.".to_owned(),
        _ => format!("Jobs run as usual, even if {spare} more controllers fail."),
    };
    let away = facts.voters.iter().filter(|(_, is_heard)| !is_heard).map(|(id, _)| {
        let away = trouble(TroubleCode::ControllerAway, &format!("controller {id} is unreachable")).about(id);
        if facts.leader.is_none() && there <= all / 2 {
            return away.means("The cluster needs more than half of its controllers.").advise(&format!("Start it again. {MAJORITY_LOST}."));
        }
        away.means(&means).advise_command("Start it again. If its machine is gone for good", &format!("cluster replace {id}"))
    });
    nobody.into_iter().chain(away).collect()
}

fn too_few_voters(facts: &Facts) -> Vec<Trouble> {
    let voters = facts.voters.len();
    let means = match voters.saturating_sub(1) / 2 {
        0 => "Jobs run as usual. If one voter fails, nothing new starts.".to_owned(),
        spare => format!("Jobs run as usual. The cluster survives the loss of only {spare} of its voters."),
    };
    let unfinished = facts.learners.iter().map(|(id, address)| {
        trouble(
            TroubleCode::TooFewVoters,
            &format!("controller {id} does not vote, because `cluster add` or `cluster replace` has not finished"),
        )
        .about(id)
        .means(&means)
        .advise_command("Start it with an empty data directory, and run", &format!("cluster add {id} {}", operand(address)))
    });
    let two = (voters == 2 && facts.learners.is_empty()).then(|| {
        trouble(TroubleCode::TooFewVoters, "only two controllers vote")
            .means(&means)
            .advise_command("Start a third controller, and add it", "cluster add ID HOST:PORT")
    });
    unfinished.chain(two).collect()
}

fn deciding(facts: &Facts) -> Option<Trouble> {
    if let Some((own, newer)) = facts.shut_out {
        let text = format!("a newer cluster uses the database (ledger {newer}; this controller has ledger {own})");
        return Some(
            trouble(TroubleCode::FoundedAnew, &text)
                .blocks("deciding")
                .means("This controller starts no more runs.")
                .advise("Stop it. If it belongs to the new cluster, start it again with an empty data directory."),
        );
    }
    facts.is_importing.then(|| {
        trouble(TroubleCode::ReadingJobs, "the leader is still reading the jobs from the database")
            .blocks("deciding")
            .means("No job runs until the leader has read all of them.")
            .advise("Wait. If the database or another controller is down, start it.")
    })
}

/// The controller stays ready, because people need its API to check the data and to resume.
fn on_hold(backup_at: UnixMs) -> Trouble {
    trouble(TroubleCode::OnHold, &format!("the cluster is on hold, because it was restored from a backup of {backup_at}"))
        .means("It starts no runs, sends no notifications and admits no workers.")
        .advise_command("To use it in place of the original, stop the original, and then run", "cluster resume")
}

fn clock(facts: &Facts) -> Vec<Trouble> {
    let off = facts.clock.as_ref().map(|why| {
        trouble(TroubleCode::ClockOff, why)
            .blocks("clock")
            .means(
                "This controller starts no runs until its clock is correct. If another controller has a correct clock, it is the leader.",
            )
            .advise("Check that the machine sets its clock by NTP: chronyc tracking, or timedatectl.")
    });
    let was_ahead = facts.waits_until.map(|until| {
        let text = format!("the clock was ahead and is now set back, so some jobs have already run for times up to {until}");
        trouble(TroubleCode::ClockWasAhead, &text)
            .means("These jobs run again after that time. New jobs run as usual.")
            .advise_command("Wait, or see which times may run twice, and lift the wait", "cluster forgive-clock")
    });
    off.into_iter().chain(was_ahead).collect()
}

fn time_zones(facts: &Facts) -> Vec<Trouble> {
    let differ = facts.zone_data.windows(2).any(|pair| pair[0].1 != pair[1].1).then(|| {
        let each: Vec<String> = facts.zone_data.iter().map(|(id, version)| format!("controller {id} has {version}")).collect();
        trouble(TroubleCode::TimeZonesDiffer, &format!("the controllers have different time zone data: {}", each.join(", ")))
            .means("The data of the leader counts. In a zone whose rules differ, a change of leader moves the times of jobs.")
            .advise("Install the same version of Chrono-Flow on all controllers.")
    });
    let outdated = facts.newer_zones.as_ref().map(|NewerZones { version, first, zones, jobs }| {
        let (zones, bundled) = (Vec::from_iter(zones.iter().cloned()).join(", "), ZoneDataVersion::BUNDLED);
        trouble(
            TroubleCode::TimeZonesOutdated,
            &format!("the rules for {zones} have changed: the system has {version}, Chrono-Flow has {bundled}"),
        )
        .means("They run at the wrong time of day.")
        .concerns("the rules for the time zones of some jobs have changed", jobs.iter().cloned())
        .means(&format!("These jobs run at the wrong time of day, next around {first}: {}.", some_names(jobs)))
        .advise(&format!("Install a Chrono-Flow with time zone data {version} or later. Until then, schedule these jobs in UTC."))
    });
    differ.into_iter().chain(outdated).collect()
}

fn database(facts: &Facts) -> Vec<Trouble> {
    let Queue { is: runs, max: runs_max } = facts.runs;
    let (mib, mib_max) = (facts.changes.is >> 20, facts.changes.max >> 20);
    let or_embedded = |advice| if facts.is_standalone { MEND_EMBEDDED } else { advice };
    let bring_back = or_embedded("Start the database, or find out why it is slow. The controllers then write everything that waits.");
    let mut found = Vec::new();
    if let Some(why) = &facts.store {
        found.push(
            trouble(TroubleCode::DatabaseAway, &format!("the database is unreachable: {why}"))
                .means(match facts.is_standalone {
                    true => "New history waits for the database. If its disk is full, jobs stop soon, and so does this server.",
                    false => "Jobs run as usual, and you can change them. Old runs are missing. New history waits for the database.",
                })
                .advise(or_embedded(
                    "Start the database, and check that this controller reaches it. The controllers then write everything that waits.",
                )),
        );
    }
    if facts.runs.is_full() {
        found.push(
            trouble(TroubleCode::HistoryFull, &format!("too many ended runs wait for the database: {runs}"))
                .blocks("deciding")
                .means("Nothing new starts until the database is back. Due runs then start late, and none is lost.")
                .advise(bring_back),
        );
    } else if facts.runs.is_filling() {
        found.push(
            trouble(TroubleCode::HistoryFilling, &format!("many ended runs wait for the database: {runs}"))
                .means(&format!("Jobs run as usual. At {runs_max} runs, nothing new starts."))
                .advise(bring_back),
        );
    }
    if facts.changes.is_full() {
        found.push(
            trouble(TroubleCode::ChangesFull, &format!("too many changes of jobs wait for the database: {mib} MiB"))
                .means("Jobs run as usual, but you can only pause or delete them.")
                .advise(bring_back),
        );
    } else if facts.changes.is_filling() {
        found.push(
            trouble(TroubleCode::ChangesFilling, &format!("many changes of jobs wait for the database: {mib} MiB"))
                .means(&format!("Jobs run as usual. At {mib_max} MiB, you can only pause or delete them."))
                .advise(bring_back),
        );
    }
    if let Some(percent) = (facts.jobs.is * 100).checked_div(facts.jobs.max).filter(|percent| *percent >= JOBS_PERCENT) {
        found.push(
            trouble(TroubleCode::JobsFilling, &format!("the jobs take {percent}% of their size limit of {} MiB", facts.jobs.max >> 20))
                .means("Jobs run as usual. At the limit, you can't add a job or make one larger.")
                .advise("Delete jobs, or restart with a higher --max-jobs-mib."),
        );
    }
    if let Some(jobs) = &facts.left_out {
        found.push(
            trouble(TroubleCode::JobsUnreadable, &format!("can't read these jobs from the database: {jobs}"))
                .means("They do not run.")
                .advise("Create them again. The log of the leader has the details. This warning ends after a week."),
        );
    }
    if facts.unexplained > 0 {
        let (count, jobs) = (facts.unexplained, &facts.unexplained_jobs);
        let names = if jobs.is_empty() { String::new() } else { format!(", of {}", some_names(jobs)) };
        found.push(
            trouble(TroubleCode::RunsUnexplained, &format!("the history has no result for {count} runs of the last 24 hours{names}"))
                .means("They may not have run. Either the database has lost history, or this is a bug.")
                .concerns("the history has no result for runs of some jobs in the last 24 hours", jobs.iter().cloned())
                .advise(
                    "GET /fates counts them as `unexplained`. If you have not restored the database from a backup, please report this.",
                ),
        );
    }
    found
}

fn settings(facts: &Facts) -> Vec<Trouble> {
    let unsealed = facts.lacks_secret.then(|| {
        trouble(TroubleCode::NoSecret, "this controller has no cluster secret, so it does not write settings to the database")
            .means("A backup of the database has no tokens, access rules, targets or pauses of folders.")
            .advise("Give every controller the same secret with --cluster-secret-file.")
    });
    let left_out = facts.settings_left_out.as_ref().map(|names| {
        trouble(
            TroubleCode::SettingsUnreadable,
            &format!("these settings in the database were changed there, or need another secret: {names}"),
        )
        .means("These rows have no effect, and stay in the database.")
        .advise(
            "If the secret is wrong, restore again with the right one. Otherwise run `DELETE FROM settings` in the database: the leader \
                 then writes its own settings again.",
        )
    });
    let missing = facts.settings_missing.as_ref().map(|names| {
        trouble(TroubleCode::SettingsMissing, &format!("these settings were removed from the database, or damaged there: {names}"))
            .means("The cluster has begun without them.")
            .advise("Set them again, and find out who has changed the database. This warning ends after a day.")
    });
    [unsealed, left_out, missing].into_iter().flatten().collect()
}

fn unreached(target: &str, why: &str, facts: &Facts) -> Trouble {
    let namers = facts.unreached_by.get(target).cloned().unwrap_or_default();
    trouble(TroubleCode::TargetUnreached, why)
        .about(target)
        .means("This target gets no messages from them. If a rule has no other target, the rule of the folder above it applies.")
        .concerns(&format!("the notification target `{target}` takes no messages of some jobs that name it"), namers)
        .advise_command("Remove the name from these rules, or create or change the target", &format!("target set {}", operand(target)))
}

#[cfg(test)]
mod tests;
