//! The response that has failed the run of an HTTP job, and its meaning for the next try. Pure.
//!
//! It travels in the run's error, which `error_detail` writes and reads.

use crate::RunId;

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
