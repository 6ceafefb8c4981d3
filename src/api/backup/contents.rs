//! Counts what a backup has, for its progress and its summary.

use std::fmt;

use indicatif::HumanBytes;
use serde::Serialize;

use chrono_flow_model::tables::{AUDIT, Batch, JOBS, META, OUTPUT, REVISIONS, RUNS, TIMERS};

#[derive(Clone, Default, PartialEq, Eq, Serialize)]
pub struct Contents {
    pub jobs: usize,
    pub revisions: usize,
    /// With the deliveries of hooks.
    pub timers: usize,
    pub audit_records: usize,
    pub runs: usize,
    /// As it is stored, with its times and streams.
    pub output_bytes: usize,
    /// The number of runs that the database announces.
    #[serde(skip)]
    pub runs_expected: i64,
}

impl Contents {
    pub fn add(&mut self, Batch { table, rows }: &Batch) {
        let cells = |column| {
            let at = table.at(column);
            rows.iter().map(move |row| &row[at])
        };
        match **table {
            META => self.runs_expected = cells("run_count").find_map(|cell| cell.integer()).unwrap_or_default(),
            JOBS => self.jobs += rows.len(),
            REVISIONS => self.revisions += rows.len(),
            TIMERS => self.timers += rows.len(),
            AUDIT => self.audit_records += rows.len(),
            RUNS => self.runs += rows.len(),
            OUTPUT => self.output_bytes += cells("parts").map(|cell| cell.bytes().len()).sum::<usize>(),
            _ => {}
        }
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} jobs, {} of {} runs, {} of output", self.jobs, self.runs, self.runs_expected, HumanBytes(self.output_bytes as u64))
    }
}
