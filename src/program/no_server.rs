//! Outside of Linux, the program is only the client. It says so if somebody asks for more.

use std::process::ExitCode;

use clap::Parser;

use crate::cli::Cli;
use crate::cli::client::Restore;
use chrono_flow_client::failure::{Failure, Outcome};
use chrono_flow_client::screen::Screen;

use super::exit::{refuse, wrong_usage};

const ONLY_CLIENT: &str = "this needs Linux. Here, chrono-flow is only the client, as in: chrono-flow --server URL job list";

pub fn run_child() -> Option<ExitCode> {
    None
}

pub fn run() -> ExitCode {
    Cli::try_parse().map_or_else(|error| refuse(&error), |_| wrong_usage(ONLY_CLIENT))
}

pub fn restore(_: &Screen, _: &Restore) -> Outcome {
    Err(Failure::Usage(ONLY_CLIENT.to_owned()))
}
