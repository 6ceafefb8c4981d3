//! The response that has failed the run of an HTTP job. Pure.
//!
//! It travels at the start of the run's error, because [`Outcome`] is frozen in the journal, the reports and the log. So that text is a
//! format: the ledger reads it, and workers of release 3 write it too. The server contributes only numbers to it.

use super::ending::{REQUEST_MARK, of_request};
use crate::{Outcome, RunId, RunState};

const REDIRECTED: &str = "after a redirect, ";
const PAUSE_OPEN: &str = "Retry-After: ";
const PAUSE_CLOSE: &str = " s, ";
/// The ledger ends the error with this if it spares the remaining attempts.
pub const FINAL_NOTE: &str = "; no retry, because of `http.final_status`";

/// A whole response whose status the job does not expect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnexpectedStatus {
    pub status: u16,
    pub retry_after_s: Option<u32>,
    /// A redirect has turned the request into a GET, so the status is not about the work.
    pub became_get: bool,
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
        let error = error.filter(|_| state == RunState::Failed)?;
        let (status, rest) = error.strip_prefix(REQUEST_MARK)?.split_once(' ')?;
        let pause = || rest.split_once(PAUSE_OPEN)?.1.split_once(PAUSE_CLOSE)?.0.parse().ok();
        Some(UnexpectedStatus { status: status.parse().ok()?, retry_after_s: pause(), became_get: rest.contains(REDIRECTED) })
    }

    /// Whether the server may have done the work under this idempotency key all the same. `is_repeat`: an earlier attempt had the key.
    pub fn leaves_doubt(self, is_repeat: bool) -> bool {
        match self.status {
            _ if self.became_get => true,
            // A gateway answers for a server that may still be working. Cloudflare has its own numbers.
            502..=504 | 520..=530 => true,
            // A login, a router or a limit can refuse a request before its key is looked up. 409: the first one is still running.
            401 | 403 | 404 | 407..=409 | 429 => is_repeat,
            _ => false,
        }
    }
}

/// The idempotency key for the try after a run without success, which had `kept` one or used its id. None: it needs a new one, because
/// servers store a definite failure under its key, and would only repeat it.
pub fn key_after(run: RunId, kept: Option<RunId>, response: Option<UnexpectedStatus>) -> Option<RunId> {
    response.is_none_or(|it| it.leaves_doubt(kept.is_some())).then(|| kept.unwrap_or(run))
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
