//! The texts of notifications. Pure.

use serde::Serialize;
use url::form_urlencoded::byte_serialize;
use uuid::Uuid;

use chrono_flow_engine::absence;
use chrono_flow_ledger::{About, Ledger, Message, Remark};
use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::occurrences::advice::{self, Advice};
use chrono_flow_model::occurrences::occurrence::MAY_BE_REPAIRED;
use chrono_flow_model::runs::ending;
use chrono_flow_model::text::without_terminal_codes;
use chrono_flow_model::trouble::some_names;
use chrono_flow_model::{
    Cause, ClusterId, ClusterTrouble, Event, JobId, OccurrenceResult, On, Reason, Run, RunState, StepEdge, TargetKind, UnixMs,
};
use std::collections::BTreeSet;

use super::work::{Work, timers_in_words};

/// The kind of a test message.
pub(super) const TEST: &str = "test";

/// A notification in readable form. Webhooks get it as JSON.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Letter {
    /// The id of the message. Stays the same when the message is repeated.
    #[serde(skip)]
    pub id: Uuid,
    /// For example `job.failure` or `cluster.trouble`.
    #[serde(skip)]
    pub kind: String,
    #[serde(skip)]
    pub at: UnixMs,
    /// The subject of the message. A problem and its end have the same subject.
    #[serde(skip)]
    pub subject: String,
    /// Tells the subjects of several clusters apart.
    #[serde(skip)]
    pub cluster: Option<ClusterId>,
    /// Whether this is good news.
    #[serde(skip)]
    pub is_good: bool,
    /// Whether all problems of the subject are over.
    #[serde(skip)]
    pub is_over: bool,
    pub title: String,
    pub text: String,
    /// The last lines of the run's output.
    pub output: Option<String>,
    pub link: Option<String>,
    /// The folder, if the message is about several jobs. None if it is about one job or about the cluster.
    pub folder: Option<String>,
    /// The total number of runs. `runs` has only the first ones.
    pub count: u64,
    pub runs: Vec<Run>,
    /// The occurrences of those runs. Empty for a message from below level 7.
    pub occurrences: Vec<Work>,
}

/// Additional data for the texts.
pub struct Background<'a> {
    /// The public address of the pages.
    pub public_url: Option<&'a str>,
    /// The last lines, as the run wrote them.
    pub output: Option<String>,
    /// Whether the same job or folder still has another problem.
    pub is_in_trouble: bool,
}

impl Letter {
    /// Adds what depends on the target. A check of Healthchecks stands for all jobs that name it, and an incident of PagerDuty for one job.
    #[doc(hidden)]
    pub fn for_target(mut self, ledger: &Ledger, target: &str, kind: TargetKind) -> Letter {
        self.cluster = ledger.cluster();
        let is_of_backup = |run: &Run| {
            // The message of a deadline does not know when undone work has ended.
            let end = run.finished_at.or(run.state.is_final().then_some(run.scheduled_at));
            let is_old = ledger.restored().zip(end).is_some_and(|(restored, end)| end <= restored.backup_at);
            is_old && !ledger.occurrences().has_newer_result(run.job_id, run.scheduled_at)
        };
        let may_be_repaired =
            !self.is_good && self.occurrences.iter().any(|work| work.result.is_undone()) && self.runs.iter().any(is_of_backup);
        if may_be_repaired && self.runs.iter().any(|run| run.job_id != self.runs[0].job_id) {
            self.text += "\nThese results can be from a backup. Check whether the original has repaired each of them since.";
        } else if may_be_repaired {
            self.text += &format!(" {MAY_BE_REPAIRED}");
        }
        if let ([run], 1, false) = (self.runs.as_slice(), self.count, self.is_good) {
            self.text.extend(next_step(ledger, run, self.occurrences.first()));
            self.text.extend(self.occurrences.first().and_then(Work::paragraph).as_deref().map(without_terminal_codes));
        }
        if self.is_good {
            self.name_given_up(ledger);
            self.name_undone_timers(ledger);
            self.name_stuck_flows(ledger);
        }
        match kind {
            TargetKind::Healthchecks => self.is_over = self.is_good && !ledger.has_trouble_for(target),
            TargetKind::Pagerduty if self.is_good && !self.runs.is_empty() => {
                self.runs.retain(|run| !ledger.is_in_trouble_for(run.job_id, target));
                self.is_over = !self.runs.is_empty();
            }
            _ => {}
        }
        self
    }

