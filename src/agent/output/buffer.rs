//! The output of one run. Counts all of it, keeps the first and the last part, and has little in memory.
//!
//! Invariants:
//! - Each byte has an offset, even if it is not kept. Of `stored` bytes, the first `head_max` and the last `tail_max` are kept
//!   (`spool::Keep`).
//! - At most one batch is in memory. The rest is in the spool file. A small output has no file, unless it comes slowly: then it is written
//!   periodically, so that it survives a crash of the agent.
//! - If the file can't be written, the rest of the output is lost but counted. The run continues, and its error mentions it.

use std::io;

use serde::{Deserialize, Serialize};

use crate::runs::Captured;
use chrono_flow_model::{OutputPart, RunId, Stream};
use chrono_flow_rpc::services::wire::{INLINE_OUTPUT_BYTES_MAX, OutputPage};

use super::spool::{BATCH_BYTES, Batch, Keep, PageReader, Spool, SpoolFile};

pub struct Output {
    run: RunId,
    keep: Keep,
    /// How many bytes the command has written.
    total: u64,
    /// How many of them were stored: all, unless the file could not be written.
    stored: u64,
    pending: Batch,
    /// How many bytes of `pending` are already in the file.
    flushed: u64,
    file: Option<SpoolFile>,
    error: Option<String>,
}

/// The facts about an output that its file does not have. They go from one process of the worker to the next.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Suspended {
    total: u64,
    error: Option<String>,
}

impl Output {
    pub fn new(run: RunId, bytes_max: u64) -> Output {
        let keep = Keep::half_and_half(bytes_max);
        Output { run, keep, total: 0, stored: 0, pending: Batch::default(), flushed: 0, file: None, error: None }
    }

    /// Writes everything to the file, for the next process of the worker.
    pub fn suspend(mut self, spool: &mut Spool) -> Suspended {
        self.seal_or_lose(spool);
        Suspended { total: self.total, error: self.error }
    }

    /// Continues the file of an earlier process, and adds the parts that the guardian has read since. Their offsets begin at 0.
    pub fn resume(spool: &mut Spool, run: RunId, bytes_max: u64, before: Suspended, backlog: &[OutputPart]) -> Output {
        let file = SpoolFile::recover(&spool.path(run), run).ok();
        match &file {
            Some(file) => spool.hold_file(file.disk_bytes()),
            None => spool.remove(run, 0),
        }
        let stored = file.as_ref().map_or(0, SpoolFile::end);
        let damage = (stored < before.total && bytes_max > 0).then(|| format!("output after byte {stored} was lost: its file is damaged"));
        let (total, error) = (before.total.max(stored), before.error.or(damage));
        let mut output = Output { total, stored, pending: Batch::at(stored), file, error, ..Output::new(run, bytes_max) };
        for part in backlog {
            if total + part.offset > output.total {
                output.total = total + part.offset;
                output.seal_or_lose(spool);
                if output.error.is_none() && bytes_max > 0 {
                    (output.stored, output.pending) = (output.total, Batch::at(output.total));
                }
            }
            output.push(spool, part.stream, &part.bytes);
        }
        output.flush(spool);
        output
    }

    fn seal_or_lose(&mut self, spool: &mut Spool) {
        if let Err(error) = self.seal(spool) {
            self.error.get_or_insert(format!("output after byte {} was lost: {error}", self.pending.offset));
        }
    }

    /// The end offset of the readable output.
    pub fn readable(&self) -> u64 {
        self.stored
    }

    /// Adds output from a pipe.
    pub fn push(&mut self, spool: &mut Spool, stream: Stream, bytes: &[u8]) {
        self.total += bytes.len() as u64;
        if self.error.is_some() || self.keep.bytes(u64::MAX) == 0 {
            return;
        }
        for piece in bytes.chunks(BATCH_BYTES) {
            self.pending.push(stream, piece);
            self.stored += piece.len() as u64;
            if self.pending.is_full()
                && let Err(error) = self.seal(spool)
            {
                self.error = Some(format!("output after byte {} was lost: {error}", self.stored));
                return;
            }
        }
    }

