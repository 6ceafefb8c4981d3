//! Creates the explanation: first from the history of the instant, then from the present.

use chrono_flow_api::views::jobs::{CLOCK_CHANGE_MS, in_words, is_affected};
use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::rights::invitation::allow;
use chrono_flow_model::schedule::{self, Agenda, JobFires};
use chrono_flow_model::time::MINUTE_MS;
use chrono_flow_model::{Job, JobSpec, RunState, Trigger, UnixMs, WorkerInfo};

use super::days::{explain_days, explain_left_out, explain_neighbors};
use super::facts::{Facts, Present, job_of};
use super::flow::{explain_absent_step, explain_deleted_links, parents};
use super::occurrence::explain_occurrence;
use super::pause::{explain_folder_pause, who_paused};
use super::run::explain_run;
use super::timers::explain_timers;

/// Explains why the job ran, or did not run, at the instant of the facts.
pub fn explain(facts: &Facts) -> Explanation {
    let mut explanation = explain_history(facts);
    if !facts.repeated.is_empty() {
        let fates: Vec<String> = facts.repeated.iter().map(|run| format!("{} ({})", run.id, run.state.name())).collect();
        let fates = fates.join(", ");
        explanation.evidence.push(format!("A clock was ahead, and an admin has lifted the wait. So this time counts again: {fates}."));
    }
    explain_deleted_links(&mut explanation, &facts.deleted_links);
    if let Some(Present { job, now, workers }) = &facts.present {
        explain_wait(&mut explanation, job.effective_from, *now);
        explain_missing_labels(&mut explanation, &job.spec, workers);
    }
    explain_days(facts, &mut explanation);
    explain_occurrence(facts, &mut explanation);
    explain_timers(facts, &mut explanation);
    explanation
}

/// Explains the instant by the revision that was in force, and by its run.
fn explain_history(facts: &Facts) -> Explanation {
    let mut explanation = Explanation {
        at: facts.at,
        answer: String::new(),
        evidence: Vec::new(),
        advice: Vec::new(),
        run: facts.run().cloned(),
        blocked_by: None,
        backfill: None,
        occurrence: None,
    };
    // Manual runs, timers, retries and members of flows use the newest revision, even before that is in force for the schedule.
    let manual =
        facts.run().filter(|run| matches!(run.trigger, Trigger::Manual | Trigger::Retry) || run.flow.is_some() || run.key.is_some());
    let used = manual.and_then(|run| facts.records.iter().find(|record| record.revision == run.job_revision));
    let Some(record) = used.or_else(|| facts.as_step()).or_else(|| facts.in_force(facts.at)) else {
        let first = facts.records.last().map_or(facts.at, |record| record.effective_from);
        explanation.answer = match facts.records.last() {
            Some(record) if record.revision > 1 => format!("The history of this job begins later, at {first}."),
            Some(record) if record.updated_at <= facts.at => format!("The job had just been created. Its schedule counts from {first}."),
            record => format!("The job did not exist yet. It was created at {}.", record.map_or(first, |record| record.updated_at)),
        };
        return explanation;
    };
    let author = format!("version {}, by {} at {}", record.revision, record.author, record.updated_at);
    let Some(job) = job_of(record) else {
        explanation.answer = format!("The job was deleted by {} at {}.", record.author, record.updated_at);
        return explanation;
    };
    let agenda = facts.days.agenda.clone().unwrap_or_else(|| {
        let plain = Job { spec: JobSpec { calendar: None, business_days: Vec::new(), ..job.spec.clone() }, ..job };
        Agenda::new(&plain, JobFires::of(&job).unwrap_or_else(|_| JobFires::never()), None, Default::default())
    });
    let change = agenda.fires().clock_changes(facts.at - CLOCK_CHANGE_MS, 1).pop().filter(|change| is_affected(&agenda, change));
    explanation.evidence.extend(change.filter(|change| change.at <= facts.at + CLOCK_CHANGE_MS).map(|change| change.in_words));
    if let Some(run) = explanation.run.clone() {
        explanation.evidence.push(format!("{}: {author}.", timing(&job.spec)));
        explain_run(facts, &mut explanation, &run, &job.spec);
        return explanation;
    }
    if !job.spec.is_enabled {
        explanation.answer = who_paused(facts, record);
        explanation.advice.push(format!("To resume it: `chrono-flow job resume {}`.", job.id));
        return explanation;
    }
    explanation.evidence.push(format!("{}: {author}.", timing(&job.spec)));
    if job.spec.after.is_empty() {
        explain_absence(facts, &mut explanation, &job, &agenda);
    } else {
        let root = facts.root.as_ref().map(|(name, root)| (name.as_str(), explain(root)));
        explain_absent_step(facts, &mut explanation, job.id, &job.spec, root);
    }
    explanation
}