    /// A job for each worker succeeds again when a missing worker is given up. The work on that one is still not done.
    fn name_given_up(&mut self, ledger: &Ledger) {
        for job in self.runs.iter().filter_map(|run| ledger.job(run.job_id)) {
            let steps = ledger.later_steps(job.id).into_iter().filter_map(|step| ledger.job(step));
            let gone = BTreeSet::from_iter(steps.chain([job.clone()]).flat_map(|job| absence::given_up_for(ledger, &job.spec)));
            if gone.is_empty() {
                continue;
            }
            let (name, workers) = (&job.spec.name, some_names(&Vec::from_iter(gone)));
            if self.count == 1 {
                self.title = format!("{name} goes on without {workers}");
            }
            self.text += &format!(" {name} no longer runs on workers that were given up after a day of absence: {workers}.");
        }
    }

    /// The recovery of a schedule must not pass for that of its timers.
    fn name_undone_timers(&mut self, ledger: &Ledger) {
        for (run, undone) in self.runs.iter().filter_map(|run| Some((run, ledger.occurrences().undone_timers(run.job_id)?))) {
            self.text += &format!(" Still not done: {} of {}.", timers_in_words(undone.times.count), run.job_name);
        }
    }

    /// A lost step that succeeds late does not start the steps after it. The message about those can come a minute after this one.
    fn name_stuck_flows(&mut self, ledger: &Ledger) {
        for run in self.runs.iter().filter(|run| ledger.graph().is_step(run.job_id)) {
            let Some(flow) = ledger.flow_of(run.id).and_then(|id| ledger.group(id)) else { continue };
            let Some(late) = flow.members.iter().position(|step| step.job == run.job_id && !step.has_succeeded()) else { continue };
            let needs_it = |edge: &StepEdge| edge.step as usize == late && edge.on == On::Success;
            let mut next = flow.members.iter().filter(|step| step.after.iter().any(needs_it));
            if next.any(|step| step.end.is_some_and(|end| end.reason == Some(Reason::Upstream))) {
                if self.count == 1 {
                    self.title += ", but its flow is not done";
                }
                let repair = Advice::repair(&run.job_name, advice::Work::Run(run.id));
                self.text += &format!(" Steps after {} have not run. {repair}", run.job_name);
            }
        }
    }

    /// Whether this run opens no alarm, so that no recovery follows.
    pub(super) fn is_notice(&self, run: &Run) -> bool {
        self.occurrences.iter().any(|work| work.job_name == run.job_name && work.due_at == run.scheduled_at && work.is_notice())
    }

    /// The title and the text for one run of this letter.
    pub(super) fn about(&self, run: &Run) -> (String, String) {
        match Event::ALL.into_iter().find(|event| self.count > 1 && self.kind == kind_of(*event)) {
            Some(event) => (title(event, run, 1), without_terminal_codes(&about_one(event, run, 1))),
            None => (self.title.clone(), self.text.clone()),
        }
    }
}

/// The next step for the reader. A message can wait, so this goes by the ledger as it is now.
fn next_step(ledger: &Ledger, run: &Run, work: Option<&Work>) -> Option<String> {
    if work.is_some_and(|work| work.without_run().is_some()) {
        return None;
    }
    let advice = work.and_then(|work| work.advice.as_ref());
    if work.is_some_and(Work::is_about_several) {
        return Some(format!(" {}", advice?));
    }
    if Overlaps::concerns(run) && !work.is_some_and(Work::is_displaced) {
        return ledger.children_of(run.job_id).next().map(|_| " A run counts as running until its whole flow has ended.".to_owned());
    }
    let advice = advice?;
    if ledger.occurrences().is_repaired(run.job_id, run.scheduled_at) {
        return Some(" It has been repaired since.".to_owned());
    }
    // A step can fail while other steps go on. Until they have ended, a repair starts nothing.
    if ledger.occurrences().is_open_at(ledger.graph().root_of(run.job_id), run.scheduled_at) {
        return Some(format!(" Work for this time is still going on, so wait for its end. {advice}"));
    }
    let check = if work?.result == OccurrenceResult::Unknown { " Check its work." } else { "" };
    Some(format!("{check} {advice}"))
}

