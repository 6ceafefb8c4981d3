//! Shows a description as Markdown. All tags come from this file: HTML stays text, an image becomes a link, and line breaks stay.

use maud::{Markup, html};
use pulldown_cmark::{Event, LinkType, Options, Parser, Tag, TextMergeStream};

use crate::widgets::linked;

const SCHEMES: [&str; 3] = ["https://", "http://", "mailto:"];
/// Of a longer text, only the first block is open.
const OPEN_LINES_MAX: usize = 6;

pub fn description(text: &str) -> Markup {
    let blocks = blocks(text.trim());
    let (open, folded) = blocks.split_at(if text.lines().count() > OPEN_LINES_MAX { blocks.len().min(1) } else { blocks.len() });
    html! {
        div.description {
            @for block in open { (block) }
            @if !folded.is_empty() { details.fold { summary { "Full description" } div { @for block in folded { (block) } } } }
        }
    }
}

fn blocks(text: &str) -> Vec<Markup> {
    let mut blocks = Vec::new();
    // The open tags, each with its content so far.
    let mut open: Vec<(Tag, Markup)> = Vec::new();
    for event in TextMergeStream::new(Parser::new_ext(text, Options::ENABLE_TABLES)) {
        let piece = match event {
            Event::Start(tag) => {
                open.push((tag, html! {}));
                continue;
            }
            Event::End(_) => open.pop().map(|(tag, content)| element(&tag, &content, &open)).unwrap_or_default(),
            Event::Text(text) if may_link(&open) => linked(&text),
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => html! { (&*text) },
            Event::Code(text) => html! { code { (&*text) } },
            Event::SoftBreak | Event::HardBreak => html! { "\n" },
            Event::Rule => html! { hr; },
            _ => continue,
        };
        match open.last_mut() {
            Some((_, content)) => content.0 += &piece.0,
            None => blocks.push(piece),
        }
    }
    blocks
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
            Tag::Table(_) => { table { (content) } }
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
    let is_allowed = SCHEMES.iter().any(|scheme| address.to_ascii_lowercase().starts_with(scheme));
    html! {
        @if is_allowed { a href=(address) rel="noreferrer" { @if content.0.trim().is_empty() { (address) } @else { (content) } } }
        @else { (content) " (" (address) ")" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_has_markdown_but_no_html_images_or_script_links() {
        for (text, shown) in [
            ("one\ntwo_or_more", "<p>one\ntwo_or_more</p>"),
            ("# A\n2. `<b>` **c**", "<p><strong>A</strong></p><ol start=\"2\"><li><code>&lt;b&gt;</code> <strong>c</strong></li></ol>"),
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
