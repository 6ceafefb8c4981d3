//! The lines with which a server tells its user where to go next.

use std::net::SocketAddr;

use crate::cli::client::SERVER_DEFAULT;
use chrono_flow_model::text::shell::{flag, quoted};

/// Logs the address of the web pages. `url` is that of the API, which listens at `address`.
pub fn pages(public_url: Option<&str>, url: &str, address: SocketAddr) {
    log::info!("  pages {}/ui/", public_url.map_or_else(|| reachable(url, address), str::to_owned));
}

/// Logs a command that creates a first job. It calls the program as the user did, because it may not be installed.
pub fn example(url: &str, address: SocketAddr) {
    let program = quoted(&std::env::args_os().next().unwrap_or_else(|| "chrono-flow".into()).to_string_lossy());
    let url = reachable(url, address);
    let server = if url == SERVER_DEFAULT { String::new() } else { format!(" {}", flag("--server", &url)) };
    log::info!("  try   {program}{server} job create hello --schedule '*/10 * * * * *' --command 'echo hello from $(hostname)'");
}

/// Browsers refuse 0.0.0.0.
fn reachable(url: &str, address: SocketAddr) -> String {
    if address.ip().is_unspecified() { url.replace(&address.to_string(), &format!("localhost:{}", address.port())) } else { url.to_owned() }
}
