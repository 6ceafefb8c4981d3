//! Times, durations, sizes, words, pairs and small files, as people type them.

use std::fs;

use serde_json::{Value, json};

use crate::server::Place;
use crate::shell::Shell;

fn utf_16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn flags_files_forms_and_the_api_read_the_same_values() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server).env("TZ", "America/Chicago"), server.api());
    let typed = [
        ("time_zone", "Asia/Tokyo"),
        ("at", "2099-03-04 09:00"),
        ("timeout_s", "1h30m"),
        ("memory_max_bytes", "512M"),
        ("overlap", "Queue-One"),
        ("command", "true"),
    ];
    let flags: Vec<String> = typed.iter().map(|(name, value)| format!("--{}={value}", name.replace('_', "-"))).collect();
    let mut args = vec!["job", "create", "flags", "--env", "V=1.10", "--worker-selector", "a=b, c = d"];
    args.extend(flags.iter().map(String::as_str));
    shell.ok(&args);

    let lines: String = typed.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    for (name, command) in [("file", &["job", "create", "-f"][..]), ("apply", &["apply", "-f"])] {
        let file = place.path("job.yaml");
        fs::write(&file, utf_16(&format!("name: {name}\r\n{lines}env: {{V: 1.10}}\r\nworker_selector: {{a: b, c: d}}\r\n"))).unwrap();
        shell.ok(&[command, &[file.to_str().unwrap()]].concat());
    }
    assert!(shell.ok(&["apply", "-f", place.path("job.yaml").to_str().unwrap()]).contains("no changes"));

    let fields: String = typed.iter().map(|(name, value)| format!("\"{name}\": \"{value}\", ")).collect();
    let body =
        format!("\u{feff}{{{fields}\"name\": \"api\", \"env\": {{\"V\": 1.10}}, \"worker_selector\": {{\"a\": \"b\", \"c\": \"d\"}}}}");
    api.call("POST", "/jobs", &[], Some(&body)).expect(201);

    let fields: String = typed.iter().map(|(name, value)| format!("&{name}={}", value.replace(' ', "+"))).collect();
    // A form reads times in the zone that its page shows, which is UTC here.
    let fields = fields.replace("09:00", "00:00");
    let origin = format!("http://{}", server.address());
    let browser = [("origin", origin.as_str()), ("content-type", "application/x-www-form-urlencoded")];
    let saved = api.form("/ui/save", &browser, &format!("name=form+&env=V+%3D+1.10&worker_selector=a%3Db+%0D%0Ac%3Dd{fields}"));
    assert!(saved.status < 400, "{}", saved.text);

    let expected = json!({
        "at": "2099-03-04T00:00:00Z", "timeout_s": 5_400, "memory_max_bytes": 512 << 20, "overlap": "queue_one", "command": "true",
        "env": {"V": "1.10"}, "worker_selector": {"a": "b", "c": "d"},
    });
    for name in ["flags", "file", "apply", "api", "form"] {
        let job = shell.json(&["job", "show", name]);
        let read: Value = expected.as_object().unwrap().keys().map(|field| (field.clone(), job[field].clone())).collect();
        assert_eq!(read, expected, "{name}");
    }
    let refused = api.form("/ui/save", &browser, "name=b&command=true&env=A%3D1%0D%0Aexport+B%3D2");
    assert!(refused.status == 422 && refused.text.contains("in line 2") && refused.text.contains("export B=2"), "{}", refused.text);
    assert!(shell.fails(2, &["job", "create", "b", "--command", "true", "--env", "export A=1"]).contains("`export`"));
    assert!(shell.fails(2, &["job", "edit", "api", "--unset", "timeout"]).contains("did you mean `timeout_s`?"));
}

#[test]
fn commands_queries_and_pages_read_the_same_times() {
    let place = Place::new();
    let server = place.start_with(&["--default-time-zone", "Europe/Berlin"], &[]);
    let (shell, api) = (Shell::new(&server).env("TZ", "Europe/Berlin"), server.api());
    let id = shell.json(&["job", "create", "f/a", "--command", "true"])["id"].clone();
    assert_eq!(shell.json(&["folder", "pause", "f", "--until", "2099-01-04 18:00 +01:00"])["pause"]["until"], "2099-01-04T17:00:00Z");
    for typed in ["2025-12-17 14:00:00 +09:00", "2025-12-17 06:00:00 CET", "Wed 2025-12-17 06:00"] {
        let escaped = typed.replace('+', "%2B").replace(' ', "+");
        assert_eq!(shell.json(&["why", "f/a", typed])["at"], "2025-12-17T05:00:00Z", "{typed}");
        assert_eq!(api.get(&format!("/jobs/{id}/explain?at={escaped}")).expect(200)["at"], "2025-12-17T05:00:00Z", "{typed}");
        assert!(!api.get(&format!("/ui/why?job={id}&at={escaped}")).text.contains("not a valid time"), "{typed}");
    }
    assert!(shell.fails(2, &["why", "f/a", "2025-12-17 1400"]).contains("not a valid time"));
    api.get("/runs?since=Yesterday&until=1h+ago&state=Timed-Out").expect(200);
    api.get("/jobs?enabled=True").expect(200);
}

