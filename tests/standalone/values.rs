//! Values reach the next step: through restarts, and between users.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::api::{Api, Row};
use crate::server::{Place, eventually};

/// A root that writes one value, waits, and writes another. Its step prints both.
struct Flow {
    step: Value,
    file: PathBuf,
}

impl Flow {
    fn start(api: &Api, name: &str) -> Flow {
        let command = "V=$CHRONO_FLOW_VALUES; echo 'A=$(id) *' > $V; echo $V; until [ -e $V.go ]; do sleep 0.05; done; echo B=2 >> $V";
        let root = api.create(json!({"name": name, "command": command}));
        let parameters = json!({"A": null, "B": "none"});
        let step =
            api.create(json!({"name": format!("after {name}"), "after": [name], "parameters": parameters, "command": "echo \"$A,$B\""}));
        let run = Row::read(&api.call("POST", &format!("/jobs/{}/run", root["id"]), &[], Some(r#"{"flow": true}"#)).expect(202));
        let file = eventually("the root runs", || api.output(&run.id).strip_suffix('\n').map(PathBuf::from));
        Flow { step, file }
    }

    fn end_root(&self) {
        std::fs::write(self.file.with_extension("go"), "").unwrap();
        self.wait_removed();
    }

    fn wait_removed(&self) {
        eventually("the directory is removed", || (!self.file.parent().unwrap().exists()).then_some(()));
    }

    #[track_caller]
    fn expect_values(&self, api: &Api) {
        let run = eventually("the step ends", || api.runs_of(&self.step).into_iter().find(Row::is_final));
        assert_eq!((run.state.as_str(), api.output(&run.id).as_str()), ("succeeded", "$(id) *,2\n"));
    }
}

#[test]
fn values_of_kept_runs_survive_a_crash_of_the_server() {
    let (place, keep) = (Place::new(), ["--keep-runs-s", "60"]);
    let mut server = place.start_with(&keep, &[]);
    let [before, meanwhile, later] = ["before", "meanwhile", "later"].map(|name| Flow::start(&server.api(), name));
    before.end_root();
    before.expect_values(&server.api());
    server.kill();
    meanwhile.end_root();
    let server = place.start_with(&keep, &[]);
    later.end_root();
    meanwhile.expect_values(&server.api());
    later.expect_values(&server.api());
}

#[test]
fn values_outlive_a_guardian_that_has_waited_in_vain() {
    let place = Place::new();
    let mut server = place.start_with(&["--keep-runs-s", "3"], &[]);
    let [ends, stays] = ["ends", "stays"].map(|name| Flow::start(&server.api(), name));
    server.kill();
    ends.end_root();
    stays.wait_removed();
    ends.expect_values(&place.start().api());
}

#[test]
fn a_crash_leaves_no_file() {
    let place = Place::new();
    let mut server = place.start();
    let flow = Flow::start(&server.api(), "root");
    server.kill();
    flow.wait_removed();
}

#[test]
#[ignore = "needs root"]
fn only_the_user_of_a_job_reaches_its_values() {
    let place = Place::owned_by(1);
    let server = place.start_with(&["--run-as", "/=nobody", "--run-as", "bank/=bin"], &[("CHRONO_FLOW_HTTP_OPEN", "true")]);
    let api = server.api();
    let output_of =
        |name, command: &str| api.output(&api.wait_ended(&Row::read(&api.run_now(&api.create_manual(name, command), None)).id).id);
    output_of("leaves an unused directory", "true");
    let flow = Flow::start(&api, "bank/root");
    let tries = "cat $V || echo B=3 >> $V || touch $V.go || mv ${V%/*} ${V%/*}x || echo refused";
    assert_eq!(output_of("other", &format!("exec 2> /dev/null; V={}; {tries}", flow.file.display())), "refused\n");
    flow.end_root();
    flow.expect_values(&api);

    let foreign = Flow::start(&api, "bank/foreign");
    std::os::unix::fs::chown(&foreign.file, Some(0), None).unwrap();
    std::fs::set_permissions(&foreign.file, std::os::unix::fs::PermissionsExt::from_mode(0o666)).unwrap();
    foreign.end_root();
    server.wait_log("it does not belong to the user of the job");
}
