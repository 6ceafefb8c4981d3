//! Shows a description as Markdown. All tags come from this file: HTML stays text, an image becomes a link, and line breaks stay.

use std::ops::Range;

use maud::{Markup, html};
use pulldown_cmark::{Event, LinkType, Options, Parser, Tag, TagEnd, TextMergeStream};

use crate::widgets::linked;

const SCHEMES: [&str; 3] = ["https://", "http://", "mailto:"];
/// Of a longer text, only the first block is open, with its heading.
const OPEN_LINES_MAX: usize = 6;
/// A text beyond these limits is shown as it was typed. Each level copies all below it, and Markdown fills up short rows of a table.
const DEPTH_MAX: usize = 32;
const HTML_BYTES_MAX: usize = 128 * 1024;

pub fn description(text: &str) -> Markup {
    let blocks = blocks(text.trim());
    let first = if text.trim_start().starts_with('#') { 2 } else { 1 };
    let (open, folded) = blocks.split_at(if text.lines().count() > OPEN_LINES_MAX { blocks.len().min(first) } else { blocks.len() });
    html! {
        div.description {
            @for block in open { (block) }
            @if !folded.is_empty() { details.fold { summary { "Full description" } div { @for block in folded { (block) } } } }
        }
    }
}

fn blocks(text: &str) -> Vec<Markup> {
    formatted(text).unwrap_or_else(|| vec![html! { p { (text) } }])
}

/// None if the text is beyond the limits.
fn formatted(text: &str) -> Option<Vec<Markup>> {
    let mut bytes = 0;
    let mut blocks = Vec::new();
    // The open tags, each with its content so far.
    let mut open: Vec<(Tag, Markup)> = Vec::new();
    let parser = Parser::new_ext(text, Options::ENABLE_TABLES);
    // A line such as `[owner]: alice` defines a link, and would vanish.
    let definitions = parser.reference_definitions().iter().map(|(_, it)| it);
    let mut notes = Vec::from_iter(definitions.filter(|it| !is_allowed(&it.dest)).map(|it| it.span.clone()));
    notes.sort_by_key(|span| span.start);
    for event in TextMergeStream::new(parser.into_offset_iter().map(|(event, span)| as_typed(event, text, span))) {
        let piece = match event {
            Event::Start(_) if open.len() >= DEPTH_MAX => return None,
            Event::Start(tag) => {
                open.push((tag, html! {}));
                continue;
            }
            Event::End(_) => {
                let Some((tag, content)) = open.pop() else { continue };
                // The piece has the content again.
                bytes -= content.0.len();
                element(&tag, &content, &open)
            }
            Event::Text(text) if may_link(&open) => linked(&text),
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => html! { (&*text) },
            Event::Code(text) => html! { code { (&*text) } },
            Event::SoftBreak | Event::HardBreak => html! { "\n" },
            Event::Rule => html! { hr; },
            _ => continue,
        };
        bytes += piece.0.len();
        if bytes > HTML_BYTES_MAX {
            return None;
        }
        match open.last_mut() {
            Some((_, content)) => content.0 += &piece.0,
            None => blocks.push(piece),
        }
    }
    blocks.extend(notes.into_iter().map(|span| html! { p { (&text[span]) } }));
    Some(blocks)
}

/// Plain descriptions have paths, schedules and commands. This gives back the characters that Markdown would take from them.
fn as_typed<'a>(event: Event<'a>, text: &'a str, span: Range<usize>) -> Event<'a> {
    let [before, own, after] = [&text[..span.start], &text[span.clone()], &text[span.end..]];
    let is_prose = || {
        let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '/';
        let inner = own.trim_start_matches(['*', '_']);
        !before.ends_with(is_in_word) && !inner.starts_with(['/', '.']) && !after.trim_start_matches('.').starts_with(is_in_word)
    };
    match event {
        Event::Start(Tag::Emphasis) | Event::End(TagEnd::Emphasis) if !is_prose() => Event::Text(own.get(..1).unwrap_or("*").into()),
        Event::Start(Tag::Strong) | Event::End(TagEnd::Strong) if !is_prose() => Event::Text(own.get(..2).unwrap_or("**").into()),
        Event::Text(rest) if before.ends_with('\\') && own.starts_with(['\\', ';', '%', '$', '"']) => {
            Event::Text(format!("\\{rest}").into())
        }
        event => event,
    }
}

