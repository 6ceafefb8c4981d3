//! The Python environment with the tools of `dev/requirements.txt`.

use std::path::Path;
use std::process::Command;

/// A program of the environment. Panics if it is not installed.
pub fn python_tool(name: &str) -> Command {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/python/bin").join(name);
    assert!(program.exists(), "{} is missing: run scripts/install-test-tools", program.display());
    Command::new(program)
}
