//! A backfill is a group with a cursor: the leader names the next instants, and the ledger keeps only the open ones (PROTOCOL J4).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use uuid::Uuid;

use crate::apply::occurrences::Alarms;
use crate::apply::turn::Turn;
use crate::backfills::OpenBackfill;
use crate::command::{Effect, Reply, Request, Unfit};
use crate::groups::{Group, derived_id};
use crate::maps::{Shares, within};
use crate::state::{Ledger, OpenRun, RequestResult};
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{
    Backfill, BackfillAction, BackfillState, JobId, Outcome, Reason, Revision, RunId, RunState, Trigger, UnixMs, Verdict, limits,
};

impl Ledger {
    pub fn open_backfills(&self) -> impl Iterator<Item = &Arc<OpenBackfill>> {
        self.past.open.values()
    }

    pub fn open_backfill(&self, id: RunId) -> Option<&Arc<OpenBackfill>> {
        self.past.open.get(&id)
    }

    pub fn backfills_of(&self, job: JobId) -> impl Iterator<Item = &Arc<OpenBackfill>> {
        within(&self.past.of_job, (job, RunId(Uuid::nil()))..=(job, RunId(Uuid::max()))).filter_map(|(_, id)| self.past.open.get(id))
    }

    /// An open backfill of a job that shares some of this time.
    pub fn backfill_between(&self, job: JobId, from: UnixMs, until: UnixMs) -> Option<RunId> {
        self.backfills_of(job).map(|open| &open.progress).find(|it| it.from < until && from < it.until).map(|it| it.id)
    }

    /// The open backfills, and the ended ones that are kept.
    pub fn backfills(&self) -> impl Iterator<Item = &Backfill> {
        self.open_backfills().map(|open| &open.progress).chain(self.past.ended.values().map(|ended| &**ended))
    }

    /// The backfill of a flow, or of a run that is not recorded yet.
    pub fn backfill_of(&self, run: RunId) -> Option<RunId> {
        self.past.members.get(&run).map(|(backfill, _)| *backfill)
    }

    /// The backfill that this request has started before (PROTOCOL A3).
    #[doc(hidden)]
    pub fn backfill_by(&self, request: &Request) -> Option<RunId> {
        if let (_, RequestResult::Run(id)) = self.requests.get(&request.id)? { Some(*id) } else { None }
    }

    /// The number of instants that a backfill may release now.
    pub fn room_of(&self, open: &OpenBackfill) -> usize {
        let Backfill { job_id, parallel_max, state, cursor, until, .. } = open.progress;
        let window = if self.is_strict(job_id) { 1 } else { parallel_max as usize };
        if state == BackfillState::Running && cursor < until { window.saturating_sub(open.window.len()) } else { 0 }
    }

    pub(super) fn start_backfill(&mut self, turn: &mut Turn, progress: Backfill, revision: Revision, took_ms: i64) -> Reply {
        let Backfill { id, job_id, from, until, created_at, .. } = progress;
        let Some(job) = self.jobs.get(&job_id).cloned() else { return Reply::NoSuchJob };
        if self.on_hold_since().is_some() || self.decided_up_to(job_id) < until {
            return Reply::NotYet;
        } else if job.head().revision != revision {
            return Reply::Stale { current: job.head().revision };
        } else if let Some(other) = self.backfill_between(job_id, from, until) {
            return Unfit::BackfillOverlaps(other).into();
        } else if !self.has_room_for(job.head().name, limits::OPEN_BACKFILLS_MAX, self.open_backfills().map(|it| it.job.head().name)) {
            return Unfit::TooManyBackfills.into();
        }
        self.past.open.insert(id, Arc::new(OpenBackfill { progress, job, as_of: self.watermark, took_ms, window: BTreeMap::new() }));
        self.past.of_job.insert((job_id, id));
        turn.backfills.insert(id, created_at);
        Reply::Triggered { run: id, is_new: true }
    }

