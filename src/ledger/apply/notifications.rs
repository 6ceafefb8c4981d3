//! Notifications about jobs and the cluster. The ledger creates the messages when a run ends, so they survive the death of a controller.
//!
//! Invariants:
//! - A message stays until it is delivered or given up.
//! - A message about a folder can collect more runs while it is open. The leader closes it before sending it, so a repeated message has the
//!   same id and the same text.
//! - Messages are bounded. Beyond `WAITING_MAX` for one target, further ones are only counted, in a message about their top folder.
//!   PagerDuty keeps the newest one for each job instead.
//! - Jobs without a notification rule use no memory here.

use std::collections::BTreeSet;
use std::sync::Arc;

use uuid::Uuid;

use crate::apply::occurrences::{Alarms, DeadlineOf, RunAlarms};
use crate::command::{NotificationUpdate, Reply};
use crate::messages::{ALL, About, Message};
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{folders_of, top_of};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::notifications::cluster::bundled;
use chrono_flow_model::notifications::health::is_failure_of;
use chrono_flow_model::notifications::target::LIMITS_LEVEL;
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::{
    Announcements, ClusterTrouble, DeliveryState, Event, JobId, JobSpec, JobTrouble, Notify, Rule, Run, RunId, RunState, Target,
    TargetKind, UnixMs,
};

/// Maximum number of waiting messages for one target, not counting those that count the others.
const WAITING_MAX: u32 = 2_000;
/// How many runs a message names. Further ones are counted.
const RUNS_MAX: usize = 20;
/// Up to this number, it also names the first run of each other top folder.
const NAMED_MAX: usize = 100;
/// From this number of waiting messages on, all top folders share those that count.
const COUNTING_MAX: u32 = 2 * WAITING_MAX;

impl Ledger {
    pub fn target(&self, name: &str) -> Option<Target> {
        self.value(TARGET, name)
    }

    /// All targets, by name.
    pub fn targets(&self) -> impl Iterator<Item = (&str, Target)> {
        // Leaves out targets of a later version that this one can't read.
        self.settings_of(TARGET.name).filter_map(|(name, text)| Some((name, serde_json::from_str(text).ok()?)))
    }

    pub fn has_targets(&self) -> bool {
        self.targets_len > 0
    }

