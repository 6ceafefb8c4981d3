//! Runs the examples of the README and of the pages in docs/. A new shell example runs here, unless `EXCEPTIONS` names it.

use std::fs;

use crate::examples::{bash, blocks, example};
use crate::server::Place;
use crate::shell::Shell;

/// Examples that need more than one running server: the page, and a part of each example. An empty part means all of them.
const EXCEPTIONS: &[(&str, &[&str])] = &[
    // These build and test the program.
    ("README.md", &["cargo run", "scripts/test"]),
    ("docs/install.md", &["cargo install"]),
    // tests/compose/walk.rs runs these.
    ("docs/compose.md", &[""]),
    // tests/containers does the same on real back ends.
    ("docs/containers.md", &[""]),
    ("docs/container-workers.md", &[""]),
    ("docs/pods.md", &[""]),
    ("docs/helm.md", &[""]),
    // generated.rs runs this.
    ("docs/api.md", &["openapi-python-client"]),
    // notified.rs runs these.
    ("docs/notifications.md", &[""]),
    // The tests of backups below run these.
    ("docs/backup.md", &["chrono-flow-data"]),
    // tests/standalone/kept.rs restarts a server in this way.
    ("docs/restarts.md", &["--keep-runs-s"]),
    // tests/cluster/by_hand.rs runs these.
    ("docs/operations.md", &["for n in", "worker invite", "worker drain", "worker forget"]),
    ("docs/operations.md", &["new-secret", "--cacert", "cluster add", "cluster remove", "cluster replace", "chrono-flow recover"]),
    ("docs/backup.md", &["--database-url", "cluster resume"]),
    ("docs/monitoring.md", &["chrono-flow ca"]),
    ("docs/security.md", &["worker invite"]),
    // tests/cluster/sign_in.rs runs this.
    ("docs/security.md", &["revoke --person"]),
    // tests/compose/one_container.rs runs these.
    ("docs/operations.md", &["docker run", "--role worker …"]),
    ("docs/secrets.md", &["--role worker …"]),
    // These need the files of a release. `scripts/release --check` runs them.
    ("docs/install.md", &["apt install", "tar -xzf"]),
    // The test of a new team below runs these.
    ("docs/teams.md", &[""]),
    // The test of flags below runs these.
    ("docs/security.md", &["--oidc-issuer"]),
    ("docs/monitoring.md", &["--traces-url"]),
];

/// Makes `curl` fail on an error status, and replaces programs that would change the machine, or that are not installed.
const PRELUDE: &str = r#"
curl() { command curl --fail-with-body -sS "$@"; }
sudo() { test "$1" = -u; "${@:3}"; }
crontab() { echo '30 6 * * * report'; }
jq() { python3 -c 'import json, sys; print(json.load(sys.stdin)["id"])'; }
kubectl() { cat kubernetes; }
echo https://hooks.slack.example/1 > slack-url.txt
export CHRONO_FLOW_SERVER=http://localhost:8080
"#;

/// Texts that a reader would replace too, and commands that need an existing job.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("curl -s localhost:8080/v1/jobs", "cat dkron"),
    ("/opt/cronicle/bin/control.sh export", "cat cronicle"),
    ("https://chrono-flow.example", "http://localhost:8080"),
    ("cflow_…", "$(chrono-flow token create reader --role admin)"),
    ("chrono-flow why JOB", "chrono-flow job create JOB --schedule @daily --command true; chrono-flow why JOB"),
    ("chrono-flow export", "chrono-flow job create JOB --schedule @daily --command true; chrono-flow export"),
];

fn pages() -> Vec<String> {
    let entries = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/docs")).unwrap();
    let paths = entries.map(|entry| format!("docs/{}", entry.unwrap().file_name().to_string_lossy()));
    paths.filter(|path| path.ends_with(".md")).chain(["README.md".to_owned()]).collect()
}

fn contains_any(block: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| block.contains(part))
}

#[test]
#[ignore = "needs curl and Python"]
fn the_shell_examples_of_each_page_work_in_their_order() {
    let mut count = 0;
    for page in pages() {
        let is_exception = |block: &str| EXCEPTIONS.iter().any(|(name, parts)| *name == page && contains_any(block, parts));
        let mut examples = blocks(&page, "sh");
        examples.retain(|block| !is_exception(block));
        if examples.is_empty() {
            continue;
        }
        count += examples.len();
        let place = Place::new();
        let server = place.start_with(&["--oidc-audience", "chrono-flow"], &[]);
        for source in ["kubernetes", "dkron", "cronicle"] {
            fs::write(place.path(source), blocks(&page, source).concat()).unwrap();
        }
        let script = REPLACEMENTS.iter().fold(examples.concat(), |script, (from, to)| script.replace(from, to));
        bash(place.as_ref(), &format!(": {page}{PRELUDE}{script}").replace("localhost:8080", server.address()));
    }
    assert!(count >= 25, "only {count} examples ran");
}

