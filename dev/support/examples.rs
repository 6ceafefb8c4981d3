//! Reads the examples of the documents, and runs them in bash.

use std::path::Path;
use std::process::{Command, Stdio};

/// The code blocks in this language, without their indentation. `page` is a path in the repository.
pub fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page)).expect("the page exists");
    let fence = format!("```{language}\n");
    let block = |rest: &str| {
        let (code, _) = rest.split_once("```").expect("the block ends");
        let (code, indentation) = code.rsplit_once('\n').expect("the block has a line");
        code.lines().flat_map(|line| [line.strip_prefix(indentation).unwrap_or(line), "\n"]).collect::<String>()
    };
    text.split(fence.as_str()).skip(1).map(block).collect()
}

/// The first shell example that contains `part`.
pub fn example(page: &str, part: &str) -> String {
    blocks(page, "sh").into_iter().find(|block| block.contains(part)).unwrap_or_else(|| panic!("{page} has no example with `{part}`"))
}

/// Runs a script in `dir`, with the tested program in `PATH`. Each command must succeed. Returns the output.
#[track_caller]
pub fn bash(dir: &Path, script: &str) -> String {
    let programs = crate::program().parent().expect("a folder");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").expect("PATH is set"));
    let mut command = Command::new("bash");
    command.args(["-euxo", "pipefail", "-c", script]).current_dir(dir).stdin(Stdio::null());
    let output = command.env_clear().env("PATH", path).env("HOME", dir).output().expect("bash starts");
    let out = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{out}\n{}", String::from_utf8_lossy(&output.stderr));
    out
}
