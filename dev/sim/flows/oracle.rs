//! Follows the ledger command by command. It reads runs as users see them, and works out by itself what must come next.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Change, Command, Effect, FlowCommand, Ledger, OpenRun, Reply, Write};
use chrono_flow_model::{Epoch, JobId, Membership, Overlap, Reason, Run, RunId, RunState, Trigger, UnixMs, Values};
use uuid::Uuid;

use crate::calendars::LAST_SUCCESS;
use crate::guardian::Started;

use super::flow::{Flow, Member};
use super::gate::{Gate, selects};
use super::jobs::Jobs;
use super::values::{SHARD, written};

#[derive(Default)]
pub struct Oracle {
    pub(super) jobs: Jobs,
    pub(super) flows: BTreeMap<RunId, Flow>,
    /// The flow of each attempt of a member, and its number if it is a part.
    pub(super) members: BTreeMap<RunId, (RunId, Option<u32>)>,
    gate: Gate,
    /// The open flows with more than one step, by root.
    open: BTreeMap<JobId, BTreeSet<RunId>>,
    /// Manual runs that must start their later steps.
    wanted: BTreeSet<RunId>,
    resumes: BTreeSet<Uuid>,
    /// The parameters that each assignment must start with.
    expected: BTreeMap<(RunId, Epoch), BTreeMap<String, Option<String>>>,
    written: BTreeMap<RunId, Values>,
    pub counts: Counts,
}

/// The flows and resumes of a history, and the commands that have started.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub flows: u64,
    pub resumes: u64,
    pub corrected: u64,
    pub steps: u64,
    pub parts: u64,
    pub with_values: u64,
    pub with_locks: u64,
    pub with_needs: u64,
}

/// One command with its result.
struct Applied<'a> {
    command: &'a Command,
    before: &'a Ledger,
    after: &'a Ledger,
}

impl Oracle {
    /// The ledger is lost, and its flows with it.
    pub fn found_anew(self) -> Oracle {
        let mut new = Oracle { counts: self.counts, expected: self.expected, ..Oracle::default() };
        (new.jobs.ids, new.gate.successes) = (self.jobs.ids, self.gate.successes);
        new
    }

    /// Follows an entry that has made `last` of `first`. The states in between come from applying its beginnings.
    pub fn entry(&mut self, first: &Ledger, last: &Ledger, commands: &[Command], replies: &[Reply], effects: &[Effect]) {
        for command in commands {
            if let Command::Flow(FlowCommand::Admit { at, runs }) = command {
                self.gate.check_order(*at, runs, first, last, &self.jobs);
            }
        }
        for row in last.unrecorded_after(first.applied()).filter(|row| row.state == RunState::Succeeded && !last.is_part(row.id)) {
            let success = self.gate.successes.entry(row.job_id).or_insert(UnixMs::MIN);
            *success = row.finished_at.expect("it has ended").max(*success);
        }
        let mut numbers = (0..commands.len()).filter(|number| has_effect(&commands[*number])).peekable();
        let (mut between, mut seen) = (None, 0);
        while let Some(number) = numbers.next() {
            let (command, next) = (&commands[number], numbers.peek().map(|next| &commands[*next]));
            if comes_in_bulk(command) && next.is_some_and(comes_in_bulk) {
                continue;
            }
            let (mut after, mut so_far) = (next.map(|_| first.clone()), Vec::new());
            after.iter_mut().for_each(|ledger| drop(ledger.apply(last.applied(), commands[..=number].to_vec(), &mut so_far)));
            let applied = Applied { command, before: between.as_ref().unwrap_or(first), after: after.as_ref().unwrap_or(last) };
            self.command(&applied, &replies[number], &(if next.is_some() { &so_far } else { effects })[seen..]);
            (between, seen) = (after, so_far.len());
        }
    }

