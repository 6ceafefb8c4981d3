//! Gives each fire of an agenda its fate, in the order of time (PROTOCOL J2, J3).

use std::collections::VecDeque;
use std::sync::Arc;

use crate::budget;
use crate::limits::{MOVE_DAYS_MAX, MOVES_WAITING_MAX};
use crate::schedule::fires::JobFires;
use crate::testing::mutation::{self, Mutation};
use crate::time::DAY_MS;
use crate::{Move, Reason, SkipOrder, UnixMs};

use super::agenda::{Agenda, Due};
use super::rule::Verdict;

/// A walk without an end stops when it has found no run for this time and this many steps.
const BARREN_MS_MAX: i64 = 3 * 366 * DAY_MS;
const BARREN_STEPS_MAX: u32 = 500;

#[derive(Clone, Debug)]
pub enum Entry {
    /// These fires are due at their own instants.
    Due(JobFires),
    /// A fire moves. It comes at the earlier of its two instants.
    Moved(Arc<Move>),
    /// A moved fire is due.
    Landed(Arc<Move>),
    Skipped {
        fires: JobFires,
        reason: Reason,
        cause: String,
    },
}

impl Entry {
    /// The instants at which it makes a run due.
    pub fn into_due(self) -> Option<JobFires> {
        match self {
            Entry::Due(fires) => Some(fires),
            Entry::Landed(moved) => Some(JobFires::once(moved.to)),
            Entry::Moved(_) | Entry::Skipped { .. } => None,
        }
    }
}

impl Agenda {
    /// The fates in (`after`, `to`]. All earlier fires must have theirs.
    pub fn walk(self, after: UnixMs, to: UnixMs) -> impl Iterator<Item = Entry> {
        Walk { agenda: self, after, to, found: VecDeque::new(), barren: None, waiting: None }
    }

    /// The runs after `after`. Fires that get their fate after `decided_up_to` may move there.
    pub fn runs(self, decided_up_to: UnixMs, after: UnixMs) -> impl Iterator<Item = Due> {
        let start = decided_up_to.clamp(after - i64::from(MOVE_DAYS_MAX + 2) * DAY_MS, after);
        // Lists ask only for the first run of each job.
        let first = self.next_decision(start).is_none_or(|next| next > after).then(|| self.first_run(after)).flatten();
        let all = self.walk(start, UnixMs::MAX).flat_map(move |entry| {
            let moved_from = if let Entry::Landed(moved) = &entry { Some(moved.from) } else { None };
            let (fires, mut at) = (entry.into_due(), after);
            std::iter::from_fn(move || {
                at = fires.as_ref()?.next_after(at)?;
                Some(Due { at, moved_from })
            })
        });
        first.into_iter().chain(all.skip(first.is_some().into()))
    }

    /// The runs in (`after`, `to`]. All earlier fires must have their fates.
    pub fn due_between(self, after: UnixMs, to: UnixMs) -> JobFires {
        JobFires::chain(self.walk(after, to).filter_map(Entry::into_due))
    }
}

struct Walk {
    agenda: Agenda,
    after: UnixMs,
    to: UnixMs,
    found: VecDeque<Entry>,
    /// The time of the first step since the last run, and the number of these steps.
    barren: Option<(UnixMs, u32)>,
    /// An instant, and the number of moves that land after it. Counted when it is first needed.
    waiting: Option<(UnixMs, usize)>,
}

impl Iterator for Walk {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        if self.agenda.rule.is_none() && self.agenda.marks.is_empty() && self.after < self.to {
            return Some(Entry::Due(self.agenda.fires.within(std::mem::replace(&mut self.after, self.to), self.to)));
        }
        while self.found.is_empty() && self.after < self.to {
            budget::spend();
            self.after = self.step()?;
            let (since, steps) = self.barren.get_or_insert((self.after, 0));
            *steps = steps.saturating_add(1);
            if self.to >= UnixMs::MAX && *steps > BARREN_STEPS_MAX && self.after.since(*since) > BARREN_MS_MAX {
                self.after = self.to;
            }
        }
        self.found.pop_front()
    }
}