#[test]
fn the_guide_leads_to_a_team_whose_job_runs_on_its_own_worker() {
    let place = Place::new();
    let server = place.start_with(&["--rpc-listen", "127.0.0.1:0"], &[]);
    fs::write(place.path("db-password.txt"), "correct horse\n").unwrap();
    fs::write(place.path("slack-url.txt"), "https://hooks.slack.example/1").unwrap();
    let in_background = "--invitation-file invitation > worker.log 2>&1 &\ntrap \"kill $!; wait\" EXIT";
    let script = blocks("docs/teams.md", "sh").concat().replace("--invitation-file invitation", in_background);
    let out = bash(place.as_ref(), &format!("export CHRONO_FLOW_SERVER=http://{}\n{script}", server.address()));
    assert!(out.contains("invoice 4711, password ***"), "{out}");
    assert_eq!(Vec::from_iter(server.api().runs().into_iter().map(|run| run.worker)), ["billing-1"]);
}

#[test]
fn a_server_starts_with_the_flags_for_traces_and_single_sign_on() {
    let place = Place::new();
    fs::write(place.path("oidc-secret"), "secret").unwrap();
    let command = format!("{} {}", example("docs/monitoring.md", "--traces-url").trim(), example("docs/security.md", "--oidc-issuer"));
    let command = command.replace("/etc/chrono-flow", "$PWD").replace("sso.example", "localhost:1");
    let flags = bash(place.as_ref(), &command.replacen("chrono-flow", r"printf '%s\n'", 1));
    let server = place.start_with(&flags.lines().collect::<Vec<_>>(), &[]);
    let page = server.api().call("GET", "/ui/sign-in", &[("x-forwarded-for", "192.0.2.1")], None).text;
    assert!(page.contains("Kranich SSO"), "{page}");
}

#[test]
fn the_server_accepts_the_jobs_and_rules_in_the_documents() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let jobs = blocks("docs/api.md", "json").into_iter().filter(|block| block.starts_with("{\"name\""));
    for document in jobs.chain(blocks("docs/cli.md", "yaml")).chain(blocks("docs/policies.md", "yaml")) {
        let left = shell.run_with_input(&["apply", "-f", "-"], &document);
        assert_eq!(left.code, 0, "{document}\n{}", left.err);
    }
    assert!(shell.ok(&["job", "list", "-o", "name"]).lines().count() >= 3);
    let rule = place.path("billing.yaml");
    fs::write(&rule, &blocks("docs/security.md", "yaml")[0]).unwrap();
    shell.ok(&["access", "set", "billing", "-f", rule.to_str().unwrap()]);
}

/// Makes a backup with the example that contains `backup`, and creates another job. Then kills the server, and restores the backup.
fn check_restore(backup: &str, restore: &str) {
    let place = Place::new();
    let run = |part: &str| bash(place.as_ref(), &example("docs/backup.md", part).replace("chrono-flow-data/standalone", "data"));
    let mut server = place.start();
    server.api().create_manual("before", "true");
    // The server writes all jobs to the database before it stops.
    server.stop();
    run(backup);
    server = place.start();
    server.api().create_manual("after", "true");
    Shell::new(&server).ok(&["job", "run", "after", "--wait"]);
    server.kill();
    server.wait_exit();
    run(restore);
    server = place.start();
    let shell = Shell::new(&server);
    assert_eq!(shell.ok(&["job", "list", "-o", "name"]), "before\n");
    shell.ok(&["job", "run", "before", "--wait"]);
}

#[test]
fn a_copy_of_the_data_directory_restores_the_jobs() {
    check_restore("cp -a chrono-flow-data", "cp -a chrono-flow-backup");
}

#[test]
#[ignore = "needs sqlite3"]
fn a_copy_of_the_database_restores_the_jobs() {
    check_restore("sqlite3 ", "cp chrono-flow-backup.sqlite");
}

#[test]
fn the_readme_and_the_book_have_every_page() {
    let (readme, summary) = (include_str!("../../README.md"), include_str!("../../docs/book/SUMMARY.md"));
    for page in pages() {
        assert!(summary.contains(&format!("({page})")), "add {page} to docs/book/SUMMARY.md");
        assert!(page == "README.md" || readme.contains(&format!("({page})")), "add {page} to README.md");
    }
}
