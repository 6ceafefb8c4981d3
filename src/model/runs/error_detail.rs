//! The facts that travel in the text of a run's error: their writers, and their only reader. Pure.
//!
//! [`Outcome`] is frozen in the journal, the reports and the log, and has no fields for them. So this text is a format: the ledger reads
//! it, and workers of release 3 write it too. The server of an HTTP job contributes only numbers to it.

use super::response::{FINAL_NOTE, UnexpectedStatus};
use crate::{Outcome, RunState};

/// Stored runs and the reports of workers have no other sign that a run was a request.
const REQUEST_MARK: &str = "HTTP ";
const REDIRECTED: &str = "after a redirect, ";
const PAUSE_OPEN: &str = "Retry-After: ";
const PAUSE_CLOSE: &str = " s, ";

/// The facts in the error of a run.
#[derive(Clone, Copy, Debug)]
pub struct ErrorDetail<'a> {
    /// The error is from [`of_request`]. Then the exit code is only for programs, and people see the error instead.
    pub is_of_request: bool,
    /// The ledger has spared the remaining attempts, because of `http.final_status`.
    pub is_final: bool,
    response: Option<UnexpectedStatus>,
    text: &'a str,
}

impl<'a> ErrorDetail<'a> {
    pub fn parse(error: Option<&'a str>) -> ErrorDetail<'a> {
        let text = error.unwrap_or_default();
        let after_mark = text.strip_prefix(REQUEST_MARK);
        ErrorDetail {
            is_of_request: after_mark.is_some(),
            is_final: text.ends_with(FINAL_NOTE),
            response: after_mark.and_then(read_response),
            text,
        }
    }

    /// The response that has failed a run which has ended in this state. None if it has ended in another way.
    pub fn unexpected_status(self, state: RunState) -> Option<UnexpectedStatus> {
        if state == RunState::Failed { self.response } else { None }
    }

    /// Whether the error says that the value of this parameter is missing or wrong.
    pub(crate) fn refuses_parameter(self, name: &str) -> bool {
        // The text of a `Refusal` begins like this.
        self.text.contains(&format!("the parameter `{name}`"))
    }
}

/// Reads a text such as `503 Service Unavailable (Retry-After: 7 s, expected status: 200)`.
fn read_response(text: &str) -> Option<UnexpectedStatus> {
    let (status, rest) = text.split_once(' ')?;
    Some(UnexpectedStatus { status: status.parse().ok()?, retry_after_s: read_pause(rest), became_get: rest.contains(REDIRECTED) })
}

fn read_pause(text: &str) -> Option<u32> {
    let (_, rest) = text.split_once(PAUSE_OPEN)?;
    let (seconds, _) = rest.split_once(PAUSE_CLOSE)?;
    seconds.parse().ok()
}

/// The error for the run of an HTTP request.
pub fn of_request(what: std::fmt::Arguments) -> String {
    format!("{REQUEST_MARK}{what}")
}

impl UnexpectedStatus {
    /// The error of the run. `name` is the standard name of the status, or empty.
    pub fn error(self, name: &str, expected: &[u16]) -> String {
        let status = format!("{} {name}", self.status);
        let pause = self.retry_after_s.map(|seconds| format!("{PAUSE_OPEN}{seconds}{PAUSE_CLOSE}")).unwrap_or_default();
        let expected: Vec<String> = expected.iter().map(u16::to_string).collect();
        let expected = if expected.is_empty() { "200 to 299".to_owned() } else { expected.join(", ") };
        let redirect = if self.became_get { REDIRECTED } else { "" };
        of_request(format_args!("{} ({redirect}{pause}expected status: {expected})", status.trim_end()))
    }

    /// None if the run has ended in another way.
    pub fn of(outcome: &Outcome) -> Option<UnexpectedStatus> {
        UnexpectedStatus::of_end(outcome.state, outcome.error.as_deref())
    }

    pub fn of_end(state: RunState, error: Option<&str>) -> Option<UnexpectedStatus> {
        ErrorDetail::parse(error).unexpected_status(state)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::UnixMs;

    fn read(error: &str) -> Option<UnexpectedStatus> {
        UnexpectedStatus::of(&Outcome { error: Some(error.into()), ..Outcome::unstarted(RunState::Failed, None, UnixMs(0)) })
    }

    #[test]
    fn the_errors_of_workers_keep_their_meaning() {
        assert_eq!(
            read("HTTP 410 Gone (expected status: 200 to 299)"),
            Some(UnexpectedStatus { status: 410, retry_after_s: None, became_get: false })
        );
        assert_eq!(
            read("HTTP 599 (Retry-After: 7 s, expected status: 200)"),
            Some(UnexpectedStatus { status: 599, retry_after_s: Some(7), became_get: false })
        );
        assert_eq!(read("HTTP request failed: the response with status 410 is cut off"), None);
    }

    #[test]
    fn the_note_of_a_final_status_leaves_the_response_readable() {
        let error = "HTTP 410 Gone (expected status: 200); no retry, because of `http.final_status`";
        let detail = ErrorDetail::parse(Some(error));
        assert!(detail.is_final && detail.is_of_request);
        assert_eq!(detail.unexpected_status(RunState::Failed).map(|response| response.status), Some(410));
        assert_eq!(detail.unexpected_status(RunState::TimedOut), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_response_reads_back(status in 100..1000_u16, retry_after_s: Option<u32>, name in "[A-Za-z' ]{0,9}", expected: Vec<u16>) {
            for became_get in [false, true] {
                let response = UnexpectedStatus { status, retry_after_s, became_get };
                prop_assert_eq!(read(&response.error(&name, &expected)), Some(response));
            }
        }
    }
}
