//! Gives log lines the targets that users know, such as `chrono_flow::agent`. Their filters must not depend on our crates.

use std::borrow::Cow;

use log::{Log, Metadata, Record};

/// The beginning of a module path after `chrono_flow_`, and of its target after `chrono_flow::`. The first match counts. Any other crate
/// is the module of its name.
const TARGETS: &[(&str, &str)] = &[
    ("agent::containers::kubernetes::connection", "agent::containers::kubernetes::api"),
    ("agent::main_loop", "agent::driver"),
    ("api::", ""),
    ("platform::", ""),
    ("client::cli", "cli"),
    ("consensus::peers", "peers"),
    ("consensus::thread", "consensus::driver"),
    ("driver::hooks::requests", "engine::driver::hooks::api"),
    ("driver::notify", "notify"),
    ("driver", "engine::driver"),
    ("engine::fires", "engine::timers"),
    ("engine::timers", "engine::release"),
    ("http::oidc", "oidc"),
    ("http::why", "why"),
    ("interface", "engine::api"),
    ("model::level", "level"),
    ("model::schedule", "schedule"),
    ("model::testing", "testing"),
];

fn target_of(module: &str) -> Cow<'_, str> {
    let Some(path) = module.strip_prefix("chrono_flow_") else { return module.into() };
    let moved = TARGETS.iter().find_map(|(inner, public)| Some((*public, path.strip_prefix(inner)?)));
    let (public, rest) = moved.unwrap_or(("", path));
    ["chrono_flow::", public, rest].concat().into()
}

/// A logger that sees only the public targets.
pub struct PublicTargets(pub env_logger::Logger);

impl Log for PublicTargets {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !shows_secrets(metadata.target())
            && self.0.enabled(&Metadata::builder().level(metadata.level()).target(&target_of(metadata.target())).build())
    }

    fn log(&self, record: &Record<'_>) {
        if !shows_secrets(record.target()) {
            self.0.log(&record.to_builder().target(&target_of(record.target())).build());
        }
    }

    fn flush(&self) {
        self.0.flush();
    }
}

/// These log bodies: bollard at the level `trace`, and kube if it can't read one. No filter turns them on.
fn shows_secrets(target: &str) -> bool {
    target.starts_with("bollard") || target.starts_with("kube_client")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filters_of_releases_choose_the_same_lines() {
        for (filter, chosen, other) in [
            ("chrono_flow::agent", "chrono_flow_agent", "chrono_flow_store"),
            ("chrono_flow::agent::driver", "chrono_flow_agent::main_loop::live", "chrono_flow_agent::runs"),
            ("chrono_flow::consensus::driver", "chrono_flow_consensus::thread", "chrono_flow_consensus::node"),
            ("chrono_flow::engine::timers", "chrono_flow_engine::fires", "chrono_flow_engine::timers"),
            ("chrono_flow::engine", "chrono_flow_driver::turns", "chrono_flow_driver::notify::mail"),
            ("chrono_flow::engine::driver::turns", "chrono_flow_driver::turns", "chrono_flow_engine::core"),
            ("chrono_flow::consensus", "chrono_flow_consensus::node", "chrono_flow_consensus::peers::links"),
            ("chrono_flow::oidc", "chrono_flow_http::oidc::provider", "chrono_flow_http::router"),
            ("chrono_flow::tls", "chrono_flow_platform::tls::certificate", "chrono_flow_platform::net"),
            ("chrono_flow::node", "chrono_flow::node::worker", "job"),
            ("trace,kube_client::client", "job", "kube_client::client"),
        ] {
            let logger = PublicTargets(env_logger::Builder::new().parse_filters(filter).build());
            let is_chosen = |module| logger.enabled(&Metadata::builder().target(module).build());
            assert!(is_chosen(chosen) && !is_chosen(other), "{filter}");
        }
    }
}