    /// Opens runs for the instants that the leader has chosen from `span`, and moves the cursor to its end.
    pub(super) fn release_instants(
        &mut self,
        turn: &mut Turn,
        at: UnixMs,
        id: RunId,
        span: Range<UnixMs>,
        instants: &[(UnixMs, Option<UnixMs>)],
    ) -> Reply {
        let fits = |open: &&Arc<OpenBackfill>| open.progress.cursor == span.start && instants.len().max(1) <= self.room_of(open);
        let Some(&Backfill { job_id: job, only, .. }) = self.open_backfill(id).filter(fits).map(|open| &open.progress) else {
            return Reply::Refused;
        };
        let instants = &Vec::from_iter(instants.iter().copied().filter(|(due, _)| !self.is_taken_from_backfill(only, job, *due)));
        self.change_backfill(turn, at, id, |open| {
            let stays = instants.last().map(|(due, _)| due).filter(|last| **last > span.start && mutation::is(Mutation::CursorStaysOnLast));
            open.progress.cursor = stays.copied().unwrap_or(span.end);
            open.window.extend(instants.iter().map(|(due, _)| (*due, None)));
        });
        for &(due, moved_from) in instants {
            let run = derived_id(due, id, &format!("{} {}", due.0, span.start.0));
            self.past.members.insert(run, (id, moved_from));
            self.flows.wanted.insert(run);
            turn.touch(Effect::Decided(run, at));
            self.launch(
                turn,
                at,
                OpenRun { is_by_hand: true, start_at: at, ..Ledger::first_attempt(run, job, Trigger::Backfill, due) },
                None,
            );
        }
        Reply::Done
    }

    pub(super) fn steer(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, action: BackfillAction, cause: Option<String>) -> Reply {
        if self.open_backfill(id).is_none_or(|open| open.progress.state == BackfillState::Cancelled) {
            return if action == BackfillAction::Cancel { Reply::Done } else { Unfit::BackfillEnded.into() };
        }
        let state = match action {
            BackfillAction::Pause => BackfillState::Paused,
            BackfillAction::Resume => BackfillState::Running,
            BackfillAction::Cancel => BackfillState::Cancelled,
        };
        self.change_backfill(turn, at, id, |open| (open.progress.state, open.progress.cause) = (state, cause));
        if action == BackfillAction::Cancel {
            let members: Vec<RunId> = self.past.members.iter().filter(|(_, (of, _))| *of == id).map(|(member, _)| *member).collect();
            members.into_iter().for_each(|member| drop(self.cancel(turn, at, member, Reason::Requested)));
        }
        Reply::Done
    }

    /// A pause of a job pauses its backfills, and its deletion ends them. Running commands go on (PROTOCOL B5).
    pub(crate) fn stop_backfills(&mut self, turn: &mut Turn, at: UnixMs, job: JobId, reason: Reason) {
        let (state, cause) = match reason {
            Reason::Deleted => (BackfillState::Cancelled, "its job was deleted"),
            _ => (BackfillState::Paused, Backfill::PAUSED_WITH_JOB),
        };
        let going_on = self.backfills_of(job).filter(|open| ![state, BackfillState::Cancelled].contains(&open.progress.state));
        for id in going_on.map(|open| open.progress.id).collect::<Vec<_>>() {
            self.change_backfill(turn, at, id, |open| (open.progress.state, open.progress.cause) = (state, Some(cause.into())));
        }
    }

    fn change_backfill(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, change: impl FnOnce(&mut OpenBackfill)) {
        if let Some(open) = self.past.open.get_mut(&id) {
            change(Arc::make_mut(open));
            turn.backfills.insert(id, at);
        }
    }

    /// Puts a retry, a flow or its member into the backfill of its origin. Their instant stays open.
    pub(crate) fn inherit_backfill(&mut self, origin: RunId, heir: RunId, due: UnixMs) -> Option<()> {
        let place @ (id, _) = *self.past.members.get(&origin)?;
        self.past.members.insert(heir, place);
        *Arc::make_mut(self.past.open.get_mut(&id)?).window.get_mut(&due)? = None;
        Some(())
    }

    /// Notes the end of an attempt that belongs to no flow.
    pub(crate) fn note_lone_end(&mut self, turn: &mut Turn, run: &OpenRun, outcome: &Outcome) {
        let is_success = outcome.state == RunState::Succeeded;
        self.note_result(turn, (run.job, run.scheduled_at, run.id), is_success, outcome.started_at, outcome.finished_at);
        if is_success && outcome.reason != Some(Reason::Idle) && !run.is_by_hand && !self.is_stray(run) {
            self.cover_lone(turn, run.job, run.scheduled_at);
        }
    }

