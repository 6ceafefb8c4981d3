//! The random choices of a history.

use std::ops::RangeInclusive;

use chrono_flow_ledger::Request;
use chrono_flow_model::{RunId, UnixMs};
use uuid::Uuid;

use crate::random::Random;

pub struct Dice(Random);

impl Dice {
    pub fn new(seed: u64) -> Dice {
        Dice(Random(seed))
    }

    pub fn chance(&mut self, percent: u64) -> bool {
        self.0.chance(percent)
    }

    pub fn number(&mut self) -> u64 {
        self.0.next()
    }

    pub fn within(&mut self, range: RangeInclusive<i64>) -> i64 {
        range.start() + self.0.below((range.end() - range.start() + 1) as u64) as i64
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0.pick(choices)
    }

    /// Picks by the weights. At least one must be above 0.
    pub fn weighted<T: Copy>(&mut self, choices: &[(u64, T)]) -> T {
        let mut rest = self.0.below(choices.iter().map(|(weight, _)| weight).sum());
        for (weight, choice) in choices {
            if rest < *weight {
                return *choice;
            }
            rest -= weight;
        }
        unreachable!("the number is below the sum of the weights")
    }

    /// Returns one of the choices with this probability, and otherwise none.
    pub fn maybe<T: Copy>(&mut self, percent: u64, choices: &[T]) -> Option<T> {
        if self.chance(percent) { Some(self.pick(choices)) } else { None }
    }

    pub fn one_of<T>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let mut items = Vec::from_iter(items);
        if items.is_empty() {
            return None;
        }
        Some(items.swap_remove(self.0.below(items.len() as u64) as usize))
    }

    /// Keeps each item with this probability.
    pub fn some_of<T>(&mut self, percent: u64, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut kept = Vec::new();
        for item in items {
            if self.chance(percent) {
                kept.push(item);
            }
        }
        kept
    }

    pub fn uuid(&mut self) -> Uuid {
        Uuid::from_u64_pair(self.number(), self.number())
    }

    pub fn run_id(&mut self, at: UnixMs) -> RunId {
        RunId::at(at, self.uuid().as_u128())
    }

    pub fn request(&mut self) -> Request {
        Request { id: self.uuid(), is_named: self.chance(30) }
    }
}
