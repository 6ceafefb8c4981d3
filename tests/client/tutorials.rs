//! Runs the tutorials, and compares the output that they show with the real one. `UPDATE_GOLDENFILES=1` writes the real one into them.

use std::fs;
use std::net::TcpStream;
use std::process::{Child, Command};

use chrono_flow_test_support::port::reserve_port;

use crate::examples::{bash, blocks};
use crate::generated::PYTHON_TOOLS;
use crate::server::{Place, now_ms};
use crate::wait;

/// The words of an output. Ids, times and durations differ each time, but counts and the days of 2025 don't.
fn essence(output: &str) -> Vec<&str> {
    let is_age = |piece: &&str| *piece == "now" || piece.ends_with(" ago") || piece.starts_with("in ");
    let words = Vec::from_iter(output.split(['(', ')']).filter(|piece| !is_age(piece)).flat_map(str::split_whitespace));
    let is_unit = |word: &&str| ["ms", "s", "min"].contains(word);
    let varies = |place: usize, word: &str| {
        let is_time = word.contains(|it: char| it.is_ascii_digit()) && word.len() > 1 && !word.starts_with("2025-");
        is_time || words[..place].ends_with(&["of", "job"]) || words[place..].iter().take(2).any(is_unit)
    };
    words.iter().enumerate().map(|(place, word)| if varies(place, word) { "#" } else { word }).collect()
}

fn follow(page: &str, file: &str) {
    follow_in(&Place::new(), page, &[("yaml", file)], &[]);
}

/// Saves the blocks of each language in its file, and runs the commands. `replacements` adapt both to this machine.
fn follow_in(place: &Place, page: &str, files: &[(&str, &str)], replacements: &[(&str, &str)]) {
    let server = place.start();
    let replacements = [replacements, &[("localhost:8080", server.address())]].concat();
    let adapt = |text: &str| replacements.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    // No time of day in a tutorial may come during its test.
    let far_minute = (now_ms() / 60_000 + 30) % 60;
    for (language, file) in files {
        let mut text = adapt(&blocks(page, language).concat());
        text = text.replace("\"0 2 ", &format!("\"{far_minute} 2 ")).replace("06:00", &format!("06:{far_minute:02}"));
        text = text.replace("  business_days:", "  ends_at: 2026-01-01T00:00:00Z\n  business_days:");
        fs::write(place.path(file), text).unwrap();
    }

    let transcripts = blocks(page, "console");
    assert!(!transcripts.is_empty());
    for shown in transcripts {
        let mut real = String::new();
        for command in shown.lines().filter_map(|line| line.strip_prefix("$ ")) {
            fs::write(place.path("command"), adapt(command)).unwrap();
            let script = format!("CHRONO_FLOW_SERVER=http://{} TZ=UTC timeout 120 bash -e command 2>&1", server.address());
            real += &format!("$ {command}\n{}", bash(place.as_ref(), &script));
        }
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(page, fs::read_to_string(page).unwrap().replace(&shown, &real)).unwrap();
        } else {
            assert_eq!(essence(&real), essence(&shown), "{page} should show:\n{real}");
        }
    }
}

#[test]
fn a_nightly_pipeline_fails_is_explained_and_repaired() {
    follow("docs/tutorial-pipeline.md", "shop.yaml");
}

#[test]
fn a_backfill_closes_each_month_once() {
    follow("docs/tutorial-month-end.md", "books.yaml");
}

#[test]
fn a_late_file_is_told_and_then_reported() {
    follow("docs/tutorial-file.md", "bank.yaml");
}

/// A process that is killed when it is dropped.
struct Application(Child);

impl Drop for Application {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs curl and the Python tools"]
fn an_application_gets_its_signed_reminder() {
    const PAGE: &str = "docs/tutorial-reminder.md";
    let place = Place::new();
    let reserved = reserve_port("127.0.0.1");
    let address = reserved.local_addr().unwrap();
    let port = address.port().to_string();
    let source = blocks(PAGE, "python").concat().replace("9000", &port);
    let _shop = Application(Command::new(format!("{PYTHON_TOOLS}/python")).args(["-c", &source]).current_dir(&place).spawn().unwrap());
    wait::eventually("the shop listens", || TcpStream::connect(address).ok());
    follow_in(&place, PAGE, &[("yaml", "remind.yaml")], &[("9000", &port)]);
}

#[test]
#[ignore = "needs curl and git"]
fn a_push_to_main_applies_its_jobs() {
    let program = ("/usr/bin/chrono-flow", env!("CARGO_BIN_EXE_chrono-flow"));
    follow_in(&Place::new(), "docs/tutorial-git.md", &[("yaml", "deploy.yaml"), ("bash", "post-receive")], &[program]);
}
