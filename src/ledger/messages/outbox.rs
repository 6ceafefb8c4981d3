//! The messages that are not delivered yet, and the state of their targets.
//!
//! Invariants:
//! - A message stays until it is delivered or given up.
//! - A message about a folder can collect more runs while it is open. The leader seals it before sending it, so a repeated message has the
//!   same id and the same text.
//! - Messages are bounded. Beyond `WAITING_MAX` for one target, further ones are only counted, in a message about their top folder.
//!   PagerDuty keeps the newest one for each job instead.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::maps::read_map;
use crate::occurrences::{Detail, Report};
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::{ClusterTrouble, DeliveryState, Event, JobId, Run, RunId, UnixMs, level};

use super::message::{ALL, About, Message, OpenKey, key_of_job};

/// Maximum number of waiting messages for one target, not counting those that count the others.
const WAITING_MAX: u32 = 2_000;
/// How many runs a message names. Further ones are counted.
const RUNS_MAX: usize = 20;
/// Up to this number, it also names the first run of each other top folder.
const NAMED_MAX: usize = 100;
/// From this number of waiting messages on, all top folders share those that count.
const COUNTING_MAX: u32 = 2 * WAITING_MAX;

/// The details of the runs in each waiting message, in their order.
pub(crate) type Details = OrdMap<(Uuid, u32), (JobId, RunId, Arc<Detail>)>;

/// A format of level 3.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Outbox {
    /// By number.
    #[serde(deserialize_with = "read_map")]
    messages: OrdMap<u64, Arc<Message>>,
    last: u64,
    /// The numbers of the messages that can collect more runs.
    #[serde(deserialize_with = "read_map")]
    open: OrdMap<OpenKey, u64>,
    #[serde(deserialize_with = "read_map")]
    targets: OrdMap<Box<str>, DeliveryState>,
    /// A snapshot has these in the part of level 7.
    #[serde(skip)]
    details: Details,
}

/// The ledger that creates a message.
#[derive(Clone, Copy)]
pub(crate) struct Sender {
    pub cluster: Uuid,
    pub ledger_number: u64,
    pub level: u32,
}

/// An event of one run.
#[derive(Clone)]
pub(crate) struct News {
    pub at: UnixMs,
    pub event: Event,
    pub run: Arc<Run>,
    /// The number of failures in a row up to this run.
    pub failures: u32,
}

impl News {
    fn alone(self) -> About {
        About::Jobs { event: self.event, folder: None, runs: vec![(self.run, self.failures)], count: 1 }
    }
}

impl Outbox {
    pub fn iter(&self) -> impl Iterator<Item = (u64, &Arc<Message>)> {
        self.messages.iter().map(|(number, message)| (*number, message))
    }

    pub fn get(&self, number: u64) -> Option<&Arc<Message>> {
        self.messages.get(&number)
    }

    pub fn state_of(&self, target: &str) -> DeliveryState {
        self.targets.get(target).cloned().unwrap_or_default()
    }

    pub fn waiting_for(&self, target: &str) -> u32 {
        self.targets.get(target).map_or(0, |delivery| delivery.waiting)
    }

    /// `message` may be a copy without the runs of some jobs, so its places can differ from ours. And it can name a run twice.
    pub fn detail(&self, message: &Message, place: usize) -> Option<&Arc<Detail>> {
        let About::Jobs { runs, .. } = &message.about else { return None };
        let (run, _) = runs.get(place)?;
        let earlier_mentions = runs[..place].iter().filter(|(other, _)| (other.job_id, other.id) == (run.job_id, run.id)).count();
        let all = self.details.range((message.id, 0)..=(message.id, u32::MAX)).map(|(_, detail)| detail);
        all.filter(|(job, id, _)| (*job, *id) == (run.job_id, run.id)).nth(earlier_mentions).map(|(.., detail)| detail)
    }

    /// All details, for a snapshot.
    pub fn details(&self) -> &Details {
        &self.details
    }

