//! Describes the pauses of folders, from their audit records.

use chrono_flow_model::rights::folder_change::FolderState;
use chrono_flow_model::{AuditRecord, Pause, UnixMs};
use chrono_flow_store::AUDIT_OF_FOLDER_MAX;

/// The time in which a folder had one pause.
struct Period<'a> {
    pause: Pause,
    first: &'a AuditRecord,
    /// Whether `first` began the pause. A change of the notifications repeats the pause of somebody else.
    is_start_known: bool,
    /// The change that ended or replaced the pause.
    next: Option<&'a AuditRecord>,
}

/// Describes the pauses that skip the run at `at`. `records` come from `Store::audit_of_folders`.
///
/// The leader decides about a run before it is due, and a pause takes back late runs. So if no folder was paused at `at`, this describes
/// the first pause between `from` and `to`.
pub fn describe(records: &[AuditRecord], at: UnixMs, (from, to): (UnixMs, UnixMs)) -> Vec<String> {
    // A new ledger starts without pauses.
    let ledger = records.iter().filter(|record| record.at <= at).map(|record| record.ledger).max().unwrap_or(0);
    let mut records: Vec<&AuditRecord> = records.iter().filter(|record| record.ledger >= ledger).collect();
    records.sort_by_key(|&record| (record.folder(), record.ledger, record.number));
    records.dedup();
    let of_folders = records.chunk_by(|one, next| (one.folder(), one.ledger) == (next.folder(), next.ledger));
    let mut all: Vec<Period<'_>> = of_folders.flat_map(|changes| periods(changes, at)).collect();
    all.retain(|period| period.pause.until.is_none_or(|until| at < until));
    let mut found: Vec<&Period<'_>> = all.iter().filter(|period| period.touches(at, at)).collect();
    if found.is_empty() {
        found.extend(all.iter().filter(|period| period.touches(from, to)).min_by_key(|period| period.first.at));
    }
    found.into_iter().flat_map(Period::sentences).collect()
}

/// The pauses of one folder. `changes` are in order.
fn periods<'a>(changes: &[&'a AuditRecord], at: UnixMs) -> Vec<Period<'a>> {
    let mut is_start_known = changes.iter().filter(|change| change.at <= at).count() < AUDIT_OF_FOLDER_MAX as usize;
    let mut changes = changes.to_vec();
    changes.dedup_by(|next, one| next.object == one.object);
    let mut periods = Vec::new();
    for (place, &first) in changes.iter().enumerate() {
        if let FolderState::Paused(pause) = first.folder_state() {
            periods.push(Period { pause, first, is_start_known, next: changes.get(place + 1).copied() });
        }
        is_start_known = first.folder_state() != FolderState::Unknown;
    }
    periods
}

impl Period<'_> {
    fn touches(&self, from: UnixMs, to: UnixMs) -> bool {
        self.first.at <= to && self.next.is_none_or(|next| from < next.at)
    }

    fn sentences(&self) -> Vec<String> {
        let AuditRecord { actor, at, .. } = self.first;
        let folder = self.first.folder().unwrap_or_default();
        let start = if self.is_start_known { format!("by {actor} at {at}") } else { format!("at {at} or earlier") };
        let terms = terms(self.pause.until, self.pause.reason.as_deref());
        let mut sentences = vec![format!("The folder `{folder}` was paused {start}{terms}.")];
        if let Some(next) = self.next.filter(|next| self.pause.until.is_none_or(|until| next.at < until)) {
            let done = match next.folder_state() {
                FolderState::Paused(_) => "This pause was replaced",
                FolderState::NotPaused => "The folder was resumed",
                FolderState::Unknown => "The folder was changed",
            };
            sentences.push(format!("{done} by {} at {}.", next.actor, next.at));
        }
        sentences
    }
}

/// The end and the reason of a pause, as the end of a sentence.
pub fn terms(until: Option<UnixMs>, reason: Option<&str>) -> String {
    let until = until.map(|until| format!(", until {until}")).unwrap_or_default();
    let reason = reason.map(|reason| format!(": {}", reason.trim_end_matches('.'))).unwrap_or_default();
    format!("{until}{reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(second: u32, actor: &str, object: &str) -> AuditRecord {
        let at = UnixMs::from_secs(second.into());
        AuditRecord {
            number: second.into(),
            at,
            actor: actor.into(),
            action: "set_folder".into(),
            object: object.into(),
            ..AuditRecord::default()
        }
    }

    /// Times are seconds.
    fn described(records: &[AuditRecord], second: i64) -> String {
        let at = UnixMs::from_secs(second);
        describe(records, at, (at - 2_000, at + 2_000)).join(" ").replace("1970-01-01T00:00:", "").replace('Z', "")
    }

    #[test]
    fn each_instant_is_explained_by_the_pause_that_was_active_then() {
        let records = [
            change(10, "ann", "a // paused: closed"),
            change(15, "editor", "a // paused: closed"),
            change(20, "bob", "a // paused until 1970-01-01T00:00:30Z"),
            change(40, "carl", "a // paused"),
            change(50, "dora", "a // not paused"),
        ];
        assert_eq!(described(&records, 19), "The folder `a` was paused by ann at 10: closed. This pause was replaced by bob at 20.");
        assert_eq!(described(&records, 20), "The folder `a` was paused by bob at 20, until 30.");
        // The pause took back the run at 39. The run at 51 was decided during the pause.
        for second in [39, 45, 51] {
            assert_eq!(described(&records, second), "The folder `a` was paused by carl at 40. The folder was resumed by dora at 50.");
        }
        for second in [5, 30, 55] {
            assert_eq!(described(&records, second), "");
        }
    }

    #[test]
    fn all_paused_folders_are_named_except_those_of_a_lost_ledger() {
        let mut records = [change(20, "bob", "a/b // paused"), change(10, "ann", "a // paused")];
        assert_eq!(described(&records, 30), "The folder `a` was paused by ann at 10. The folder `a/b` was paused by bob at 20.");
        records[0].ledger = 1;
        assert_eq!(described(&records, 30), "The folder `a/b` was paused by bob at 20.");
    }

    #[test]
    fn nobody_is_named_if_the_pause_may_be_older_than_the_records() {
        let unknown = "The folder `a` was paused at 10 or earlier.";
        assert_eq!(described(&[change(5, "ann", "a"), change(10, "editor", "a // paused")], 30), unknown);
        let many: Vec<AuditRecord> = (0..AUDIT_OF_FOLDER_MAX).map(|place| change(10 + place, "editor", "a // paused")).collect();
        assert_eq!(described(&many, 9_000), unknown);
    }
}
