//! The objects of audit records that have parts. Pure.
//!
//! A record stores its object as one text, which its hash covers. So these texts are a format, and only this file writes and reads them.
//! Names can contain anything, so the reader takes ids and times from the two ends. `folder_change` has the object for a folder.

use std::fmt;

use crate::{AuditRecord, JobId, RunId, UnixMs};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AuditObject<'a> {
    Job {
        job: JobId,
        name: &'a str,
    },
    /// A run that was started, repeated or marked. `label` is the name of the job, and may go on with details for people.
    Run {
        job: JobId,
        label: &'a str,
        run: RunId,
    },
    /// The fire of a skip.
    Fire {
        job: JobId,
        name: &'a str,
        due: UnixMs,
    },
    Backfill {
        job: JobId,
        name: &'a str,
        backfill: RunId,
        from: UnixMs,
        until: UnixMs,
    },
    /// `label` is the name of the root, and may go on with details for people.
    Flow {
        flow: RunId,
        label: &'a str,
    },
    Token {
        id: &'a str,
        name: &'a str,
    },
}

impl fmt::Display for AuditObject<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AuditObject::Job { job, name } => write!(out, "job {job} {name}"),
            AuditObject::Run { job, label, run } => write!(out, "job {job} {label}, run {run}"),
            AuditObject::Fire { job, name, due } => write!(out, "job {job} {name}, due at {due}"),
            AuditObject::Backfill { job, name, backfill, from, until } => {
                write!(out, "job {job} {name}, backfill {backfill} from {from} until {until}")
            }
            AuditObject::Flow { flow, label } => write!(out, "flow {flow} of {label}"),
            AuditObject::Token { id, name } => write!(out, "{id} {name}"),
        }
    }
}

/// A path has no empty parts, so it never contains this.
const OF_FOLDER: &str = " // ";

/// The object for a token or a target of an owner. It names the folder, because the record outlives them.
pub fn of_owner(object: impl fmt::Display, folder: Option<&str>) -> String {
    folder.map_or_else(|| object.to_string(), |folder| format!("{object}{OF_FOLDER}{folder}"))
}

impl AuditRecord {
    /// The folder that [`of_owner`] has added.
    #[doc(hidden)]
    pub fn owner(&self) -> Option<&str> {
        self.object.rsplit_once(OF_FOLDER).map(|(_, folder)| folder)
    }

    /// The parts of the object. None if the action has a plain name as its object.
    #[doc(hidden)]
    pub fn parts(&self) -> Option<AuditObject<'_>> {
        let of_job = || {
            let (job, rest) = self.object.strip_prefix("job ")?.split_once(' ')?;
            Some((JobId(job.parse().ok()?), rest))
        };
        match &*self.action {
            "create_job" | "change_job" | "put_job" | "move_job" | "delete_job" | "repeat_timers" | "dismiss_timers" | "hook_job"
            | "unhook_job" => of_job().map(|(job, name)| AuditObject::Job { job, name }),
            "run_job" | "repair" | "repeat_run" | "mark_done" => {
                let (job, rest) = of_job()?;
                let (label, run) = rest.rsplit_once(", run ")?;
                Some(AuditObject::Run { job, label, run: RunId(run.parse().ok()?) })
            }
            "skip_run" | "undo_skip" => {
                let (job, rest) = of_job()?;
                let (name, due) = rest.rsplit_once(", due at ")?;
                Some(AuditObject::Fire { job, name, due: due.parse().ok()? })
            }
            "start_backfill" | "pause_backfill" | "resume_backfill" | "cancel_backfill" => {
                let (job, rest) = of_job()?;
                let (name, rest) = rest.rsplit_once(", backfill ")?;
                let (backfill, times) = rest.split_once(" from ")?;
                let (from, until) = times.split_once(" until ")?;
                let backfill = RunId(backfill.parse().ok()?);
                Some(AuditObject::Backfill { job, name, backfill, from: from.parse().ok()?, until: until.parse().ok()? })
            }
            "resume_flow" | "cancel_flow" => {
                let (flow, label) = self.object.strip_prefix("flow ")?.split_once(" of ")?;
                Some(AuditObject::Flow { flow: RunId(flow.parse().ok()?), label })
            }
            "make_token" | "revoke_token" | "sign_in" => self.object.split_once(' ').map(|(id, name)| AuditObject::Token { id, name }),
            _ => None,
        }
    }

    /// The run that was started, cancelled, repeated or marked.
    pub fn run(&self) -> Option<RunId> {
        match self.parts() {
            Some(AuditObject::Run { run, .. }) => Some(run),
            _ if &*self.action == "cancel_run" => self.object.parse().ok().map(RunId),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "00000000-0000-0000-0000-000000000009";

    /// One object of each kind, with an action and its text for the name `N`.
    fn all(name: &str) -> [(&'static str, AuditObject<'_>, String); 6] {
        let job = JobId(7);
        let id = RunId(ID.parse().unwrap());
        let backfill = AuditObject::Backfill { job, name, backfill: id, from: UnixMs(0), until: UnixMs(1_500) };
        [
            ("delete_job", AuditObject::Job { job, name }, "job 7 N".into()),
            ("run_job", AuditObject::Run { job, label: name, run: id }, format!("job 7 N, run {ID}")),
            ("skip_run", AuditObject::Fire { job, name, due: UnixMs(0) }, "job 7 N, due at 1970-01-01T00:00:00Z".into()),
            ("pause_backfill", backfill, format!("job 7 N, backfill {ID} from 1970-01-01T00:00:00Z until 1970-01-01T00:00:01.5Z")),
            ("cancel_flow", AuditObject::Flow { flow: id, label: name }, format!("flow {ID} of N")),
            ("sign_in", AuditObject::Token { id: "ab12", name }, "ab12 N".into()),
        ]
    }

    #[test]
    fn the_stored_texts_never_change() {
        for (_, object, text) in all("N") {
            assert_eq!(object.to_string(), text);
        }
    }

    #[test]
    fn no_name_can_pretend_to_be_another_object() {
        let texts = all("N").map(|(.., text)| text);
        for name in texts.iter().map(String::as_str).chain(["", " a, b ", "a, run ", "a of b"]) {
            for (action, object, _) in all(name) {
                let record = AuditRecord { action: action.into(), object: object.to_string().into(), ..AuditRecord::default() };
                assert_eq!(record.parts(), Some(object));
            }
        }
    }
}