/// Explains why there is no record for this instant.
fn explain_absence(facts: &Facts, explanation: &mut Explanation, job: &Job, agenda: &Agenda) {
    let is_due = agenda.fires().has(facts.at) || facts.days.moved.is_some();
    if let Some(answer) = explain_left_out(facts, explanation, job, agenda) {
        explanation.answer = answer;
    } else if let Some(backup_at) = facts.hold.filter(|backup_at| is_due && facts.at > *backup_at) {
        explanation.answer = format!("The cluster is on hold and starts nothing, because it was restored from a backup of {backup_at}.");
        explanation
            .advice
            .push("Admins can end the hold: `chrono-flow cluster resume`. Runs that were due until then don't start.".to_owned());
    } else if is_due && facts.at > facts.now {
        explanation.answer = "It is due at that time, and has not run yet.".to_owned();
        if let Some(pause) = &facts.paused_by
            && pause.until.is_none_or(|until| facts.at < until)
        {
            explanation.answer = format!("It will be skipped: the folder `{}` is paused.", pause.folder);
            explain_folder_pause(facts, explanation);
        }
    } else if is_due {
        explanation.answer =
            "It was due, but the history has no run for this time. The history is already deleted, or not written yet.".to_owned();
        explanation.advice.push("This work may be done, so check it first. A backfill would run it again.".to_owned());
    } else {
        explanation.answer = match (job.spec.schedule.is_some(), job.spec.at) {
            (false, None) if facts.timers.queue.is_some() => "The job has no schedule, and no timer for that time.".to_owned(),
            (false, None) => "The job has no schedule. It runs only when somebody starts it.".to_owned(),
            (false, Some(at)) => format!("It was not due at that time. The job runs once, at {at}."),
            (true, _) => "It was not due at that time.".to_owned(),
        };
        if job.spec.schedule.is_some() {
            explain_neighbors(facts, explanation, job, agenda);
        }
    }
}

/// Says that the job waits because a clock was ahead (PROTOCOL H4). Otherwise, `effective_from` is at most seconds ahead.
fn explain_wait(explanation: &mut Explanation, effective_from: UnixMs, now: UnixMs) {
    let has_started = explanation.run.as_ref().is_some_and(|run| run.started_at.is_some());
    if effective_from > now + MINUTE_MS && explanation.at <= effective_from && !has_started {
        explanation.evidence.push(format!("The clock was ahead and is now set back. The schedule starts no runs until {effective_from}."));
        explanation.advice.push("Admins can lift the wait: `chrono-flow cluster forgive-clock`.".to_owned());
    }
}

/// Names the labels or the folder for which a run waits.
fn explain_missing_labels(explanation: &mut Explanation, spec: &JobSpec, workers: &[WorkerInfo]) {
    let is_waiting = explanation.run.as_ref().is_some_and(|run| run.state == RunState::Queued);
    let fits = |worker: &WorkerInfo| worker.is_connected() && worker.matches(spec);
    if is_waiting && !spec.worker_selector.is_empty() && !workers.iter().any(fits) {
        let labels: Vec<String> = spec.worker_selector.iter().map(|(name, value)| format!("{name}={value}")).collect();
        explanation.answer = format!("It waits, because no connected worker has the labels {}.", labels.join(", "));
        explanation.advice.push("Start a worker with these labels, or change `worker_selector`.".to_owned());
    } else if is_waiting && workers.iter().any(fits) && !workers.iter().any(|worker| fits(worker) && allow(&worker.folders, &spec.name)) {
        explanation.answer = "It waits, because the connected workers that it could use are invited only for other folders.".to_owned();
        explanation.advice.push("Invite a worker for the folder of this job, or move the job.".to_owned());
    }
}

