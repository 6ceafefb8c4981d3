//! Splits the log of a Pod into entries. Kubernetes merges both streams.

use std::pin::Pin;

use bytes::Bytes;
use futures::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, StreamExt};

use crate::containers::service::{Entries, Entry, Fault};
use chrono_flow_model::Stream;

use super::connection;

/// A longer line comes in pieces.
const ENTRY_BYTES_MAX: u64 = 64 * 1024;

struct Log {
    body: Pin<Box<dyn AsyncBufRead + Send>>,
    /// The time of the line whose next piece follows.
    open_line_ns: Option<i64>,
    may_begin_within_line: bool,
}

/// A reading `is_resumed` if it begins at a time. That can be within a long line, whose rest has no time, and is stored already.
pub fn entries(body: impl AsyncBufRead + Send + 'static, is_resumed: bool) -> Entries {
    let log = Log { body: Box::pin(body), open_line_ns: None, may_begin_within_line: is_resumed };
    futures::stream::try_unfold(log, |mut log| async move { Ok(log.next().await?.map(|entry| (entry, log))) }).boxed()
}

impl Log {
    async fn next(&mut self) -> Result<Option<Entry>, Fault> {
        let mut skipped = None;
        while let Some(bytes) = self.piece().await? {
            let is_open = !bytes.ends_with(b"\n");
            let entry = match self.open_line_ns {
                Some(at_ns) => Ok(Entry { at_ns, stream: Stream::Stdout, bytes }),
                None => Entry::parse(Stream::Stdout, bytes),
            };
            match entry {
                Ok(entry) => {
                    self.may_begin_within_line = false;
                    self.open_line_ns = is_open.then_some(entry.at_ns);
                    return Ok(Some(entry));
                }
                Err(fault) if std::mem::replace(&mut self.may_begin_within_line, is_open) => skipped = Some(fault),
                Err(fault) => return Err(fault),
            }
        }
        // Alone, such a line is an error of the kubelet.
        skipped.map_or(Ok(None), Err)
    }

    async fn piece(&mut self) -> Result<Option<Bytes>, Fault> {
        let mut piece = Vec::new();
        (&mut self.body).take(ENTRY_BYTES_MAX).read_until(b'\n', &mut piece).await.map_err(|error| connection::broken(error.into()))?;
        Ok((!piece.is_empty()).then(|| piece.into()))
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    fn read(body: &str, is_resumed: bool) -> Option<String> {
        let entries = entries(futures::io::Cursor::new(body.to_owned()), is_resumed);
        futures::executor::block_on(entries.map_ok(|entry| String::from_utf8(entry.bytes.into()).unwrap()).try_collect()).ok()
    }

    #[test]
    fn only_a_resumed_reading_may_begin_within_a_line() {
        let long = "x".repeat(200_000);
        let body = format!("{long}\n2027-01-01T00:00:00Z {long}\n2027-01-01T00:00:01Z end");
        assert_eq!(read(&body, true), Some(format!("{long}\nend")));
        assert_eq!(read(&body, false), None);
        assert_eq!(read("unable to retrieve container logs", true), None);
        assert_eq!(read(&format!("{body}\nan error\n"), true), None);
    }
}
