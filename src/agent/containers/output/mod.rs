//! Follows the log of a container, through lost connections and restarts of the worker. `transcript` joins the readings.

mod transcript;

use std::time::Duration;

use futures::StreamExt;
use futures::stream::ReadyChunks;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::output::mask::Secrets;
use chrono_flow_model::containers::Backend;
use chrono_flow_model::{Stream, UnixMs};
use chrono_flow_platform::os::clock::wall_now;

use super::notes::Note;
use super::plan::last_line;
use super::service::{AGAIN, ASK_WAIT, Entries, Entry, Fault};
use super::shared::{News, Shared};
use transcript::{Beginning, Transcript};

/// A stream can hang without an error, so a silent one is opened anew.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The same after the end of the container.
const LAST_SILENCE_MAX: Duration = Duration::from_secs(2);
/// After the end of the container, failed calls are repeated for so long.
const PATIENCE: Duration = Duration::from_secs(30);
const SAVE_EVERY: Duration = Duration::from_secs(1);
/// If nobody has read the log of a Pod for so long, its kubelet has had the time to rotate it.
const UNREAD_MS_MAX: i64 = 8_000;
/// An entry that comes so soon after the start, whose time has only seconds, counts as the first.
const PROMPT_MS_MAX: i64 = 2_000;
const BATCH_ENTRIES_MAX: usize = 256;
/// A kubelet rotates a log at 10 MiB, and stores about 40 bytes with each line.
const ROTATED_BYTES_MIN: u64 = 200 * 1024;
/// The entries of such a log gather for this time or up to this size, because each batch costs a question.
const GATHER: Duration = Duration::from_secs(3);
const GATHER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The main loop stores about this much in one turn, so that a large batch does not delay starts.
const PORTION_BYTES: usize = 64 * 1024;

#[derive(Clone, Copy, PartialEq)]
pub enum Phase {
    Unstarted,
    Running(UnixMs),
    Over { started_at: Option<UnixMs>, has_proof: bool, has_exited_by_itself: bool },
}

impl Phase {
    fn is_over(&self) -> bool {
        matches!(self, Phase::Over { .. })
    }
}

/// The reader of the log before this one.
pub enum Earlier {
    Nothing { secrets: Vec<String> },
    Process { stored_bytes: u64 },
}

struct Reader<'a> {
    shared: &'a Shared,
    note: Note,
    patience: Patience,
    transcript: Transcript,
    saved_at: Instant,
    /// The end of the last reading, or else the start of the container.
    unread_since: UnixMs,
    /// The last reading was given up for its silence, and did not break off.
    was_silent: bool,
    daemon: Daemon,
}

/// Whether the daemon may have been restarted during the run.
#[derive(Clone, Copy, PartialEq)]
enum Daemon {
    Steady,
    /// It was still the same at this time.
    Unwatched(UnixMs),
    MayHaveRestarted,
}

struct Patience {
    phase: watch::Receiver<Phase>,
    over_since: Option<Instant>,
}

/// Sends all output to the main loop. Returns the secrets of the run, if they are known.
pub async fn read(shared: &Shared, note: Note, earlier: Earlier, mut phase: watch::Receiver<Phase>) -> Option<Vec<String>> {
    let first = *phase.wait_for(|phase| *phase != Phase::Unstarted).await.ok()?;
    let (Phase::Running(started_at) | Phase::Over { started_at: Some(started_at), .. }) = first else { return None };
    let mut patience = Patience { phase, over_since: None };
    let beginning = if note.has_first_line { Beginning::FirstLine } else { Beginning::Assumed };
    let was_away = matches!(earlier, Earlier::Process { .. });
    let (secrets, stored_bytes) = match earlier {
        Earlier::Nothing { secrets } => (Ok(secrets), 0),
        Earlier::Process { stored_bytes } => (recall_secrets(shared, &note, &mut patience).await, stored_bytes),
    };
    let position = shared.notes.position(&note.place).unwrap_or_default();
    let to_mask = Secrets::of(secrets.clone().unwrap_or_default());
    to_mask.prepare().await;
    let mut transcript = Transcript::new(position, stored_bytes, beginning, to_mask);
    if note.has_first_line {
        transcript.expect_last_line(last_line(note.kept.run));
    }
    let mut reader = Reader {
        shared,
        note,
        patience,
        transcript,
        saved_at: Instant::now(),
        unread_since: started_at,
        was_silent: false,
        daemon: Daemon::Steady,
    };
    if was_away {
        reader.daemon = Daemon::Unwatched(started_at);
        reader.doubt_beginning(started_at + PROMPT_MS_MAX);
    }
    match &secrets {
        Ok(_) => reader.read_all().await,
        Err(fault) => reader.transcript.gap(&format!("the worker can't mask the secrets of the run after its restart: {fault}")),
    }
    reader.store().await;
    secrets.ok()
}

