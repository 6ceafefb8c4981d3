//! Public functions of releases that the program does not use.

use std::path::Path;

use anyhow::Result;
use clap::CommandFactory;
use ureq::tls::{Certificate, RootCerts};

use crate::cli::Cli;
use chrono_flow_client::completion;
use chrono_flow_client::failure::Outcome;
use chrono_flow_client::screen::Screen;
use chrono_flow_platform::tls::trust::Trust;

/// No build pretends to be a version without TLS.
pub fn is_earlier_version() -> bool {
    false
}

/// Prints completions if a shell asks for them.
pub fn answer() -> Result<bool, String> {
    completion::answer(Cli::command)
}

/// The manual page of the program, or one page for each command in a folder.
pub fn man(screen: &Screen, folder: Option<&Path>) -> Outcome {
    completion::man(screen, Cli::command(), folder)
}

/// The authorities for a program that calls the API with ureq: those in `file`, otherwise those of the system, otherwise those of browsers.
///
/// # Errors
///
/// The file can't be read, or has no usable certificate.
pub fn trusted_by_clients(file: Option<&Path>) -> Result<RootCerts> {
    let certificates: Vec<_> = Trust::file_or_system(file)?.certificates.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
    Ok(if certificates.is_empty() { RootCerts::WebPki } else { RootCerts::new_with_certs(&certificates) })
}