    fn command(&mut self, applied: &Applied, reply: &Reply, effects: &[Effect]) {
        let Applied { command, before, after } = *applied;
        let jobs = || effects.iter().filter_map(|effect| if let Effect::Job(job) = effect { Some(*job) } else { None });
        jobs().for_each(|job| self.jobs.read(after, job));
        jobs().filter(|_| matches!(command, Command::Write(_))).for_each(|job| self.jobs.check(job));
        let mut touched = BTreeSet::from_iter(self.request(command, reply));
        let started = if let Command::Flow(FlowCommand::Start { run }) = command { after.open_run(*run).map(|run| run.id) } else { None };
        let ids = effects.iter().filter_map(|effect| if let Effect::Run(run) = effect { Some(*run) } else { None }).chain(started);
        match command {
            Command::Close { runs, .. } => runs.iter().for_each(|closing| _ = self.corrected(closing.run, applied)),
            Command::Correct { run, .. } => _ = self.corrected(run.id, applied),
            _ => {}
        }
        let (mut seen, mut released) = (BTreeSet::new(), Vec::new());
        for id in ids.filter(|id| seen.insert(*id)) {
            let (old, new, place) = (before.open_run(id), after.open_run(id), after.membership(id));
            if new.is_none_or(|run| run.assigned.is_none()) {
                self.gate.assigned.remove(&id);
            }
            let is_foreign = old.is_none() && matches!(command, Command::OpenSession { .. }) && new.is_some_and(|run| run.epoch > 0);
            let is_ours =
                place.is_some() || self.members.contains_key(&id) || new.is_some_and(|run| self.jobs.specs.contains_key(&run.job));
            let Some(run) = (is_ours && !is_foreign).then(|| after.run(id).expect("it is open, or has just ended")) else { continue };
            if (old.is_none() || started.is_some()) && matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp | Trigger::Manual) {
                self.launched(&run, place);
            }
            if let Some(place) = place.filter(|_| !self.members.contains_key(&id)) {
                self.joined(&run, place);
                released.extend(matches!(run.trigger, Trigger::After | Trigger::Resume).then(|| (place.id, run.clone())));
            }
            if let (Command::Flow(FlowCommand::Spread { at, .. }), Some(old)) = (command, old)
                && after.is_spread(id) != before.is_spread(id)
            {
                self.spread(old, old.start_at.max(*at), after);
            }
            match new {
                Some(new) if new.assigned.is_some() && old.is_none_or(|old| old.epoch != new.epoch) => self.assigned(new, after),
                Some(_) => {}
                None => self.ended(&run, applied),
            }
            touched.extend(self.members.get(&id).map(|(flow, _)| *flow));
        }