    /// Writes the complete batch, and begins a new one.
    fn seal(&mut self, spool: &mut Spool) -> io::Result<()> {
        let pending = &self.pending;
        if !pending.is_empty() {
            let file = open(&mut self.file, spool, self.run, self.keep)?;
            spool.write(file, |file| file.write(pending))?;
            self.pending.restart();
            self.flushed = 0;
        }
        Ok(())
    }

    /// Writes the batch, but keeps it in memory. For runs with slow output. If there is an error, the next `seal` returns it again.
    pub fn flush(&mut self, spool: &mut Spool) {
        let pending = &self.pending;
        if pending.len() > self.flushed && self.error.is_none() {
            let flushed =
                open(&mut self.file, spool, self.run, self.keep).and_then(|file| spool.write(file, |file| file.write_open(pending)));
            if flushed.is_ok() {
                self.flushed = pending.len();
            }
        }
    }

    /// A page that begins at `from`. It is never complete, because the run continues.
    pub fn read(&self, from: u64, bytes_max: u64) -> io::Result<OutputPage> {
        let mut parts = Vec::new();
        let mut next = self.keep.next(from, self.stored);
        let mut left = bytes_max;
        if let Some(file) = &self.file {
            next = file.read(&mut parts, from, self.stored, bytes_max)?;
            left = bytes_max.saturating_sub(parts.iter().map(|part| part.bytes.len() as u64).sum());
        }
        let mut reader = PageReader { keep: self.keep, total: self.stored, next, left };
        reader.take(&mut parts, &self.pending);
        Ok(OutputPage { parts, next: reader.next.min(self.stored.max(from)), is_complete: false })
    }

    /// Ends the output. A small output stays in memory if there is room. Otherwise it is in the file.
    pub fn finish(mut self, spool: &mut Spool) -> Captured {
        let kept = self.keep.bytes(self.stored);
        let mut captured = Captured { bytes: self.total, is_truncated: kept < self.total, inline: None, spooled_bytes: 0, error: None };
        if kept <= INLINE_OUTPUT_BYTES_MAX as u64 && (spool.has_inline_room(kept) || kept == 0) {
            match self.read(0, kept) {
                Ok(page) => captured.inline = Some(page.parts),
                Err(error) => self.lose_all(&error),
            }
        } else {
            self.seal_or_lose(spool);
        }
        if let Some(file) = self.file.take() {
            if captured.inline.is_some() || file.end() == 0 {
                spool.remove(self.run, file.disk_bytes());
                captured.inline.get_or_insert_default();
            } else {
                captured.spooled_bytes = file.disk_bytes();
            }
        } else {
            captured.inline.get_or_insert_default();
        }
        captured.is_truncated |= self.error.is_some();
        captured.error = self.error;
        captured
    }

    fn lose_all(&mut self, error: &io::Error) {
        self.error.get_or_insert(format!("output was lost: {error}"));
    }

    /// Discards the output of a run that did not start.
    pub fn discard(self, spool: &mut Spool) {
        if let Some(file) = self.file {
            spool.remove(self.run, file.disk_bytes());
        }
    }
}

fn open<'a>(file: &'a mut Option<SpoolFile>, spool: &mut Spool, run: RunId, keep: Keep) -> io::Result<&'a mut SpoolFile> {
    if file.is_none() {
        *file = Some(spool.create(run, keep)?);
    }
    file.as_mut().ok_or_else(|| io::Error::other("no spool file"))
}

