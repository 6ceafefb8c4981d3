//! The initial inputs of the fuzz targets that read files of people.

const JOBS: &str = "\
# Chrono-Flow documents: start
name: shop/report
schedule: '*/5 6 * * MON'
command: |
  set -e
  echo \"a #1\"
env: {PORT: 8080, V: 1.10, DB: {secret: db}}
retry:
  max_attempts: !!int 3
---
folder: shop
pause: {reason: \"closed\\u202e\", until: 2027-01-01T00:00:00Z}
---
target: ops
kind: slack
url: https://a.example
# Chrono-Flow documents: end
";
const TEAM: &str = r#"
- {folder: shop, policy: {workers: {zone: eu}, runs_max: 20}}
- {hook: shop/push, job: shop/a, verify: github, parameters: {N: /after}, when: {/deleted: false}}
- name: shop/a
  schedule: 0 2 * * *
  notify: {finish_by: "06:00"}
  idle_exit_codes: [75]
  parameters: {N: {default: a, pattern: '[a-z]+'}, M: {choices: [a, b], default: a}}
  container: {image: "registry.example/a:1", mounts: ["/a:/b:ro"]}
  command: a
- name: shop/b
  after: [{job: shop/a, on: flow_end}]
  http: {url: "https://a.example/${CHRONO_FLOW_DATE}", expand: true, final_status: [410]}
"#;
const MERGES: &str =
    "- &a\n  name: a\n  exec: &b [sleep, 5]\n- {<<: *a, name: b}\n- <<: [*a]\n  labels: {x: *b}\n  description: >-\n    a\n    b\n";
const JSON: &str = r#"[{"name": "a", "command": "x\r\n", "cpu_max": 0.50}]
{"name": "b", "http": {"url": "https://a.example", "headers": {"A": "\ud83d\ude00"}}}
{"access": "a", "group": "g", "grants": [{"role": "viewer", "folder": "a/"}]}"#;

const CRONTAB: &str = "CRON_TZ=Asia/Tokyo\nA='b c'\n# Backup\n*/45 2 1,15 * mon-fri flock -n /tmp/l backup.sh%in\n@daily cd a && b &\n";
const SYSTEM_CRONTAB: &str = "SHELL=/bin/bash\nRANDOM_DELAY=5\n0 6 * * 7 www-data nice php a.php\n";
const UNITS: &str = "\
# /etc/systemd/system/a.timer
[Timer]
OnCalendar=Mon..Fri *-*-1/2 06:00 Europe/Berlin
RandomizedDelaySec=5min
Persistent=true
# /etc/systemd/system/a.service
[Service]
Environment=\"A=1 2\"
ExecStart=-/bin/a %n ${A} \\
  --all
User=shop
";
const KUBERNETES: &str = "\
kind: List
items:
- kind: CronJob
  metadata: {name: a, namespace: b, labels: {c: d}}
  spec:
    schedule: 0 9 * * 1/2
    concurrencyPolicy: Forbid
    suspend: true
    jobTemplate:
      spec:
        backoffLimit: 2
        template:
          spec:
            containers:
            - {name: a, image: 'a:1', command: [a, $(A)], env: [{name: A, value: '1'}], resources: {limits: {cpu: 500m, memory: 1Gi}}}
";
const DKRON: &str = r#"[{"name": "a", "schedule": "0 0 6 */2 * *", "retries": 2, "tags": {"role": "web:1"}, "executor": "shell",
"executor_config": {"command": "a 'b c'", "env": "A=1", "timeout": "10m"}},
{"name": "b", "schedule": "@every 1h30m", "executor": "http", "executor_config": {"method": "GET", "url": "https://a.example"}}]"#;
const CRONICLE: &str = r##"global/schedule/0 - {"items": [{"title": "A", "enabled": 1, "plugin": "shellplug", "params": {"script": "#!/bin/sh\na"}, "timing": {"hours": [6]}}]}
global/schedule/1 - {"items": [{"title": "B", "plugin": "urlplug", "params": {"url": "https://a.example"}, "retries": 2, "timeout": 60}]}
"##;

