//! Decides the fates of fires: `catch_up` applies to late fires, `overlap` to fires during an open run. Always uses the current revision of
//! the job (PROTOCOL B6). Pure.

use std::sync::Arc;

use chrono_flow_ledger::{Fate, Fire, Ledger, OpenRun, Skip, Waiting, WaitingFate, WaitingKind};
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{BackfillState, CatchUp, Job, JobId, Overlap, Reason, RunId, Trigger, UnixMs, level};

use super::gate::is_behind_parts;
use super::placement::Fleet;

/// The longest period of a frequent job.
const FREQUENT_MS: i64 = 10_000;
/// A leader that meets a fire this long after its instant was away at that time.
const OVERDUE_MS: i64 = 1_000;

/// The fates of one job's fires, for a `Decide`.
#[derive(Default, Debug)]
pub struct Fates {
    pub fires: Vec<Fire>,
    pub skips: Vec<Skip>,
}

/// The fires of one job in (`from`, `to`].
pub struct Span<'a> {
    pub job: &'a Job,
    pub fires: &'a JobFires,
    pub from: UnixMs,
    pub to: UnixMs,
}

impl Span<'_> {
    pub fn decide(&self, ledger: &Ledger, fleet: &mut Fleet, now: UnixMs) -> Fates {
        let mut fates = Fates::default();
        // The original of a restored cluster may have run these fires, so `catch_up` does not apply (PROTOCOL A6).
        let unknown_until = ledger.unknown_until().filter(|_| !mutation::is(Mutation::DecidesOnHold));
        let from = unknown_until.map_or(self.from, |until| until.clamp(self.from, self.to));
        fates.skips.extend(self.skip_span(self.from, from, Reason::Unknown));
        // While a folder is paused, only fires after the pause are launched.
        let paused_until = if self.job.spec.is_enabled { ledger.paused_until(&self.job.spec.name) } else { Some(UnixMs::MAX) };
        let paused_to = paused_until.map_or(from, |until| (until - 1).clamp(from, self.to));
        fates.skips.extend(self.skip_span(from, paused_to, Reason::Paused));
        let span = Span { from: paused_to, ..*self };
        let launches = span.sort(now, &mut fates);
        span.meet_overlap(ledger, fleet, now, launches, &mut fates);
        fates
    }

    /// One row for each stretch of fires in (`after`, `to`].
    fn skip_span(&self, after: UnixMs, to: UnixMs, reason: Reason) -> impl Iterator<Item = Skip> {
        let ranges = self.fires.stretches(after).iter().filter_map(move |fires| fires.range(after, to));
        ranges.map(move |(from, to, count)| Skip { job: self.job.id, from, to, count, reason })
    }

    /// Separates late fires from those in time, and applies `catch_up` to the late ones (PROTOCOL B9). Returns the fires to launch, in
    /// order. Missed fires go into `fates`.
    fn sort(&self, now: UnixMs, fates: &mut Fates) -> Vec<(UnixMs, Trigger)> {
        let spec = &self.job.spec;
        let deadline = (now - secs_to_ms(spec.start_deadline_s) - 1).clamp(self.from, self.to);
        let wanted = match spec.catch_up {
            CatchUp::None => 0,
            CatchUp::Last => usize::from(!self.fires.between(deadline, now.min(self.to)).any(|_| true)),
            CatchUp::All => spec.catch_up_max as usize,
        };
        let window = (now - secs_to_ms(spec.catch_up_window_s) - 1).clamp(self.from, deadline);
        let caught = self.fires.last_between(window, deadline, wanted);
        let missed_to = caught.first().map_or(deadline, |first| *first - 1);
        fates.skips.extend(self.skip_span(self.from, missed_to, Reason::Missed));
        let late = caught.into_iter().map(|at| (at, Trigger::CatchUp));
        late.chain(self.fires.between(deadline, self.to).map(|at| (at, Trigger::Schedule))).collect()
    }

    /// Applies `overlap`. If it forbids parallel runs, the first fire is launched if no run is open. Further fires are resolved now if they
    /// are due, otherwise at their instants (PROTOCOL B7).
    fn meet_overlap(&self, ledger: &Ledger, fleet: &mut Fleet, now: UnixMs, launches: Vec<(UnixMs, Trigger)>, fates: &mut Fates) {
        let (job, overlap) = (self.job, self.job.spec.overlap);
        let mut is_blocked = ledger.is_blocked(job.id, overlap);
        let mut queued = ledger.waiting_of(job.id).count();
        let last_due = launches.iter().map(|(at, _)| *at).rfind(|at| *at <= now);
        let is_backlog = launches.first().is_some_and(|(at, _)| begins_backlog(job, *at, now));
        for (scheduled_at, trigger) in launches {
            let fire = |fate| Fire { job: job.id, scheduled_at, trigger, fate };
            if !is_blocked && !leaves_gap(ledger, job, scheduled_at, now) {
                is_blocked = overlap != Overlap::Allow;
                let start_at = if trigger == Trigger::Schedule { start_at(ledger, job, scheduled_at) } else { scheduled_at };
                fates.fires.push(fire(match start_at > scheduled_at {
                    true => Fate::Delay { start_at },
                    false => Fate::Launch { session: fleet.choose_for(ledger, job, false) },
                }));
                continue;
            }
            let reason = match overlap {
                _ if scheduled_at > now || ledger.is_held_by_backfill(job.id) => None,
                _ if is_backlog && queued < backlog_max(job) => {
                    queued += 1;
                    None
                }
                Overlap::Allow => None,
                Overlap::Skip => Some(Reason::Overlap),
                Overlap::QueueOne | Overlap::QueueAll if queued >= queue_max(job) => Some(Reason::QueueFull),
                Overlap::QueueOne | Overlap::QueueAll => {
                    queued += 1;
                    None
                }
                Overlap::Replace if Some(scheduled_at) == last_due => None,
                Overlap::Replace => Some(Reason::Superseded),
            };
            match reason {
                None => fates.fires.push(fire(Fate::Defer)),
                Some(reason) => self.skip_one(fates, scheduled_at, reason),
            }
        }
    }

    /// Adds a skipped fire to the last range if it continues that range.
    fn skip_one(&self, fates: &mut Fates, at: UnixMs, reason: Reason) {
        match fates.skips.last_mut() {
            Some(last)
                if last.reason == reason && self.fires.stretches(last.to - 1).first().and_then(|it| it.next_after(last.to)) == Some(at) =>
            {
                last.to = at;
                last.count += 1;
            }
            _ => fates.skips.push(Skip { job: self.job.id, from: at, to: at, count: 1, reason }),
        }
    }
}

