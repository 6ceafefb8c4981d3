//! `chrono-flow audit …`

use crate::api::Api;
use crate::cli::AuditCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::Screen;
use chrono_flow_api::parameters::LIMIT;
use chrono_flow_model::AuditRecord;
use chrono_flow_model::rights::folder_change::FolderState;

const NEWEST: &str = "x-chrono-flow-audit-newest";

pub fn run(api: &Api, screen: &Screen, command: AuditCommand) -> Outcome {
    match command {
        AuditCommand::List { count } => list(api, screen, count),
        AuditCommand::Verify => verify(api, screen),
    }
}

fn list(api: &Api, screen: &Screen, count: u64) -> Outcome {
    if screen.is_json() {
        let mut rows = Vec::new();
        api.pages("/audit", &[], count, |page| {
            rows.extend(Some(page.rows()?.to_owned()).filter(|page| !page.is_empty()));
            Ok(())
        })?;
        screen.json(&format!("[{}]", rows.join(",")))?;
        return Ok(0);
    }
    let mut rows = Vec::new();
    let is_from_ledger = api.pages("/audit", &[], count, |page| {
        rows.extend(page.read::<Vec<AuditRecord>>()?.into_iter().map(|record| {
            let when = screen.when(record.at);
            // For example, `run_job` of `job 7` becomes "run job 7".
            let (verb, noun) = record.action.split_once('_').unwrap_or((&record.action, ""));
            let noun =
                if noun.is_empty() || record.object.starts_with(noun) { String::new() } else { format!("{} ", noun.replace('_', " ")) };
            let done = match record.folder().filter(|_| record.folder_state() == FolderState::NotPaused) {
                Some(folder) => format!("{verb} {noun}{folder} (no pause after this change)"),
                None => format!("{verb} {noun}{}", record.object),
            };
            vec![record.number.to_string(), when, record.actor.into(), record.address.into(), done, record.changed.join(", ")]
        }));
        Ok(())
    })?;
    screen.table(&["#NUMBER", "WHEN", "WHO", "FROM", "DID", "CHANGED"], rows)?;
    whole(is_from_ledger)
}

fn whole(is_from_ledger: bool) -> Outcome {
    if is_from_ledger {
        return Err(Failure::Incomplete("the database is unreachable: older records are missing".into()));
    }
    Ok(0)
}

/// The expected next record, which is older.
struct Expected {
    ledger: u64,
    number: u64,
    hash: String,
}

/// Checks the chain of hashes, beginning with the newest record that the ledger knows.
#[derive(Default)]
struct Chain {
    expected: Option<Expected>,
    seen: u64,
    wrong: Vec<String>,
}

impl Chain {
    fn begin(newest: &str) -> Option<Chain> {
        let mut parts = newest.splitn(3, '.');
        let (ledger, number) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let hash = parts.next()?.to_owned();
        Some(Chain { expected: Some(Expected { ledger, number, hash }), ..Chain::default() })
    }

    fn take(&mut self, record: &AuditRecord) {
        let place = (record.ledger, record.number);
        // This record was added after the check began.
        if self.seen == 0 && self.expected.as_ref().is_some_and(|newest| place > (newest.ledger, newest.number)) {
            return;
        }
        if let Some(expected) = self.expected.as_ref().filter(|expected| expected.ledger != record.ledger) {
            // The first record of a ledger follows the last one that the database had. Earlier versions have left this hash empty.
            if expected.number == 0 && !expected.hash.is_empty() && *expected.hash != *record.hash {
                self.wrong.push(format!("the records before ledger {} do not end as they did when it began", expected.ledger));
            }
            self.end();
        }
        let is_next = self.expected.as_ref().is_none_or(|expected| expected.number == record.number);
        if let Some(Expected { ledger, number, .. }) = self.expected.as_ref().filter(|_| !is_next) {
            self.wrong.push(missing(*ledger, record.number + 1, *number));
        }
        let follows = self.expected.as_ref().is_none_or(|expected| !is_next || *expected.hash == *record.hash);
        if !follows || !record.is_whole() {
            self.wrong.push(format!("record {} of ledger {} was changed", record.number, record.ledger));
        }
        self.seen += 1;
        self.expected =
            Some(Expected { ledger: record.ledger, number: record.number.saturating_sub(1), hash: record.previous.to_string() });
    }