pub fn letter(message: &Message, background: &Background) -> Letter {
    let blank = Letter {
        id: message.id,
        kind: String::new(),
        at: message.at,
        subject: String::new(),
        cluster: None,
        is_good: false,
        is_over: false,
        title: String::new(),
        text: String::new(),
        output: None,
        link: None,
        folder: None,
        count: 0,
        runs: Vec::new(),
        occurrences: Vec::new(),
    };
    let link = |path: String| background.public_url.map(|url| format!("{}{path}", url.trim_end_matches('/')));
    match &message.about {
        About::Jobs { event, folder, runs, count } => {
            let is_good = *event == Event::Recovery;
            let (subject, path) = match (folder.as_deref(), runs.first()) {
                (None, Some((run, _))) => (of_job(run.job_id), path_of(run)),
                (None | Some(""), _) => ("all jobs".to_owned(), "/ui/jobs".to_owned()),
                (Some(folder), _) => {
                    (format!("folder {folder}"), format!("/ui/jobs?folder={}", byte_serialize(folder.as_bytes()).collect::<String>()))
                }
            };
            let (title, text, path) = match (*count, runs.as_slice()) {
                (1, [(run, failures)]) => (title(*event, run, *failures), about_one(*event, run, *failures), path_of(run)),
                _ => (
                    title_of_many(*event, folder.as_deref().unwrap_or_default(), jobs_among(runs.iter().map(|(run, _)| &**run), *count)),
                    about_many(runs, *count),
                    path,
                ),
            };
            Letter {
                kind: kind_of(*event),
                subject,
                is_good,
                is_over: is_good && !background.is_in_trouble,
                title,
                text: without_terminal_codes(&text),
                output: background.output.as_deref().map(without_terminal_codes).filter(|output| !output.is_empty()),
                link: link(path),
                folder: folder.as_deref().map(str::to_owned),
                count: *count,
                runs: runs.iter().map(|(run, _)| Run::clone(run)).collect(),
                ..blank
            }
        }
        About::Cluster { trouble, is_over } => {
            let ClusterTrouble { code, since, sentence, advice } = trouble;
            Letter {
                kind: if *is_over { "cluster.recovery" } else { "cluster.trouble" }.to_owned(),
                subject: format!("cluster {code}"),
                is_good: *is_over,
                is_over: *is_over,
                title: if *is_over { format!("Over: {sentence}") } else { sentence.to_string() },
                text: if *is_over { format!("It started at {since}.") } else { format!("Since {since}. {advice}") },
                link: link("/ui/cluster".to_owned()),
                ..blank
            }
        }
    }
}

/// Like [`letter`], with what the ledger knows about the occurrence of each run. `message` may lack some runs of the ledger's own.
pub fn letter_from(ledger: &Ledger, message: &Message, background: &Background) -> Letter {
    let mut letter = letter(message, background);
    let About::Jobs { event, runs, count, .. } = &message.about else { return letter };
    let details = Vec::from_iter((0..runs.len()).map(|place| ledger.notifications().detail(message, place)));
    let mut lines = Vec::new();
    for (run, detail) in letter.runs.iter_mut().zip(&details) {
        let work = detail.map(|detail| Work::of(ledger, run, detail));
        *run = detail.map_or(run.clone(), |detail| detail.complete(run.clone()));
        lines.push(format!("{}: {}", run.job_name, work.iter().fold(ending::sentence(run), |text, work| work.text(text))));
        letter.occurrences.extend(work);
    }
    if let (1, [run], [work], [(_, failures)]) = (*count, &letter.runs[..], &letter.occurrences[..], &runs[..]) {
        letter.title = title_of_work(*event, run, work).unwrap_or(letter.title);
        letter.text = without_terminal_codes(&work.text(about_one(*event, run, *failures)));
        // The page of an idle run, or of the root's, would not explain a deadline.
        if work.deadline.is_some() && !run.state.is_failure() {
            letter.link = background.public_url.map(|url| format!("{}/ui/jobs/{}", url.trim_end_matches('/'), run.job_id));
        }
    } else if *count > 1 {
        letter.text = without_terminal_codes(&listed(lines, *count));
        if letter.occurrences.iter().any(|work| work.result == OccurrenceResult::Unknown) {
            let jobs = jobs_among(letter.runs.iter(), *count);
            letter.title = format!("{} may not be done", many_jobs(letter.folder.as_deref().unwrap_or_default(), jobs));
        }
    }
    letter
}

/// None if the title of the event fits.
fn title_of_work(event: Event, run: &Run, work: &Work) -> Option<String> {
    let name = &run.job_name;
    match (&work.remark, event, work.cause) {
        (Some(Remark::Backfill { count: 1, .. }), ..) => Some(format!("A backfill of {name} left 1 time undone")),
        (Some(Remark::Backfill { count, .. }), ..) => Some(format!("A backfill of {name} left {count} times undone")),
        (Some(Remark::Timers(_, timers)), ..) => Some(format!("{name}: {} not done", timers_in_words(timers.count))),
        (Some(Remark::TimersDone), ..) => Some(format!("{name}: all timers and deliveries done")),
        (Some(Remark::TimersDismissed(count)), ..) => Some(format!("{name}: {} given up", timers_in_words(*count))),
        (Some(Remark::Displaced), ..) => Some(format!("{name}: a scheduled run gave way to another run")),
        (Some(Remark::CutOff), ..) => Some(format!("{name} no longer runs")),
        (_, Event::Recovery, Some(Cause::NotNeeded)) => Some(format!("{name} is no longer needed")),
        (_, Event::Missed, _) if work.result == OccurrenceResult::Unknown => Some(format!("{name} may not be done")),
        (_, Event::Missed, Some(Cause::Paused)) if work.result == OccurrenceResult::Incomplete => Some(format!("{name} is half done")),
        (_, Event::Missed, Some(Cause::Replaced)) => Some(format!("{name} keeps being replaced")),
        (_, Event::Missed, _) if work.result == OccurrenceResult::Incomplete => Some(format!("A part of {name} keeps being skipped")),
        _ => None,
    }
}