/// Whether a fire is launched only at its instant. A frequent job always has a staged run, which would block its backfill (PROTOCOL J5).
fn leaves_gap(ledger: &Ledger, job: &Job, at: UnixMs, now: UnixMs) -> bool {
    let is_frequent = || JobFires::of(job).is_ok_and(|fires| fires.between(at, at + FREQUENT_MS).next().is_some());
    let has_backfill = || ledger.backfills_of(job.id).any(|open| open.progress.state == BackfillState::Running);
    at > now && job.spec.overlap != Overlap::Allow && has_backfill() && is_frequent()
}

/// How many fires of a job may wait for an open run.
fn queue_max(job: &Job) -> usize {
    if job.spec.overlap == Overlap::QueueAll { job.spec.queue_max as usize } else { 1 }
}

/// Whether the fires of an outage run in turn, although `overlap` has no queue for them. Fires that come due meanwhile meet `overlap`.
fn catches_up_in_turn(job: &Job) -> bool {
    job.spec.catch_up == CatchUp::All && matches!(job.spec.overlap, Overlap::Skip | Overlap::QueueOne)
}

/// Whether this fire and the due ones after it are such fires.
fn begins_backlog(job: &Job, scheduled_at: UnixMs, now: UnixMs) -> bool {
    catches_up_in_turn(job) && now.since(scheduled_at) > OVERDUE_MS
}

/// The number of them that may wait: the late ones, and a queue of those within `start_deadline_s`.
fn backlog_max(job: &Job) -> usize {
    job.spec.catch_up_max as usize + job.spec.queue_max as usize
}