        released.iter().for_each(|(flow, run)| self.flows[flow].check_release(run, self.jobs.specs.get(&run.job_id).map(|it| &**it)));
        for id in touched {
            let flow = self.flows.get_mut(&id).expect("it has joined");
            flow.settle();
            flow.check(id, after);
            let open = self.open.entry(flow.root).or_default();
            _ = if flow.is_open() && flow.steps.len() > 1 { open.insert(id) } else { open.remove(&id) };
        }
    }

    /// Notes a request of a user. Returns its flow.
    fn request(&mut self, command: &Command, reply: &Reply) -> Option<RunId> {
        match command {
            Command::Flow(FlowCommand::Start { run }) => {
                self.wanted.insert(*run);
                None
            }
            Command::Flow(FlowCommand::Resume { request, flow, from, .. }) if *reply == Reply::Done && self.resumes.insert(request.id) => {
                self.check_is_alone(self.flows[flow].root);
                self.flows.get_mut(flow)?.resume(*from);
                self.counts.resumes += 1;
                Some(*flow)
            }
            Command::Cancel { run, .. } => {
                self.flows.get_mut(run)?.is_cancelled = true;
                Some(*run)
            }
            _ => None,
        }
    }

    fn check_is_alone(&self, root: JobId) {
        let is_strict = self.jobs.specs.get(&root).is_some_and(|spec| spec.overlap != Overlap::Allow);
        let open = self.open.get(&root).and_then(BTreeSet::first).filter(|_| is_strict);
        check_eq!(OneOpenFlow, open, None, "job {root} forbids overlap, and has an open flow");
    }

    fn launched(&mut self, run: &Run, place: Option<&Membership>) {
        self.check_is_alone(run.job_id);
        let is_with_flow = run.trigger != Trigger::Manual || self.wanted.remove(&run.id);
        let later = if is_with_flow { self.jobs.descendants(run.job_id) } else { BTreeSet::new() };
        check_eq!(FlowKeepsEdges, place.map_or(1, |place| place.steps as usize), later.len() + 1, "the steps of {run:?}");
        self.flows.extend(place.map(|place| (place.id, Flow::new(run, later, &self.jobs))));
    }

    fn joined(&mut self, run: &Run, place: &Membership) {
        let flow = self.flows.entry(place.id).or_insert_with(|| Flow::new(run, BTreeSet::new(), &self.jobs));
        self.counts.flows += u64::from(flow.resumes == 0 && flow.steps[&flow.root].whole.run.is_none());
        check_eq!(FlowKeepsEdges, (run.scheduled_at, place.resumes), (flow.due, flow.resumes), "the due time and the resumes of {run:?}");
        let member = flow.member(run.job_id, place.part);
        let is_next = member.run.is_none() || run.trigger == Trigger::Retry && member.run == run.retry_of;
        check!(ResumeKeepsSuccesses, place.resumes == 0 || !member.has_succeeded(), "{run:?} repeats {member:?}");
        check!(MemberRunsOnce, is_next && !member.has_succeeded(), "{run:?} repeats {member:?}");
        check!(PartOnItsWorker, member.worker.is_none() || member.worker == place.worker, "{place:?} was {member:?}");
        let tried = member.tried.filter(|_| run.trigger == Trigger::Retry || place.part.is_some());
        let spared = member.spared.take();
        *member = Member { run: Some(run.id), tried, ended: member.ended, spared, worker: place.worker.clone(), ..Member::default() };
        self.members.insert(run.id, (place.id, place.part));
    }

    fn spread(&mut self, run: &OpenRun, start_at: UnixMs, ledger: &Ledger) {
        self.gate.check_needs(run, start_at, &self.jobs);
        let (spec, place) = (&self.jobs.specs[&run.job], ledger.membership(run.id).expect("it has parts"));
        let flow = self.flows.get_mut(&place.id).expect("it has joined");
        let values = flow.values_for(run.job, spec).unwrap_or_else(|| violated!(RightValues, "ancestors disagree: {flow:#?}"));
        let (step, fan_out) = (flow.step(run.job), spec.fan_out.expect("only such jobs get parts"));
        if step.parts.is_empty() {
            let known = ledger.sessions().chain(ledger.ended_sessions()).map(|session| &session.worker);
            let workers: BTreeSet<_> = known.filter(|worker| selects(spec, worker)).collect();
            step.parts = match fan_out.shards {
                Some(shards) => vec![Member::default(); shards as usize],
                None => workers.into_iter().map(|worker| Member { worker: Some(worker.clone()), ..Member::default() }).collect(),
            };
        }
        step.parts.iter_mut().for_each(Member::reopen);
        check_eq!(FanOutHasOneResult, place.parts, Some(step.parts.len() as u32), "the number of parts of {run:?}");
        let kept = step.given.clone().into_iter().filter(|_| step.parts.iter().any(Member::has_succeeded));
        (step.spread, step.given) = (Some(fan_out), values.into_iter().chain(kept).collect());
    }

    fn assigned(&mut self, run: &OpenRun, ledger: &Ledger) {
        let spec = &self.jobs.specs[&run.job];
        self.gate.assign(run, spec, ledger);
        self.gate.check_needs(run, run.start_at, &self.jobs);
        let mut expected = spec.parameters.clone();
        if let Some((id, part)) = self.members.get(&run.id) {
            let flow = self.flows.get_mut(id).expect("it has joined");
            let step = flow.step(run.job);
            let values = if let Some(part) = part {
                expected.extend([(SHARD.into(), Some(part.to_string())), (format!("{SHARD}S"), Some(step.parts.len().to_string()))]);
                step.given.clone()
            } else {
                step.parts.clear(); // It may have fanned out before a resume.
                flow.values_for(run.job, spec).unwrap_or_else(|| violated!(RightValues, "ancestors disagree: {flow:#?}"))
            };
            expected.extend(values.into_iter().filter(|(name, _)| spec.parameters.contains_key(name)).map(|(name, it)| (name, Some(it))));
        }
        self.expected.insert((run.id, run.epoch), expected);
    }

    fn ended(&mut self, run: &Run, applied: &Applied) {
        let Some((id, part)) = self.members.get(&run.id).copied() else { return };
        let flow = self.flows.get_mut(&id).expect("it has joined");
        let (is_skipped, has_parts) = (run.state == RunState::Skipped, flow.step(run.job_id).spread.is_some());
        if is_skipped && run.job_id == flow.root && run.attempt == 1 && !has_parts {
            check!(FlowGoesOn, applied.after.group(id).is_none(), "a skipped root has a flow: {run:?}");
            self.open.entry(flow.root).or_default().remove(&id);
            self.members.remove(&run.id);
            return drop(self.flows.remove(&id));
        }
        if run.state == RunState::Failed && run.worker_id.is_none() && !has_parts {
            let values = flow.values_for(run.job_id, &self.jobs.specs[&run.job_id]);
            check_eq!(RightValues, values, None, "{run:?} fails, and its ancestors agree");
        }
        let has_run = run.started_at.is_some() || !matches!(run.state, RunState::Skipped | RunState::Cancelled);
        flow.before.take_if(|_| has_run);
        let member = flow.member(run.job_id, part);
        let own = (run.state, run.reason);
        // A try that never started leaves the one before it. A cancellation still decides about the edges.
        if let Some(before) = member.tried.filter(|_| !has_run) {
            member.end = Some(if is_skipped || before.0 == RunState::Succeeded { before } else { own });
            return;
        }
        member.end = Some(own);
        member.tried = has_run.then_some(own);
        member.ended = Some(run.id);
        if run.state == RunState::Succeeded && run.started_at.is_none() && (part.is_some() || !has_parts) {
            member.values = member.spared.take().unwrap_or_else(|| violated!(ResumeKeepsSuccesses, "{run:?} has done nothing"));
        } else if run.state != RunState::Lost {
            member.values = self.written.remove(&run.id).unwrap_or_default();
        }
    }

    /// Notes the true outcome of a lost member.
    fn corrected(&mut self, id: RunId, applied: &Applied) -> Option<()> {
        if !self.members.contains_key(&id) {
            applied.after.run(id).filter(|run| run.state == RunState::Succeeded)?;
            // If its retry has ended without a start, a resume has nothing to do.
            let retries = self.flows.values_mut().filter(|flow| flow.retry_of == Some(id)).map(|flow| flow.member(flow.root, None));
            retries.filter(|retry| retry.end.is_some() && retry.tried.is_none()).for_each(|retry| retry.is_corrected = true);
            let retry = applied.before.open_runs().find(|run| run.retry_of == Some(id) && applied.before.is_spread(run.id))?;
            self.flows.get_mut(&self.members.get(&retry.id)?.0)?.is_needless = true;
        }
        let (flow, part) = self.members.get(&id).filter(|_| applied.before.open_run(id).is_none())?;
        let run = applied.after.run(id).filter(|run| run.state == RunState::Succeeded)?;
        let flow = self.flows.get_mut(flow)?;
        if run.reason == Some(Reason::RolledBack) {
            check!(EdgesHold, flow.has_rolled_back(run.job_id), "nothing has rolled back {run:?}");
            return None;
        }
        // Only the run of a fan-out has no worker.
        if run.worker_id.is_none() {
            let step = flow.before.as_ref().unwrap_or(&flow.steps).get(&run.job_id)?;
            check!(FanOutHasOneResult, step.whole.ended != Some(id) || step.has_all_parts_done(), "{run:?} lacks parts: {step:#?}");
            self.written.insert(id, Values::new());
        }
        let earlier = flow.before.iter_mut().flat_map(BTreeMap::values_mut).flat_map(|step| step.parts.iter_mut().chain([&mut step.whole]));
        for member in earlier.filter(|member| member.ended == Some(id) && !member.is_corrected) {
            (member.values, member.is_corrected, member.tried) = (self.written.get(&id)?.clone(), true, Some((RunState::Succeeded, None)));
        }
        let step = flow.step(run.job_id);
        let member = part.map_or(Some(&mut step.whole), |part| step.parts.get_mut(part as usize))?;
        let retry = member.run.and_then(|run| applied.before.open_run(run)).filter(|run| run.trigger == Trigger::Retry);
        let counts = member.end.is_some() || retry.is_some_and(|retry| retry.assigned.is_none() || part.is_none());
        if counts && member.ended == Some(id) {
            member.values = self.written.remove(&id)?;
            member.is_corrected = member.end.is_some();
            member.tried = Some((RunState::Succeeded, None));
            self.counts.corrected += 1;
        } else if member.ended == Some(id) && retry.is_none() {
            member.spared = Some(self.written.remove(&id)?);
        }
        Some(())
    }

    /// A command has started.
    pub fn started(&mut self, Started { launch, epoch, .. }: &Started) {
        let Some(expected) = self.expected.remove(&(launch.run, *epoch)) else { return };
        let mut given = launch.spec.parameters.clone();
        given.retain(|name, _| !["CHRONO_FLOW_FLOW_ID", "CHRONO_FLOW_DATE", "CHRONO_FLOW_TIME_ZONE", LAST_SUCCESS].contains(&&**name));
        check_eq!(RightValues, given, expected, "the parameters of {launch:?}");
        self.written.insert(launch.run, written(launch));
        self.counts.steps += u64::from(launch.origin.trigger == Trigger::After);
        self.counts.parts += u64::from(launch.origin.trigger == Trigger::FanOut);
        self.counts.with_values += u64::from(given.values().flatten().any(|text| text.contains(" of ")));
        self.counts.with_locks += u64::from(!launch.spec.locks.is_empty());
        self.counts.with_needs += u64::from(!launch.spec.needs.is_empty());
    }

    /// Only assigned runs hold locks. `earlier` has the runs of lost ledgers.
    pub fn check_ledger(&self, ledger: &Ledger, earlier: &BTreeSet<RunId>) {
        let mut holders = ledger.locks().flat_map(|(name, _)| ledger.holders(name)).filter(|run| !earlier.contains(&run.id));
        check_eq!(LockIsFreed, holders.find(|run| !self.gate.assigned.contains_key(&run.id)), None, "a run without a worker holds a lock");
    }
}

/// Whether a command can change a job or an open run.
fn has_effect(command: &Command) -> bool {
    use Command::{Audit, Flow, ForgetOutput, Recorded, Tell};
    !matches!(command, Audit(_) | Tell(_) | Recorded { .. } | ForgetOutput { .. } | Flow(FlowCommand::Values(_)))
}

/// An entry can have hundreds of these commands in a row. Their order does not matter for the checks.
fn comes_in_bulk(command: &Command) -> bool {
    matches!(command, Command::Write(Write { change: Change::Create(_) | Change::Delete { .. } | Change::ForceDelete { .. }, .. }))
}
