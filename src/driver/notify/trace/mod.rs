//! Traces of runs, for OpenTelemetry. `spans` formats them, `settings` reads the `OTEL_*` variables, and `collector` sends them.
//!
//! Invariants:
//! - The variables may be meant for other programs, so a wrong one causes a warning, and never prevents a start.
//! - The log never has the login of the URL, or the value of a header.

mod collector;
mod settings;
mod spans;

use serde_json::Value;

use chrono_flow_model::Run;

pub(crate) use collector::Collector;
pub use settings::Settings;

/// The body of a request to `/v1/traces`.
pub fn request(runs: &[Run]) -> Value {
    spans::request(runs, &[])
}

/// The settings from `--traces-url` and the environment. None if traces are off.
pub(crate) fn configured(url: Option<&str>) -> Option<Settings> {
    let variable = |name: &str| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
    let (settings, warnings) = Settings::read(url, &variable);
    warnings.iter().for_each(|warning| log::warn!("{warning}"));
    settings.inspect(|settings| log::info!("traces go to {}", settings.shown()))
}
