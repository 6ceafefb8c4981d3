//! The backfills, and the runs and flows that belong to them (PROTOCOL J4).

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::maps::{Shares, read_map, within};
use crate::packed::PackedJob;
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::{Backfill, BackfillState, JobId, RunId, UnixMs, limits};

/// A format of level 6.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Backfills {
    #[serde(deserialize_with = "read_map")]
    open: OrdMap<RunId, Arc<OpenBackfill>>,
    /// The newest backfills that have ended.
    #[serde(deserialize_with = "read_map")]
    ended: OrdMap<RunId, Arc<Backfill>>,
    /// Each run until it is recorded, and each flow while it is kept.
    #[serde(deserialize_with = "read_map")]
    members: OrdMap<RunId, BackfillMember>,
    /// The keys of `open`, by job.
    #[serde(skip)]
    of_job: OrdSet<(JobId, RunId)>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct BackfillMember {
    pub backfill: RunId,
    /// The instant from which a calendar has moved its time.
    pub moved_from: Option<UnixMs>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct OpenBackfill {
    pub progress: Backfill,
    /// The revision whose schedule gives the instants. The runs get the current one (PROTOCOL B6).
    pub job: PackedJob,
    /// The watermark at the start. It selects the revision of the calendar.
    pub as_of: UnixMs,
    /// The duration of its last run or flow. Before the first, that of the job's.
    pub took_ms: i64,
    /// The open instants. Within a command, one that has ended has its success here, until a retry opens it again.
    window: BTreeMap<UnixMs, Option<bool>>,
}

/// The end of a run without a flow, or of a flow, as the backfills of its job see it.
#[derive(Clone, Copy)]
pub(crate) struct WorkEnd {
    /// The run or the flow.
    pub id: RunId,
    pub job: JobId,
    pub due: UnixMs,
    pub is_success: bool,
    pub started_at: Option<UnixMs>,
    pub at: UnixMs,
}

impl OpenBackfill {
    #[doc(hidden)]
    pub fn open_instants(&self) -> usize {
        self.window.len()
    }
}

impl Backfills {
    pub fn all_open(&self) -> impl Iterator<Item = &Arc<OpenBackfill>> {
        self.open.values()
    }

    pub fn all_ended(&self) -> impl Iterator<Item = &Backfill> {
        self.ended.values().map(|ended| &**ended)
    }

    pub fn open(&self, id: RunId) -> Option<&Arc<OpenBackfill>> {
        self.open.get(&id)
    }

    pub fn open_of(&self, job: JobId) -> impl Iterator<Item = &Arc<OpenBackfill>> {
        within(&self.of_job, (job, RunId(Uuid::nil()))..=(job, RunId(Uuid::max()))).filter_map(|(_, id)| self.open.get(id))
    }

    pub fn member(&self, id: RunId) -> Option<BackfillMember> {
        self.members.get(&id).copied()
    }

    /// All runs and flows, each with its backfill.
    pub fn members(&self) -> impl Iterator<Item = (RunId, RunId)> {
        self.members.iter().map(|(id, member)| (*id, member.backfill))
    }

    pub fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    pub fn start(&mut self, progress: Backfill, job: PackedJob, as_of: UnixMs, took_ms: i64) {
        self.of_job.insert((progress.job_id, progress.id));
        self.open.insert(progress.id, Arc::new(OpenBackfill { progress, job, as_of, took_ms, window: BTreeMap::new() }));
    }

    pub fn set_state(&mut self, id: RunId, state: BackfillState, cause: Option<String>) {
        if let Some(open) = self.open_mut(id) {
            open.progress.state = state;
            open.progress.cause = cause;
        }
    }

    /// Moves the cursor, and opens these instants.
    pub fn advance(&mut self, id: RunId, cursor: UnixMs, instants: impl Iterator<Item = UnixMs>) {
        if let Some(open) = self.open_mut(id) {
            open.progress.cursor = cursor;
            open.window.extend(instants.map(|due| (due, None)));
        }
    }

    pub fn add_member(&mut self, run: RunId, member: BackfillMember) {
        self.members.insert(run, member);
    }

    /// Puts a retry, a flow or its member into the backfill of the run or flow that it comes from. Their instant stays open.
    pub fn hand_on(&mut self, from: RunId, to: RunId, due: UnixMs) {
        let Some(member) = self.member(from) else { return };
        self.members.insert(to, member);
        if let Some(result) = self.open_mut(member.backfill).and_then(|open| open.window.get_mut(&due)) {
            *result = None;
        }
    }

    pub fn forget_member(&mut self, id: RunId) {
        self.members.remove(&id);
    }

    /// Gives a backfill the result of its own instant, or the duration of other work of its job.
    pub fn note_end(&mut self, id: RunId, end: WorkEnd) {
        let is_own = self.member(end.id).is_some_and(|member| member.backfill == id);
        let Some(open) = self.open_mut(id) else { return };
        if let Some(started_at) = end.started_at {
            let took_ms = end.at.since(started_at);
            // Old instants can have more work than live ones. A quick failure says nothing about the next run.
            let is_first = (open.progress.succeeded, open.progress.failed) == (0, 0);
            if end.is_success && (is_own || is_first) {
                open.took_ms = took_ms;
            } else if is_own {
                open.took_ms = open.took_ms.max(took_ms);
            }
        }
        if is_own && let Some(result) = open.window.get_mut(&end.due) {
            *result = Some(end.is_success);
        }
    }

    /// Counts the instants that have ended for good. After the last one, it ends the backfill, and returns that.
    pub fn settle(&mut self, id: RunId, at: UnixMs, has_reserves: bool) -> Option<Arc<Backfill>> {
        let OpenBackfill { progress, window, .. } = self.open_mut(id)?;
        for is_success in window.values().flatten().copied() {
            let count = if is_success { &mut progress.succeeded } else { &mut progress.failed };
            *count = count.saturating_add(1);
        }
        window.retain(|_, result| result.is_none());
        progress.open = window.len() as u64;
        let released = progress.succeeded.saturating_add(progress.failed).saturating_add(progress.open);
        let is_through = progress.cursor >= progress.until;
        progress.total = if is_through { released } else { progress.total.max(released) };

        let (state, cause) = match progress.state {
            _ if progress.open > 0 => return None,
            BackfillState::Cancelled => (BackfillState::Cancelled, progress.cause.take()),
            _ if !is_through => return None,
            _ if progress.failed > 0 => (BackfillState::Failed, None),
            _ => (BackfillState::Succeeded, None),
        };
        let ended = Arc::new(Backfill { state, cause, ended_at: Some(at), ..progress.clone() });
        self.make_room_for(&ended, has_reserves);
        self.of_job.remove(&(ended.job_id, id));
        self.open.remove(&id);
        self.ended.insert(id, ended.clone());
        Some(ended)
    }

    /// Builds the index after a snapshot was read.
    pub fn index(&mut self) {
        self.of_job = self.open.iter().map(|(id, open)| (open.progress.job_id, *id)).collect();
    }

    /// Forgets the oldest ended backfills of the folder that has most, as far as the limit demands.
    fn make_room_for(&mut self, new: &Backfill, has_reserves: bool) {
        if self.ended.len() < limits::ENDED_BACKFILLS_MAX {
            return;
        }
        if !has_reserves {
            self.ended = self.ended.without_min().1;
            return;
        }
        let mut shares = Shares::of(limits::ENDED_BACKFILLS_MAX, self.all_ended().chain([new]).map(|backfill| &*backfill.job_name));
        while let Some(folder) = shares.excess()
            && let Some(oldest) = self.ended.values().find(|ended| top_of(&ended.job_name) == folder).cloned()
        {
            shares.change(&oldest.job_name, -1);
            self.ended.remove(&oldest.id);
        }
    }

    fn open_mut(&mut self, id: RunId) -> Option<&mut OpenBackfill> {
        self.open.get_mut(&id).map(Arc::make_mut)
    }
}
