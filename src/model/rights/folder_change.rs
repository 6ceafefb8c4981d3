//! Changes of folders in the audit. The ledger has only the current pause of a folder, so these records are the history of pauses. Pure.
//!
//! The object of such a record is `bank // paused until 2027-01-04T08:00:00Z: it is closed`, or `bank // not paused`.

use crate::text::cut;
use crate::{AuditRecord, Pause};

/// The action of the records.
pub const ACTION: &str = "set_folder";
/// A path has no empty parts, so it never contains this.
const SEPARATOR: &str = " // ";
const NOT_PAUSED: &str = "not paused";
/// Records wait in the ledger while the database is down, so they must be small.
const REASON_CHARS_MAX: usize = 500;

/// The pause of a folder after a change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FolderState {
    Paused(Pause),
    NotPaused,
    /// The record has only the path.
    Unknown,
}

/// The object of the record for a change that leaves the folder with this pause.
pub fn object(path: &str, pause: Option<&Pause>) -> String {
    let Some(pause) = pause else { return format!("{path}{SEPARATOR}{NOT_PAUSED}") };
    let until = pause.until.map(|until| format!(" until {until}")).unwrap_or_default();
    let reason = pause.reason.as_deref().map(|reason| format!(": {}", cut(reason, REASON_CHARS_MAX)));
    format!("{path}{SEPARATOR}paused{until}{}", reason.unwrap_or_default())
}

/// The object of the record for a change that leaves the folder with a policy of these limits, or with none.
pub fn object_of_policy(path: &str, limits: Option<String>) -> String {
    format!("{path}{SEPARATOR}{}", limits.as_deref().unwrap_or("no policy"))
}

impl AuditRecord {
    /// The folder that was changed.
    pub fn folder(&self) -> Option<&str> {
        self.object.split(SEPARATOR).next().filter(|_| &*self.action == ACTION)
    }

    /// Whether one of these folders was changed.
    pub fn is_of_folders(&self, folders: &[String]) -> bool {
        folders.iter().any(|folder| self.folder() == Some(folder.as_str()))
    }

    /// The state of the folder after the change.
    pub fn folder_state(&self) -> FolderState {
        match self.object.split_once(SEPARATOR) {
            Some((_, NOT_PAUSED)) => FolderState::NotPaused,
            Some((_, text)) => read_pause(text).map_or(FolderState::Unknown, FolderState::Paused),
            None => FolderState::Unknown,
        }
    }
}

fn read_pause(text: &str) -> Option<Pause> {
    let (head, reason) = text.split_once(": ").map_or((text, None), |(head, reason)| (head, Some(reason)));
    let until = if head == "paused" { None } else { Some(head.strip_prefix("paused until ")?.parse().ok()?) };
    Some(Pause { reason: reason.map(Into::into), until })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::UnixMs;

    fn record(object: &str) -> AuditRecord {
        AuditRecord { action: ACTION.into(), object: object.into(), ..AuditRecord::default() }
    }

    #[test]
    fn no_path_or_reason_can_pretend_to_be_another_change() {
        for path in ["a", "a / b ", "a: paused"] {
            for reason in [None, Some(""), Some("b // not paused"), Some("x: y")] {
                for until in [None, Some(UnixMs(1_500))] {
                    let pause = Pause { reason: reason.map(Into::into), until };
                    let read = record(&object(path, Some(&pause)));
                    assert_eq!((read.folder(), read.folder_state()), (Some(path), FolderState::Paused(pause)));
                }
            }
        }
    }

    #[test]
    fn the_stored_texts_never_change() {
        let pause = Pause { reason: Some("x".into()), until: Some(UnixMs(0)) };
        assert_eq!(object("a", Some(&pause)), "a // paused until 1970-01-01T00:00:00Z: x");
        assert_eq!(object("a", None), "a // not paused");
        assert_eq!((record("a").folder(), record("a").folder_state()), (Some("a"), FolderState::Unknown));
    }

    #[test]
    fn a_long_reason_is_cut() {
        let pause = Pause { reason: Some("ü".repeat(9_000).into()), until: None };
        assert_eq!(object("a", Some(&pause)), format!("a // paused: {}…", "ü".repeat(REASON_CHARS_MAX)));
    }
}