/// A page of a small output.
pub fn read_inline(parts: &[OutputPart], from: u64, bytes_max: u64) -> OutputPage {
    let mut page = OutputPage { parts: Vec::new(), next: from, is_complete: true };
    let mut left = bytes_max;
    for part in parts.iter().filter(|part| part.end() > from) {
        if left == 0 {
            page.is_complete = false;
            return page;
        }
        let start = from.max(part.offset);
        let stop = part.end().min(start + left);
        super::spool::append_part(
            &mut page.parts,
            start,
            part.stream,
            &part.bytes[(start - part.offset) as usize..(stop - part.offset) as usize],
        );
        left -= stop - start;
        page.next = stop;
        page.is_complete = stop == part.end();
    }
    page
}

/// A page of the spool file of a run that has ended. Blocks.
pub fn read_spooled(path: &std::path::Path, run: RunId, from: u64, bytes_max: u64) -> io::Result<OutputPage> {
    let file = SpoolFile::open(path, run)?;
    let (mut parts, total) = (Vec::new(), file.end());
    let next = file.read(&mut parts, from, total, bytes_max)?;
    Ok(OutputPage { parts, next, is_complete: next >= total })
}

/// The output of a run that was interrupted by a restart of the agent.
pub fn recover(spool: &mut Spool, run: RunId) -> Captured {
    let Ok(file) = SpoolFile::recover(&spool.path(run), run) else {
        return Captured { inline: Some(Vec::new()), is_truncated: true, ..Captured::default() };
    };
    let total = file.end();
    let kept = file.keep().bytes(total);
    let mut captured = Captured { bytes: total, is_truncated: true, ..Captured::default() };
    spool.hold_file(file.disk_bytes());
    let mut parts = Vec::new();
    if kept <= INLINE_OUTPUT_BYTES_MAX as u64 && file.read(&mut parts, 0, total, kept).is_ok() {
        captured.inline = Some(parts);
        spool.remove(run, file.disk_bytes());
    } else {
        captured.spooled_bytes = file.disk_bytes();
    }
    captured
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::spool;
    use uuid::Uuid;

    const RUN: RunId = RunId(Uuid::from_u128(5));

    /// Test data: a byte and its stream for each offset.
    fn byte(offset: u64) -> u8 {
        (offset.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56) as u8
    }

    /// Adds pieces of these lengths, alternating between the streams. Returns the stream of each byte.
    fn push(output: &mut Output, spool: &mut Spool, lengths: impl IntoIterator<Item = usize>) -> Vec<Stream> {
        let mut streams = Vec::new();
        for (index, length) in lengths.into_iter().enumerate() {
            let stream = if index % 2 == 0 { Stream::Stdout } else { Stream::Stderr };
            let start = output.total;
            let bytes: Vec<u8> = (start..start + length as u64).map(byte).collect();
            output.push(spool, stream, &bytes);
            streams.resize(streams.len() + length, stream);
            if index % 7 == 3 {
                output.flush(spool);
            }
        }
        streams
    }

    fn check(parts: &[OutputPart], streams: &[Stream], keep: Keep) {
        let total = streams.len() as u64;
        let mut expected = keep.next(0, total);
        for part in parts {
            assert_eq!(part.offset, expected);
            for (index, got) in part.bytes.iter().enumerate() {
                let offset = part.offset + index as u64;
                assert_eq!((*got, part.stream), (byte(offset), streams[offset as usize]), "at {offset}");
            }
            expected = keep.next(part.end(), total);
        }
        assert_eq!(expected.max(total), expected, "all of it was there");
    }

    fn spool(dir: &tempfile::TempDir, bytes_max: u64) -> Spool {
        Spool::open(dir.path().join("spool"), bytes_max, 1 << 20).unwrap()
    }

    fn files(spool: &Spool) -> usize {
        std::fs::read_dir(spool.path(RUN).parent().unwrap()).unwrap().count()
    }

    /// Reads all pages, and checks that none is larger than requested.
    fn read_all(mut read: impl FnMut(u64) -> OutputPage) -> Vec<OutputPart> {
        let (mut parts, mut from) = (Vec::new(), 0);
        loop {
            let page = read(from);
            for part in page.parts {
                spool::append_part(&mut parts, part.offset, part.stream, &part.bytes);
            }
            if page.is_complete || page.next == from {
                return parts;
            }
            from = page.next;
        }
    }

    #[test]
    fn restarts_change_nothing_in_an_output() {
        let lengths = [0, 10, 400_000];
        for (bytes_max, case) in [0, 100, 150_000].into_iter().flat_map(|max| (0..9).map(move |case| (max, case))) {
            let dir = tempfile::tempdir().unwrap();
            let mut spool = Spool::open(dir.path().into(), u64::MAX, 0).unwrap();
            let mut output = Output::new(RUN, bytes_max.into());
            let (attended, away) = (lengths[case / 3], lengths[case % 3]);
            for _ in 0..2 {
                push(&mut output, &mut spool, [attended]);
                let mut backlog = crate::output::backlog::Backlog::new(bytes_max);
                backlog.push(Stream::Stdout, &(output.total..).take(away).map(byte).collect::<Vec<_>>());
                let parts: Vec<_> =
                    backlog.segments().map(|(offset, stream, bytes)| OutputPart { offset, stream, bytes: bytes.into() }).collect();
                assert!(parts.iter().map(|part| part.bytes.len()).sum::<usize>() <= bytes_max as usize + 3 * BATCH_BYTES);
                let suspended = output.suspend(&mut spool);
                output = Output::resume(&mut spool, RUN, bytes_max.into(), suspended, &parts);
            }
            let (keep, captured, total) = (output.keep, output.finish(&mut spool), 2 * (attended + away));
            assert_eq!((captured.bytes, captured.error), (total as u64, None));
            let parts = captured.inline.unwrap_or_else(|| read_spooled(&spool.path(RUN), RUN, 0, u64::MAX).unwrap().parts);
            check(&parts, &vec![Stream::Stdout; total], keep);
        }
    }

    #[test]
    fn head_and_tail_of_the_output_are_kept_for_any_chunk_size() {
        for (bytes_max, lengths) in [
            (1_000_000, vec![1; 3_000]),
            (10_000, vec![1; 30_000]),
            (100, vec![40, 3, 70_000, 1, 9]),
            (99, vec![300_000]),
            (0, vec![10, 70_000]),
            (1, vec![10, 70_000]),
            (300_000, vec![5_000, 60_000, 1, 65_536, 65_536, 65_536, 65_536, 65_536, 65_536, 3, 200_000, 17]),
            (2_000_000, (0..400).map(|n| n * 37 % 20_000 + 1).collect()),
            (200_000, (0..4000).map(|n| n * 7 % 100 + 1).collect()),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut spool = spool(&dir, 1 << 30);
            let mut output = Output::new(RUN, bytes_max);
            let streams = push(&mut output, &mut spool, lengths.clone());
            let (keep, total) = (Keep::half_and_half(bytes_max), streams.len() as u64);
            if bytes_max > 0 {
                check(&read_all(|from| output.read(from, 7_777).unwrap()), &streams, keep);
            }
            output.flush(&mut spool);
            let recovered = recover_copy(&dir, bytes_max.min(total) > 0 && output.file.is_some());
            let captured = output.finish(&mut spool);
            assert_eq!((captured.bytes, captured.is_truncated), (total, total > bytes_max), "{bytes_max} {lengths:?}");
            match &captured.inline {
                Some(parts) => {
                    check(parts, &streams, keep);
                    check(&read_all(|from| read_inline(parts, from, 777)), &streams, keep);
                    assert_eq!((files(&spool), captured.spooled_bytes), (0, 0));
                }
                None => {
                    assert!(bytes_max.min(total) > INLINE_OUTPUT_BYTES_MAX as u64);
                    let most = 2 * total.min(bytes_max + bytes_max / 2) + 400_000;
                    assert!(captured.spooled_bytes < most, "{} of {bytes_max}", captured.spooled_bytes);
                    check(&read_all(|from| read_spooled(&spool.path(RUN), RUN, from, 7_777).unwrap()), &streams, keep);
                }
            }
            if let Some(parts) = recovered {
                check(&parts, &streams, keep);
            }
        }
    }

    /// The output after a crash at this moment.
    fn recover_copy(dir: &tempfile::TempDir, has_file: bool) -> Option<Vec<OutputPart>> {
        let copy = tempfile::tempdir().unwrap();
        let mut spool = spool(&copy, 1 << 30);
        let from = spool::path(&dir.path().join("spool"), RUN);
        assert_eq!(from.exists(), has_file);
        std::fs::copy(from, spool.path(RUN)).ok()?;
        let captured = recover(&mut spool, RUN);
        Some(captured.inline.unwrap_or_else(|| read_all(|from| read_spooled(&spool.path(RUN), RUN, from, 100_000).unwrap())))
    }

    #[test]
    fn a_partly_written_piece_is_dropped_and_earlier_pieces_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = spool(&dir, 1 << 30);
        let mut output = Output::new(RUN, 1_000_000);
        push(&mut output, &mut spool, [65_536, 65_536, 1000]);
        output.flush(&mut spool);
        let path = spool.path(RUN);
        let length = std::fs::metadata(&path).unwrap().len();
        std::fs::File::options().write(true).open(&path).unwrap().set_len(length - 1).unwrap();
        let captured = recover(&mut spool, RUN);
        assert_eq!((captured.bytes, captured.is_truncated), (131_072, true));
        assert_eq!(read_spooled(&path, RUN, 131_000, 1_000_000).unwrap().parts[0].bytes.len(), 72);
    }

    #[test]
    fn a_full_spool_loses_output_from_there_on_and_says_so() {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = spool(&dir, 100_000);
        let mut output = Output::new(RUN, 10_000_000);
        let streams = push(&mut output, &mut spool, vec![65_536; 10]);
        assert!(spool.trouble().is_some());
        let captured = output.finish(&mut spool);
        assert_eq!((captured.bytes, captured.is_truncated), (655_360, true));
        assert!(captured.error.as_ref().unwrap().contains("the spool of the worker has reached its limit"), "{captured:?}");
        let kept = read_all(|from| read_spooled(&spool.path(RUN), RUN, from, 100_000).unwrap());
        let bytes: usize = kept.iter().map(|part| part.bytes.len()).sum();
        assert_eq!(bytes, 131_072);
        check(&kept, &streams[..bytes], Keep::half_and_half(10_000_000));
        spool.remove(RUN, captured.spooled_bytes);
        assert!(spool.trouble().is_none());
        assert_eq!(files(&spool), 0);
    }

    #[test]
    fn small_outputs_go_to_files_when_too_many_are_held() {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(dir.path().join("spool"), 1 << 20, 100).unwrap();
        spool.hold_inline(60);
        let mut output = Output::new(RUN, 1000);
        push(&mut output, &mut spool, [50]);
        let captured = output.finish(&mut spool);
        assert_eq!((captured.inline, files(&spool)), (None, 1));
    }

    #[test]
    fn orphans_are_removed_and_foreign_files_are_not_read() {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = spool(&dir, 1 << 20);
        std::fs::write(spool.path(RUN), [0; 200]).unwrap();
        assert!(read_spooled(&spool.path(RUN), RUN, 0, 10).is_err());
        assert_eq!(recover(&mut spool, RUN).inline, Some(Vec::new()));
        assert_eq!(spool.remove_orphans(&std::collections::BTreeSet::from([RUN])).unwrap(), 0);
        assert_eq!(spool.remove_orphans(&std::collections::BTreeSet::new()).unwrap(), 1);
    }
}
