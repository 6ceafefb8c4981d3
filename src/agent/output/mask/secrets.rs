//! The secrets of a run, with their finder. A large finder takes time and memory. So the runs with the same secrets share one, it stays a
//! while for the next of them, and another thread builds it.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

use chrono_flow_platform::os::lock::Locked;

use super::finder::Finder;
use super::forms;

/// Up to this size of all secrets, building a finder costs less than handing it to another thread.
const SMALL_BYTES_MAX: usize = 512;
/// From this size, one finder is built at a time. That limits the memory, and a run with one large secret does not wait for it.
const HUGE_BYTES_MIN: usize = 128 * 1024;
/// The limits for the secrets that no run uses. Their finders have about 50 times their size.
const IDLE_BYTES_MAX: usize = 1024 * 1024;
const IDLE_MAX: Duration = Duration::from_secs(90);
/// The list for a handover must fit into a frame of the guardian, also with a length before each text.
const HANDED_BYTES_MAX: usize = 1536 * 1024;

/// All secrets that are not small, with the time at which a run last asked for them. The latest are first.
static SHARED: Mutex<Vec<(Arc<Secrets>, Instant)>> = Mutex::new(Vec::new());
static HUGE_BUILDS: Semaphore = Semaphore::const_new(1);

pub struct Secrets {
    texts: Vec<String>,
    bytes: usize,
    finder: OnceLock<Option<Finder>>,
    /// Further runs wait here, and not in a thread each.
    building: tokio::sync::Mutex<()>,
}

impl Secrets {
    /// Builds nothing yet.
    pub fn of(mut texts: Vec<String>) -> Arc<Secrets> {
        texts.sort_unstable();
        texts.dedup();
        let bytes = texts.iter().map(String::len).sum();
        let mut secrets = Arc::new(Secrets { texts, bytes, finder: OnceLock::new(), building: Default::default() });
        if bytes > SMALL_BYTES_MAX {
            let mut shared = SHARED.locked();
            if let Some(index) = shared.iter().position(|(known, _)| known.bytes == bytes && known.texts == secrets.texts) {
                secrets = shared.remove(index).0;
            }
            shared.insert(0, (secrets.clone(), Instant::now()));
            drop(shared);
            Secrets::forget_idle();
        }
        secrets
    }

    /// Those that another process has handed over.
    pub fn handed(texts: &[Vec<u8>]) -> Arc<Secrets> {
        Secrets::of(texts.iter().map(|text| String::from_utf8_lossy(text).into_owned()).collect())
    }

    /// The texts for the next worker. It may be of release 4, which needs each form, the longest first.
    pub fn to_hand_over(&self) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        forms::each_of_release_4(&self.texts, |text| all.push(text.as_bytes().to_vec()));
        all.sort_unstable_by(|one, other| other.len().cmp(&one.len()).then(one.cmp(other)));
        all.dedup();
        if all.iter().map(|text| text.len() + 3).sum::<usize>() > HANDED_BYTES_MAX {
            all.retain(|form| self.texts.binary_search_by(|text| text.as_bytes().cmp(form)).is_ok());
        }
        all
    }

    /// Drops the secrets that no run has used for a while, and those beyond the limit.
    pub fn forget_idle() {
        let mut idle_bytes = 0;
        SHARED.locked().retain(|(secrets, asked_at)| {
            if Arc::strong_count(secrets) > 1 {
                return true;
            }
            idle_bytes += secrets.bytes;
            idle_bytes <= IDLE_BYTES_MAX && asked_at.elapsed() <= IDLE_MAX
        });
    }

    pub fn texts(&self) -> &[String] {
        &self.texts
    }

    /// Builds a large finder without blocking this thread.
    pub async fn prepare(self: &Arc<Secrets>) {
        if self.bytes <= SMALL_BYTES_MAX {
            return;
        }
        let _building = self.building.lock().await;
        if self.finder.get().is_some() {
            return;
        }
        let _turn = if self.bytes >= HUGE_BYTES_MIN { HUGE_BUILDS.acquire().await.ok() } else { None };
        let secrets = self.clone();
        // If no thread does it, the first output does.
        let _ = tokio::task::spawn_blocking(move || secrets.prepare_now()).await;
    }

    /// Builds the finder on this thread.
    pub fn prepare_now(&self) {
        self.finder();
    }

    /// None if there is nothing to find. Blocks unless it is prepared.
    pub(super) fn finder(&self) -> Option<&Finder> {
        self.finder.get_or_init(|| Finder::new(&forms::to_mask(&self.texts))).as_ref()
    }
}
