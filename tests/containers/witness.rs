//! The witness: a port that commands call. The kernel closes a call when its process ends, so neither the product nor the back end can
//! pretend a start or an end.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use crate::sandbox::{NODE, until};

pub struct Witness {
    port: u16,
    calls: Arc<Mutex<Vec<Call>>>,
}

struct Call {
    job: String,
    run: String,
    stream: TcpStream,
    /// Another command of the job was alive when this one began.
    has_overlapped: bool,
}

impl Call {
    fn is_alive(&self) -> bool {
        self.stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

impl Witness {
    pub fn start() -> Witness {
        let listener = TcpListener::bind((NODE, 0)).unwrap();
        let witness = Witness { port: listener.local_addr().unwrap().port(), calls: Arc::default() };
        let calls = witness.calls.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let line = BufReader::new(&stream).lines().next().and_then(Result::ok).unwrap_or_default();
                // A command can be killed before it says its name.
                let Some((job, run)) = line.split_once(' ') else { continue };
                let mut calls = calls.lock().unwrap();
                let has_overlapped = calls.iter().any(|call| call.job == job && call.is_alive());
                let _ = stream.write_all(b"seen\n");
                stream.set_nonblocking(true).unwrap();
                calls.push(Call { job: job.into(), run: run.into(), stream, has_overlapped });
            }
        });
        witness
    }

    /// A command that ends when the witness has seen it.
    pub fn greet(&self) -> String {
        self.command("read seen")
    }

    /// A command that runs until `release`.
    pub fn hold(&self) -> String {
        self.command("read seen; read released")
    }

    /// Like `hold`, in a session of its own, and deaf to SIGTERM.
    pub fn hold_stubbornly(&self) -> String {
        format!("trap '' TERM; setsid {} & wait", self.hold())
    }

    fn command(&self, rest: &str) -> String {
        format!("nc {NODE} {} -e sh -c 'echo $CHRONO_FLOW_JOB_ID $CHRONO_FLOW_RUN_ID; {rest}'", self.port)
    }

    pub fn has_seen(&self, run: &str) -> bool {
        self.calls.lock().unwrap().iter().any(|call| call.run == run)
    }

    pub fn is_alive(&self, run: &str) -> bool {
        self.calls.lock().unwrap().iter().any(|call| call.run == run && call.is_alive())
    }

    #[track_caller]
    pub fn wait_gone(&self, run: &str) {
        until("the command ends", || (!self.is_alive(run)).then_some(()));
    }

    #[track_caller]
    pub fn release(&self, run: &str) {
        assert!(self.is_alive(run), "the command of {run} does not run");
        for call in self.calls.lock().unwrap().iter_mut().filter(|call| call.run == run) {
            let _ = call.stream.write_all(b"released\n");
        }
    }

    /// No run has started twice, no job had two commands at once, and all have ended.
    pub fn check(&self) {
        let mut runs = BTreeSet::new();
        for call in self.calls.lock().unwrap().iter() {
            assert!(runs.insert(call.run.clone()), "{} has started twice", call.run);
            assert!(!call.has_overlapped, "{} has started beside another run of its job", call.run);
            assert!(!call.is_alive(), "{} is still running", call.run);
        }
    }
}
