//! The worker's journal: which runs were accepted, started, ended, revoked and acknowledged. After a restart, the worker reports them
//! correctly, and starts none of them twice (PROTOCOL E1, E2).
//!
//! Invariants:
//! - A record is written before the worker does or reports what it announces. It is not synced: if the process crashes, the kernel still
//!   has the data.
//! - Files are numbered and append-only. Before the oldest is removed, its relevant records are written again to the newest. So the journal
//!   is at most about twice as large as its relevant records, and a pause for cleaning is limited by the size of one file.
//! - Each file names the data directory and the boot. If a crash left an incomplete record at the end of the last file, it is cut off.
//!   Damage elsewhere is an error. After a reboot, damage is expected because nothing was synced. The records after it are lost, so all
//!   known runs may have started.
//!
//! Format of a file: magic, version, UUID, boot id, number, checksum; then frames of length, CRC-32 and postcard. `runs` and `recover`
//! interpret the records.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::FallocateFlags;
use uuid::Uuid;

use super::runs::Record;
use chrono_flow_model::RunId;

const MAGIC: &[u8; 8] = b"CFWJRNL\n";
const VERSION: u32 = 1;
const HEADER_BYTES: usize = 8 + 4 + 16 + 16 + 8 + 4;
const FRAME_HEADER_BYTES: usize = 8;
/// Larger than the largest record. A longer length means that the file is damaged.
const RECORD_BYTES_MAX: usize = 256 * 1024;
/// When the newest file is larger, a new one begins.
const FILE_BYTES: u64 = 4 * 1024 * 1024;
/// The normal number of files. There are more if most records of the oldest file are still relevant.
const FILES_MIN: usize = 3;

/// The data directory and the boot of a journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Owner {
    pub data_dir: Uuid,
    pub boot: Uuid,
}

/// A journal that is open for appending.
pub struct Journal {
    dir: PathBuf,
    owner: Owner,
    file: File,
    /// The size of the newest file.
    written: u64,
    buffer: Vec<u8>,
    /// The runs that each file was the first to mention, oldest file first.
    files: VecDeque<JournalFile>,
    files_max: usize,
}

struct JournalFile {
    number: u64,
    runs: Vec<RunId>,
}

/// The content of a journal.
#[derive(Debug, Default)]
pub struct Replay {
    pub records: Vec<Record>,
    /// At least a part was written before the last reboot.
    pub is_of_other_boot: bool,
    /// The highest number of all files.
    last_number: u64,
    /// The files that were read, oldest first.
    found: Vec<u64>,
}

/// The id of the current boot.
pub fn boot_id() -> Result<Uuid> {
    let path = "/proc/sys/kernel/random/boot_id";
    let text = fs::read_to_string(path).with_context(|| format!("can't read {path}"))?;
    Uuid::parse_str(text.trim()).with_context(|| format!("{path} contains no valid UUID"))
}

/// Reads the journal in `dir`, and cuts off an incomplete record at its end.
///
/// Fails if a file can't be read, is damaged, has another version, or belongs to another data directory.
pub fn replay(dir: &Path, owner: Owner) -> Result<Replay> {
    let mut replay = Replay::default();
    replay.found = numbers(dir)?;
    replay.last_number = replay.found.last().copied().unwrap_or(0);
    for number in std::mem::take(&mut replay.found) {
        let path = path(dir, number);
        let mut bytes = Vec::new();
        File::open(&path).and_then(|mut file| file.read_to_end(&mut bytes)).with_context(|| format!("can't read {}", path.display()))?;
        replay_file(&mut replay, &path, number, &bytes, owner)?;
    }
    Ok(replay)
}

