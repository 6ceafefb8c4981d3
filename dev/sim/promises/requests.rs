//! HTTP jobs whose server answers with several statuses, and the check of their retries.

use std::sync::Arc;

use chrono_flow_agent::runs::Launch;
use chrono_flow_model::runs::response::UnexpectedStatus;
use chrono_flow_model::{JobSpec, Retry, Trigger};
use chrono_flow_test_support::promises::Command;
use serde_json::{from_value, json};

use crate::history::History;
use crate::random::Random;

/// The clocks of workers and controllers can differ by this much.
const SKEW_MS: i64 = 1_600;
const FINAL_STATUS: u16 = 410;

pub fn add_fields(random: &mut Random, spec: &mut JobSpec) {
    if spec.http.is_some() {
        let http = json!({
            "url": "https://example.com/${CHRONO_FLOW_RUN_ID}", "method": "POST", "expand": true, "final_status": [FINAL_STATUS],
            "obey_retry_after": random.chance(70), "reuse_connection": random.chance(50), "sign": {"secret": "signing"},
        });
        spec.http = from_value(http).unwrap();
        spec.retry = Retry { max_attempts: 3, backoff_s: 1, max_backoff_s: 4 };
    }
}

/// The response to such a request, if it fails. None: the connection breaks.
pub fn failure(launch: &Launch) -> Option<UnexpectedStatus> {
    launch.spec.http.as_ref().filter(|http| http.expand)?;
    let mut random = Random(launch.run.0.as_u64_pair().1);
    let status = random.pick(&[None, Some(FINAL_STATUS), Some(500), Some(503)])?;
    Some(UnexpectedStatus { status, retry_after_s: random.pick(&[None, Some(3_600)]), became_get: false })
}

/// Compares each retry with the attempt before it, unless the job was edited in between.
pub fn check_retries(launches: &[Arc<Launch>], commands: &[Command], history: &History) {
    let attempts =
        || launches.iter().zip(commands).filter_map(|(launch, command)| Some((launch, command, &history.rows.get(&launch.run)?.1)));
    let key = |it: &Launch| it.spec.parameters.get("CHRONO_FLOW_IDEMPOTENCY_KEY").cloned().flatten().unwrap_or(it.run.to_string());
    for (retry, command, row) in attempts().filter(|(_, _, row)| row.trigger == Trigger::Retry) {
        let Some(http) = &retry.spec.http else { continue };
        let is_previous = |it: &Launch| Some(it.run) == row.retry_of && it.origin.revision == retry.origin.revision;
        let Some((previous, failed, its_row)) = attempts().find(|(it, command, _)| is_previous(it) && !command.is_refused) else {
            continue;
        };
        // A worker that restarts loses the response.
        let response =
            failure(previous).filter(|it| !failed.was_given_up && its_row.error.iter().any(|text| text.contains(&it.error("", &[]))));
        let status = response.map(|it| it.status);
        check!(RetryFollowsResponse, status != Some(FINAL_STATUS), "{row:?} follows a final status");
        check!(RetryFollowsResponse, (key(retry) == key(previous)) == (status != Some(500)), "{row:?} has the wrong key after {its_row:?}");
        let has_waited = command.started + SKEW_MS >= failed.ended + i64::from(retry.spec.retry.max_backoff_s) * 1_000;
        let must_wait = http.obey_retry_after && response.is_some_and(|it| it.retry_after_s.is_some());
        check!(RetryFollowsResponse, has_waited || !must_wait, "{row:?} ignores Retry-After");
    }
}
