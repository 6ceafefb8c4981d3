//! The parts that all forms use: the request, the plain text, and how a letter is shortened. Pure.

use serde_json::Value;

use crate::notify::letter::Letter;

pub const LINK_TEXT: &str = "Open in Chrono-Flow";
/// PagerDuty allows 1,024 characters.
pub const TITLE_BYTES_MAX: usize = 1_000;

/// An HTTP request.
#[derive(Clone, PartialEq, Debug)]
pub struct Post {
    pub url: String,
    pub headers: Vec<(&'static str, String)>,
    pub body: String,
}

impl Post {
    pub fn json(url: &str, body: &Value) -> Post {
        Post { url: url.to_owned(), headers: vec![("content-type", "application/json".to_owned())], body: body.to_string() }
    }
}

/// Plain text for people.
pub fn plain(letter: &Letter) -> String {
    let mut text = format!("{}\n\n{}\n", letter.title, letter.text);
    if let Some(output) = &letter.output {
        text += &format!("\nThe end of its output:\n\n{output}\n");
    }
    if let Some(link) = &letter.link {
        text += &format!("\n{link}\n");
    }
    text
}

/// Shortens the longest parts of a letter until it fits. Escapes make a text longer, so `fits` must measure what is sent.
pub fn shortened(letter: &Letter, fits: impl Fn(&Letter) -> bool) -> Letter {
    let mut short = letter.clone();
    let mut bytes_max =
        [letter.title.len(), letter.text.len(), letter.output.as_ref().map_or(0, String::len)].into_iter().fold(0, usize::max);
    loop {
        short.title = cut(&letter.title, bytes_max.min(TITLE_BYTES_MAX));
        short.text = cut(&letter.text, bytes_max);
        short.output = letter.output.as_ref().map(|output| cut_front(output, bytes_max));
        if bytes_max == 0 || fits(&short) {
            return short;
        }
        bytes_max = bytes_max * 15 / 16;
    }
}

pub fn cut(text: &str, bytes_max: usize) -> String {
    let end = (0..=bytes_max).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
    if end == text.len() { text.to_owned() } else { format!("{}…", &text[..end]) }
}

/// Cuts the beginning, because the error is at the end of the output.
fn cut_front(text: &str, bytes_max: usize) -> String {
    let start = (text.len().saturating_sub(bytes_max)..text.len()).find(|start| text.is_char_boundary(*start)).unwrap_or(text.len());
    if start == 0 { text.to_owned() } else { format!("…{}", &text[start..]) }
}
