//! Applies a history to a ledger, and notes all that others can see of each step.
//!
//! This file is compiled twice: as a module of this suite, and by scripts/build-replay as a program with the ledger of a release.
//! So it may use only released names, and only the dependencies of that ledger.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Read, Write};

use chrono_flow_ledger::{Effect, Ledger, OpenRun, Reply, decode_entry};
use chrono_flow_model::level::level_max;
use chrono_flow_model::{JobId, RunId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
pub enum Step {
    /// Applies the bytes of `encode_entry` at the next index.
    Entry(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Continues with the ledger that its own snapshot gives, as after a restart.
    Reload,
    /// Continues with an empty ledger, as after the loss of all controllers.
    Lose,
}

/// The result of a step, in a form that two versions can compare.
#[derive(PartialEq, Serialize, Deserialize)]
pub struct Observation {
    pub replies: Vec<String>,
    pub effects: Vec<String>,
    /// The ledger's answers about the runs and jobs in the effects. They depend on indexes that no snapshot has.
    pub answers: Vec<String>,
    #[serde(with = "serde_bytes")]
    pub snapshot: Vec<u8>,
}

/// The replies and effects of a step. Only an entry has any.
#[derive(Default)]
pub struct Applied {
    pub replies: Vec<Reply>,
    pub effects: Vec<Effect>,
}

pub fn apply(ledger: &mut Ledger, step: &Step) -> Applied {
    let mut applied = Applied::default();
    match step {
        Step::Entry(bytes) => {
            let commands = decode_entry(bytes).expect("the ledger reads every entry of its levels");
            applied.replies = ledger.apply(ledger.applied() + 1, commands, &mut applied.effects);
        }
        Step::Reload => *ledger = Ledger::decode(&ledger.encode()).expect("the ledger reads its own snapshot"),
        Step::Lose => *ledger = Ledger::default(),
    }
    // The ledger forgets sessions in the order of a `HashSet`, which differs in each process. All other effects keep their order.
    for sessions in applied.effects.chunk_by_mut(|one, next| matches!((one, next), (Effect::Session(_), Effect::Session(_)))) {
        sessions.sort();
    }
    applied
}

pub fn observe(ledger: &Ledger, applied: &Applied) -> Observation {
    let mut answers = Vec::new();
    for effect in BTreeSet::from_iter(&applied.effects) {
        match effect {
            Effect::Run(run) => answers.push(about_run(ledger, *run)),
            Effect::Waiting(job) => answers.push(about_job(ledger, *job)),
            _ => {}
        }
    }
    Observation {
        replies: applied.replies.iter().map(|reply| format!("{reply:?}")).collect(),
        effects: applied.effects.iter().map(|effect| format!("{effect:?}")).collect(),
        answers,
        snapshot: ledger.encode(),
    }
}

fn about_run(ledger: &Ledger, id: RunId) -> String {
    if let Some(run) = ledger.open_run(id) {
        return about_open_run(ledger, run);
    }
    let Some(row) = ledger.run(id) else { return format!("run {id}: forgotten") };
    let row = ledger.with_parameters(row);
    format!(
        "run {id}: parameters {:?}, key {:?}, flow {:?}, backfill {:?}, moved from {:?}",
        row.parameters,
        row.key,
        ledger.flow_of(id),
        row.backfill_id,
        row.moved_from.map(|at| at.0),
    )
}

fn about_open_run(ledger: &Ledger, run: &OpenRun) -> String {
    let now = ledger.watermark();
    let ahead = Vec::from_iter(ledger.ahead_of(run).iter().map(|other| other.id));
    format!(
        "run {}: variables {:?}, idempotency key {:?}, gated {}, since {}, ahead {ahead:?}, unmet need {:?}, yields to {:?}",
        run.id,
        ledger.variables(run.id),
        ledger.idempotency_key(run.id),
        ledger.is_gated(run),
        ledger.waits_since(run).0,
        ledger.unmet_need(run, now).map(|(link, _)| link.id),
        ledger.yields_to(run, now),
    )
}

fn about_job(ledger: &Ledger, job: JobId) -> String {
    format!(
        "job {job}: open {}, unreachable {}, held by a backfill {}, in trouble {}",
        ledger.has_open(job),
        ledger.has_unreachable(job),
        ledger.is_held_by_backfill(job),
        ledger.is_in_trouble(job, None),
    )
}

/// Writes a value after its length.
pub fn send(output: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    // Release 4 has postcard 1, and only `to_slice` is the same there. So this tries buffers of growing sizes.
    for size in [1 << 14, 1 << 18, 1 << 22, 1 << 26, 1 << 30] {
        if let Ok(bytes) = postcard::to_slice(value, &mut vec![0; size]) {
            output.write_all(&(bytes.len() as u32).to_le_bytes())?;
            return output.write_all(bytes);
        }
    }
    Err(io::Error::other("a value does not fit into 1 GiB"))
}

pub fn receive<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    input.read_exact(&mut bytes)?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

/// Sends its highest level. Then it answers each history with one observation for each step, until its input ends.
#[allow(dead_code, reason = "only the program of a release starts here")]
fn main() -> io::Result<()> {
    let mut input = io::stdin().lock();
    let mut output = BufWriter::new(io::stdout().lock());
    send(&mut output, &level_max())?;
    output.flush()?;
    while let Ok(history) = receive::<Vec<Step>>(&mut input) {
        let mut ledger = Ledger::default();
        for step in &history {
            let applied = apply(&mut ledger, step);
            send(&mut output, &observe(&ledger, &applied))?;
        }
        output.flush()?;
    }
    Ok(())
}
