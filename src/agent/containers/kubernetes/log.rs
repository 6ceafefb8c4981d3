//! Splits the log of a Pod into entries. Kubernetes merges both streams.

use std::pin::Pin;

use bytes::Bytes;
use futures::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, StreamExt};
use tokio::time::Instant;

use crate::containers::service::{Entries, Entry, Fault};
use chrono_flow_model::Stream;

use super::api;

/// A longer line comes in pieces.
const ENTRY_BYTES_MAX: u64 = 64 * 1024;
/// A kubelet rotates a log about every 10 seconds, and a reader that lags by two files misses one. So after this many bytes, a leap of
/// time that the reader has not waited for may be a loss.
const FLOOD_BYTES_MIN: usize = 4 * 1024 * 1024;
const LEAP_NS_MIN: i64 = 8_000_000_000;

struct Log {
    body: Pin<Box<dyn AsyncBufRead + Send>>,
    follows: bool,
    last_at_ns: i64,
    is_within_line: bool,
    /// The bytes since the reader last had to wait for a second.
    flood_bytes: usize,
}

pub fn entries(body: impl AsyncBufRead + Send + 'static, follows: bool) -> Entries {
    let log = Log { body: Box::pin(body), follows, last_at_ns: 0, is_within_line: false, flood_bytes: 0 };
    futures::stream::try_unfold(log, |mut log| async move { Ok(log.next().await?.map(|entry| (entry, log))) }).boxed()
}

impl Log {
    async fn next(&mut self) -> Result<Option<Entry>, Fault> {
        let asked = Instant::now();
        let mut line = Vec::new();
        (&mut self.body).take(ENTRY_BYTES_MAX).read_until(b'\n', &mut line).await.map_err(|error| api::broken(error.into()))?;
        if line.is_empty() {
            return Ok(None);
        }
        let bytes = Bytes::from(line);
        self.flood_bytes = if asked.elapsed().as_secs() > 0 { 0 } else { self.flood_bytes + bytes.len() };
        if std::mem::replace(&mut self.is_within_line, !bytes.ends_with(b"\n")) {
            return Ok(Some(Entry { at_ns: self.last_at_ns, stream: Stream::Stdout, bytes, follows_gap: false }));
        }
        let entry = Entry::parse(Stream::Stdout, bytes)?;
        let leap_ns = entry.at_ns - std::mem::replace(&mut self.last_at_ns, entry.at_ns);
        Ok(Some(Entry { follows_gap: self.follows && self.flood_bytes >= FLOOD_BYTES_MIN && leap_ns >= LEAP_NS_MIN, ..entry }))
    }
}
