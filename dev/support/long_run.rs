//! A run that lasts until the test lets it end, for tests of restarts.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::api::{Api, Row};
use crate::wait::eventually;

/// Prints the numbers from 1 on, also into a file, and exits with 7.
pub const COUNTS: &str = "n=0; until [ -e $D/go ]; do n=$((n+1)); echo $n; echo $n >> $D/printed; sleep 0.2; done; exit 7";
const GAP: &str = "[chrono-flow: the worker crashed here, so some output may be missing]";

pub struct LongRun {
    pub id: String,
    dir: tempfile::TempDir,
}

impl LongRun {
    /// Creates a job with these further fields, and waits until it runs. In its command, `await NAME` waits for `LongRun::allow`.
    pub fn start(api: &Api, command: &str, mut job: Value) -> LongRun {
        let dir = tempfile::Builder::new().prefix("run").tempdir().unwrap();
        std::fs::set_permissions(&dir, std::os::unix::fs::PermissionsExt::from_mode(0o777)).unwrap();
        let tools = "await() { until [ -e $D/$1 ]; do sleep 0.2; done; }; echo $$ >> $D/pid";
        job["command"] = json!(format!("D={}; {tools}; {command}", dir.path().display()));
        job["name"] = json!(dir.path().file_name().unwrap().to_str());
        let run = LongRun { id: Row::read(&api.run_now(&api.create(job), None)).id, dir };
        eventually("the command runs", || (run.show(api)["state"] == "running" && !run.read("pid").is_empty()).then_some(()));
        run
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn allow(&self, name: &str) {
        std::fs::write(self.path(name), "").unwrap();
    }

    pub fn show(&self, api: &Api) -> Value {
        api.get(&format!("/runs/{}", self.id)).expect(200)
    }

    /// Whether the main process of its first attempt is alive.
    pub fn is_alive(&self) -> bool {
        is_alive(self.read("pid").lines().next().expect("it has started"))
    }

    #[track_caller]
    pub fn wait_dead(&self) {
        eventually("the command is dead", || (!self.is_alive()).then_some(()));
    }

    /// Waits until [`COUNTS`] has printed some more.
    #[track_caller]
    pub fn wait_progress(&self) {
        let before = self.read("printed").lines().count();
        eventually("the command goes on", || (self.read("printed").lines().count() > before + 2).then_some(()));
    }

    #[track_caller]
    pub fn wait_state(&self, api: &Api, state: &str) -> Value {
        api.wait_ended(&self.id);
        let run = self.show(api);
        assert_eq!(run["state"], state, "{run}");
        run
    }

    /// Ends [`COUNTS`]. It must have run once, and numbers may be missing only at the mark of a crash.
    #[track_caller]
    pub fn finish_counting(&self, api: &Api, crashes: usize) {
        self.allow("go");
        let run = self.wait_state(api, "failed");
        assert_eq!((&run["exit_code"], &run["output_truncated"]), (&json!(7), &json!(crashes > 0)), "{run}");
        assert_eq!(self.read("pid").lines().count(), 1, "it has started once");
        let (output, mut last, mut is_after_gap) = (api.output(&self.id), 0, false);
        for line in output.lines() {
            if line != GAP {
                let number: usize = line.parse().expect(line);
                assert!(number == last + 1 || is_after_gap && number > last, "{number} follows {last}:\n{output}");
                last = number;
            }
            is_after_gap = line == GAP;
        }
        assert_eq!((last, output.matches(GAP).count()), (self.read("printed").lines().count(), crashes), "{output}");
    }
}

pub fn is_alive(pid: impl std::fmt::Display) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}