    pub fn restore_details(&mut self, details: Details) {
        self.details = details;
    }

    /// Tells a target without a state. With `folder`, the run joins the open message about that. Returns the number of its message.
    pub fn post(&mut self, sender: Sender, target: &str, folder: Option<&str>, news: News) -> u64 {
        let waiting = self.waiting_for(target);
        if waiting >= WAITING_MAX {
            // Each top folder has its own count, so that the flood of one team does not hide the alarm of another.
            let run = news.run.clone();
            let folder = if sender.level >= level::TEAMS && waiting < COUNTING_MAX { top_of(&run.job_name) } else { ALL };
            return self.collect(sender, target, folder, news);
        }
        let Some(folder) = folder else { return self.add(sender, target, news.at, news.alone(), false) };
        if sender.level >= level::ORDERED_MESSAGES {
            self.keep_order(target, news.event, folder, news.run.job_id);
        }
        self.collect(sender, target, folder, news)
    }

    /// Tells PagerDuty, in a message about one job. If too many wait, it stays open, and the next one about its job replaces it.
    pub fn page(&mut self, sender: Sender, target: &str, news: News) -> u64 {
        let is_open = self.waiting_for(target) >= WAITING_MAX;
        let key = key_of_job(target, news.run.job_id);
        if let Some(&number) = self.open.get(&key)
            && let Some(open) = self.messages.get_mut(&number).map(Arc::make_mut)
        {
            open.at = news.at;
            open.about = news.alone();
            self.details.remove(&(open.id, 0));
            return number;
        }
        let number = self.add(sender, target, news.at, news.alone(), is_open);
        if is_open {
            self.open.insert(key, number);
        }
        number
    }

    /// Tells Healthchecks of a problem.
    pub fn fail_check(&mut self, sender: Sender, target: &str, news: News) -> u64 {
        let last = self.last;
        let number = self.collect(sender, target, ALL, news);
        // Later successes must arrive after a new problem, so they need a new message.
        if number > last
            && let Some(&successes) = self.open.get(&(target.into(), Event::Recovery, ALL.into()))
        {
            self.seal(successes, sender.level);
        }
        number
    }

    /// Tells Healthchecks of a success. Those of all its jobs collect in one message.
    pub fn pass_check(&mut self, sender: Sender, target: &str, at: UnixMs, run: Arc<Run>) {
        self.collect(sender, target, ALL, News { at, event: Event::Recovery, run, failures: 0 });
    }

    pub fn post_about_cluster(&mut self, sender: Sender, target: &str, at: UnixMs, trouble: &ClusterTrouble, is_over: bool) {
        self.add(sender, target, at, About::Cluster { trouble: trouble.clone(), is_over }, false);
    }

    /// Keeps the detail for the run that a message has just taken, unless it has only counted that.
    pub fn attach(&mut self, number: u64, report: &Report) {
        let Some(message) = self.messages.get(&number) else { return };
        let About::Jobs { runs, count, .. } = &message.about else { return };
        let names_all = *count == runs.len() as u64;
        if names_all || runs.last().is_some_and(|(last, _)| Arc::ptr_eq(last, &report.run)) {
            let position = runs.len().saturating_sub(1) as u32;
            self.details.insert((message.id, position), (report.run.job_id, report.run.id, Arc::new(report.detail.clone())));
        }
    }

    /// Lets a message collect no more runs.
    pub fn seal(&mut self, number: u64, cluster_level: u32) {
        let Some(message) = self.messages.get_mut(&number).map(Arc::make_mut) else { return };
        message.is_open = false;
        let Some(key) = message.open_key() else { return };
        // The key may belong to a later message by now.
        if self.open.get(&key) == Some(&number) || cluster_level < level::MONITORS {
            self.open.remove(&key);
        }
    }

    pub fn note_arrived(&mut self, numbers: &[u64], cluster_level: u32) {
        for target in self.take(numbers, cluster_level) {
            let Some(delivery) = self.targets.get_mut(&target) else { continue };
            delivery.failing_since = None;
            delivery.trouble = None;
            if *delivery == DeliveryState::default() {
                self.targets.remove(&target);
            }
        }
    }

