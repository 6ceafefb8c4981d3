//! Every kind of setting. An export has the documents in this order.

use std::marker::PhantomData;

use crate::hooks::StoredHook;
use crate::jobs::step_refusal::StepRefusal;
use crate::level::{CALENDARS, FLOWS, TEAMS};
use crate::notifications::health::Health;
use crate::rights::folder_change;
use crate::schedule::ZoneRules;
use crate::secrets::StoredSecret;
use crate::trouble::Finding;
use crate::worker::Absence;
use crate::{
    AccessRule, Accounts, Announcements, Backfill, CalendarRevision, Folder, Invitation, InvitedWorker, JobId, Lock, Move, Permit, Policy,
    Revision, Run, RunId, SkipOrder, Target, Token, Trigger, UnixMs,
};

use super::definition::{AnySetting, Backup, Document, Right, Server, Setting, Users};

/// Defines a constant for each kind, and the list of them.
macro_rules! kinds {
    ($($(#[$doc:meta])+ $kind:ident: $value:ty = $name:literal, level: $level:expr, backup: $backup:expr, $writer:ident $fields:tt)+) => {
        $(
            $(#[$doc])+
            pub const $kind: Setting<$value, $writer> =
                Setting { name: $name, level: $level, backup: $backup, writer: $writer $fields, value: PhantomData };
        )+
        const ALL: &[AnySetting] =
            &[$(Setting { name: $name, level: $level, backup: $backup, writer: $kind.writer.users(), value: PhantomData }),+];
    };
}

kinds! {
    /// By name. Owners also change those of their folders.
    TARGET: Target = "target", level: 3, backup: Backup::Whole, Users {
        right: Right::Admin,
        set: ("set_target", "save target"),
        delete: ("delete_target", "delete target"),
        document: Some(Document::Target),
    }
    /// The notifications about all jobs and about the cluster. The key is empty.
    ANNOUNCEMENTS: Announcements = "announcements", level: 3, backup: Backup::Whole, Users {
        right: Right::Admin,
        set: ("set_notifications", "change notifications"),
        delete: ("set_notifications", "change notifications"),
        document: Some(Document::Notifications),
    }
    /// By name.
    ACCESS: AccessRule = "access", level: 3, backup: Backup::Whole, Users {
        right: Right::Admin,
        set: ("set_access_rule", "save access rule"),
        delete: ("delete_access_rule", "delete access rule"),
        document: Some(Document::Access),
    }
    /// By path.
    FOLDER: Folder = "folder", level: 3, backup: Backup::Whole, Users {
        right: Right::OnFolder(Permit::Operate),
        set: (folder_change::ACTION, "change folder"),
        delete: (folder_change::ACTION, "change folder"),
        document: Some(Document::Folder),
    }
    /// By path. It is no part of `FOLDER`, which operators and older programs replace.
    POLICY: Policy = "policy", level: TEAMS, backup: Backup::Whole, Users {
        right: Right::Admin,
        set: ("set_policy", "set the policy of folder"),
        delete: ("delete_policy", "delete the policy of folder"),
        document: None,
    }
    /// By name.
    LOCK: Lock = "lock", level: FLOWS, backup: Backup::Whole, Users {
        right: Right::OnName(Permit::Edit),
        set: ("set_lock", "save lock"),
        delete: ("delete_lock", "delete lock"),
        document: Some(Document::Lock),
    }
    /// One for each revision of a calendar.
    CALENDAR: CalendarRevision = "calendar", level: CALENDARS, backup: Backup::Whole, Users {
        right: Right::OnName(Permit::Edit),
        set: ("set_calendar", "save calendar"),
        delete: ("delete_calendar", "delete calendar"),
        document: Some(Document::Calendar),
    }
    /// By job and instant. The right goes by the name of the job.
    SKIP: SkipOrder = "skipped run", level: CALENDARS, backup: Backup::Whole, Users {
        right: Right::OnName(Permit::Operate),
        set: ("skip_run", "skip a run of job"),
        delete: ("undo_skip", "undo a skip of job"),
        document: None,
    }
    /// By path. It has no document, because a document would need its value.
    SECRET: StoredSecret = "secret", level: crate::level::TEAMS, backup: Backup::Whole, Users {
        right: Right::OnName(Permit::Edit),
        set: ("set_secret", "save secret"),
        delete: ("delete_secret", "delete secret"),
        document: None,
    }
    /// By name.
    HOOK: StoredHook = "hook", level: TEAMS, backup: Backup::Whole, Users {
        right: Right::OnName(Permit::Edit),
        set: ("set_hook", "save hook"),
        delete: ("delete_hook", "delete hook"),
        document: Some(Document::Hook),
    }
    /// By `hooks::key_path`. It is no part of `HOOK`, so that no edit brings back a replaced key.
    HOOK_KEY: StoredSecret = "hook key", level: TEAMS, backup: Backup::Credential, Users {
        right: Right::OnName(Permit::Edit),
        set: ("set_hook_key", "set the key of hook"),
        delete: ("delete_hook", "delete hook"),
        document: None,
    }
    /// By id. People also begin and end their own sessions, and owners manage the tokens of their folders.
    TOKEN: Token = "token", level: 3, backup: Backup::Credential, Users {
        right: Right::Admin,
        set: ("make_token", "create token"),
        delete: ("revoke_token", "revoke token"),
        document: None,
    }
    /// By the hash of the secret.
    INVITATION: Invitation = "invitation", level: 3, backup: Backup::Credential, Users {
        right: Right::Admin,
        set: ("invite_worker", "invite worker"),
        delete: ("revoke_worker", "revoke worker"),
        document: None,
    }
    /// By worker: the index at which the drain began.
    DRAINED: u64 = "drained_worker", level: 2, backup: Backup::ResetTo("0"), Users {
        right: Right::Admin,
        set: ("drain_worker", "drain worker"),
        delete: ("undrain_worker", "end drain of worker"),
        document: None,
    }
    /// By `WORKER/LABEL`. None for a label that an admin has removed.
    WORKER_LABELS: Option<String> = "worker_labels", level: 4, backup: Backup::Whole, Users {
        right: Right::Admin,
        set: ("label_worker", "change the labels of worker"),
        delete: ("label_worker", "change the labels of worker"),
        document: None,
    }
    /// By name.
    INVITED_WORKER: InvitedWorker = "invited_worker", level: 3, backup: Backup::Credential, Server {}
    /// The hashes of the latest revoked invitations. A worker that shows one of them is no stranger.
    REVOKED: str = "revoked invitations", level: 2, backup: Backup::Whole, Server {}
    /// By job and instant.
    MOVE: Move = "moved run", level: CALENDARS, backup: Backup::Whole, Server {}
    /// The runs that are open during a backup. It exists only for a short time.
    OPEN_RUNS: Vec<RunAtBackup> = "runs at backup", level: 2, backup: Backup::NotImported, Server {}
    /// Whole rows for the open work that `OPEN_RUNS` can't describe. It exists as long as that.
    OPEN_ROWS: Vec<Run> = "rows at backup", level: 2, backup: Backup::NotImported, Server {}
    /// The backfills that were open at the last backup. The key is empty. A new field of theirs needs a default.
    OPEN_BACKFILLS: Vec<Backfill> = "backfills at backup", level: 2, backup: Backup::Whole, Server {}
    /// The end of the oldest run whose message was still waiting at the last backup. The key is empty.
    UNTOLD_SINCE: UnixMs = "untold at backup", level: 2, backup: Backup::Whole, Server {}
    /// By target.
    HEALTH: Health = "target health", level: 2, backup: Backup::Never, Server {}
    /// By worker: the engine's record of a refusal.
    REFUSED: str = "refused worker", level: 2, backup: Backup::Never, Server {}
    /// By worker.
    ABSENCE: Absence = "absent worker", level: 2, backup: Backup::Never, Server {}
    /// By controller: the problems of its machine.
    FINDINGS: Vec<Finding> = "findings of controller", level: 2, backup: Backup::Never, Server {}
    /// By the id of a token that ends soon: when it was last used.
    TOKEN_USED: UnixMs = "token used", level: 2, backup: Backup::Never, Server {}
    /// By the id of a job, a blank, and the name of its hook. For its timers, the name is empty.
    STEP_REFUSAL: StepRefusal = "step refusal", level: 2, backup: Backup::Never, Server {}
    /// By controller: its addresses before it was removed. They no longer count in `--cluster`.
    OLD_ADDRESSES: Vec<String> = "old addresses", level: 2, backup: Backup::Never, Server {}
    /// By time zone: the rules by which the leader decides.
    ZONE_RULES: ZoneRules = "zone rules", level: 2, backup: Backup::Never, Server {}
    /// The ids of the jobs that this ledger could not import. The key is empty.
    UNREADABLE_JOBS: str = "unreadable jobs", level: 2, backup: Backup::Never, Server {}
    /// By the UUID of a data directory: for how many milliseconds commands outlive its worker.
    KEEPS_RUNS: u32 = "keeps_runs", level: 2, backup: Backup::Never, Server {}
    /// By the UUID of a data directory: the users of its worker.
    ACCOUNTS: Accounts = "accounts of worker", level: 2, backup: Backup::Never, Server {}
    /// By number: a sealed record that waits for the database.
    AUDIT_RECORD: str = "audit", level: 3, backup: Backup::Never, Server {}
    /// The number and the hash of the newest record.
    AUDIT_NEWEST: str = "audit_newest", level: 3, backup: Backup::Never, Server {}
    /// The ledger's mark of a restore.
    RESTORED: str = "restored", level: 4, backup: Backup::Never, Server {}
    /// Where the settings of this ledger come from. It is imported last.
    SETTINGS_ORIGIN: str = "settings origin", level: 4, backup: Backup::Never, Server {}
}

/// A format: instant, id, job with name and revision, trigger, attempt, and the previous attempt.
pub type RunAtBackup = (UnixMs, RunId, JobId, String, Revision, Trigger, u32, Option<RunId>);

/// The kind of the value that is sealed under this path.
pub fn sealed_at(path: &str) -> Setting<StoredSecret, Users> {
    if crate::hooks::is_key_path(path) { HOOK_KEY } else { SECRET }
}

/// None for a kind of another program, or of a newer version.
pub fn named(name: &str) -> Option<&'static AnySetting> {
    ALL.iter().find(|kind| kind.name == name)
}

/// An unknown kind is kept whole, so that nothing is lost.
pub fn backup_of(name: &str) -> Backup {
    named(name).map_or(Backup::Whole, |kind| kind.backup)
}

/// The kinds that users change.
pub fn of_users() -> impl Iterator<Item = Users> {
    ALL.iter().filter_map(|kind| kind.writer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_a_name_of_its_own_and_a_level_that_exists() {
        for kind in ALL {
            assert_eq!(ALL.iter().filter(|other| other.name == kind.name).count(), 1, "{}", kind.name);
            assert!((2..=crate::level::level_max()).contains(&kind.level), "{}", kind.name);
        }
    }
}
