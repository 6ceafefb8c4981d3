//! The proxy variables, with the meaning that curl gives them: see "Environment" in curl(1).

use core::net::IpAddr;
use std::collections::BTreeMap;

use ipnet::IpNet;
use url::{Host, Url};

/// The proxy variables of a process or a job. The default has none.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct ProxyVariables(BTreeMap<String, String>);

impl ProxyVariables {
    pub fn of(variables: impl Iterator<Item = (String, String)>) -> ProxyVariables {
        ProxyVariables(variables.filter(|(name, value)| is_proxy_variable(name) && !value.is_empty()).collect())
    }

    /// The name and value of the variable for a scheme such as `https` or `smtp`.
    pub fn of_scheme(&self, scheme: &str) -> Option<(&String, &String)> {
        self.variable(&format!("{scheme}_proxy")).or_else(|| self.variable("all_proxy"))
    }

    /// The name and value of the first variable that names a proxy for HTTP or HTTPS.
    pub fn of_any_scheme(&self) -> Option<(&String, &String)> {
        ["ALL_PROXY", "all_proxy", "HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"]
            .iter()
            .find_map(|name| self.0.get_key_value(*name))
    }

    /// Whether `no_proxy` covers a host.
    pub fn exempts(&self, host: &Host) -> bool {
        self.variable("no_proxy").is_some_and(|(_, list)| is_listed(host, list))
    }

    /// The variable from which a user may expect a proxy for this URL, although none is used. An example is `HTTPS_PROXY` for `http://x`.
    pub fn unused_for(&self, url: &Url) -> Option<&str> {
        if self.exempts(&url.host()?.to_owned()) || self.of_scheme(url.scheme()).is_some() {
            return None;
        }
        let (name, _) = self.of_any_scheme()?;
        Some(name)
    }

    /// The name and value of a variable. Lower case wins.
    fn variable(&self, name: &str) -> Option<(&String, &String)> {
        let lower = self.0.get_key_value(name);
        // `HTTP_PROXY` does not count, because web servers set it from a request's header.
        if lower.is_some() || name == "http_proxy" {
            return lower;
        }
        self.0.get_key_value(&name.to_ascii_uppercase())
    }
}

/// Whether a variable of this name can matter.
pub fn is_proxy_variable(name: &str) -> bool {
    name.rsplit_once('_').is_some_and(|(_, end)| end.eq_ignore_ascii_case("proxy"))
}

/// A name covers its subdomains, and a network its addresses. Names are not resolved.
fn is_listed(host: &Host, list: &str) -> bool {
    let covers = |entry: &str, ip: IpAddr| {
        let entry = entry.trim_matches(['[', ']']);
        entry.parse() == Ok(ip) || entry.parse::<IpNet>().is_ok_and(|network| network.contains(&ip))
    };
    let mut entries = list.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
    list.trim() == "*"
        || entries.any(|entry| match host {
            Host::Ipv4(ip) => covers(entry, (*ip).into()),
            Host::Ipv6(ip) => covers(entry, (*ip).into()),
            Host::Domain(name) => {
                let front = name.trim_end_matches('.').strip_suffix(&entry.trim_matches('.').to_ascii_lowercase());
                front.is_some_and(|front| front.is_empty() || front.ends_with('.'))
            }
        })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn no_proxy_covers_subdomains_and_networks() {
        let list = "Corp.example, .lan.,10.0.0.0/8 192.168.1.1,fd00::/8";
        for host in ["corp.example", "sso.corp.example.", "lan", "a.lan", "10.9.9.9", "192.168.1.1", "[fd00::1]"] {
            assert!(is_listed(&Host::parse(host).unwrap(), list), "{host}");
        }
        for host in ["notcorp.example", "corp.example.com", "11.0.0.1", "192.168.1.10", "[fe00::1]"] {
            assert!(!is_listed(&Host::parse(host).unwrap(), list), "{host}");
            assert!(is_listed(&Host::parse(host).unwrap(), "*"), "{host}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_name_in_no_proxy_covers_whole_labels(front in "[a-z]{1,3}", name in r"[a-z]{1,3}(\.[a-z]{1,3})?", gap in "[, ]{1,3}") {
            let is_covered = |host: String| is_listed(&Host::Domain(host), &format!("10.0.0.0/8{gap}{name}{gap}"));
            let (below, joined) = (format!("{front}.{name}"), format!("{front}{name}"));
            prop_assert!(is_covered(name.clone()) && is_covered(below) && !is_covered(joined));
        }
    }
}
