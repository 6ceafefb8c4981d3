//! Logging with env_logger to standard error, one line for each event. `RUST_LOG` sets the filter. The output of jobs has the target `job`.

use std::io::Write;

use log::Record;
use log::kv::{Key, VisitSource};
use serde_json::{Map, Value};

use crate::os::clock;
use chrono_flow_model::text::visible;
use chrono_flow_model::time::SECOND_MS;

use super::targets::PublicTargets;

/// The target of the output of jobs.
const OUTPUT_TARGET: &str = "job";
/// Libraries that log every call at level `info`.
const QUIET: [&str; 2] = ["refinery_core", "raft"];

/// With `is_json`, each line is a JSON object for programs.
pub fn start(is_json: bool) {
    let mut builder = env_logger::Builder::new();
    builder.filter_level(log::LevelFilter::Info);
    for module in QUIET {
        builder.filter_module(module, log::LevelFilter::Warn);
    }
    // rustls warns of each malformed handshake, so anybody could fill the log. The callers of rustls report failures themselves.
    builder.filter_module("rustls", log::LevelFilter::Error);
    // tarpc logs bare names of its errors, such as `DeadlineExceeded`. Its callers say which call to which node has failed.
    builder.filter_module("tarpc", log::LevelFilter::Off);
    let is_journal = is_journal();
    builder.parse_default_env();
    builder.format(move |out, record| {
        let stamp = Stamp(clock::wall_now().0);
        if is_journal {
            write!(out, "<{}>", priority(record.level()))?;
        }
        if is_json {
            return writeln!(out, "{}", object(&stamp, record));
        }
        let level = record.level();
        let style = out.default_level_style(level);
        // Escapes names and errors, so that they can't add lines or control the terminal.
        writeln!(out, "{stamp} {style}{level:<5}{style:#} {}", visible(&text(record)))
    });
    let logger = builder.build();
    let level = logger.filter();
    match log::set_boxed_logger(Box::new(PublicTargets(logger))) {
        Ok(()) => log::set_max_level(level),
        Err(_) => log::debug!("a logger is already installed"),
    }
}

/// Whether standard error goes to journald, which then takes the priority off each line: see `$JOURNAL_STREAM` in systemd.exec(5).
fn is_journal() -> bool {
    let own = rustix::fs::fstat(std::io::stderr()).map(|file| format!("{}:{}", file.st_dev, file.st_ino));
    std::env::var("JOURNAL_STREAM").is_ok_and(|stream| own == Ok(stream))
}

/// As in syslog(3).
fn priority(level: log::Level) -> u8 {
    match level {
        log::Level::Error => 3,
        log::Level::Warn => 4,
        log::Level::Info => 6,
        log::Level::Debug | log::Level::Trace => 7,
    }
}

/// A message about a run begins with its job and its id. Output of the run follows after a colon.
fn text(record: &Record<'_>) -> String {
    let field = |name: &str| record.key_values().get(Key::from(name)).map(|value| value.to_string());
    match (field("job"), field("run")) {
        (Some(job), Some(run)) => {
            let colon = if record.target() == OUTPUT_TARGET { ":" } else { "" };
            format!("job {job:?} run {run}{colon} {}", record.args())
        }
        _ => record.args().to_string(),
    }
}

fn object(stamp: &Stamp, record: &Record<'_>) -> Value {
    let mut fields = Fields(Map::new());
    // Leaves out values that can't be read.
    let _ = record.key_values().visit(&mut fields);
    let Fields(mut object) = fields;
    object.insert("time".into(), stamp.to_string().into());
    object.insert("level".into(), record.level().as_str().to_lowercase().into());
    object.insert("target".into(), record.target().into());
    object.insert("message".into(), record.args().to_string().into());
    Value::Object(object)
}

/// The additional fields of a message, such as `run`, `job` and `term`.
struct Fields(Map<String, Value>);

impl<'kvs> VisitSource<'kvs> for Fields {
    fn visit_pair(&mut self, key: Key<'kvs>, value: log::kv::Value<'kvs>) -> Result<(), log::kv::Error> {
        let value = value.to_u64().map_or_else(|| Value::from(value.to_string()), Value::from);
        self.0.insert(key.as_str().to_owned(), value);
        Ok(())
    }
}

/// RFC 3339 with three digits for milliseconds, so that the lines are aligned.
struct Stamp(i64);

impl std::fmt::Display for Stamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let whole = chrono_flow_model::UnixMs(self.0 - self.0.rem_euclid(SECOND_MS)).to_string();
        write!(f, "{}.{:03}Z", whole.trim_end_matches('Z'), self.0.rem_euclid(SECOND_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_about_a_run_name_it_in_both_formats() {
        let fields: [(&str, log::kv::Value<'_>); 3] = [("job", "a/b".into()), ("run", "0192".into()), ("term", 7_u64.into())];
        let said = |target: &str, args: std::fmt::Arguments<'_>| {
            let record = Record::builder().level(log::Level::Warn).target(target).args(args).key_values(&fields).build();
            (text(&record), object(&Stamp(0), &record))
        };
        let (line, object) = said("chrono_flow::agent", format_args!("failed, exit code 3"));
        assert_eq!(line, "job \"a/b\" run 0192 failed, exit code 3");
        let expected = serde_json::json!({"time": "1970-01-01T00:00:00.000Z", "level": "warn", "target": "chrono_flow::agent",
            "message": "failed, exit code 3", "job": "a/b", "run": "0192", "term": 7});
        assert_eq!(object, expected);
        assert_eq!(said("job", format_args!("hello")).0, "job \"a/b\" run 0192: hello");
    }

    #[test]
    fn stamps_have_one_width() {
        assert_eq!(Stamp(1_790_000_000_005).to_string(), "2026-09-21T14:13:20.005Z");
        assert_eq!(Stamp(1_790_000_000_000).to_string(), "2026-09-21T14:13:20.000Z");
    }
}