    /// There are no older records of this ledger.
    fn end(&mut self) {
        if let Some(Expected { ledger, number, .. }) = self.expected.take().filter(|expected| expected.number > 0) {
            self.wrong.push(missing(ledger, 1, number));
        }
    }
}

fn missing(ledger: u64, from: u64, to: u64) -> String {
    let which = if from == to { format!("record {from}") } else { format!("records {from} to {to}") };
    format!("{which} of ledger {ledger} {} missing", if from == to { "is" } else { "are" })
}

fn verify(api: &Api, screen: &Screen) -> Outcome {
    let newest = api.get(format!("/audit?{LIMIT}=1"))?;
    let unknown = || Failure::Failed("the server's response does not name the newest record. Only an admin can verify the audit".into());
    let mut chain = newest.header(NEWEST).and_then(Chain::begin).ok_or_else(unknown)?;
    let is_from_ledger = api.pages("/audit", &[], 0, |page| {
        page.read::<Vec<AuditRecord>>()?.iter().for_each(|record| chain.take(record));
        Ok(())
    })?;
    if !is_from_ledger {
        chain.end();
    }
    for wrong in &chain.wrong {
        screen.line(wrong)?;
    }
    if !chain.wrong.is_empty() {
        return Ok(1);
    }
    screen.line(format_args!("{} records: none changed, none missing", chain.seen))?;
    whole(is_from_ledger)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(ledger: u64, count: u64) -> Vec<AuditRecord> {
        let mut records: Vec<AuditRecord> = Vec::new();
        for number in 1..=count {
            let previous = records.last().map_or(String::new(), |last| last.hash.to_string());
            records.push(AuditRecord { ledger, number, ..AuditRecord::default() }.behind(&previous));
        }
        records
    }

    fn verified(newest: &AuditRecord, records: &[AuditRecord]) -> String {
        let mut chain = Chain::begin(&format!("{}.{}.{}", newest.ledger, newest.number, newest.hash)).unwrap();
        records.iter().rev().for_each(|record| chain.take(record));
        chain.end();
        chain.wrong.join("; ")
    }

    #[test]
    fn the_chain_goes_on_in_the_next_ledger() {
        let mut all = records(1, 3);
        let newest = AuditRecord { ledger: 2, number: 1, ..AuditRecord::default() }.behind(&all[2].hash);
        all.push(newest.clone());
        assert_eq!(verified(&newest, &all), "");
        all.remove(2);
        assert_eq!(verified(&newest, &all), "the records before ledger 2 do not end as they did when it began");
    }

    #[test]
    fn changed_and_missing_records_are_named() {
        let all = [records(1, 3), records(2, 5)].concat();
        let newest = &all[7];
        assert_eq!(verified(newest, &all), "");
        assert_eq!(verified(&all[5], &all), "", "others have come since");
        let without = |numbers: std::ops::Range<usize>| {
            let mut rest = all.clone();
            rest.drain(numbers);
            verified(newest, &rest)
        };
        assert_eq!(without(7..8), "record 5 of ledger 2 is missing");
        assert_eq!(without(4..6), "records 2 to 3 of ledger 2 are missing");
        assert_eq!(without(0..1), "record 1 of ledger 1 is missing");
        assert_eq!(without(0..8), "records 1 to 5 of ledger 2 are missing");
        let mut touched = all.clone();
        touched[4].actor = "x".into();
        assert_eq!(verified(newest, &touched), "record 2 of ledger 2 was changed");
        // If a record is rewritten with a valid hash, the next one does not match it.
        touched[4] = touched[4].clone().behind(&all[3].hash);
        assert_eq!(verified(newest, &touched), "record 2 of ledger 2 was changed");
    }
}
