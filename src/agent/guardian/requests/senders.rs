//! The guardian's table of senders: which one takes a request, and when an idle one ends.

use std::collections::{BTreeMap, HashMap};
use std::os::fd::OwnedFd;

use rustix::event::PollFd;

use crate::guardian::messages::Report;

use super::sender::{CHECK_MS, Sender};

/// The process of a sender has a token like a run. The agent counts its own from 1.
const FIRST_TOKEN: u64 = 1 << 63;
/// A sender without requests ends after 10 s.
const IDLE_CHECKS_MAX: u32 = 40;
/// Further senders without requests end at once.
const IDLE_MAX: usize = 32;

/// The name of a user, unless it is the guardian's own, and a top folder.
type Owner = (Option<String>, String);

#[derive(Default)]
pub(in crate::guardian) struct Senders {
    /// By token, until their processes are gone.
    all: BTreeMap<u64, Sender>,
    /// The tokens of those that are not killed yet.
    owners: HashMap<Owner, u64>,
    /// Those that a newer sender has replaced, and that are not killed yet.
    replaced: Vec<u64>,
    started: u64,
    /// The last reports of senders that are gone.
    reports: Vec<Report>,
    check_at_boot_ms: u64,
}

impl Senders {
    /// The sender that takes the requests of this owner.
    pub fn of_owner(&mut self, owner: &Owner) -> Option<&mut Sender> {
        self.all.get_mut(self.owners.get(owner)?).filter(|sender| !sender.is_ending())
    }

    pub fn of_request(&mut self, token: u64) -> Option<&mut Sender> {
        self.all.values_mut().find(|sender| sender.has(token))
    }

    pub fn has_request(&self, token: u64) -> bool {
        self.all.values().any(|sender| sender.has(token))
    }

    pub fn new_token(&mut self) -> u64 {
        self.started += 1;
        FIRST_TOKEN + self.started
    }

    /// Adds a sender whose process is starting.
    pub fn insert(&mut self, owner: Owner, token: u64, link: OwnedFd) -> &mut Sender {
        self.replaced.extend(self.owners.insert(owner, token));
        self.all.entry(token).or_insert(Sender::new(link))
    }

    /// Takes a report if it is about the process of a sender. Returns whether it has.
    pub fn take(&mut self, report: &Report) -> bool {
        let Some((token, sender)) = report.token().and_then(|token| Some((token, self.all.get_mut(&token)?))) else { return false };
        if sender.note(report) {
            self.reports.append(&mut sender.reports);
            self.all.remove(&token);
        }
        true
    }

    /// Returns each sender that must be killed, once.
    pub fn take_ending(&mut self) -> Vec<u64> {
        let ending = self.owners.extract_if(|_, token| self.all.get(token).is_none_or(Sender::is_ending));
        ending.map(|(_, token)| token).chain(self.replaced.drain(..)).collect()
    }

    /// Sends the waiting orders, and returns the reports for the agent.
    pub fn exchange(&mut self) -> Vec<Report> {
        for sender in self.all.values_mut() {
            sender.send();
            self.reports.append(&mut sender.reports);
        }
        std::mem::take(&mut self.reports)
    }

    /// The connections for poll(2).
    pub fn watched(&self) -> impl Iterator<Item = PollFd<'_>> {
        self.all.values().filter_map(Sender::watched)
    }

    /// Reads the connections that are ready, in the order of [`Senders::watched`].
    pub fn hear(&mut self, is_ready: &[bool]) {
        let watched = self.all.values_mut().filter(|sender| sender.watched().is_some());
        watched.zip(is_ready).filter(|(_, is_ready)| **is_ready).for_each(|(sender, _)| sender.hear());
    }

    /// The lease has lapsed: stops the marked requests. Returns their tokens.
    pub fn stop_marked(&mut self, now_boot_ms: u64) -> Vec<u64> {
        let mut stopped = Vec::new();
        for sender in self.all.values_mut() {
            stopped.extend(sender.stop_marked(now_boot_ms));
        }
        stopped
    }

    /// The next time for [`Senders::check`].
    pub fn next_due_boot_ms(&self) -> Option<u64> {
        (!self.owners.is_empty()).then_some(self.check_at_boot_ms)
    }

    /// Gives up the senders that are silent or idle.
    pub fn check(&mut self, now_boot_ms: u64) {
        if now_boot_ms < self.check_at_boot_ms {
            return;
        }
        self.check_at_boot_ms = now_boot_ms + CHECK_MS;
        self.all.values_mut().for_each(|sender| sender.check(now_boot_ms));
        for (place, sender) in self.all.values_mut().filter(|sender| sender.idle_checks > 0).enumerate() {
            if place >= IDLE_MAX || sender.idle_checks > IDLE_CHECKS_MAX {
                sender.close(None);
            }
        }
    }
}
