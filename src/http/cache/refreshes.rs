//! Shares the content of a page among the browser tabs that refresh it, so that a hundred tabs cost little more than one.
//!
//! Only the timer of `live.js` asks for shared content. It waits longer than content is kept, so a tab never goes back in time. People who
//! open a page or press a button always get new content.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::header::CACHE_CONTROL;
use maud::Markup;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::request::Request;
use chrono_flow_model::Rights;
use chrono_flow_platform::os::lock::Locked;

/// Tabs share content for this long.
const AGE_MAX: Duration = Duration::from_secs(1);
/// A browser sends this `Cache-Control` value to accept shared content.
const ACCEPTS_AGE: &str = "max-age=1";
/// Maximum number of shared pages. Further ones are created for each request.
const PAGES_MAX: usize = 64;

/// Everything that the content of a page depends on.
#[derive(PartialEq)]
pub struct Key {
    route: String,
    query: Query,
    rights: Rights,
    zone: Option<String>,
}

impl Key {
    /// None if the request needs new content.
    pub fn of(request: &Request, rights: &Rights, zone: Option<&str>) -> Option<Key> {
        let key =
            || Key { route: request.name.clone(), query: request.query.clone(), rights: rights.clone(), zone: zone.map(str::to_owned) };
        (request.headers.get(CACHE_CONTROL)? == ACCEPTS_AGE).then(key)
    }
}

struct Entry {
    key: Key,
    since: Instant,
    content: Arc<OnceCell<Markup>>,
}

#[derive(Default)]
pub struct Refreshes(Mutex<Vec<Entry>>);

impl Refreshes {
    /// Returns recent content with this key, or creates it. Errors are not shared.
    pub async fn share(&self, key: Option<Key>, create: impl Future<Output = Result<Markup, Problem>>) -> Result<Markup, Problem> {
        let content = key.map(|key| self.content(key)).unwrap_or_default();
        content.get_or_try_init(|| create).await.cloned()
    }

    fn content(&self, key: Key) -> Arc<OnceCell<Markup>> {
        // No code that can panic runs under this lock.
        let mut entries = self.0.locked();
        entries.retain(|entry| entry.since.elapsed() < AGE_MAX);
        if let Some(entry) = entries.iter().find(|entry| entry.key == key) {
            return entry.content.clone();
        }
        let content = Arc::new(OnceCell::new());
        if entries.len() < PAGES_MAX {
            entries.push(Entry { key, since: Instant::now(), content: content.clone() });
        }
        content
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refreshes_of_the_same_page_share_its_content_for_a_second() {
        let refreshes = Refreshes::default();
        let key = |route: &str, query| {
            Some(Key { route: route.into(), query: Query::parse(query, &["a"]).unwrap(), rights: Rights::default(), zone: None })
        };
        let get = async |key, text: &str| refreshes.share(key, async { Ok(maud::html! { (text) }) }).await.unwrap().into_string();
        assert!(refreshes.share(key("/", ""), async { Err(Problem::no_such_job()) }).await.is_err());
        assert_eq!(get(key("/", ""), "old").await, "old");
        assert_eq!(get(key("/", ""), "new").await, "old");
        for other in [None, key("/jobs", ""), key("/", "a=1")] {
            assert_eq!(get(other, "new").await, "new");
        }
        tokio::time::advance(AGE_MAX).await;
        assert_eq!(get(key("/", ""), "new").await, "new");
    }
}
