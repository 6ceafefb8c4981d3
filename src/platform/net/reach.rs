//! Decides which IP addresses a connection may use. Pure.

use core::net::IpAddr;

/// The addresses that a connection may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Allowed {
    /// For addresses from the operator, and for jobs, which can run any command anyway.
    #[default]
    Any,
    /// For addresses from users of the API, with `--private-targets`.
    PublicAndPrivate,
    /// For addresses from users of the API.
    Public,
    /// For addresses from the owners of folders. No flag allows more, and a proxy gets only the checked address.
    OnlyPublic,
}

impl Allowed {
    /// The reason why `host` may not be reached at `ip`.
    pub(super) fn refusal(self, host: &str, ip: IpAddr) -> Option<String> {
        let is_literal = host.trim_matches(['[', ']']).parse() == Ok(ip);
        let subject = if is_literal { format!("{host} is") } else { format!("{host} is {ip},") };
        match (self, reach(ip)) {
            (Allowed::Any, _) | (_, Reach::Public) | (Allowed::PublicAndPrivate, Reach::Private) => None,
            (Allowed::OnlyPublic, _) => {
                Some(format!("{host} is not a public address. An admin can take the target over by setting its `url`"))
            }
            (_, Reach::Private) => Some(format!("{subject} a private address. To allow it, start the controllers with --private-targets")),
            (_, Reach::Never) => Some(format!("{subject} an address that is not allowed")),
        }
    }
}

/// The kind of network that an address belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Reach {
    Public,
    /// A private network, or this machine.
    Private,
    /// Link-local addresses, where clouds provide the credentials of their machines, and addresses without a single owner.
    Never,
}

fn reach(ip: IpAddr) -> Reach {
    match ip.to_canonical() {
        IpAddr::V4(ip) => match ip.octets() {
            [0, ..] | [169, 254, ..] | [224..=255, ..] => Reach::Never,
            [10 | 127, ..] | [172, 16..=31, ..] | [192, 168, ..] | [100, 64..=127, ..] | [198, 18 | 19, ..] => Reach::Private,
            [192, 0, 0 | 2, _] | [198, 51, 100, _] | [203, 0, 113, _] => Reach::Private,
            // The host of a virtual machine in Azure.
            [168, 63, 129, 16] => Reach::Private,
            _ => Reach::Public,
        },
        IpAddr::V6(ip) => match ip.segments() {
            [0, 0, 0, 0, 0, 0, 0, 1] | [0xfc00..=0xfdff, ..] | [0x2001, 0xdb8 | 0..=0x1ff, ..] | [0x3fff, 0..=0xfff, ..] => Reach::Private,
            // Addresses that contain another address for a gateway (RFC 6052, RFC 3056).
            [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
                let ([a, b], [c, d]) = (high.to_be_bytes(), low.to_be_bytes());
                reach(IpAddr::from([a, b, c, d]))
            }
            [0x2000..=0x3fff, ..] => Reach::Public,
            _ => Reach::Never,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_addresses_are_refused_in_every_notation() {
        for (reached, addresses) in [
            (Reach::Public, &["1.1.1.1", "172.32.0.1", "100.128.0.1", "2606:4700::1111", "::ffff:8.8.8.8", "64:ff9b::808:808"][..]),
            (Reach::Private, &["127.0.0.1", "10.1.2.3", "172.16.0.1", "192.168.1.1", "100.64.0.1", "198.18.0.1", "::1", "fd00::1"]),
            (Reach::Private, &["::ffff:127.0.0.1", "64:ff9b::7f00:1", "2002:a00:1::", "2001:db8::1", "192.0.2.1"]),
            (Reach::Private, &["2001:2::1", "3fff::1", "168.63.129.16"]),
            (Reach::Never, &["0.0.0.0", "169.254.169.254", "224.0.0.1", "255.255.255.255", "::", "fe80::1", "ff02::1"]),
            (Reach::Never, &["::ffff:169.254.169.254", "64:ff9b::a9fe:a9fe", "::7f00:1"]),
        ] {
            for address in addresses {
                assert_eq!(reach(address.parse().unwrap()), reached, "{address}");
            }
        }
    }
}