fn replay_file(replay: &mut Replay, path: &Path, number: u64, bytes: &[u8], owner: Owner) -> Result<()> {
    let is_last = number == replay.last_number;
    let Some(boot) = read_header(path, number, bytes, owner)? else {
        ensure!(is_last || replay.is_of_other_boot, damaged(path, 0));
        log::warn!("removed {}, because it is empty", path.display());
        return fs::remove_file(path).with_context(|| format!("can't remove {}", path.display()));
    };
    replay.found.push(number);
    let is_of_other_boot = boot != owner.boot;
    replay.is_of_other_boot |= is_of_other_boot;
    let Some((at, tear)) = read_frames(&bytes[HEADER_BYTES..], &mut replay.records) else { return Ok(()) };
    let at = HEADER_BYTES + at;
    ensure!(tear != Tear::Unknown, newer(path, &format!("it has an unknown record at byte {at}")));
    let is_torn = is_last && tear == Tear::AtEnd;
    ensure!(is_torn || is_of_other_boot, damaged(path, at));
    log::warn!("{}: truncated at byte {at}, because the last {} bytes were not written completely", path.display(), bytes.len() - at);
    let cut = OpenOptions::new().write(true).open(path).and_then(|file| file.set_len(at as u64));
    cut.with_context(|| format!("can't truncate {}", path.display()))
}

fn damaged(path: &Path, at: usize) -> String {
    format!(
        "the journal {} is damaged at byte {at}, so the worker can't tell which runs it has started. To start with a new one, move the data \
         directory of the worker away. Its open runs then count as lost",
        path.display()
    )
}

fn newer(path: &Path, sign: &str) -> String {
    format!("the journal {} was written by a newer version of chrono-flow ({sign}). Use the newer version", path.display())
}

/// The boot in which a file was written. None if the header is incomplete.
fn read_header(path: &Path, number: u64, bytes: &[u8], owner: Owner) -> Result<Option<Uuid>> {
    if bytes.len() < HEADER_BYTES || bytes[..HEADER_BYTES].iter().all(|byte| *byte == 0) {
        return Ok(None);
    }
    let (head, checksum) = bytes[..HEADER_BYTES].split_at(HEADER_BYTES - 4);
    ensure!(&head[..8] == MAGIC, "{} is not a journal of a worker. Move it away", path.display());
    let version = u32::from_le_bytes(array(&head[8..12]));
    ensure!(version <= VERSION, newer(path, &format!("it has version {version}, and this one reads up to {VERSION}")));
    ensure!(crc32fast::hash(head) == u32::from_le_bytes(array(checksum)), damaged(path, 0));
    let data_dir = Uuid::from_bytes(array(&head[12..28]));
    ensure!(
        data_dir == owner.data_dir,
        "{} belongs to the data directory {data_dir}, not to this one ({}). Restore the original file, or move the data directory away",
        path.display(),
        owner.data_dir
    );
    ensure!(u64::from_le_bytes(array(&head[44..52])) == number, "{} was renamed. Restore its original name", path.display());
    Ok(Some(Uuid::from_bytes(array(&head[28..44]))))
}

#[derive(PartialEq, Eq)]
pub(super) enum Tear {
    /// The file ends here.
    AtEnd,
    Within,
    /// The checksum of a record is right, but this version can't read it.
    Unknown,
}

/// Appends the records in these frames. If they break off, returns where and how.
pub(super) fn read_frames(bytes: &[u8], records: &mut Vec<Record>) -> Option<(usize, Tear)> {
    let mut at = 0;
    while at < bytes.len() {
        match read_frame(&bytes[at..]) {
            Ok((record, length)) => {
                records.push(record);
                at += length;
            }
            Err(tear) => return Some((at, tear)),
        }
    }
    None
}

fn read_frame(bytes: &[u8]) -> Result<(Record, usize), Tear> {
    // If the file grew but its data was not written, the rest of it reads as zeros.
    if bytes.len() < FRAME_HEADER_BYTES || bytes.iter().all(|byte| *byte == 0) {
        return Err(Tear::AtEnd);
    }
    let length = u32::from_le_bytes(array(&bytes[..4])) as usize;
    if length > RECORD_BYTES_MAX {
        return Err(Tear::Within);
    }
    let end = FRAME_HEADER_BYTES + length;
    if bytes.len() < end {
        return Err(Tear::AtEnd);
    }
    let tear = if bytes.len() == end { Tear::AtEnd } else { Tear::Within };
    let body = &bytes[FRAME_HEADER_BYTES..end];
    if crc32fast::hash(body) != u32::from_le_bytes(array(&bytes[4..8])) {
        return Err(tear);
    }
    postcard::from_bytes(body).map(|record| (record, end)).map_err(|_| if body.is_empty() { Tear::Within } else { Tear::Unknown })
}

