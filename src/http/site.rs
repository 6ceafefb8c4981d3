//! The address under which a reverse proxy shows this server (`--public-url`). Pure.
//!
//! Handlers and pages write addresses as if the server were at the root of its host. `router::prefix` adds the path of the site.

use url::Url;

use chrono_flow_api::views::escape::encode;

/// The parts of the public URL. All are empty if there is none.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Site {
    /// As a browser writes it in `Origin`.
    pub origin: String,
    pub host: String,
    /// The path, such as `/cron`. It has no slash at its end, so it is empty for the root.
    pub prefix: String,
}

impl Site {
    /// The error says what is wrong with the URL.
    pub fn parse(text: &str) -> Result<Site, String> {
        let example = "it must be the URL at which people reach this server, such as https://cron.example.com or https://example.com/cron";
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && !text.contains(['?', '#', '@', ' ']));
        let url = url.ok_or(example)?;
        let prefix = url.path().trim_end_matches('/');
        // Browsers would read a link that begins with two slashes as the name of another host.
        if prefix.contains("//") {
            return Err("its path has two slashes in a row. Remove one of them".into());
        }
        let host = url.host_str().unwrap_or_default().trim_end_matches('.');
        Ok(Site { origin: url.origin().ascii_serialization(), host: host.to_owned(), prefix: prefix.to_owned() })
    }

    /// The address for clients, from one that begins at the root of this server.
    pub fn outer(&self, address: &str) -> String {
        format!("{}{address}", self.prefix)
    }
}

/// The place at which senders reach the hooks.
#[derive(Clone)]
pub struct HookSite {
    /// From a flag. Without it, the host is the one at which the reader has reached the API.
    pub url: Option<String>,
    pub scheme: &'static str,
    /// That of `--hooks-listen`.
    pub listener: Option<core::net::SocketAddr>,
    /// This is that listener, so it serves nothing else.
    pub is_alone: bool,
}

impl HookSite {
    /// `host` may have a port.
    pub fn url(&self, host: &str, hook: &str) -> String {
        let base = match (&self.url, self.listener) {
            (Some(url), _) => url.trim_end_matches('/').to_owned(),
            (None, None) => format!("{}://{host}", self.scheme),
            (None, Some(address)) if address.ip().is_unspecified() => {
                let name = host.rsplit_once(':').filter(|_| !host.ends_with(']')).map_or(host, |(name, _)| name);
                format!("{}://{name}:{}", self.scheme, address.port())
            }
            (None, Some(address)) => format!("{}://{address}", self.scheme),
        };
        format!("{base}/hooks/{}", Vec::from_iter(hook.split('/').map(|part| encode(part).to_string())).join("/"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_read_as_a_browser_reads_it() {
        for (url, origin, host, prefix) in [
            ("https://cron.example.com", "https://cron.example.com", "cron.example.com", ""),
            ("https://Example.COM:443/Tools/cron/", "https://example.com", "example.com", "/Tools/cron"),
            ("http://[::1]:8443/", "http://[::1]:8443", "[::1]", ""),
            ("https://bücher.example/ä", "https://xn--bcher-kva.example", "xn--bcher-kva.example", "/%C3%A4"),
        ] {
            assert_eq!(Site::parse(url), Ok(Site { origin: origin.into(), host: host.into(), prefix: prefix.into() }));
        }
    }
}
