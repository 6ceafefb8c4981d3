//! The message for an incoming webhook of Slack or Mattermost. Pure.
//!
//! Their markups differ, and Slack's has no escape for `*` or `_`. Both show code as it is, and find no mentions or markup in it. So text
//! that could be markup goes into code.

use serde_json::{Value, json};
use url::Url;

use crate::notify::letter::Letter;

use super::parts::{LINK_TEXT, shortened};

/// Slack's advice for `text` in `chat.postMessage`. Both services can split a longer text, also inside a block of code.
const TEXT_BYTES_MAX: usize = 4_000;
/// The length of an id in Mattermost.
const ID_BYTES: usize = 26;

pub fn message(url: &Url, letter: &Letter) -> Value {
    let is_mattermost = url.path().rsplit_once("/hooks/").is_some_and(|(_, id)| id.trim_end_matches('/').len() == ID_BYTES);
    let letter = shortened(letter, |letter| text(letter, is_mattermost).len() <= TEXT_BYTES_MAX);
    json!({"text": text(&letter, is_mattermost)})
}

fn text(letter: &Letter, is_mattermost: bool) -> String {
    // Slack needs these escapes also in code. Mattermost would show them there.
    let escaped = |text: String| if is_mattermost { text } else { text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;") };
    let mark = if letter.is_good { ":white_check_mark:" } else { ":red_circle:" };
    let mut lines = vec![format!("{mark} *{}*", escaped(literal(&letter.title)))];
    lines.extend(letter.text.lines().map(literal).map(escaped));
    lines.extend(letter.output.iter().map(|output| format!("```\n{}\n```", escaped(output.replace("```", "'''")))));
    lines.extend(letter.link.iter().map(|link| format!("<{link}|{LINK_TEXT}>")));
    lines.join("\n")
}

/// A line that is shown as it is. A backtick would end the code, so it becomes an apostrophe.
fn literal(line: &str) -> String {
    let is_markup = |c: char| c.is_ascii_punctuation() && !"/-.,:;()'\"=%?!+".contains(c);
    // A time has two colons too.
    let is_emoji = |word: &str| word.matches(':').count() > 1 && !word.starts_with(|c: char| c.is_ascii_digit());
    let is_list = line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit()).starts_with(['-', '+', '=', '.', ')']);
    // Our own sentences have names in backticks. These can stay code by themselves.
    let is_paired = line.matches('`').count().is_multiple_of(2) && !line.contains("``");
    let has_markup = |(piece, is_code): (&str, bool)| piece.contains(|c| is_markup(c) && !(is_code && c == '_'));
    if !is_paired || line.split('`').zip([false, true].into_iter().cycle()).any(has_markup) || line.split(' ').any(is_emoji) || is_list {
        format!("`{}`", line.replace('`', "'"))
    } else {
        line.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{body, letter, made};
    use super::*;
    use chrono_flow_model::TargetKind;

    #[test]
    fn a_name_in_backticks_does_not_turn_its_sentence_into_code() {
        assert_eq!(
            ["in its flow, `a/b_c` failed.", "a`@all`", "a ` b"].map(literal),
            ["in its flow, `a/b_c` failed.", "`a'@all'`", "`a ' b`"]
        );
    }

    #[test]
    fn markup_and_mentions_are_inside_code_and_only_slack_gets_entities() {
        let text = "It was due at 2026-12-18T02:00:00Z.\n[x](https://a) `@all`\n:tada: a\n1. a\n__init__.py";
        let letter = Letter { title: "@channel <!here> failed".into(), text: text.into(), ..letter() };
        let sent = |url: &str| body(&made(TargetKind::Slack, url, &letter))["text"].as_str().unwrap().to_owned();
        let expected = ":red_circle: *`@channel <!here> failed`*\nIt was due at 2026-12-18T02:00:00Z.\n`[x](https://a) '@all'`\n`:tada: a`\n\
            `1. a`\n`__init__.py`\n```\none\ntwo ''' <x>\n```\n<https://cron.example/ui/|Open in Chrono-Flow>";
        assert_eq!(sent("https://chat.example/hooks/bywsw8zt5jgpte3nm65qjiru6h"), expected);
        assert_eq!(sent("https://chat.example/services/T/B/x"), expected.replace("<!here>", "&lt;!here&gt;").replace("<x>", "&lt;x&gt;"));
    }
}