/// Describes when a job runs.
fn timing(spec: &JobSpec) -> String {
    match (&spec.schedule, spec.at) {
        (Some(text), _) => in_words(spec).unwrap_or_else(|| text.to_string()),
        (None, Some(at)) => format!("Once, at {at}{}", schedule::days_in_words(spec.calendar.as_deref(), spec.when_closed, &[])),
        (None, None) if !spec.after.is_empty() => format!("After {}", parents(spec)),
        (None, None) => "Without a schedule".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::{JobId, JobRecord, Reason, Run, RunId, SpecText, WorkerId, WorkerState};

    #[test]
    fn a_run_says_that_its_workers_are_invited_for_other_folders() {
        let run = Run::blank(RunId(uuid::Uuid::nil()), JobId(1), Trigger::Manual, UnixMs(0), RunState::Queued);
        let workers = [WorkerInfo { folders: vec!["a".into()], ..WorkerInfo::named(WorkerId("w".into()), WorkerState::Ready) }];
        for (name, is_foreign) in [("a/x", false), ("b/x", true)] {
            let mut explanation = Explanation { run: Some(run.clone()), ..explain(&Facts::default()) };
            explain_missing_labels(&mut explanation, &JobSpec::new(name, "@daily", "true"), &workers);
            assert_eq!(explanation.answer.contains("other folders"), is_foreign);
        }
    }

    #[test]
    fn a_reported_run_counts_more_than_the_unknown_time() {
        let ran = Run::blank(RunId(uuid::Uuid::nil()), JobId(1), Trigger::Schedule, UnixMs(0), RunState::Succeeded);
        let unknown = Run { state: RunState::Skipped, reason: Some(Reason::Unknown), ..ran.clone() };
        assert_eq!(explain(&Facts { runs: vec![ran.clone(), unknown], ..Facts::default() }).run, Some(ran));
    }

    #[test]
    fn a_job_that_waits_after_a_wrong_clock_says_until_when() {
        let now = UnixMs(1_790_000_040_000);
        let evidence = |at: UnixMs, effective_from: UnixMs| {
            let mut explanation = Explanation { at, ..explain(&Facts::default()) };
            explain_wait(&mut explanation, effective_from, now);
            explanation.evidence.join(" ")
        };
        let until = now + 120 * MINUTE_MS;
        assert!(evidence(now, until).ends_with(&format!("starts no runs until {until}.")));
        assert_eq!(evidence(until + 1, until), "");
        assert_eq!(evidence(now, now + 3_000), "", "the job was edited just now");
    }

    #[test]
    fn a_pause_names_its_author_and_not_the_last_editor() {
        let now = UnixMs(1_790_000_040_000);
        let record = |revision, ago_ms: i64, author: &str, is_enabled| {
            let at = now - ago_ms;
            let spec = Some(SpecText::of(&JobSpec { is_enabled, ..JobSpec::new("a", "* * * * *", "true") }).unwrap());
            JobRecord { id: JobId(1), revision, created_at: at, updated_at: at, effective_from: at, author: author.into(), spec }
        };
        let answer = |records: &[JobRecord]| {
            let facts = Facts { records: records.to_vec(), at: now, now, ..Facts::default() };
            explain(&facts).answer
        };
        let records = [record(4, 10, "dora", false), record(3, 20, "carl", false), record(2, 30, "bob", true), record(1, 40, "ann", false)];
        assert_eq!(answer(&records), format!("The job was paused by carl at {}.", now - 20));
        assert_eq!(answer(&records[3..]), format!("The job was paused by ann at {}.", now - 40));
        assert_eq!(answer(&records[..1]), format!("The job was paused at {} or earlier.", now - 10));
    }

    #[test]
    fn a_time_that_daylight_saving_skips_or_repeats_names_the_rule() {
        let at: UnixMs = "2026-01-01T00:00:00Z".parse().unwrap();
        let spec = Some(SpecText::of(&JobSpec { time_zone: "Europe/Berlin".into(), ..JobSpec::new("a", "30 2 * * *", "true") }).unwrap());
        let records =
            [JobRecord { id: JobId(1), revision: 1, created_at: at, updated_at: at, effective_from: at, author: "x".into(), spec }];
        let evidence = |text: &str| {
            let facts = Facts { records: records.to_vec(), at: text.parse().unwrap(), now: at, ..Facts::default() };
            explain(&facts).evidence.join(" ")
        };
        assert!(evidence("2026-03-29T02:30:00+01:00").contains("runs at 03:00 and not at 02:30"));
        assert!(evidence("2026-10-25T02:30:00+01:00").contains("runs at 02:30 the first time only"));
        assert!(!evidence("2026-03-28T02:31:00+01:00").contains("the clock"));
    }
}
