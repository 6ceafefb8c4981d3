//! The Adaptive Card for a workflow of Microsoft Teams. Pure.
//!
//! A `TextBlock` is Markdown, and a `RichTextBlock` is not (<https://learn.microsoft.com/adaptive-cards/authoring-cards/text-features>).

use serde_json::{Value, json};

use crate::notify::letter::Letter;

use super::parts::{LINK_TEXT, shortened};

/// Teams refuses a message above 28 KB. Half of that fits in UTF-16 too.
const MESSAGE_BYTES_MAX: usize = 14_000;

pub fn message(letter: &Letter) -> Value {
    whole(&shortened(letter, |letter| whole(letter).to_string().len() <= MESSAGE_BYTES_MAX))
}

fn whole(letter: &Letter) -> Value {
    let colour = if letter.is_good { "Good" } else { "Attention" };
    let mut body = blocks(&letter.title, &json!({"weight": "Bolder", "size": "Medium", "color": colour}));
    body.extend(blocks(&letter.text, &json!({})));
    body.extend(letter.output.iter().flat_map(|output| blocks(output, &json!({"fontType": "Monospace"}))));
    let actions: Vec<Value> = letter.link.iter().map(|link| json!({"type": "Action.OpenUrl", "title": LINK_TEXT, "url": link})).collect();
    let schema = "http://adaptivecards.io/schemas/adaptive-card.json";
    let card = json!({"$schema": schema, "type": "AdaptiveCard", "version": "1.4", "body": body, "actions": actions});
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}]})
}

/// One block for each line that has text, because clients differ in how they show a line break.
fn blocks(text: &str, style: &Value) -> Vec<Value> {
    let run = |text: &str| {
        let mut run = style.clone();
        (run["type"], run["text"]) = ("TextRun".into(), text.into());
        run
    };
    let block = |(number, line): (usize, &str)| {
        // `{{DATE(…)}}` and `{{TIME(…)}}` are replaced only if they are in one run.
        let runs: Vec<Value> = line.split_inclusive("{{").map(run).collect();
        json!({"type": "RichTextBlock", "inlines": runs, "spacing": if number == 0 { "Default" } else { "None" }})
    };
    text.lines().filter(|line| !line.is_empty()).enumerate().map(block).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::letter;
    use super::*;

    #[test]
    fn names_and_output_are_runs_of_plain_text_without_functions() {
        let output = "[Reset password](https://a) __init__.py a*b*c\n{{DATE(2017-02-14T06:00:00Z)}}";
        let card = &message(&Letter { output: Some(output.into()), ..letter() })["attachments"][0]["content"];
        let blocks = card["body"].as_array().unwrap();
        assert!(blocks.iter().all(|block| block["type"] == "RichTextBlock") && !card.to_string().contains("{{DATE"), "{card}");
        let line = |block: &Value| block["inlines"].as_array().unwrap().iter().map(|run| run["text"].as_str().unwrap()).collect::<String>();
        assert_eq!(blocks.iter().map(line).collect::<Vec<_>>().join("\n"), format!("a/<b> failed\nIt ran on w, and failed.\n{output}"));
        assert_eq!(card["actions"][0]["url"], "https://cron.example/ui/");
    }
}
