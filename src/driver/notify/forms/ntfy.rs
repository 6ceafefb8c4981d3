//! The request for a topic of ntfy, as JSON (<https://docs.ntfy.sh/publish/>). Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use url::Url;

use crate::notify::letter::Letter;

use super::parts::{Post, shortened};

/// ntfy makes an attachment of a message from 4,096 bytes, or refuses it. It refuses JSON from twice that size.
const MESSAGE_BYTES_MAX: usize = 4_000;
const JSON_BYTES_MAX: usize = 8_000;
const TOPIC_BYTES_MAX: usize = 64;

/// JSON goes to the root of the server, and names the topic itself. The query stays, because it can have `auth`.
pub fn post(mut url: Url, token: Option<&str>, letter: &Letter) -> Result<Post, String> {
    let path = url.path().trim_end_matches('/').to_owned();
    let (root, topic) = path.rsplit_once('/').unwrap_or_default();
    if !(1..=TOPIC_BYTES_MAX).contains(&topic.len()) || !topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Err(format!("the `url` must end with a topic of up to {TOPIC_BYTES_MAX} letters, digits, `-` and `_`"));
    }
    url.set_path(&format!("{root}/"));
    let fits = |letter: &Letter| message(letter).len() <= MESSAGE_BYTES_MAX && body(letter, topic).to_string().len() <= JSON_BYTES_MAX;
    let mut post = Post::json(url.as_str(), &body(&shortened(letter, fits), topic));
    post.headers.extend(token.map(|token| ("authorization", format!("Bearer {token}"))));
    Ok(post)
}

fn message(letter: &Letter) -> String {
    letter.output.as_ref().map_or(letter.text.clone(), |output| format!("{}\n\n{output}", letter.text))
}

fn body(letter: &Letter, topic: &str) -> Value {
    let (tag, priority) = if letter.is_good { ("white_check_mark", 3) } else { ("red_circle", 4) };
    // ntfy decodes a title once by RFC 2047, also in JSON.
    let title = if letter.title.contains("=?") { format!("=?utf-8?b?{}?=", STANDARD.encode(&letter.title)) } else { letter.title.clone() };
    let mut body = json!({"topic": topic, "title": title, "message": message(letter), "tags": [tag], "priority": priority});
    if let Some(link) = &letter.link {
        body["click"] = link.as_str().into();
    }
    body
}

#[cfg(test)]
mod tests {
    use super::super::tests::{body, letter};
    use super::*;

    #[test]
    fn the_topic_is_the_end_of_the_path_and_the_rest_of_the_url_stays() {
        let made = |url: &str| post(url.parse().unwrap(), Some("tk"), &letter());
        for (url, root) in [("https://a/topic", "https://a/"), ("https://a:8/sub/topic/?auth=x/y", "https://a:8/sub/?auth=x/y")] {
            let post = made(url).unwrap();
            assert_eq!((&*post.url, &body(&post)["topic"], &*post.headers[1].1), (root, &json!("topic"), "Bearer tk"));
        }
        for url in ["https://ntfy.example", "https://a/?topic=b", "https://a/b.c"] {
            assert!(made(url).unwrap_err().contains("must end with a topic"), "{url}");
        }
    }
}