/// A worker never writes secrets to its disk, so after a restart only the back end has them.
async fn recall_secrets(shared: &Shared, note: &Note, patience: &mut Patience) -> Result<Vec<String>, Fault> {
    if note.secret_names.is_empty() {
        return Ok(Vec::new());
    }
    loop {
        match shared.service.variables(&note.place).await {
            Ok(mut all) => return Ok(Vec::from_iter(note.secret_names.iter().filter_map(|name| all.remove(name)))),
            Err(fault) => patience.pause(fault).await?,
        }
    }
}

async fn gather(batch: &mut Vec<Result<Entry, Fault>>, batches: &mut ReadyChunks<Entries>) {
    let until = Instant::now() + GATHER;
    let mut bytes = 0;
    while bytes < GATHER_BYTES_MAX
        && let Ok(Some(more)) = timeout_at(until, batches.next()).await
    {
        bytes += more.iter().flatten().map(|entry| size_of::<Entry>() + entry.bytes.len()).sum::<usize>();
        batch.extend(more);
    }
}

/// Cuts output into portions for the main loop. There is at least one, because it also tells of a gap.
fn in_portions(parts: Vec<(Stream, Vec<u8>)>) -> Vec<Vec<(Stream, Vec<u8>)>> {
    let (mut portions, mut portion, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (stream, part) in parts {
        for piece in part.chunks(PORTION_BYTES) {
            if bytes >= PORTION_BYTES {
                portions.push(std::mem::take(&mut portion));
                bytes = 0;
            }
            portion.push((stream, piece.to_vec()));
            bytes += piece.len();
        }
    }
    portions.push(portion);
    portions
}

impl Patience {
    /// Waits before the next try, or returns the fault if there is none.
    async fn pause(&mut self, fault: Fault) -> Result<(), Fault> {
        let phase = *self.phase.borrow();
        if let Phase::Over { has_proof, .. } = phase {
            let may_pass = has_proof && matches!(fault, Fault::Busy(_) | Fault::Unanswered(_));
            if !may_pass || self.over_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                return Err(fault);
            }
        }
        sleep(AGAIN).await;
        Ok(())
    }

    async fn end(&mut self) {
        let _ = self.phase.wait_for(Phase::is_over).await;
    }
}

