//! Small pieces that the pages for importing and exporting share.

use maud::{Markup, html};

use crate::widgets::{icon, prose, query_value};

/// A message of the command line as a sentence.
pub fn sentence(text: &str) -> Markup {
    let mut chars = text.chars();
    let first: String = chars.next().into_iter().flat_map(char::to_uppercase).collect();
    prose(&format!("{first}{}{}", chars.as_str(), if text.ends_with(['.', '?', '…']) { "" } else { "." }))
}

pub fn warning(content: &Markup) -> Markup {
    html! { div.notice.skipped { (icon("skipped")) p { (content) } } }
}

/// The address of a page for a folder. An empty folder stands for everything.
pub fn address(page: &str, folder: &str) -> String {
    if folder.is_empty() { page.to_owned() } else { format!("{page}?folder={}", query_value(folder)) }
}