    pub(crate) fn note_flow_end(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, flow: &Group) {
        let verdict = Verdict::of_flow(&self.flows.verdicts(id, flow));
        let is_success = if self.level() >= OCCURRENCES { !verdict.has_work_left() } else { flow.state() == RunState::Succeeded };
        let started_at = flow.ends().filter_map(|end| end.started_at).min().filter(|_| flow.resumes == 0);
        self.note_result(turn, (flow.job(), flow.scheduled_at, id), is_success, started_at, at);
        if is_success && !verdict.is_idle() {
            self.cover_flow(turn, id, flow);
        }
    }

    pub(crate) fn note_result(
        &mut self,
        turn: &mut Turn,
        of: (JobId, UnixMs, RunId),
        is_success: bool,
        started_at: Option<UnixMs>,
        at: UnixMs,
    ) {
        let (job, due, member) = of;
        for id in self.backfills_of(job).map(|open| open.progress.id).collect::<Vec<_>>() {
            let is_own = self.backfill_of(member) == Some(id);
            self.change_backfill(turn, at, id, |open| {
                // Old instants can have more work than live ones. A quick failure says nothing about the next run.
                let is_first = (open.progress.succeeded, open.progress.failed) == (0, 0);
                match started_at.map(|started_at| at.since(started_at)) {
                    Some(took_ms) if is_success && (is_own || is_first) => open.took_ms = took_ms,
                    Some(took_ms) if is_own => open.took_ms = open.took_ms.max(took_ms),
                    _ => {}
                }
                open.window.get_mut(&due).filter(|_| is_own).into_iter().for_each(|result| *result = Some(is_success));
            });
        }
    }

    /// Counts the instants that have ended for good, and ends the backfill after its last one.
    pub(crate) fn settle_backfill(&mut self, turn: &mut Turn, at: UnixMs, id: RunId) -> Option<()> {
        let OpenBackfill { progress, window, .. } = Arc::make_mut(self.past.open.get_mut(&id)?);
        for is_success in window.values().flatten().copied() {
            let count = if is_success { &mut progress.succeeded } else { &mut progress.failed };
            *count = count.saturating_add(1);
        }
        window.retain(|_, result| result.is_none());
        progress.open = window.len() as u64;
        let (released, is_through) =
            (progress.succeeded.saturating_add(progress.failed).saturating_add(progress.open), progress.cursor >= progress.until);
        progress.total = if is_through { released } else { progress.total.max(released) };
        turn.touch(Effect::Waiting(progress.job_id));
        let (state, cause) = match progress.state {
            _ if progress.open > 0 => return None,
            BackfillState::Cancelled => (BackfillState::Cancelled, progress.cause.take()),
            _ if !is_through => return None,
            _ if progress.failed > 0 => (BackfillState::Failed, None),
            _ => (BackfillState::Succeeded, None),
        };
        let ended = Backfill { state, cause, ended_at: Some(at), ..progress.clone() };
        self.make_room_for(&ended);
        self.past.of_job.remove(&(ended.job_id, id));
        self.past.open.remove(&id);
        Alarms(self).report_backfill(at, &ended);
        self.past.ended.insert(id, Arc::new(ended));
        Some(())
    }

    /// Forgets the oldest ended backfills of the folder that has most, as far as the limit demands.
    fn make_room_for(&mut self, new: &Backfill) {
        if self.past.ended.len() < limits::ENDED_BACKFILLS_MAX {
            return;
        } else if !self.has_reserves() {
            self.past.ended = self.past.ended.without_min().1;
            return;
        }
        let mut shares = Shares::of(limits::ENDED_BACKFILLS_MAX, self.past.ended.values().map(|it| &*it.job_name).chain([&*new.job_name]));
        while let Some(folder) = shares.excess()
            && let Some(oldest) = self.past.ended.values().find(|it| top_of(&it.job_name) == folder).cloned()
        {
            shares.change(&oldest.job_name, -1);
            self.past.ended.remove(&oldest.id);
        }
    }
}