/// The start time of a fire: its instant, plus up to `jitter_s`. The same fire always gets the same delay (PROTOCOL B11).
fn start_at(ledger: &Ledger, job: &Job, scheduled_at: UnixMs) -> UnixMs {
    let has_jitter = job.spec.jitter_s > 0 && ledger.level() >= level::JITTER;
    let Some(cluster) = ledger.cluster().filter(|_| has_jitter) else { return scheduled_at };
    let id = RunId::of_launch(cluster, ledger.number(), job.id, scheduled_at, 1);
    // The last 62 bits of a run id are random, because they come from a hash.
    let hash = id.0.as_u64_pair().1 & (u64::MAX >> 2);
    scheduled_at + (hash % (secs_to_ms(job.spec.jitter_s) as u64 + 1)) as i64
}

/// Decides about the waiting fires of one job, as far as that is possible now.
pub fn resolve(ledger: &Ledger, id: JobId, fleet: &mut Fleet, now: UnixMs) -> Vec<(JobId, UnixMs, RunId, WaitingFate)> {
    let waiting: Vec<&Waiting> = ledger.waiting_of(id).collect();
    let Some(mut job) = ledger.job(id).filter(|_| !waiting.is_empty()) else { return Vec::new() };
    if ledger.is_held_by_backfill(id) {
        job.spec.overlap = Overlap::QueueAll; // PROTOCOL J5
    }
    // Beside an open fan-out, `overlap` would skip the parts of a fire that is caught up.
    let is_caught_up = |fire: &&Waiting| fire.kind == WaitingKind::Queued || begins_backlog(&job, fire.scheduled_at, now);
    let awaits_parts = catches_up_in_turn(&job) && waiting.iter().any(is_caught_up) && ledger.fan_outs_of(id).next().is_some();
    let is_free = job.spec.overlap == Overlap::Allow || !ledger.gate().holds_up(waiting[0]) && !awaits_parts;
    let ruled = if is_free { let_go_on(ledger, &job, &waiting, fleet, now) } else { rule_while_open(ledger, &job, &waiting, now) };
    ruled.into_iter().map(|(fire, fate)| (id, fire.scheduled_at, fire.id, fate)).collect()
}

/// Decides about due fires while a run is open: they are skipped, queued, or replace the run. An unreachable run can't be replaced, because
/// its worker can't be told to end it (PROTOCOL B8).
fn rule_while_open<'a>(ledger: &Ledger, job: &Job, waiting: &[&'a Waiting], now: UnixMs) -> Vec<(&'a Waiting, WaitingFate)> {
    let is_unreachable = ledger.has_unreachable(job.id);
    let queued_at_gate = ledger.open_runs_of(job.id).filter(|run| is_behind_parts(ledger, run) && !ledger.stands_by(run)).count();
    let mut queued = queued_at_gate + waiting.iter().filter(|fire| fire.kind == WaitingKind::Queued).count();
    let due = |fire: &&&Waiting| fire.kind == WaitingKind::Deferred && fire.scheduled_at <= now;
    let newest = waiting.iter().rfind(due).map(|fire| fire.id);
    let is_backlog = waiting.iter().find(due).is_some_and(|fire| begins_backlog(job, fire.scheduled_at, now));
    let mut ruled = Vec::new();
    for fire in waiting.iter().copied() {
        let is_due = due(&&fire);
        let fate = match job.spec.overlap {
            Overlap::Allow => continue,
            Overlap::Replace if is_unreachable && (is_due || fire.kind == WaitingKind::Replacing) => {
                WaitingFate::Skip { reason: Reason::Overlap }
            }
            Overlap::Replace => match newest {
                Some(newest) if fire.id == newest => WaitingFate::Replace,
                Some(_) if is_due || fire.kind == WaitingKind::Replacing => WaitingFate::Skip { reason: Reason::Superseded },
                _ => continue,
            },
            _ if !is_due => continue,
            _ if is_backlog && fire.trigger != Trigger::Manual && queued < backlog_max(job) => {
                queued += 1;
                WaitingFate::Queue
            }
            Overlap::Skip => WaitingFate::Skip { reason: Reason::Overlap },
            Overlap::QueueOne | Overlap::QueueAll if queued >= queue_max(job) => WaitingFate::Skip { reason: Reason::QueueFull },
            Overlap::QueueOne | Overlap::QueueAll => {
                queued += 1;
                WaitingFate::Queue
            }
        };
        ruled.push((fire, fate));
    }
    ruled
}

