//! The reason why a request has failed. It is the last line that the process writes to standard error, and becomes the error of the run.
//! Pure.

use chrono_flow_model::ErrorDetail;
use chrono_flow_model::runs::error_detail::of_request;

/// A longer line is cut.
const LINE_BYTES_MAX: usize = 500;

/// The line for a request without a whole response.
pub(super) fn of_failure(why: &str) -> String {
    of_request(format_args!("request failed: {why}"))
}

/// Finds the line in standard error. Only the process writes there, never the server.
#[derive(Default)]
pub(crate) struct Report {
    line: Vec<u8>,
    is_complete: bool,
}

impl Report {
    pub fn push(&mut self, bytes: &[u8]) {
        for byte in bytes {
            if std::mem::replace(&mut self.is_complete, *byte == b'\n') {
                self.line.clear();
            }
            if !self.is_complete && self.line.len() < LINE_BYTES_MAX {
                self.line.push(*byte);
            }
        }
    }

    pub fn error(self) -> Option<String> {
        Some(String::from_utf8_lossy(&self.line).into_owned()).filter(|line| ErrorDetail::parse(Some(line)).is_of_request)
    }
}