impl Reader<'_> {
    async fn read_all(&mut self) {
        let mut was_followed = false;
        let mut has_ended_in_outage = false;
        while !self.patience.phase.borrow().is_over() {
            let began = Instant::now();
            let began_at = self.unread_since;
            let result = self.read(true).await;
            was_followed = result.is_ok();
            has_ended_in_outage = matches!(result, Err(Fault::Busy(_))) || has_ended_in_outage && began.elapsed() < ASK_WAIT;
            // Podman goes through the whole log for each reading.
            let rest = if self.note.backend == Backend::Podman { SILENCE_MAX.min(began.elapsed() * 4) } else { Duration::ZERO };
            let goes_on = timeout(AGAIN + rest, self.patience.end()).await.is_err();
            if !std::mem::take(&mut self.was_silent) && goes_on && self.daemon == Daemon::Steady {
                self.daemon = Daemon::Unwatched(began_at);
            }
        }
        // A stream that follows can end before the last lines.
        while let Err(fault) = self.read_to_end().await {
            if let Err(fault) = self.patience.pause(fault).await {
                return self.transcript.gap(&fault.to_string());
            }
        }
        // A kubelet stops following at the exit, even if there are newer files.
        self.transcript.finish(was_followed && self.note.backend != Backend::Kubernetes);
        if self.daemon == Daemon::MayHaveRestarted {
            self.transcript.gap("Docker may have been restarted during the run, which can also drop lines above");
        } else if has_ended_in_outage && self.note.backend == Backend::Docker {
            self.transcript.gap("Docker was down near the end of the command");
        } else if self.transcript.lacks_last_line()
            && matches!(*self.patience.phase.borrow(), Phase::Over { has_exited_by_itself: true, .. })
        {
            self.transcript.gap("the log on its node lacks the last line");
        }
    }

    /// If a kubelet breaks off, the API server ends its answer as if it were complete. So two readings must agree.
    async fn read_to_end(&mut self) -> Result<(), Fault> {
        self.read(false).await?;
        let first = self.transcript.has_same_end();
        if self.note.backend != Backend::Kubernetes || first == Some(true) {
            return Ok(());
        }
        self.read(false).await?;
        match (first, self.transcript.has_same_end()) {
            (_, Some(true)) | (None, None) => Ok(()),
            _ => Err(Fault::Unanswered("Kubernetes sends only a part of the log".into())),
        }
    }

    async fn read(&mut self, follows: bool) -> Result<(), Fault> {
        let shared = self.shared;
        if let Daemon::Unwatched(since) = self.daemon {
            self.daemon = if shared.service.may_have_restarted(since).await? { Daemon::MayHaveRestarted } else { Daemon::Steady };
        }
        let place = self.note.place.clone();
        let opening = shared.service.log(&place, self.transcript.reopen(), follows);
        let entries = self.unless_silent(follows, opening).await??;
        let unread_until = self.unread_since + UNREAD_MS_MAX;
        if wall_now() > unread_until {
            self.doubt_beginning(unread_until);
        }
        let result = self.copy(follows, entries).await;
        self.transcript.end_reading();
        self.unread_since = wall_now();
        result
    }

    /// A kubelet serves only the newest 10 MiB, and does not say whether there was more.
    fn doubt_beginning(&mut self, unless_by: UnixMs) {
        if self.note.backend == Backend::Kubernetes {
            self.transcript.doubt_beginning(unless_by);
        }
    }

    async fn copy(&mut self, follows: bool, entries: Entries) -> Result<(), Fault> {
        let mut batches = entries.ready_chunks(BATCH_ENTRIES_MAX);
        while let Some(mut batch) = self.unless_silent(follows, batches.next()).await? {
            // A kubelet goes on with a new file without a sign, and drops the unread rest of the old one.
            if self.note.backend == Backend::Kubernetes && self.transcript.bytes() >= ROTATED_BYTES_MIN {
                gather(&mut batch, &mut batches).await;
                // If this fails, the next batch or the last reading gets the mark.
                if let Ok(Some(at_ns)) = self.shared.service.newest_log_file_ns(&self.note.place).await {
                    self.transcript.see_file(at_ns);
                }
            }
            let pushed = batch.into_iter().try_for_each(|entry| entry.map(|entry| self.transcript.push(entry)));
            self.store().await;
            pushed?;
        }
        Ok(())
    }

    async fn unless_silent<T>(&mut self, follows: bool, answer: impl Future<Output = T>) -> Result<T, Fault> {
        let is_hopeless = matches!(*self.patience.phase.borrow(), Phase::Over { has_proof: false, .. });
        let after_end = async {
            self.patience.end().await;
            sleep(LAST_SILENCE_MAX).await;
        };
        tokio::select! {
            biased;
            answer = answer => return Ok(answer),
            () = after_end, if follows || is_hopeless => {}
            () = sleep(SILENCE_MAX) => {}
        }
        self.was_silent = true;
        Err(Fault::Unanswered(format!("{} does not send the log", self.note.backend.title())))
    }

    async fn store(&mut self) {
        let (parts, has_gap) = self.transcript.take();
        let mut is_stored = true;
        for parts in in_portions(parts) {
            let (stored, answer) = oneshot::channel();
            let _ = self.shared.news.send((self.note.kept.run, News::Output { parts, has_gap, stored })).await;
            is_stored &= answer.await.is_ok();
        }
        if is_stored && let Some(position) = self.transcript.position().filter(|_| has_gap || self.saved_at.elapsed() >= SAVE_EVERY) {
            self.shared.notes.save_position(&self.note.place, &position);
            self.saved_at = Instant::now();
        }
    }
}
