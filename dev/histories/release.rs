//! The ledger of a release, in a process of its own.

use std::io::{self, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::LazyLock;

use crate::difference;
use crate::history::History;
use crate::replay::{self, Observation};

static PROGRAM: LazyLock<String> = LazyLock::new(build);

fn build() -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/build-replay");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let mut command = Command::new(script);
    command.args(std::env::var("CHRONO_FLOW_RELEASE").ok()).env("CARGO_TARGET_DIR", target).stderr(Stdio::inherit());
    let output = command.output().unwrap();
    assert!(output.status.success(), "scripts/build-replay has failed");
    String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
}

pub struct Release {
    /// The highest level that it reads.
    pub level: u32,
    process: Child,
    output: BufReader<ChildStdout>,
}

impl Release {
    pub fn start() -> Release {
        let mut process = Command::new(&*PROGRAM).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        let level = replay::receive(&mut output).unwrap();
        Release { level, process, output }
    }

    /// Replays a history. Returns a description of the first step with another result than today's.
    pub fn first_difference(&mut self, history: &History) -> Option<String> {
        replay::send(self.process.stdin.as_mut().unwrap(), &history.steps).unwrap();
        let mut first = None;
        // It reads all observations, so that the next history begins with its own.
        for (number, today) in history.observations.iter().enumerate() {
            let received: io::Result<Observation> = replay::receive(&mut self.output);
            let Ok(released) = received else {
                return first.or(Some(format!("The release has crashed at step {number}, or soon after it.")));
            };
            if first.is_none() && released != *today {
                first = Some(difference::describe(number, &history.steps[number], &released, today));
            }
        }
        first
    }
}

impl Drop for Release {
    fn drop(&mut self) {
        // The process ends with its input. After a panic, it may first have to get rid of its output.
        drop(self.process.stdin.take());
        let _ = io::copy(&mut self.output, &mut io::sink());
        let _ = self.process.wait();
    }
}
