//! A time for each job, by id and by time, in about ten bytes. Jobs with neighbouring ids share a page, and only the first time of each
//! page is in the sorted set.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use chrono_flow_model::{JobId, UnixMs};

/// A page has the ids that differ in these last bits.
const BITS: u32 = 6;
const PLACE: i64 = (1 << BITS) - 1;

#[derive(Default)]
pub struct JobQueue {
    /// Each is sorted, and not empty.
    pages: BTreeMap<i64, Vec<Slot>>,
    firsts: BTreeSet<(UnixMs, i64)>,
}

/// A time, followed by the last bits of the id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Slot(i64);

impl Slot {
    fn new(at: UnixMs, id: JobId) -> Slot {
        Slot(at.0.clamp(i64::MIN >> BITS, i64::MAX >> BITS) << BITS | id.0 & PLACE)
    }

    fn at(self) -> UnixMs {
        UnixMs(self.0 >> BITS)
    }

    fn id(self, page: i64) -> JobId {
        JobId(page << BITS | self.0 & PLACE)
    }
}

impl JobQueue {
    pub fn set(&mut self, id: JobId, at: Option<UnixMs>) {
        self.change(id.0 >> BITS, |slots| {
            slots.retain(|slot| slot.0 & PLACE != id.0 & PLACE);
            if let Some(new) = at.map(|at| Slot::new(at, id)) {
                slots.insert(slots.partition_point(|slot| *slot < new), new);
            }
        });
    }

    /// Gives each job with a time up to `to` its next one.
    pub fn renew_up_to(&mut self, to: UnixMs, mut next: impl FnMut(JobId) -> Option<UnixMs>) {
        for page in self.pages_up_to(to) {
            self.change(page, |slots| {
                slots.retain_mut(|slot| slot.at() > to || next(slot.id(page)).map(|at| *slot = Slot::new(at, slot.id(page))).is_some());
                slots.sort_unstable();
            });
        }
    }

    fn change(&mut self, page: i64, change: impl FnOnce(&mut Vec<Slot>)) {
        let slots = self.pages.entry(page).or_default();
        let before = slots.first().map(|slot| (slot.at(), page));
        change(slots);
        let after = slots.first().map(|slot| (slot.at(), page));
        if before != after {
            before.map(|before| self.firsts.remove(&before));
            self.firsts.extend(after);
        }
        if after.is_none() {
            self.pages.remove(&page);
        }
    }

    fn pages_up_to(&self, to: UnixMs) -> Vec<i64> {
        let mut pages: Vec<i64> = self.firsts.range(..=(to, i64::MAX)).map(|(_, page)| *page).collect();
        pages.sort_unstable();
        pages
    }

    pub fn earliest(&self) -> Option<UnixMs> {
        self.firsts.first().map(|(at, _)| *at)
    }

    /// The jobs after this id whose times are up to `to`.
    pub fn by_id(&self, to: UnixMs, after: JobId) -> impl Iterator<Item = JobId> {
        self.pages_up_to(to).into_iter().filter(move |page| *page >= after.0 >> BITS).flat_map(move |page| {
            let due = self.pages[&page].iter().take_while(|slot| slot.at() <= to);
            let mut ids: Vec<JobId> = due.map(|slot| slot.id(page)).filter(|id| *id > after).collect();
            ids.sort_unstable();
            ids
        })
    }

    pub fn by_time(&self) -> impl Iterator<Item = (UnixMs, JobId)> {
        let mut unopened = self.firsts.iter().map(|(at, page)| Reverse((*at, *page, 0)));
        let mut next = BinaryHeap::from_iter(unopened.next());
        std::iter::from_fn(move || {
            let Reverse((at, page, place)) = next.pop()?;
            let slots = &self.pages[&page];
            next.extend(slots.get(place + 1).map(|slot: &Slot| Reverse((slot.at(), page, place + 1))));
            next.extend((place == 0).then(|| unopened.next()).flatten());
            Some((at, slots[place].id(page)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_agrees_with_a_plain_map() {
        let (mut queue, mut plain, mut seed) = (JobQueue::default(), BTreeMap::new(), 7_u64);
        let mut draw = |below: i64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) as i64 % below
        };
        for _ in 0..3_000 {
            let (id, at) = (JobId(draw(300) - 70), UnixMs(draw(40) - 10));
            match draw(40) {
                0 => {
                    let next = |id: JobId| (id.0 % 3 != 0).then_some(at + id.0 % 7);
                    queue.renew_up_to(at, next);
                    plain = plain.into_iter().filter_map(|(id, old)| Some((id, if old > at { old } else { next(id)? }))).collect();
                }
                1..15 => {
                    queue.set(id, None);
                    plain.remove(&id);
                }
                _ => {
                    queue.set(id, Some(at));
                    plain.insert(id, at);
                }
            }
            let by_time: BTreeSet<_> = plain.iter().map(|(id, at)| (*at, *id)).collect();
            assert_eq!(queue.earliest(), by_time.first().map(|(at, _)| *at));
            assert!(queue.by_time().eq(by_time));
            assert!(queue.by_id(at, id).eq(plain.iter().filter(|(its, due)| **its > id && **due <= at).map(|(id, _)| *id)));
        }
    }
}
