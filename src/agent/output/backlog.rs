//! The output of a kept run while no worker reads it. Pure.
//!
//! It keeps its own beginning and its own end, each as long as that of a whole output. So it has every byte that the run keeps, however
//! much the command has printed before.

use chrono_flow_model::Stream;

use super::spool::{BATCH_BYTES, Batch, Keep};

pub struct Backlog {
    keep: Keep,
    full: Vec<Batch>,
    last: Batch,
}

impl Backlog {
    pub fn new(bytes_max: u32) -> Backlog {
        Backlog { keep: Keep::half_and_half(bytes_max.into()), full: Vec::new(), last: Batch::default() }
    }

    pub fn push(&mut self, stream: Stream, bytes: &[u8]) {
        for piece in bytes.chunks(BATCH_BYTES) {
            if self.last.is_full() {
                let total = self.last.end();
                self.full.push(std::mem::replace(&mut self.last, Batch::at(total)));
                self.full.retain(|batch| self.keep.next(batch.offset, total) < batch.end());
            }
            self.last.push(stream, piece);
        }
    }

    /// The pieces with their offsets.
    pub fn segments(&self) -> impl Iterator<Item = (u64, Stream, &[u8])> {
        self.full.iter().chain([&self.last]).flat_map(Batch::segments)
    }
}
