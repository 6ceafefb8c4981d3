//! The generated tables in the documents.

use std::fs;

/// Checks that a page has these tables under their names. `UPDATE_GOLDENFILES=1` writes them.
/// Write `page` as `/docs/NAME.md`, because `scripts/changed` finds the tests of a page by that text.
#[track_caller]
pub fn check(page: &str, tables: &[(&str, String)]) {
    let path = format!("{}/../..{page}", env!("CARGO_MANIFEST_DIR"));
    let text = fs::read_to_string(&path).expect("the page exists");
    let made = tables.iter().fold(text.clone(), |text, (name, table)| with_table(&text, name, table));
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(path, made).expect("the page is writable");
    } else {
        assert!(made == text, "the tables in {page} are outdated: run this test with UPDATE_GOLDENFILES=1");
    }
}

/// Escapes a text for one cell.
pub fn cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

/// Replaces the table between `<!-- table: NAME -->` and `<!-- end -->`.
fn with_table(text: &str, name: &str, table: &str) -> String {
    let begin = format!("<!-- table: {name} -->\n");
    let at = text.find(&begin).unwrap_or_else(|| panic!("the page has no place for the table `{name}`")) + begin.len();
    let end = at + text[at..].find("<!-- end -->").expect("the table ends");
    format!("{}\n{table}\n{}", &text[..at], &text[end..])
}
