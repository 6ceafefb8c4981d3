//! The meaning of a failure: try again, wait this long, or give up.

use std::fmt::Display;
use std::time::Duration;

use hyper::header::{HeaderMap, RETRY_AFTER};
use jiff::civil::DateTime;
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::tz::Offset;

use chrono_flow_model::UnixMs;

/// The reason why there is no response. The text says what to do.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    pub cause: Cause,
    pub text: String,
    /// Why a direct connection has failed, for callers that name the server themselves.
    pub without_host: Option<String>,
}

impl Failure {
    pub(super) fn unreachable(host: impl Display, why: impl Display) -> Failure {
        Failure { without_host: Some(why.to_string()), ..Cause::Unreachable.with(format!("can't reach {host}: {why}")) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The request or a setting is wrong. Nothing was sent.
    Invalid,
    /// There is no connection. Nothing was sent, and a later attempt may work.
    Unreachable,
    /// The TLS handshake has failed because of a certificate or a protocol. Nothing was sent.
    Untrusted,
    /// The server may have received the request.
    Lost,
}

impl Cause {
    pub fn with(self, text: impl Into<String>) -> Failure {
        Failure { cause: self, text: text.into(), without_host: None }
    }
}

/// The pause in `Retry-After`, which has seconds or a date (RFC 9110, section 10.2.3).
pub fn retry_after(headers: &HeaderMap, now: UnixMs) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = text.parse::<f64>() {
        return Duration::try_from_secs_f64(seconds).ok();
    }
    // HTTP has two older forms of a date: those of RFC 850 and of asctime(3).
    let read = |format| Offset::UTC.to_timestamp(DateTime::strptime(format, text).ok()?).ok();
    let older = || ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"].into_iter().find_map(read);
    let until = DateTimeParser::new().parse_timestamp(text).ok().or_else(older)?.as_millisecond();
    Some(Duration::from_millis(u64::try_from(until.saturating_sub(now.0)).unwrap_or(0)))
}

/// Limits the time of a request.
pub async fn within<T>(time_max: Duration, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let late = |_| Err(Cause::Lost.with(format!("no response within {} s", time_max.as_secs_f32())));
    tokio::time::timeout(time_max, work).await.unwrap_or_else(late)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_read_from_seconds_and_from_a_date() {
        let now = UnixMs(784_111_747_000);
        let pause =
            |text: &str| retry_after(&HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]), now).map(|pause| pause.as_secs());
        assert_eq!(pause("120"), Some(120));
        assert_eq!(pause("Sun, 06 Nov 1994 08:49:37 GMT"), Some(30));
        assert_eq!([pause("Sunday, 06-Nov-94 08:49:37 GMT"), pause("Sun Nov  6 08:49:37 1994")], [Some(30); 2]);
        assert_eq!(pause("Sun, 06 Nov 1994 08:00:00 GMT"), Some(0));
        assert_eq!([pause("-1"), pause("NaN"), pause("soon")], [None; 3]);
    }
}
