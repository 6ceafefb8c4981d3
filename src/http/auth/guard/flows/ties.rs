//! Checks the edges and locks of a job. Only an editor of both folders can let a job start, read or block a job of another folder.
//!
//! Rights are checked by name, before the ledger looks the name up. So a refusal does not tell whether a job or a lock exists.

use crate::auth::guard::checks::Outcome;
use crate::auth::guard::topics::FlowGuard;
use chrono_flow_interface::{Changed, JobChange, Relation};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::{Job, JobSpec, Permit};

impl FlowGuard<'_> {
    /// Returns the result of a change that must not be written: it changes no field, but would bind a deleted link without the right.
    /// So a job that is paused already can be paused again.
    pub(in crate::auth::guard) async fn need_ties(&self, change: &mut JobChange) -> Outcome<Option<Changed>> {
        let (spec, id, expected) = match change {
            JobChange::Create(spec) => (spec, None, None),
            JobChange::Replace { id, expected, spec } => (spec, Some(*id), Some(expected)),
            JobChange::PutByName { expected, spec } => (spec, None, Some(expected)),
            JobChange::Delete { .. } | JobChange::ForceDelete { .. } => return Ok(None),
        };
        let is_free = self.caller.rights.over_all().has(Permit::Edit);
        if is_free && names(spec).all(str::is_ascii) {
            return Ok(None);
        }
        let find = || self.engine.read(|engine| id.map_or_else(|| engine.job_named(&spec.name), |id| engine.job(id)));
        let is_tied = names(spec).next().is_some();
        if is_tied || find().is_some_and(|old| old.spec.name != spec.name) {
            self.need_current().await?;
        }
        let old = find().filter(|_| expected.is_some());
        self.respell(spec, old.as_ref()).await;
        if is_free {
            return Ok(None);
        }
        // The next revision may lack an edge that counts as known here.
        let pinned = expected.zip(old.as_ref()).filter(|_| is_tied).map(|(expected, old)| *expected.get_or_insert(old.revision));
        match (self.check_ties(spec, old.as_ref()), old) {
            (Err(_), Some(old)) if old.spec == *spec && pinned == Some(old.revision) => {
                Ok(Some(Changed { effective_from: old.effective_from, is_new: false, pending: self.pending(old.id), job: Some(old) }))
            }
            (checked, _) => checked.map(|()| None),
        }
    }

    fn check_ties(&self, spec: &JobSpec, old: Option<&Job>) -> Outcome<()> {
        let related = |relation: fn(_) -> Relation<'static>| old.map_or(Vec::new(), |old| self.related(relation(old.id)));
        let need = |name: &str, field: &str| self.need(self.caller.rights.over_job(name), Permit::Edit, &format!("`{name}` in `{field}`"));
        let folder = split(&spec.name).0;
        // After a move, all ties count as new.
        let kept = old.map(|old| &old.spec).filter(|old| split(&old.name).0 == folder);
        // Every save binds deleted links anew, except one that pauses or resumes the job.
        let rebound = if kept.is_some_and(|old| old.is_enabled != spec.is_enabled) { Vec::new() } else { related(Relation::Deleted) };
        let is_rebound = |name: &str| rebound.iter().any(|link| link == name);

        let parents = spec.after.iter().filter(|edge| is_rebound(&edge.job) || kept.is_none_or(|old| !old.after.contains(edge)));
        let parents: Vec<&str> = parents.map(|edge| &*edge.job).collect();
        parents.iter().try_for_each(|name| need(name, "after"))?;
        let mut needs = spec.needs.iter().filter(|it| is_rebound(&it.job) || kept.is_none_or(|old| !old.needs.contains(it)));
        needs.try_for_each(|it| need(&it.job, "needs"))?;
        // A higher priority can starve the other users of a lock.
        let mut locks = spec.locks.iter().filter(|lock| kept.is_none_or(|old| !old.locks.contains(lock) || spec.priority > old.priority));
        locks.try_for_each(|name| self.need(self.caller.rights.over_name(name), Permit::Edit, &format!("`{name}` in `locks`")))?;
        if !rebound.is_empty() {
            // An operator must not bind one either.
            need(&spec.name, "name")?;
        }

        // A step reads the values of all its ancestors, and holds up their root. So do the steps after it.
        let earlier = self.related(Relation::UpTo(&parents));
        self.need_on_all(&earlier, Permit::Edit, "all earlier steps of the flow")?;
        if kept.is_none() || earlier.iter().any(|name| split(name).0 != folder) {
            self.need_on_all(&related(Relation::Later), Permit::Edit, "all later steps of the flow")?;
        }
        if kept.is_none() {
            self.need_on_all(&related(Relation::Dependants), Permit::Edit, "all jobs that name this one in `needs`")?;
        }
        if spec.parameters.keys().any(|name| kept.is_none_or(|old| !old.parameters.contains_key(name))) {
            let parents: Vec<&str> = spec.after.iter().map(|edge| &*edge.job).collect();
            parents.iter().try_for_each(|name| need(name, "after"))?;
            let writers = [self.related(Relation::UpTo(&parents)), related(Relation::EarlierInKnownFlows)].concat();
            self.need_on_all(&writers, Permit::Edit, "all earlier steps that could fill a new parameter")?;
        }
        old.map_or(Ok(()), |old| self.need_for_new_hooks(old, spec, earlier))
    }

    /// A new name or a new parent can put a job behind a hook. That needs the right that saving the hook for this job would need.
    /// `earlier` has the new parents and their ancestors.
    fn need_for_new_hooks(&self, old: &Job, spec: &JobSpec, mut earlier: Vec<String>) -> Outcome<()> {
        if earlier.is_empty() && old.spec.name == spec.name {
            return Ok(());
        }
        let on = "all later steps, because this change lets a hook start them";
        let Err(refusal) = self.need_on_all(&self.related(Relation::Later(old.id)), Permit::Start, on) else { return Ok(()) };
        earlier.push(spec.name.to_string());
        let hooks = |jobs: &[String]| self.engine.read(|engine| engine.hooks_reaching(jobs));
        if hooks(&earlier).is_subset(&hooks(&self.related(Relation::UpTo(&[&old.spec.name])))) { Ok(()) } else { Err(refusal) }
    }

    /// Gives new names their stored spelling, unless the list would then have a name twice.
    async fn respell(&self, spec: &mut JobSpec, old: Option<&Job>) {
        let after: Vec<_> = spec.after.iter_mut().map(|edge| &mut edge.job).collect();
        let needs: Vec<_> = spec.needs.iter_mut().map(|need| &mut need.job).collect();
        let locks: Vec<_> = spec.locks.iter_mut().collect();
        for (mut list, is_lock) in [(after, false), (needs, false), (locks, true)] {
            for place in 0..list.len() {
                let typed: &str = list[place];
                if typed.is_ascii() || old.is_some_and(|old| names(&old.spec).any(|name| name == typed)) {
                    continue;
                }
                let name = if is_lock { self.lock_meant(typed) } else { self.job_meant(typed).await }.into_boxed_str();
                if list.iter().all(|other| **other != name) {
                    *list[place] = name;
                }
            }
        }
    }
}

fn names(spec: &JobSpec) -> impl Iterator<Item = &str> {
    spec.after.iter().map(|edge| &edge.job).chain(spec.needs.iter().map(|need| &need.job)).chain(&spec.locks).map(|name| &**name)
}