impl Journal {
    /// Begins a new file after the old ones. Those stay until `drop_replayed`.
    pub fn begin(dir: &Path, owner: Owner, replay: &Replay) -> Result<Journal> {
        let number = replay.last_number + 1;
        let file = create(dir, owner, number)?;
        let files = VecDeque::from([JournalFile { number, runs: Vec::new() }]);
        Ok(Journal { dir: dir.to_path_buf(), owner, file, written: HEADER_BYTES as u64, buffer: Vec::new(), files, files_max: FILES_MIN })
    }

    /// Removes the old files. Call it when their relevant records are written again.
    pub fn drop_replayed(&self, replay: &Replay) -> Result<()> {
        for number in &replay.found {
            let path = path(&self.dir, *number);
            fs::remove_file(&path).with_context(|| format!("can't remove {}", path.display()))?;
        }
        Ok(())
    }

    /// Adds a record for the next `write`.
    pub fn append(&mut self, record: &Record) -> Result<()> {
        match record {
            Record::Accepted { run, .. } | Record::Revoked { run, .. } => self.name(*run),
            Record::Ended(ended) => self.name(ended.run),
            _ => {}
        }
        append_frame(&mut self.buffer, record)
    }

    fn name(&mut self, run: RunId) {
        if let Some(newest) = self.files.back_mut() {
            newest.runs.push(run);
        }
    }

    /// Writes the added records with one call. After an error, the journal can't be used.
    pub fn write(&mut self) -> Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.file.write_all(&self.buffer).with_context(|| format!("can't write to the journal in {}", self.dir.display()))?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        self.buffer.shrink_to(1024 * 1024);
        Ok(())
    }

    pub fn wants_rotation(&self) -> bool {
        self.written > FILE_BYTES
    }

    /// Begins a new file, and removes the oldest ones. Every file begins with `head`. `records_of` returns the records that describe a run,
    /// or none if it is no longer relevant. If there is no space for a new file, the current one grows.
    pub fn rotate(&mut self, head: &[Record], records_of: impl Fn(RunId) -> Vec<Record>) -> Result<()> {
        self.write()?;
        let number = self.files.back().map_or(1, |newest| newest.number + 1);
        match create(&self.dir, self.owner, number) {
            Ok(file) => self.file = file,
            Err(error) => {
                log::warn!("can't create a new journal file, so the current one grows: {error:#}");
                self.written = 0;
                return Ok(());
            }
        }
        self.written = HEADER_BYTES as u64;
        self.files.push_back(JournalFile { number, runs: Vec::new() });
        for record in head {
            self.append(record)?;
        }
        self.write()?;
        while self.files.len() > self.files_max {
            self.drop_oldest(&records_of)?;
        }
        Ok(())
    }

    /// Writes the relevant records of the oldest file again, and removes it. If most of them were relevant, the journal may have more files
    /// in the future, otherwise fewer. So the cost of cleaning stays in proportion.
    fn drop_oldest(&mut self, records_of: &impl Fn(RunId) -> Vec<Record>) -> Result<()> {
        let Some(oldest) = self.files.pop_front() else { return Ok(()) };
        let before = self.written;
        let mut runs = oldest.runs;
        runs.sort_unstable();
        runs.dedup();
        for run in runs {
            for record in records_of(run) {
                self.append(&record)?;
            }
        }
        self.write()?;
        match self.written - before {
            carried if carried > FILE_BYTES / 2 => self.files_max += 1,
            carried if carried < FILE_BYTES / 4 => self.files_max = (self.files_max - 1).max(FILES_MIN),
            _ => {}
        }
        let path = path(&self.dir, oldest.number);
        fs::remove_file(&path).with_context(|| format!("can't remove {}", path.display()))
    }
}

