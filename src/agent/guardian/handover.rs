//! The messages about kept runs, between a guardian and the workers that come after its own (PROTOCOL E6).
//!
//! The two sides can have different versions, so this format is frozen, with all types in it. A change needs a new [`VERSION`], and a
//! worker must still speak the old ones.
//!
//! ```text
//! guardian: Hello, for each run (Run, Output …, Event …), Complete              Event …
//! worker:                                                           Take, then  Lease, Stop, Release …  Suspend …, Leave
//! ```

use serde::{Deserialize, Serialize};

use crate::output::buffer::Suspended;
use crate::output::mask::MaskState;
use crate::runs::{Ending, KeptEvent, KeptJob};
use chrono_flow_model::{OutputPart, RunId};

pub(super) const VERSION: u32 = 1;

/// From the guardian to a worker.
#[derive(Serialize, Deserialize)]
pub(super) enum KeptReport {
    Hello {
        version: u32,
    },
    /// On a connection, the reading ends of standard output and standard error come with this frame.
    Run(KeptRun),
    /// Masked output of the last `Run`.
    Output(OutputPart),
    Event(RunId, KeptEvent),
    Complete,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct KeptRun {
    pub run: RunId,
    pub job: KeptJob,
    /// The texts to mask, as they were at the start. Their files may have changed since.
    pub secrets: Vec<Vec<u8>>,
    pub mask: MaskState,
    pub output: Suspended,
    /// A worker has crashed while it was reading the output.
    pub has_gap: bool,
}

/// From a worker to the guardian.
#[derive(Serialize, Deserialize, Debug, Clone)]
pub(crate) enum KeptOrder {
    /// The worker has everything, and reads the pipes from now on. A shorter `keep_ms` counts at once.
    Take {
        keep_ms: u64,
    },
    /// The worker has a session, so the ledger knows its `keep_ms` (PROTOCOL D3).
    Lease {
        end_boot_ms: u64,
        keep_ms: u64,
    },
    Stop {
        run: RunId,
        grace_ms: u64,
        why: Ending,
    },
    /// The journal has the end of the run. Forget it, and kill it if it still runs.
    Release {
        run: RunId,
    },
    /// The worker has stored all output that it has read, and reads no more.
    Suspend {
        run: RunId,
        mask: MaskState,
        output: Suspended,
    },
    /// Close the connection, and keep the runs.
    Leave,
    /// Kill everything and exit.
    Shutdown,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::{Exit, Limit};
    use chrono_flow_model::{Reason, Stream, UnixMs, Usage};

    #[track_caller]
    fn frozen(message: impl Serialize, bytes: &str) {
        let found = hex::encode(postcard::to_vec(&message).unwrap());
        assert_eq!(found, bytes.replace("RUN", &format!("10{:032x}", 5)).replace(' ', ""));
    }

    #[test]
    fn the_bytes_of_version_1_are_frozen() {
        let (run, at) = (RunId(uuid::Uuid::from_u128(5)), UnixMs(4));
        let job = KeptJob { kill_grace_s: 1, lost_after_s: 2, max_output_bytes: 3, success_exit_codes: vec![4], is_request: false };
        let kept = KeptRun { run, job, secrets: vec![vec![9]], mask: MaskState::AFTER_GAP, output: Suspended::default(), has_gap: true };
        frozen([KeptReport::Hello { version: VERSION }, KeptReport::Complete], "0001 04");
        frozen(KeptReport::Run(kept), "01 RUN 010203010400 010109 00000101 0000 01");
        frozen(KeptReport::Output(OutputPart { offset: 7, stream: Stream::Stderr, bytes: vec![9] }), "02 07 01 0109");
        frozen(KeptReport::Event(run, KeptEvent::Started { pid: 1, start_time_ticks: 2, at }), "03 RUN 00 010208");
        frozen([KeptEvent::Stopping(Ending::TimedOut), KeptEvent::Exceeded(Limit::Processes)], "0100 0201");
        frozen(KeptEvent::Exited { exit: Exit::Signal(9), at, is_last: true }, "03 0112 08 01");
        frozen([KeptEvent::Stopped { processes: "a".into() }, KeptEvent::Unkillable { processes: "b".into() }], "040161 050162");
        frozen(KeptEvent::Gone { at, usage: Some(Usage { cpu_ms: 2, memory_peak_bytes: Some(3) }) }, "06 08 01 020103");
        let wrote = [Ok([("A".into(), "1".into())].into()), Err("b".into())].map(KeptEvent::Wrote);
        frozen((KeptEvent::InFlow, wrote), "07 0800 0101410131 0801 0162");
        frozen(KeptEvent::IdlesWith(vec![3]), "09 0103");
        frozen([Ending::Drained, Ending::LeaseOver, Ending::NotTakenOver, Ending::GivenUp, Ending::GuardianLost], "02 03 04 05 06");
        frozen([KeptOrder::Take { keep_ms: 1 }, KeptOrder::Lease { end_boot_ms: 2, keep_ms: 3 }], "0001 010203");
        frozen(KeptOrder::Stop { run, grace_ms: 7, why: Ending::Cancelled(Reason::Overlap) }, "02 RUN 07 0100");
        frozen(KeptOrder::Suspend { run, mask: MaskState::default(), output: Suspended::default() }, "04 RUN 00000000 0000");
        frozen([KeptOrder::Release { run }, KeptOrder::Leave, KeptOrder::Shutdown], "03 RUN 05 06");
    }
}