#[test]
fn a_file_in_apply_names_a_time_that_stays() {
    let place = Place::new();
    let server = place.start();
    let apply = |until: &str| Shell::new(&server).run_with_input(&["apply", "-f", "-"], &format!("folder: f\npause: {{until: {until}}}\n"));
    let refused = apply("2h");
    assert!(refused.code == 1 && refused.err.contains("each time"), "{}", refused.err);
    let warned = apply("tomorrow 08:00");
    assert!(warned.code == 0 && warned.err.contains("T08:00:00Z"), "{}", warned.err);
}

#[test]
fn a_second_apply_does_not_send_a_secret_again() {
    let place = Place::new();
    let server = place.start();
    let apply = |path: &str| {
        let url = format!("http://{}", server.address());
        let documents = format!("target: ops\nkind: Slack\nurl: {url}/{path}\n---\nnotifications: all\nheartbeat_url: {url}/health\n");
        Shell::new(&server).run_with_input(&["apply", "-f", "-"], &documents).out
    };
    assert!(apply("1").contains("1 created, 1 changed"));
    assert!(apply("1").contains("no changes: 2 up to date"));
    assert!(apply("2").contains("1 changed, 1 unchanged"));
}

#[test]
fn small_files_and_variables_from_windows_work() {
    let place = Place::new();
    fs::create_dir(place.path("secrets")).unwrap();
    fs::write(place.path("secrets/bom"), "\u{feff}hunter2pass\r\n\r\n").unwrap();
    fs::write(place.path("secrets/blank"), utf_16("open sesame \r\n")).unwrap();
    let secrets = format!("{}\r", place.path("secrets").display());
    let server = place.start_with(&["--drain-s", "1m"], &[("CHRONO_FLOW_SECRETS_DIR", &secrets), ("CHRONO_FLOW_LABEL", "zone=eu, a=b\r")]);
    let shell = Shell::new(&server);
    let env = ["--env", r#"A={"secret": "bom"}"#, "--env", r#"B={"secret": "blank"}"#, "--worker-selector", "a=b"];
    shell.ok(&[&["job", "create", "a", "--command", "echo ${#A} ${#B} $A $B"], &env[..]].concat());
    assert_eq!(shell.ok(&["job", "run", "a", "--wait"]), "11 12 *** ***\n");

    let token = shell.ok(&["token", "create", "ci", "--role", "Viewer"]);
    let file = place.path("token");
    fs::write(&file, utf_16(&format!("{}\r\n{} \r\n", &token[..20], token[20..].trim()))).unwrap();
    assert_eq!(shell.json(&["--token-file", file.to_str().unwrap(), "whoami"])["name"], "ci");
    assert!(shell.fails(2, &["--token-file", "/dev/zero", "whoami"]).contains("more than 4194304 bytes"));
    assert!(shell.fails(1, &["target", "set", "t", "kind=slack", "url=@/dev/zero"]).contains("more than 4194304 bytes"));
}

#[test]
fn a_cluster_secret_keeps_its_key_and_gets_a_warning_about_white_space() {
    let place = Place::new();
    let authority = |secret: &str| {
        fs::write(place.path("secret"), secret).unwrap();
        Shell::at("").run(&["ca", "--cluster-secret-file", place.path("secret").to_str().unwrap()])
    };
    let secret = "0123456789abcdef0123456789abcdef";
    let plain = authority(&format!("{secret}\r\n"));
    assert_eq!((plain.code, plain.err.as_str()), (0, ""));
    for (odd, cause) in [(format!("{secret}\n\n"), "line end"), (format!("{secret} "), "white space"), (format!("\u{feff}{secret}"), "BOM")]
    {
        let odd = authority(&odd);
        assert!(odd.code == 0 && odd.err.contains(cause) && odd.out != plain.out, "{}", odd.err);
    }

    // The client reads its authorities before it connects.
    let file = place.path("ca.pem");
    fs::write(&file, utf_16(&plain.out.replace('\n', " \r\n  "))).unwrap();
    let server = place.start();
    let refused = Shell::at(&format!("https://{}", server.address())).run(&["--ca-file", file.to_str().unwrap(), "whoami"]);
    assert!(refused.code != 0 && !refused.err.contains("CA file"), "{}", refused.err);
}
