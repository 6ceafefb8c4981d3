//! Chooses the proxy for a connection, by a flag or by the proxy variables, and reads its address.

use url::{Host, Url};

use chrono_flow_model::proxy_variables::ProxyVariables;

use super::failure::{Cause, Failure};

/// The port of a proxy whose URL has none.
const PORT_DEFAULT: u16 = 1080;

/// The proxy variables of a process. The default has none.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Proxies {
    variables: ProxyVariables,
    spares_this_machine: bool,
    /// The first proxy variable counts for every scheme.
    takes_any: bool,
    /// The flag that names one proxy for all hosts, and its value. The variables then don't count.
    by_flag: Option<(String, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Protocol {
    Http,
    Https,
    /// SOCKS 5. This machine resolves the name.
    Socks,
    /// SOCKS 5. The proxy resolves the name.
    SocksByName,
}

pub(super) struct Proxy {
    pub(super) protocol: Protocol,
    pub(super) url: Url,
    pub(super) host: Host,
    pub(super) port: u16,
    /// The variable that names it.
    pub(super) variable: String,
    pub(super) is_by_flag: bool,
}

impl Proxies {
    pub fn from_environment() -> Proxies {
        Proxies::of(std::env::vars_os().map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())))
    }

    pub fn of(variables: impl Iterator<Item = (String, String)>) -> Proxies {
        Proxies { variables: ProxyVariables::of(variables), ..Proxies::default() }
    }

    /// One proxy for all hosts.
    pub fn by_flag(flag: &str, url: &str) -> Result<Proxies, Failure> {
        let proxies = Proxies { by_flag: Some((flag.to_owned(), url.to_owned())), ..Proxies::default() };
        proxies.choose("", &Host::Domain(String::new()))?;
        Ok(proxies)
    }

    /// Never uses a proxy for `localhost` and loopback addresses. For requests with credentials that must not leave the machine.
    pub fn except_for_this_machine(self) -> Proxies {
        Proxies { spares_this_machine: true, ..self }
    }

    /// As in HTTP jobs of release 2.
    pub fn for_any_scheme(self) -> Proxies {
        Proxies { takes_any: true, ..self }
    }

    fn is_exempt(&self, host: &Host) -> bool {
        let is_here = match host {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(ip) => ip.is_loopback(),
            Host::Ipv6(ip) => ip.is_loopback(),
        };
        (is_here && self.spares_this_machine) || self.variables.exempts(host)
    }

    /// The proxy for a host and a scheme such as `https` or `smtp`.
    pub(super) fn choose(&self, scheme: &str, host: &Host) -> Result<Option<Proxy>, Failure> {
        let by_flag = self.by_flag.as_ref().map(|(flag, url)| (flag, url));
        let named = by_flag.or_else(|| self.variables.of_scheme(scheme));
        let named = self.variables.of_any_scheme().filter(|_| self.takes_any).or(named);
        let Some((variable, value)) = named.filter(|_| !self.is_exempt(host)) else { return Ok(None) };
        let invalid = || {
            let allowed = "http://HOST:PORT, also with https://, socks5:// or socks5h://, and with USER:PASSWORD@ in percent-encoding";
            Cause::Invalid.with(format!("`{variable}` is not a valid proxy; allowed: {allowed}"))
        };
        let (scheme, rest) = value.trim().split_once("://").unwrap_or(("http", value.trim()));
        let (protocol, port) = match scheme.to_ascii_lowercase().as_str() {
            "http" => (Protocol::Http, PORT_DEFAULT),
            "https" => (Protocol::Https, 443),
            "socks5" => (Protocol::Socks, PORT_DEFAULT),
            "socks5h" => (Protocol::SocksByName, PORT_DEFAULT),
            _ => return Err(invalid()),
        };
        // With a known scheme, the parser would drop `:80`.
        let url = Url::parse(&format!("proxy://{rest}")).map_err(|_| invalid())?;
        let host = url.host_str().and_then(|host| Host::parse(host).ok()).ok_or_else(invalid)?;
        Ok(Some(Proxy { protocol, host, port: url.port().unwrap_or(port), url, variable: variable.clone(), is_by_flag: by_flag.is_some() }))
    }

    /// Whether a variable names a proxy for a URL, valid or not.
    pub fn apply_to(&self, url: &Url) -> bool {
        url.host().is_some_and(|host| !matches!(self.choose(url.scheme(), &host.to_owned()), Ok(None)))
    }

    /// The variable from which a user may expect a proxy for this URL, although none is used.
    pub fn unused_for(&self, url: &Url) -> Option<&str> {
        if self.is_exempt(&url.host()?.to_owned()) || self.apply_to(url) {
            return None;
        }
        self.variables.unused_for(url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxies(variables: &str) -> Proxies {
        Proxies::of(variables.split(';').filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name.into(), value.into())))
    }

    fn chosen(proxies: &Proxies, url: &str) -> String {
        let url = Url::parse(url).unwrap();
        match proxies.choose(url.scheme(), &url.host().unwrap().to_owned()) {
            Ok(proxy) => proxy.map_or("direct".into(), |proxy| format!("{:?} {}:{}", proxy.protocol, proxy.host, proxy.port)),
            Err(failure) => failure.text,
        }
    }

    #[test]
    fn the_variables_have_the_order_of_curl() {
        for (variables, url, expected) in [
            ("HTTPS_PROXY=a:1", "http://x", "direct"),
            ("HTTP_PROXY=a:1", "http://x", "direct"),
            ("HTTPS_PROXY=a:1;ALL_PROXY=b:2", "https://x", "Http a:1"),
            ("HTTPS_PROXY=a:1;https_proxy=http://b:80/", "https://x", "Http b:80"),
            ("HTTPS_PROXY=a;https_proxy=", "https://x", "Http a:1080"),
            ("ALL_PROXY=socks5h://[::1]:9", "smtp://x", "SocksByName [::1]:9"),
            ("http_proxy=https://u:p@a", "http://localhost", "Https a:443"),
        ] {
            assert_eq!(chosen(&proxies(variables), url), expected, "{variables}");
        }
        assert_eq!(chosen(&proxies("http_proxy=a").except_for_this_machine(), "http://127.0.0.2"), "direct");
        let refusal = chosen(&proxies("http_proxy=ftp://u:hidden@a"), "http://x");
        assert!(refusal.starts_with("`http_proxy` is not a valid proxy") && !refusal.contains("hidden"), "{refusal}");
    }
}
