//! The last words of the program, and its exit code.

use std::io::Write;
use std::process::ExitCode;

use crate::cli;
use chrono_flow_model::text::visible;

/// Prints the help that was asked for, or the error in the arguments.
pub fn refuse(error: &clap::Error) -> ExitCode {
    if let Some(mistake) = cli::mistake(std::env::args_os().skip(1)).filter(|_| error.use_stderr()) {
        return wrong_usage(&mistake);
    }
    let _ = error.print();
    ExitCode::from(if error.use_stderr() { 2 } else { 0 })
}

pub fn wrong_usage(wrong: &str) -> ExitCode {
    eprintln!("error: {}\n\nFor more information, try '--help'.", visible(wrong));
    ExitCode::from(2)
}

/// Prints a message or the requested data.
pub fn tell(outcome: anyhow::Result<String>) -> ExitCode {
    match outcome {
        Ok(done) => {
            // If the reader has closed the pipe, the command was still successful.
            done.lines().for_each(|line| drop(writeln!(std::io::stdout(), "{}", visible(line))));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {}", visible(&format!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}
