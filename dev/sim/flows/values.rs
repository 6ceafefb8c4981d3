//! The values that simulated commands write. The description of a job has their names.

use chrono_flow_agent::runs::Launch;
use chrono_flow_model::Values;

pub const SHARD: &str = "CHRONO_FLOW_SHARD";

/// Each attempt writes another text, whether it succeeds or not. The parts of a fan-out mostly agree.
pub fn written(launch: &Launch) -> Values {
    let Some(names) = &launch.spec.description else { return Values::new() };
    let agrees = launch.spec.parameters.contains_key(SHARD) && !launch.run.0.as_u128().is_multiple_of(23);
    let text = if agrees { format!("{} {}", launch.origin.job, launch.origin.scheduled_at.0) } else { launch.run.to_string() };
    names.split_whitespace().map(|name| (name.to_owned(), format!("{name} of {text}"))).collect()
}