fn is_allowed(address: &str) -> bool {
    SCHEMES.iter().any(|scheme| address.to_ascii_lowercase().starts_with(scheme))
}

fn may_link(around: &[(Tag, Markup)]) -> bool {
    !around.iter().any(|(tag, _)| matches!(tag, Tag::Link { .. } | Tag::Image { .. } | Tag::CodeBlock(_)))
}

fn element(tag: &Tag, content: &Markup, around: &[(Tag, Markup)]) -> Markup {
    let is_heading = matches!(around.last(), Some((Tag::TableHead, _))) && !content.0.is_empty();
    html! {
        @match tag {
            Tag::Paragraph | Tag::HtmlBlock => { p { (content) } }
            // The outline of the page has only its own headings.
            Tag::Heading { .. } => { p { strong { (content) } } }
            Tag::BlockQuote(_) => { blockquote { (content) } }
            Tag::CodeBlock(_) => { pre { (content) } }
            Tag::List(Some(first)) => { ol start=(first) { (content) } }
            Tag::List(None) => { ul { (content) } }
            Tag::Item => { li { (content) } }
            Tag::Emphasis => { em { (content) } }
            Tag::Strong => { strong { (content) } }
            Tag::Table(_) => { table tabindex="0" { (content) } }
            Tag::TableHead | Tag::TableRow => { tr { (content) } }
            Tag::TableCell => { @if is_heading { th { (content) } } @else { td { (content) } } }
            Tag::Link { link_type: LinkType::Email, dest_url, .. } if may_link(around) => { (link(&format!("mailto:{dest_url}"), content)) }
            Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. } if may_link(around) => { (link(dest_url, content)) }
            _ => { (content) }
        }
    }
}

/// Any other address stays text.
fn link(address: &str, content: &Markup) -> Markup {
    html! {
        @if is_allowed(address) { a href=(address) rel="noreferrer" { @if content.0.trim().is_empty() { (address) } @else { (content) } } }
        @else { (content) " (" (address) ")" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_that_would_be_costly_stays_text() {
        let table = format!("{}\n{}\n{}", "|a".repeat(2_000), "|-".repeat(2_000), "b\n".repeat(100));
        let links = format!("[a]: https://{}\n\n{}", "&".repeat(5_000), "[a] ".repeat(2_000));
        for text in [">".repeat(16_384), "- ".repeat(8_000) + "a", table, links] {
            assert_eq!(String::from_iter(blocks(&text).into_iter().map(Markup::into_string)), html! { p { (text) } }.0);
        }
        assert_eq!(blocks(&"An ordinary **line**.\n\n".repeat(700)).len(), 700);
    }

    #[test]
    fn a_description_has_markdown_but_no_html_images_or_script_links() {
        for (text, shown) in [
            ("one\ntwo_or_more", "<p>one\ntwo_or_more</p>"),
            ("# A\n2. `<b>` **c**", "<p><strong>A</strong></p><ol start=\"2\"><li><code>&lt;b&gt;</code> <strong>c</strong></li></ol>"),
            (r"*/5 and */10, /a/*/b/*.log, \\srv\a, __init__.py", r"<p>*/5 and */10, /a/*/b/*.log, \\srv\a, __init__.py</p>"),
            ("[owner]: alice", "<p>[owner]: alice</p>"),
            ("<script>a</script>", "<p>&lt;script&gt;a&lt;/script&gt;</p>"),
            ("a <img src=x>", "<p>a &lt;img src=x&gt;</p>"),
            ("[a](JavaScript:b) [c](//d)", "<p>a (JavaScript:b) c (//d)</p>"),
            ("![a](https://b.example/\")", "<p><a href=\"https://b.example/&quot;\" rel=\"noreferrer\">a</a></p>"),
            ("https://a.example/b_c", "<p><a href=\"https://a.example/b_c\" rel=\"noreferrer\">https://a.example/b_c</a></p>"),
        ] {
            assert_eq!(String::from_iter(blocks(text).into_iter().map(Markup::into_string)), shown);
        }
    }
}