/// A test message for a target.
pub fn test(id: Uuid, at: UnixMs, target: &str, public_url: Option<&str>) -> Letter {
    Letter {
        id,
        kind: TEST.to_owned(),
        at,
        subject: format!("test {target}"),
        cluster: None,
        is_good: true,
        is_over: true,
        title: "This is a test".to_owned(),
        text: format!("The notification target `{target}` of Chrono-Flow works."),
        output: None,
        link: public_url.map(|url| format!("{}/ui/", url.trim_end_matches('/'))),
        folder: None,
        count: 0,
        runs: Vec::new(),
        occurrences: Vec::new(),
    }
}

fn kind_of(event: Event) -> String {
    format!("job.{}", event.name())
}

pub(super) fn of_job(job: JobId) -> String {
    format!("job {job}")
}

fn path_of(run: &Run) -> String {
    if run.state == RunState::Skipped { format!("/ui/jobs/{}", run.job_id) } else { format!("/ui/runs/{}", run.id) }
}

fn title(event: Event, run: &Run, failures: u32) -> String {
    let name = &run.job_name;
    match event {
        Event::Failure if failures > 1 => format!("{name} failed {failures} times in a row"),
        Event::Failure => format!("{name} failed"),
        Event::Recovery => format!("{name} works again"),
        Event::Missed if Overlaps::concerns(run) => format!("{name} keeps being skipped"),
        Event::Missed => format!("{name} did not run"),
        Event::Late => format!("{name} is late"),
        Event::LongRunning => format!("{name} takes too long"),
        Event::Overdue => format!("{name} is overdue"),
    }
}

/// A job can have several of the `count` runs of a message. Each run beyond the named ones counts as another job.
fn jobs_among<'a>(named: impl ExactSizeIterator<Item = &'a Run>, count: u64) -> u64 {
    count.saturating_sub(named.len() as u64) + BTreeSet::from_iter(named.map(|run| run.job_id)).len() as u64
}

fn many_jobs(folder: &str, count: u64) -> String {
    let place = if folder.is_empty() { String::new() } else { format!(" in {folder}") };
    if count == 1 { format!("1 job{place}") } else { format!("{count} jobs{place}") }
}

fn title_of_many(event: Event, folder: &str, count: u64) -> String {
    let what = match (event, count == 1) {
        (Event::Failure, _) => "failed",
        (Event::Recovery, true) => "works again",
        (Event::Recovery, false) => "work again",
        (Event::Missed, _) => "did not run",
        (Event::Late, true) => "is late",
        (Event::Late, false) => "are late",
        (Event::LongRunning, true) => "takes too long",
        (Event::LongRunning, false) => "take too long",
        (Event::Overdue, true) => "is overdue",
        (Event::Overdue, false) => "are overdue",
    };
    format!("{} {what}", many_jobs(folder, count))
}

fn about_one(event: Event, run: &Run, failures: u32) -> String {
    let mut text = ending::sentence(run);
    match (run.skipped_count, run.skipped_from) {
        (Some(count), Some(from)) => text += &format!(" {count} runs were due from {from} to {}.", run.scheduled_at),
        _ => text += &format!(" It was due at {}.", run.scheduled_at),
    }
    if Overlaps::concerns(run) {
        text += " If the previous run hangs, cancel it, and give the job a timeout.";
    }
    if event == Event::Recovery && failures > 1 {
        text += &format!(" Before that, {failures} runs in a row had failed.");
    }
    text
}

fn about_many(runs: &[(std::sync::Arc<Run>, u32)], count: u64) -> String {
    let line = |(run, _): &(std::sync::Arc<Run>, u32)| format!("{}: {}", run.job_name, ending::sentence(run));
    listed(runs.iter().map(line).collect(), count)
}

fn listed(mut lines: Vec<String>, count: u64) -> String {
    let more = count.saturating_sub(lines.len() as u64);
    if more > 0 {
        lines.push(format!("… and {more} more."));
    }
    lines.join("\n")
}
