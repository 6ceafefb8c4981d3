//! The address of the page that plans a repair.

use crate::widgets::query_value;
use chrono_flow_model::JobId;
use chrono_flow_model::occurrences::repairs::RepairJob;

/// It has the fields of `asked` that links use.
pub fn address(job: JobId, asked: &RepairJob) -> String {
    let mut pairs = Vec::from_iter(asked.run.iter().map(|run| format!("run={run}")));
    if let Some(step) = &asked.from {
        pairs.push(format!("from={}", query_value(step)));
    }
    for (name, is_set) in [("all", asked.all), ("again", asked.again), ("force", asked.force)] {
        if is_set {
            pairs.push(format!("{name}=true"));
        }
    }
    format!("/ui/jobs/{job}/repair?{}", pairs.join("&"))
}