impl Walk {
    /// Decides the next landing, or the next fires that share a fate. Returns the instant up to which it has decided.
    fn step(&mut self) -> Option<UnixMs> {
        let agenda = &self.agenda;
        let own = agenda.fires.next_after(self.after);
        let (verdict, last) = own.map_or((Verdict::NoFire, self.to), |own| agenda.judge(own));
        let last = last.min(self.to);
        let known = agenda.marks.landing_after(self.after).next().map(|moved| (moved.to, Some(moved.from))).filter(|(to, _)| *to <= last);
        let landing = known.into_iter().chain(own.and_then(|own| agenda.next_early(self.after, own, last))).min_by_key(|(to, _)| *to);
        if let Some((to, from)) = landing.filter(|(to, _)| own.is_none_or(|own| *to <= own)) {
            if let Some(from) = from {
                self.land(from, to);
            }
            return Some(if own == Some(to) { self.decide(to, to, verdict) } else { to });
        }
        let own = own.filter(|own| *own <= last)?;
        let skips = agenda.marks.skips.values().flat_map(|skip| skip.instants()).filter(|at| *at >= own);
        let marked = skips.chain(agenda.marks.moves_from.get_next(&own).map(|(from, _)| *from)).chain(landing.map(|(to, _)| to)).min();
        Some(self.decide(own, marked.map_or(last, |marked| (marked - 1).clamp(own, last)), verdict))
    }

    fn land(&mut self, from: UnixMs, to: UnixMs) {
        let moved = self.agenda.marks.moves_to.get(&to).cloned().unwrap_or_else(|| self.move_fire(from, to));
        let marks = &self.agenda.marks;
        let skip = marks.skip_at(to).or_else(|| marks.skip_at(from).filter(|_| !mutation::is(Mutation::SkipStaysBehind)));
        self.found.push_back(skip.map_or(Entry::Landed(moved), |skip| requested(skip, to)));
        self.barren = None;
    }

    fn move_fire(&mut self, from: UnixMs, to: UnixMs) -> Arc<Move> {
        let moved = Arc::new(self.agenda.moved(from, to));
        self.agenda.marks.add(&moved);
        if let Some((_, count)) = self.waiting.as_mut().filter(|(counted_after, _)| to > *counted_after) {
            *count += 1;
        }
        self.found.push_back(Entry::Moved(moved.clone()));
        moved
    }

    /// Whether the fire at this instant may wait for a later one. The instants of the calls must not go back.
    fn has_room(&mut self, own: UnixMs) -> bool {
        let marks = &self.agenda.marks;
        if marks.moves_to.len() < MOVES_WAITING_MAX {
            return true;
        }
        let count = match self.waiting {
            Some((counted_after, count)) => count - marks.landing_after(counted_after).take_while(|moved| moved.to <= own).count(),
            None => marks.landing_after(own).count(),
        };
        self.waiting = Some((own, count));
        count < MOVES_WAITING_MAX
    }

    /// Decides the fire `own`, and those up to `last` that share its fate. Returns the instant up to which it has decided.
    fn decide(&mut self, own: UnixMs, last: UnixMs, verdict: Verdict) -> UnixMs {
        let may_wait = matches!(verdict, Verdict::Move { to, .. } if to > own) && self.has_room(own);
        let Walk { agenda, after, .. } = &*self;
        let closed = |last| {
            (last, Reason::Calendar, agenda.say(|rule| rule.skipped(own, verdict, agenda.marks.moves_to.len() >= MOVES_WAITING_MAX)))
        };
        let (last, reason, cause) = match verdict {
            _ if agenda.marks.moves_from.contains_key(&own) && !mutation::is(Mutation::ForgetsEarlyMove) => return own,
            Verdict::NoFire => return last,
            Verdict::Open if agenda.marks.moves_to.contains_key(&own) => (own, Reason::Superseded, "a run has moved to this time".into()),
            Verdict::Open => {
                let skipped = agenda.marks.skip_at(own).map(|skip| requested(skip, own));
                self.found.push_back(skipped.unwrap_or_else(|| Entry::Due(agenda.fires.within(*after, last))));
                self.barren = None;
                return last;
            }
            Verdict::Move { to, is_shift } if agenda.is_taken(to) => {
                let last = if is_shift { agenda.taken_until(own, last, to.since(own)) } else { last };
                let place = agenda.say(|rule| format!("{}; the run would move to {}", rule.closure(own), rule.place(own, to)));
                (last, Reason::Superseded, format!("{place}, where the job has a run already"))
            }
            Verdict::Move { to, .. } if may_wait => return self.move_fire(own, to).from,
            // Too many moves wait. Or the walk has passed that instant without this move, so an edit came in between.
            Verdict::Move { to, is_shift: true } => closed(agenda.free_until(own, last, to.since(own))),
            _ => closed(last),
        };
        self.found.push_back(Entry::Skipped { fires: agenda.fires.within(*after, last), reason, cause });
        last
    }
}

fn requested(skip: &SkipOrder, at: UnixMs) -> Entry {
    let author = if skip.author.is_empty() { "somebody" } else { &skip.author };
    Entry::Skipped { fires: JobFires::once(at), reason: Reason::Requested, cause: format!("{author} asked to skip this run") }
}