pub fn documents() -> Vec<(&'static str, Vec<u8>)> {
    let utf_16 = "\u{feff}name: ü\r\ncommand: x\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    vec![("jobs", JOBS.into()), ("team", TEAM.into()), ("merges", MERGES.into()), ("json", JSON.into()), ("utf-16", utf_16)]
}

/// The first byte selects the importer.
pub fn importers() -> Vec<(&'static str, Vec<u8>)> {
    let texts = [
        ("crontab", CRONTAB),
        ("system-crontab", SYSTEM_CRONTAB),
        ("systemd", UNITS),
        ("kubernetes", KUBERNETES),
        ("dkron", DKRON),
        ("cronicle", CRONICLE),
        ("crontab-as-json", CRONTAB),
    ];
    (0..).zip(texts).map(|(choice, (name, text))| (name, [&[choice], text.as_bytes()].concat())).collect()
}

pub fn values() -> Vec<(&'static str, Vec<u8>)> {
    let files =
        [("plain", "ROWS=12\n\nURL=a?b=c d\nROWS=\n"), ("windows", "\u{feff}A=ü\r\nB=2"), ("refused", "A=hunter2\nexport B=1\nC<<EOF\n")];
    files.map(|(name, text)| (name, text.into())).into()
}

/// The first byte selects a hook or a request. A blank line separates headers and body, or the request and its value.
pub fn callers() -> Vec<(&'static str, Vec<u8>)> {
    let calls = [
        (
            "json",
            "\0authorization: Bearer a\nx-hub-signature-256: sha256=00ff\n\n{\"ref\": \"main\", \"a\": [{\"b/c\": \"\\u00fc\"}, 1.0]}",
        ),
        ("form", "\0content-type: application/x-www-form-urlencoded\nx-gitlab-token: a\n\npayload=%7B%22ref%22%3A%22main%22%7D"),
        ("standard", "\0webhook-id: a\nwebhook-timestamp: 1790000000\nwebhook-signature: v1,YQ== v2,b\n\n[]"),
        ("request", "\x01https://a.example/b/${A}?c=${B}&d=$${C}\n{\"a\": [\"\\\\${A}\"]}\n\na/\"b\"&ü"),
    ];
    calls.map(|(name, text)| (name, text.into())).into()
}

pub fn containers() -> Vec<(&'static str, Vec<u8>)> {
    let texts = [
        ("image", "registry.example:5000/team/a_b:1.2"),
        ("digest", &format!("debian:13@sha256:{}", "a1".repeat(32))),
        ("pattern", "localhost/team/*"),
        ("mount", "/srv/a/:/in/b:ro"),
        ("login", r#"{"auths": {"https://registry.example/v1/": {"auth": "YTpi"}, "b": {"username": "a", "password": "b"}}}"#),
        ("log", "rest\n2027-01-01T00:00:00.123456789Z a\n2027-01-01T01:00:01+01:00 end"),
    ];
    texts.map(|(name, text)| (name, text.into())).into()
}

pub fn holidays() -> Vec<(&'static str, Vec<u8>)> {
    let events = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nSUMMARY:Closed\r\nDTSTART;VALUE=DATE:20271224\r\nDURATION:P2D\r\n\
                  RRULE:FREQ=YEARLY;COUNT=3\r\nEND:VEVENT\r\nBEGIN:VEVENT\r\nDTSTART;TZID=Europe/Berlin:20270328T020000\r\n\
                  DTEND:20270328T040000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
    let files = [
        ("events", events),
        ("list", "Date;Name;State\n25.12.2027;\"Christmas; day 1\";BY\n06.01.2027;Drei Könige;BW\n"),
        ("words", "Friday, 1 January 2027\tNew Year\nDec 25, 2027\tChristmas\n"),
        ("json", r#"{"wales": {"division": "wales", "events": [{"title": "A", "date": "2027-01-01", "notes": "", "bunting": true}]}}"#),
    ];
    files.map(|(name, text)| (name, text.into())).into()
}