/// Decides about waiting fires when no run blocks them. Launches the first that is still in time, or all of them with `allow`. Earlier ones
/// are late, so `catch_up` applies to them.
fn let_go_on<'a>(ledger: &Ledger, job: &Job, waiting: &[&'a Waiting], fleet: &mut Fleet, now: UnixMs) -> Vec<(&'a Waiting, WaitingFate)> {
    let deadline = now - secs_to_ms(job.spec.start_deadline_s);
    let is_late = |fire: &Waiting| fire.kind == WaitingKind::Deferred && fire.trigger != Trigger::Manual && fire.scheduled_at < deadline;
    let has_in_time = waiting.iter().any(|fire| !is_late(fire) && fire.scheduled_at <= now);
    let last_late = waiting.iter().rfind(|fire| is_late(fire)).map(|fire| fire.id);
    let mut ruled = Vec::new();
    for fire in waiting.iter().copied().take_while(|fire| !leaves_gap(ledger, job, fire.scheduled_at, now)) {
        let is_missed = is_late(fire)
            && match job.spec.catch_up {
                CatchUp::None => true,
                CatchUp::Last => has_in_time || last_late != Some(fire.id),
                CatchUp::All => false,
            };
        if is_missed {
            ruled.push((fire, WaitingFate::Skip { reason: Reason::Missed }));
            continue;
        }
        let start_at = start_at(ledger, job, fire.scheduled_at);
        let is_ahead = fire.trigger == Trigger::Schedule && start_at > now.max(fire.scheduled_at);
        let fate = match is_late(fire) {
            _ if is_ahead => WaitingFate::Delay { start_at },
            true => WaitingFate::CatchUp { session: fleet.choose_for(ledger, job, false) },
            false => WaitingFate::Launch { session: fleet.choose_for(ledger, job, false) },
        };
        ruled.push((fire, fate));
        if job.spec.overlap != Overlap::Allow {
            break;
        }
    }
    ruled
}

/// Decides which late runs of one job are skipped because no worker took them in time. `late` is in order.
///
/// Newer fires of the job count as if all were missed together (PROTOCOL B9): those decided in the meantime, and those in the next
/// decision. Unless `overlap` is `allow`, the newer ones are skipped instead, because the late run is open.
pub fn missed_for_want_of_a_worker<'a>(ledger: &Ledger, job: &Job, late: &[&'a OpenRun], now: UnixMs) -> Vec<&'a OpenRun> {
    let Some(newest) = late.last() else { return Vec::new() };
    let spec = &job.spec;
    let deadline = now - secs_to_ms(spec.start_deadline_s);
    let is_newer = |run: &&Arc<OpenRun>, trigger| run.trigger == trigger && run.start_at > newest.start_at && run.start_at <= now;
    let mut caught = ledger.open_runs_of(job.id).filter(|run| is_newer(run, Trigger::CatchUp)).count();
    let mut has_in_time = ledger.open_runs_of(job.id).any(|run| is_newer(&run, Trigger::Schedule) && run.start_at >= deadline);
    if let (Overlap::Allow, Ok(fires)) = (spec.overlap, JobFires::of(job)) {
        let fires = ledger.agenda(job, fires).due_between(ledger.decided_up_to(job.id), now);
        let undecided_from = ledger.decided_up_to(job.id).max(newest.start_at);
        caught += fires.between(undecided_from, deadline - 1).take(spec.catch_up_max as usize).count();
        has_in_time |= fires.between(undecided_from.max(deadline - 1), now).next().is_some();
    }
    let is_missed = |place: usize| match spec.catch_up {
        CatchUp::None => true,
        CatchUp::Last => has_in_time || caught > 0 || place + 1 < late.len(),
        CatchUp::All => late.len() - place + caught > spec.catch_up_max as usize,
    };
    late.iter().enumerate().filter(|(place, _)| is_missed(*place)).map(|(_, run)| *run).collect()
}
