//! The calendars before and after a plan, and the runs for which a change comes too late.
//!
//! `holidays` reads the files of `calendar import`.

pub mod holidays;

use std::collections::HashMap;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;

use chrono_flow_model::text::alike::composed;
use chrono_flow_model::{Calendar, CalendarRevision, Move};

/// By name, in Unicode's normal form C.
#[derive(Clone, Default)]
pub struct Calendars(HashMap<String, Arc<CalendarRevision>>);

impl Calendars {
    pub fn add(&mut self, name: &str, fields: &Value) {
        let revision = |calendar| Arc::new(CalendarRevision { name: name.into(), calendar, ..CalendarRevision::default() });
        self.0.extend(Calendar::deserialize(fields).ok().map(|calendar| (composed(name), revision(calendar))));
    }

    pub fn get(&self, name: &str) -> Option<Arc<CalendarRevision>> {
        self.0.get(&composed(name)).cloned()
    }
}

/// One sentence for each run in the server's answer to a change.
pub fn effects(skipped: &[Move], kept: &[Move], renumbered: &[Move], has_more: bool) -> Vec<String> {
    let lost = skipped.iter().map(|run| format!("With this change, `{}` loses its run of {}: {}.", run.job_name, run.from, run.cause));
    let kept = kept.iter().map(|run| format!("The run of `{}` of {} has moved to {}, and stays there.", run.job_name, run.from, run.to));
    let renumbered = renumbered.iter().map(|run| format!("For `{}`, {}.", run.job_name, run.cause));
    lost.chain(renumbered).chain(kept).chain(has_more.then(|| "The change comes too late for more runs than these.".into())).collect()
}