fn append_frame(buffer: &mut Vec<u8>, record: &Record) -> Result<()> {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; FRAME_HEADER_BYTES]);
    postcard::to_extend(record, buffer).context("can't encode a journal record")?;
    let length = buffer.len() - start - FRAME_HEADER_BYTES;
    ensure!(length <= RECORD_BYTES_MAX, "a journal record of {length} bytes is longer than {RECORD_BYTES_MAX}");
    let checksum = crc32fast::hash(&buffer[start + FRAME_HEADER_BYTES..]);
    buffer[start..start + 4].copy_from_slice(&(length as u32).to_le_bytes());
    buffer[start + 4..start + 8].copy_from_slice(&checksum.to_le_bytes());
    Ok(())
}

/// Creates a file with its header. Reserves space for it if the file system can do that. So a full disk stops new runs before it stops
/// reports about old ones.
fn create(dir: &Path, owner: Owner, number: u64) -> Result<File> {
    let path = path(dir, number);
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.extend_from_slice(MAGIC);
    header.extend_from_slice(&VERSION.to_le_bytes());
    header.extend_from_slice(owner.data_dir.as_bytes());
    header.extend_from_slice(owner.boot.as_bytes());
    header.extend_from_slice(&number.to_le_bytes());
    header.extend_from_slice(&crc32fast::hash(&header).to_le_bytes());
    let create = || -> io::Result<File> {
        let mut file = OpenOptions::new().create_new(true).append(true).open(&path)?;
        if rustix::fs::fallocate(&file, FallocateFlags::KEEP_SIZE, 0, FILE_BYTES + FILE_BYTES / 4) == Err(rustix::io::Errno::NOSPC) {
            let _ = fs::remove_file(&path);
            return Err(rustix::io::Errno::NOSPC.into());
        }
        file.write_all(&header)?;
        Ok(file)
    };
    create().with_context(|| format!("can't create {}", path.display()))
}

fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("journal-{number:010}"))
}