    pub fn announcements(&self) -> Announcements {
        self.setting(ANNOUNCEMENTS.name, "").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// The delivery state of a target.
    pub fn standing(&self, target: &str) -> DeliveryState {
        self.notifications.targets.get(target).cloned().unwrap_or_default()
    }

    /// Messages that are not delivered yet, oldest first.
    pub fn messages(&self) -> impl Iterator<Item = (u64, &Arc<Message>)> {
        self.notifications.messages.iter().map(|(number, message)| (*number, message))
    }

    pub fn message(&self, number: u64) -> Option<&Arc<Message>> {
        self.notifications.messages.get(&number)
    }

    /// The reported troubles of the cluster.
    pub fn cluster_troubles(&self) -> impl Iterator<Item = &ClusterTrouble> {
        self.notifications.cluster.values()
    }

    /// Whether this event was reported for a job and is not over.
    pub fn was_told(&self, job: JobId, event: Event) -> bool {
        self.notifications.troubles.get(&job).is_some_and(|trouble| trouble.told.contains(&event))
    }

    /// Whether a problem was reported for a job, or for a job in a folder, and is not over.
    pub fn is_in_trouble(&self, job: JobId, folder: Option<&str>) -> bool {
        let is_told = |trouble: &JobTrouble| !trouble.told.is_empty();
        match folder {
            None => {
                self.notifications.troubles.get(&job).is_some_and(is_told)
                    || self.work.digests.get(&job).is_some_and(|it| it.sent.is_some())
            }
            Some(folder) => {
                self.notifications.troubles.values().any(|trouble| is_told(trouble) && trouble.folder.as_deref() == Some(folder))
                    || self.work.digests.values().flat_map(|it| &it.sent).any(|sent| sent.folder.as_deref() == Some(folder))
            }
        }
    }

    /// The notification rule for a job. None if nobody wants notifications.
    pub fn rule_of(&self, job: &PackedJob) -> Option<Rule> {
        if !self.has_targets() {
            return None;
        }
        self.rule_of_spec(&job.unpack().spec)
    }

    /// The same for a job that need not be stored.
    #[doc(hidden)]
    pub fn rule_of_spec(&self, spec: &JobSpec) -> Option<Rule> {
        let name = &*spec.name;
        let mut layers = vec![(None, spec.notify.clone())];
        for folder in folders_of(name) {
            layers.extend(self.setting(FOLDER.name, folder).map(|text| (Some(folder), notify_of(text))));
        }
        layers.push((Some(ALL), self.announcements().notify));
        // Below this level, other members would get a different ledger.
        if self.level() >= LIMITS_LEVEL {
            layers.iter_mut().for_each(|(_, layer)| self.keep_reached(layer, name));
        }
        let mut rule = Rule::of(&layers)?;
        // A run that waits because of jitter is not late.
        let jitter_ms = i64::from(spec.jitter_s) * 1_000;
        rule.late_after_ms += jitter_ms;
        rule.overdue_after_ms += jitter_ms;
        Some(rule)
    }

    pub(super) fn rule_for(&self, job: JobId) -> Option<Rule> {
        self.rule_of(self.jobs.get(&job)?)
    }

    /// A timer that waits is never missed. So `missed` also stands for the two events that report it (PROTOCOL M4).
    pub(super) fn rule_for_open(&self, job: JobId) -> Option<Rule> {
        let mut rule = self.rule_for(job)?;
        if rule.on.contains(&Event::Missed) && self.with_ancestors([job]).iter().any(|job| self.timers.len_of(*job) > 0) {
            rule.on.extend([Event::Late, Event::LongRunning]);
        }
        Some(rule)
    }

    /// Removes the names that reach no target for this job. If that leaves none, the next rule applies, so that the job is not silenced.
    fn keep_reached(&self, notify: &mut Notify, job: &str) {
        if let Some(to) = notify.to.as_mut().filter(|to| !to.is_empty()) {
            to.retain(|name| self.target(name).is_some_and(|target| target.serves_job(job)));
            notify.to.take_if(|to| to.is_empty());
        }
    }

    pub(super) fn forget_trouble(&mut self, job: JobId) {
        self.notifications.troubles.remove(&job);
        self.notifications.overlaps.remove(&job);
        self.work.health.forget(job);
        self.work.alarms.remove(&job);
        self.work.digests.remove(&job);
        self.work.deadlines.remove(&job);
        self.work.watches.remove(&job);
    }

    pub(super) fn apply_tell(&mut self, tell: NotificationUpdate) -> Reply {
        let level = self.level();
        match tell {
            NotificationUpdate::Runs { at, runs } => {
                runs.into_iter().for_each(|(run, event, started_at)| self.tell_open(at, run, event, started_at));
            }
            NotificationUpdate::Cluster { at, troubles } => self.tell_cluster(at, troubles),
            NotificationUpdate::ClusterAlarms { at, troubles, given_up } => self.change_alarms(at, troubles, &given_up),
            NotificationUpdate::Deadlines { at, jobs } => {
                jobs.into_iter().for_each(|(job, version, update)| DeadlineOf { ledger: self, job }.update(at, version, update));
            }
            NotificationUpdate::Seal { messages } => messages.into_iter().for_each(|number| self.notifications.seal(number, level)),
            NotificationUpdate::Arrived { messages } => {
                for message in self.take_messages(&messages) {
                    if let Some(delivery) = self.notifications.targets.get_mut(&message.target) {
                        (delivery.failing_since, delivery.trouble) = (None, None);
                    }
                    self.notifications.forget_idle(&message.target);
                }
            }
            NotificationUpdate::GivenUp { messages } => {
                for message in self.take_messages(&messages) {
                    let delivery = self.notifications.targets.entry(message.target.clone()).or_default();
                    delivery.given_up = delivery.given_up.saturating_add(1);
                }
            }
            NotificationUpdate::Failing { target, at, why } => {
                let delivery = self.notifications.targets.entry(target).or_default();
                delivery.failing_since = delivery.failing_since.or(Some(at));
                delivery.trouble = Some(why);
            }
        }
        Reply::Done
    }

    fn tell_open(&mut self, at: UnixMs, id: RunId, event: Event, started_at: Option<UnixMs>) {
        let Some(mut run) = self.watched_run(id) else { return };
        if started_at.is_some() {
            (run.started_at, run.state) = (started_at, RunState::Running);
        }
        let Some(rule) = self.rule_for_open(run.job_id) else { return };
        if self.level() >= OCCURRENCES {
            return Alarms(self).tell_slow(at, id, run, event, rule);
        }
        let mut trouble = self.notifications.troubles.get(&run.job_id).cloned().unwrap_or_default();
        let (events, failures) = (trouble.begin(event, &rule), trouble.failures);
        RunAlarms(self).keep_trouble(run.job_id, trouble);
        let run = Arc::new(run);
        events.into_iter().for_each(|event| RunAlarms(self).tell_jobs(at, event, &rule, &run, failures));
    }

    fn tell_cluster(&mut self, at: UnixMs, troubles: Vec<ClusterTrouble>) {
        let is_known = |trouble: &ClusterTrouble| self.notifications.cluster.contains_key(&trouble.code);
        let new: Vec<ClusterTrouble> = troubles.iter().filter(|trouble| !is_known(trouble)).cloned().collect();
        let goes_on = |told: &ClusterTrouble| troubles.iter().any(|trouble| trouble.code == told.code);
        let over: Vec<ClusterTrouble> = self.notifications.cluster.values().filter(|told| !goes_on(told)).cloned().collect();
        for (trouble, is_over) in new.into_iter().map(|new| (new, false)).chain(over.into_iter().map(|over| (over, true))) {
            match is_over {
                true => drop(self.notifications.cluster.remove(&trouble.code)),
                false => drop(self.notifications.cluster.insert(trouble.code.clone(), trouble.clone())),
            }
            for target in self.announcements().cluster_to {
                // A target can't be told that it fails. Below this level, other members would get a different ledger.
                if self.level() >= 4 && is_failure_of(&trouble.code, &target) {
                    continue;
                }
                self.add(target, at, About::Cluster { trouble: trouble.clone(), is_over }, false);
            }
        }
    }

    /// Like `tell_cluster`, with one message for many alike, and with no recovery for the alarms in `given_up`.
    fn change_alarms(&mut self, at: UnixMs, troubles: Vec<ClusterTrouble>, given_up: &[Box<str>]) {
        let alarms = &mut self.notifications.cluster;
        let codes = BTreeSet::from_iter(troubles.iter().map(|trouble| &*trouble.code));
        let kinds = BTreeSet::from_iter(troubles.iter().map(ClusterTrouble::kind));
        let is_gone = |told: &&ClusterTrouble| if told.is_group() { !kinds.contains(told.kind()) } else { !codes.contains(&*told.code) };
        let gone = Vec::from_iter(alarms.values().filter(is_gone).cloned());
        let new = Vec::from_iter(troubles.iter().filter(|trouble| !alarms.contains_key(&trouble.code)).cloned());
        let begun = bundled(&new);
        gone.iter().for_each(|told| drop(alarms.remove(&told.code)));
        alarms.extend(new.iter().chain(&begun).map(|trouble| (trouble.code.clone(), trouble.clone())));

        let (groups, singles): (Vec<_>, Vec<_>) = gone.into_iter().partition(ClusterTrouble::is_group);
        let (abandoned, over): (Vec<_>, Vec<_>) = singles.into_iter().partition(|told| given_up.contains(&told.code));
        let resolved_groups = Vec::from_iter(groups.into_iter().filter(|group| abandoned.iter().all(|told| told.kind() != group.kind())));
        let last_words = Vec::from_iter(bundled(&abandoned).into_iter().map(ClusterTrouble::given_up));
        for target in self.announcements().cluster_to {
            // An incident is resolved by its own code, whether that is of one alarm or of a group. One that is given up stays open.
            let has_incidents = self.target(&target).is_some_and(|target| target.kind == TargetKind::Pagerduty);
            let good = if has_incidents { [&over[..], &resolved_groups].concat() } else { bundled(&over) };
            let bad = begun.iter().chain(last_words.iter().filter(|_| !has_incidents));
            let news = bad.map(|trouble| (trouble, false)).chain(good.iter().map(|trouble| (trouble, true)));
            for (trouble, is_over) in news.filter(|(trouble, _)| !is_failure_of(&trouble.code, &target)) {
                self.add(target.clone(), at, About::Cluster { trouble: trouble.clone(), is_over }, false);
            }
        }
    }

    /// Returns the number of the message that has taken the run.
    pub(super) fn tell_target(
        &mut self,
        target: &str,
        at: UnixMs,
        event: Event,
        folder: Option<&str>,
        run: (Arc<Run>, u32),
    ) -> Option<u64> {
        let alone = |run| About::Jobs { event, folder: None, runs: vec![run], count: 1 };
        if self.is_monitor(target, TargetKind::Pagerduty) {
            Some(self.page(target.into(), at, alone(run)))
        } else if self.is_monitor(target, TargetKind::Healthchecks) {
            // A recovery needs no message of its own, because it is a success.
            (event != Event::Recovery).then(|| self.fail_check(target, at, event, run))
        } else if self.is_full(target) {
            Some(self.count_beyond_limit(target, at, event, run))
        } else if let Some(folder) = folder {
            self.keep_order(target, event, folder, run.0.job_id);
            Some(self.collect(target, at, event, folder, run))
        } else {
            Some(self.add(target.into(), at, alone(run), false))
        }
    }

    /// Lets the open message collect no more if a later one says the opposite about this job. That would otherwise be the last word.
    fn keep_order(&mut self, target: &str, event: Event, folder: &str, job: JobId) {
        let key = (target.into(), event, folder.into());
        let Some(open) = self.notifications.open.get(&key).filter(|_| self.level() >= OCCURRENCES) else { return };
        let says_opposite = |message: &Message| {
            let About::Jobs { event: other, folder: Some(own), runs, count } = &message.about else { return false };
            let is_opposite = (*other == Event::Recovery) != (event == Event::Recovery);
            // Good news may also be about a job that it only counts. For both kinds, a mixed storm would make very many messages.
            let may_count_it = *other == Event::Recovery && *count > runs.len() as u64;
            let is_about_job = || may_count_it || runs.iter().any(|(run, _)| run.job_id == job);
            is_opposite && **own == *folder && *message.target == *target && is_about_job()
        };
        if self.notifications.messages.range(*open..).any(|(_, message)| says_opposite(message)) {
            self.notifications.open.remove(&key);
        }
    }

    /// Removes messages, and returns them.
    fn take_messages(&mut self, numbers: &[u64]) -> Vec<Arc<Message>> {
        let messages = self.notifications.take(numbers, self.level());
        for message in &messages {
            let keys = Vec::from_iter(self.work.details.range((message.id, 0)..=(message.id, u32::MAX)).map(|(key, _)| *key));
            keys.iter().for_each(|key| drop(self.work.details.remove(key)));
        }
        messages
    }

    pub(super) fn is_full(&self, target: &str) -> bool {
        self.notifications.targets.get(target).is_some_and(|delivery| delivery.waiting >= WAITING_MAX)
    }

    /// Each top folder has its own count, so that the flood of one team does not hide the alarm of another.
    pub(super) fn count_beyond_limit(&mut self, target: &str, at: UnixMs, event: Event, (run, failures): (Arc<Run>, u32)) -> u64 {
        let folder = if self.has_reserves() && self.standing(target).waiting < COUNTING_MAX { top_of(&run.job_name) } else { ALL };
        self.collect(target, at, event, folder, (run.clone(), failures))
    }

    /// Adds a run to the open message about a folder. Returns the number of that message.
    pub(super) fn collect(&mut self, target: &str, at: UnixMs, event: Event, folder: &str, run: (Arc<Run>, u32)) -> u64 {
        let key = (target.into(), event, folder.into());
        let named_max = if self.has_reserves() { NAMED_MAX } else { RUNS_MAX };
        if let Some(number) = self.notifications.open.get(&key)
            && let Some(Message { about: About::Jobs { runs, count, .. }, .. }) =
                self.notifications.messages.get_mut(number).map(Arc::make_mut)
        {
            *count = count.saturating_add(1);
            let top = top_of(&run.0.job_name);
            if runs.len() < RUNS_MAX || runs.len() < named_max && runs.iter().all(|(named, _)| top_of(&named.job_name) != top) {
                runs.push(run);
            }
            return *number;
        }
        let number = self.add(target.into(), at, About::Jobs { event, folder: Some(folder.into()), runs: vec![run], count: 1 }, true);
        self.notifications.open.insert(key, number);
        number
    }

    pub(super) fn add(&mut self, target: Box<str>, at: UnixMs, about: About, is_open: bool) -> u64 {
        let number = self.notifications.last.saturating_add(1);
        self.notifications.last = number;
        let cluster = self.cluster.map_or(Uuid::nil(), |cluster| cluster.0);
        let id = Uuid::new_v5(&cluster, format!("message {} {number}", self.number).as_bytes());
        let delivery = self.notifications.targets.entry(target.clone()).or_default();
        delivery.waiting = delivery.waiting.saturating_add(1);
        self.notifications.messages.insert(number, Arc::new(Message { id, target, at, about, is_open }));
        number
    }
}

fn notify_of(folder: &str) -> Notify {
    serde_json::from_str::<chrono_flow_model::Folder>(folder).unwrap_or_default().notify
}