    pub fn note_given_up(&mut self, numbers: &[u64], cluster_level: u32) {
        for target in self.take(numbers, cluster_level) {
            let delivery = self.targets.entry(target).or_default();
            delivery.given_up = delivery.given_up.saturating_add(1);
        }
    }

    pub fn note_failing(&mut self, target: Box<str>, at: UnixMs, why: Box<str>) {
        let delivery = self.targets.entry(target).or_default();
        delivery.failing_since.get_or_insert(at);
        delivery.trouble = Some(why);
    }

    /// Removes messages, and returns the target of each.
    fn take(&mut self, numbers: &[u64], cluster_level: u32) -> Vec<Box<str>> {
        let mut targets = Vec::new();
        for number in numbers {
            self.seal(*number, cluster_level);
            let Some(message) = self.messages.remove(number) else { continue };
            if let Some(delivery) = self.targets.get_mut(&message.target) {
                delivery.waiting = delivery.waiting.saturating_sub(1);
            }
            let details: Vec<(Uuid, u32)> = self.details.range((message.id, 0)..=(message.id, u32::MAX)).map(|(key, _)| *key).collect();
            for key in details {
                self.details.remove(&key);
            }
            targets.push(message.target.clone());
        }
        targets
    }

    /// Lets the open message collect no more if a later one says the opposite about this job. That would otherwise be the last word.
    fn keep_order(&mut self, target: &str, event: Event, folder: &str, job: JobId) {
        let key = (target.into(), event, folder.into());
        let Some(open) = self.open.get(&key) else { return };
        let says_opposite = |message: &Message| {
            let About::Jobs { event: other, folder: Some(own), runs, count } = &message.about else { return false };
            let is_opposite = (*other == Event::Recovery) != (event == Event::Recovery);
            // Good news may also be about a job that it only counts. For both kinds, a mixed storm would make very many messages.
            let may_count_it = *other == Event::Recovery && *count > runs.len() as u64;
            let is_about_job = || may_count_it || runs.iter().any(|(run, _)| run.job_id == job);
            is_opposite && **own == *folder && *message.target == *target && is_about_job()
        };
        if self.messages.range(*open..).any(|(_, message)| says_opposite(message)) {
            self.open.remove(&key);
        }
    }

    /// Adds a run to the open message about a folder. Returns the number of that message.
    fn collect(&mut self, sender: Sender, target: &str, folder: &str, news: News) -> u64 {
        let News { at, event, run, failures } = news;
        let key = (target.into(), event, folder.into());
        if let Some(number) = self.open.get(&key)
            && let Some(Message { about: About::Jobs { runs, count, .. }, .. }) = self.messages.get_mut(number).map(Arc::make_mut)
        {
            *count = count.saturating_add(1);
            let is_first_of_team = || runs.iter().all(|(named, _)| top_of(&named.job_name) != top_of(&run.job_name));
            if runs.len() < RUNS_MAX || (sender.level >= level::TEAMS && runs.len() < NAMED_MAX && is_first_of_team()) {
                runs.push((run, failures));
            }
            return *number;
        }
        let about = About::Jobs { event, folder: Some(folder.into()), runs: vec![(run, failures)], count: 1 };
        let number = self.add(sender, target, at, about, true);
        self.open.insert(key, number);
        number
    }

    fn add(&mut self, sender: Sender, target: &str, at: UnixMs, about: About, is_open: bool) -> u64 {
        let number = self.last.saturating_add(1);
        self.last = number;
        let id = Uuid::new_v5(&sender.cluster, format!("message {} {number}", sender.ledger_number).as_bytes());
        let delivery = self.targets.entry(target.into()).or_default();
        delivery.waiting = delivery.waiting.saturating_add(1);
        self.messages.insert(number, Arc::new(Message { id, target: target.into(), at, about, is_open }));
        number
    }
}