/// The numbers of the journal files in `dir`, ascending.
fn numbers(dir: &Path) -> Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("can't read {}", dir.display()))? {
        let name = entry.with_context(|| format!("can't read {}", dir.display()))?.file_name();
        let Some(digits) = name.to_str().and_then(|name| name.strip_prefix("journal-")) else { continue };
        match digits.parse() {
            Ok(number) => numbers.push(number),
            Err(_) => bail!("{} is not a journal of a worker. Move it away", dir.join(name).display()),
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(bytes);
    array
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::{ClusterId, SessionId};

    const OWNER: Owner = Owner { data_dir: Uuid::from_u128(1), boot: Uuid::from_u128(2) };

    fn run(n: u128) -> RunId {
        RunId(Uuid::from_u128(n))
    }

    fn write(dir: &Path, records: &[Record]) -> PathBuf {
        let replayed = replay(dir, OWNER).unwrap();
        let mut journal = Journal::begin(dir, OWNER, &replayed).unwrap();
        for record in records {
            journal.append(record).unwrap();
        }
        journal.write().unwrap();
        path(dir, replayed.last_number + 1)
    }

    fn some_records() -> Vec<Record> {
        let session = Record::Session { cluster: ClusterId(Uuid::from_u128(7)), ledger: 2, session: SessionId(9) };
        vec![session, Record::Starting { run: run(1) }, Record::RecordedUpTo { index: 3 }]
    }

    #[test]
    fn records_are_read_again_after_several_restarts() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), &some_records());
        write(dir.path(), &[Record::Starting { run: run(2) }]);
        let replayed = replay(dir.path(), OWNER).unwrap();
        assert_eq!(replayed.records[..3], some_records());
        assert_eq!(replayed.records[3], Record::Starting { run: run(2) });
        assert!(!replayed.is_of_other_boot);
    }

    #[test]
    fn a_partly_written_last_record_is_truncated_at_any_length() {
        let dir = tempfile::tempdir().unwrap();
        let path = write(dir.path(), &some_records());
        let whole = fs::read(&path).unwrap();
        let frames: Vec<usize> = (0..3)
            .scan(HEADER_BYTES, |at, _| {
                *at += read_frame(&whole[*at..]).map_err(|_| ()).unwrap().1;
                Some(*at)
            })
            .collect();
        for length in 0..whole.len() {
            fs::write(&path, &whole[..length]).unwrap();
            let records = replay(dir.path(), OWNER).unwrap().records;
            assert_eq!(records.len(), frames.iter().filter(|end| **end <= length).count(), "cut at {length}");
            let later = write(dir.path(), &[]);
            assert!(replay(dir.path(), OWNER).is_ok(), "what was cut off once does not come up again behind a newer file");
            fs::remove_file(later).unwrap();
        }
        let mut zeros = whole[..frames[1]].to_vec();
        zeros.resize(whole.len() + 100, 0);
        fs::write(&path, zeros).unwrap();
        assert_eq!(replay(dir.path(), OWNER).unwrap().records.len(), 2, "grown, but never written");
    }

    #[test]
    fn damage_in_the_middle_is_refused_with_the_file_name_and_advice() {
        let dir = tempfile::tempdir().unwrap();
        let path = write(dir.path(), &some_records());
        let whole = fs::read(&path).unwrap();
        let last = whole.len() - 1;
        for at in 0..last {
            let mut bytes = whole.clone();
            bytes[at] ^= 0x40;
            fs::write(&path, &bytes).unwrap();
            match replay(dir.path(), OWNER) {
                Err(error) => assert!(format!("{error:#}").contains("journal-0000000001"), "{error:#}"),
                Ok(replayed) => assert!(replayed.records.len() < 3, "flip at {at} was not noticed"),
            }
        }
        let mut bytes = whole;
        bytes[HEADER_BYTES + FRAME_HEADER_BYTES] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let error = format!("{:#}", replay(dir.path(), OWNER).unwrap_err());
        assert!(error.contains("damaged at byte 56") && error.contains("move the data directory of the worker away"), "{error}");
    }

    #[test]
    fn after_a_reboot_a_damaged_journal_is_read_up_to_the_damage() {
        let dir = tempfile::tempdir().unwrap();
        let path = write(dir.path(), &some_records());
        let mut bytes = fs::read(&path).unwrap();
        let last = bytes.len() - 1;
        bytes[last - 10] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let replayed = replay(dir.path(), Owner { boot: Uuid::from_u128(3), ..OWNER }).unwrap();
        assert!(replayed.is_of_other_boot && replayed.records.len() < 3);
    }

    #[test]
    fn a_journal_of_another_directory_or_version_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = write(dir.path(), &some_records());
        let error = replay(dir.path(), Owner { data_dir: Uuid::from_u128(8), ..OWNER }).unwrap_err();
        assert!(format!("{error:#}").contains("belongs to the data directory"), "{error:#}");
        let mut bytes = fs::read(&path).unwrap();
        bytes[8] = 9;
        fs::write(&path, &bytes).unwrap();
        assert!(format!("{:#}", replay(dir.path(), OWNER).unwrap_err()).contains("version 9"));
        fs::write(&path, "hello, this is some other file that has nothing to do with a journal").unwrap();
        assert!(format!("{:#}", replay(dir.path(), OWNER).unwrap_err()).contains("not a journal"));
    }

    #[test]
    fn the_journal_stays_bounded_and_keeps_what_matters() {
        let dir = tempfile::tempdir().unwrap();
        let mut journal = Journal::begin(dir.path(), OWNER, &Replay::default()).unwrap();
        let kept = run(77);
        let accepted = |run| Record::Accepted { run, epoch: 1, origin: std::sync::Arc::new(crate::origin_in_tests(&"x".repeat(255))) };
        journal.append(&accepted(kept)).unwrap();
        for n in 0..200_000 {
            journal.append(&accepted(run(1000 + n))).unwrap();
            if journal.wants_rotation() || journal.buffer.len() > 100_000 {
                journal.write().unwrap();
            }
            if journal.wants_rotation() {
                journal.rotate(&[], |run| if run == kept { vec![accepted(run)] } else { Vec::new() }).unwrap();
            }
        }
        journal.write().unwrap();
        let bytes: u64 = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().metadata().unwrap().len()).sum();
        assert!(bytes < FILE_BYTES * (FILES_MIN as u64 + 2), "{bytes}");
        assert!(replay(dir.path(), OWNER).unwrap().records.contains(&accepted(kept)));
    }
}
