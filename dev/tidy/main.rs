//! Checks the shape of the repository. It reads the files, and runs no part of the product.
//!
//! - `layout`: imports and folders. `style`: purity, banned calls and the size of files. `documents`: names, links and scripts.
//! - `crates`: their dependencies. `library`: the public names, which are frozen. `methods`: the size of types.
//! - `protocol`: the marks that tie the code to the rules, and their table.
//! - `files` reads the repository, `tokens` splits Rust code, and `imports` finds the file that each path leads to.

mod crates;
mod documents;
mod files;
mod imports;
mod layout;
mod library;
mod methods;
mod protocol;
mod style;
mod tokens;

/// Fails with all findings, one on each line.
#[track_caller]
fn assert_none(findings: impl IntoIterator<Item = String>) {
    let findings: Vec<String> = findings.into_iter().collect();
    assert!(findings.is_empty(), "\n{}\n", findings.join("\n"));
}
