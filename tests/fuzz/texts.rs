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
    vec![("jobs", JOBS.into()), ("merges", MERGES.into()), ("json", JSON.into()), ("utf-16", utf_16)]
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
