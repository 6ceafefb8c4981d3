//! Makes control characters and invisible ones visible in a page, so that no text looks different from what it is.
//!
//! Like `sent`, this works on the finished page, so that no page has to care. It relies on maud, which escapes `<` and `>` in all texts.

use std::fmt::Write;

use chrono_flow_model::text::deceives_after;

/// Shows these characters as escapes, such as `\u{202e}`. In attributes and in the fields of forms, they keep their value.
pub fn harmless(page: String) -> String {
    let is_plain = |byte: u8| matches!(byte, b' '..=b'~' | b'\n');
    let (mut shown, mut copied) = (String::new(), 0);
    // The beginning of the last tag, and whether it has ended.
    let (mut tag, mut is_in_tag) = (0, false);
    for (at, byte) in page.bytes().enumerate() {
        match byte {
            b'<' => (tag, is_in_tag) = (at, true),
            b'>' => is_in_tag = false,
            _ if is_plain(byte) || !page.is_char_boundary(at) => {}
            _ => {
                let Some(c) = page[at..].chars().next().filter(|c| deceives_after(page[..at].chars().next_back(), *c)) else { continue };
                shown.push_str(&page[copied..at]);
                copied = at + c.len_utf8();
                let _ = match is_in_tag || page[tag..].starts_with("<textarea") {
                    // Browsers read references to these numbers as Windows-1252.
                    true if ('\u{80}'..='\u{9f}').contains(&c) => write!(shown, "{c}"),
                    true => write!(shown, "&#{};", u32::from(c)),
                    false => write!(shown, "{}", c.escape_default()),
                };
            }
        }
    }
    if copied == 0 { page } else { shown + &page[copied..] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_and_the_values_of_forms_stay() {
        let page = "<p>a\u{202e}b\r\n</p><input value=\"\u{202e}\"><textarea>\n\u{200b}</textarea>\u{1b}";
        let shown = "<p>a\\u{202e}b\\r\n</p><input value=\"&#8238;\"><textarea>\n&#8203;</textarea>\\u{1b}";
        assert_eq!(harmless(page.to_owned()), shown);
        for plain in [shown, "<p>ü\t\u{5d0} \u{1f469}\u{200d}\u{1f4bb} \u{645}\u{6cc}\u{200c}\u{631}</p>"] {
            assert_eq!(harmless(plain.to_owned()), plain);
        }
    }
}
