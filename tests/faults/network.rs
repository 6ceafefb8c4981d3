//! A separate network for a test: a namespace with a bridge for the test's thread, and a namespace for each node, connected by a veth pair.
//! Nothing has a name outside, so everything disappears with the test.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};
use std::process::Command;
use std::rc::Rc;
use std::sync::Arc;

use rustix::thread::{UnshareFlags, unshare_unsafe};

use crate::cluster::{Place, Places};
use crate::postgres::netns::within;

/// The addresses of the network. The test has the first one.
const PREFIX: &str = "10.77.0";

/// The packets that are lost.
#[derive(Clone, Copy, Debug)]
pub enum Ways {
    Both,
    /// Packets from the node.
    Out,
    /// Packets to the node.
    In,
}

pub struct Network {
    places: Rc<BTreeMap<String, Place>>,
}

impl Network {
    /// Creates a network for these nodes.
    pub fn new(names: &[&str]) -> Network {
        let is_there = |program: &str| Command::new(program).arg("-V").output().is_ok_and(|output| output.status.success());
        assert!(is_there("ip") && is_there("iptables"), "install the packages `iproute2` and `iptables`");
        enter_new().expect("only root can create a network namespace");
        run(None, "ip link set lo up");
        run(None, "ip link add hub type bridge");
        run(None, &format!("ip addr add {PREFIX}.1/24 dev hub"));
        run(None, "ip link set hub up");
        let places = names.iter().enumerate().map(|(number, name)| (name.to_string(), join(number)));
        Network { places: Rc::new(places.collect()) }
    }

    pub fn places(&self) -> Places {
        let places = self.places.clone();
        Box::new(move |name| places[name].clone())
    }

    /// From now on, packets between a node and others are lost. Existing connections stay open, so nobody is notified.
    pub fn cut<'a>(&self, node: &str, others: impl IntoIterator<Item = &'a str>, ways: Ways) {
        for other in others {
            if matches!(ways, Ways::Both | Ways::In) {
                self.lose(other, node);
            }
            if matches!(ways, Ways::Both | Ways::Out) {
                self.lose(node, other);
            }
        }
    }

    fn lose(&self, from: &str, to: &str) {
        let (from, to) = (&self.places[from], &self.places[to]);
        run(to.netns.as_deref(), &format!("iptables -w -A INPUT -s {} -j DROP", from.host));
        run(from.netns.as_deref(), &format!("iptables -w -A OUTPUT -d {} -j DROP", to.host));
    }

    /// A machine behind this node, which translates its address. Both drop all connections that come from outside.
    pub fn behind_nat(&self, router: &str) -> Arc<OwnedFd> {
        let ((inside, path), router) = (namespace(), self.places[router].netns.as_deref());
        run(router, &format!("ip link add lan type veth peer name wan netns {path}"));
        run(router, "ip addr add 10.78.0.1/24 dev lan");
        run(router, "ip link set lan up");
        within(router, || std::fs::write("/proc/sys/net/ipv4/ip_forward", "1")).expect("each namespace has this setting");
        run(router, "iptables -w -t nat -A POSTROUTING -s 10.78.0.0/24 -j MASQUERADE");
        run(router, "iptables -w -A FORWARD -o lan -p tcp --syn -j DROP");
        for line in ["ip link set lo up", "ip addr add 10.78.0.2/24 dev wan", "ip link set wan up", "ip route add default via 10.78.0.1"] {
            run(Some(&inside), line);
        }
        run(Some(&inside), "iptables -w -A INPUT -p tcp --syn -j DROP");
        Arc::new(inside)
    }

    /// The router drops the connection from this port of the machine behind it, and tells nobody.
    pub fn drop_connection(&self, router: &str, port: u16) {
        for way in ["-i lan -p tcp --sport", "-o lan -p tcp --dport"] {
            run(self.places[router].netns.as_deref(), &format!("iptables -w -A FORWARD {way} {port} -j DROP"));
        }
    }

    /// All packets arrive again.
    pub fn heal(&self) {
        for place in self.places.values() {
            run(place.netns.as_deref(), "iptables -w -F");
        }
    }
}

/// Moves this thread and its future processes into a new network namespace.
fn enter_new() -> rustix::io::Result<()> {
    // SAFETY: file descriptors stay shared. Only the network changes.
    unsafe { unshare_unsafe(UnshareFlags::NEWNET) }
}

/// A new namespace, and its path for `ip`.
fn namespace() -> (OwnedFd, String) {
    let make = || {
        enter_new().expect("it worked before");
        File::open("/proc/thread-self/ns/net").expect("a thread is in a network namespace")
    };
    let netns = OwnedFd::from(std::thread::spawn(make).join().expect("a namespace"));
    let path = format!("/proc/{}/fd/{}", std::process::id(), netns.as_raw_fd());
    (netns, path)
}

/// A namespace with an address on the bridge.
fn join(number: usize) -> Place {
    let ((netns, path), host) = (namespace(), format!("{PREFIX}.{}", 10 + number));
    run(None, &format!("ip link add hub-{number} type veth peer name node-{number}"));
    run(None, &format!("ip link set hub-{number} master hub up"));
    run(None, &format!("ip link set node-{number} netns {path}"));
    run(Some(&netns), "ip link set lo up");
    run(Some(&netns), &format!("ip addr add {host}/24 dev node-{number}"));
    run(Some(&netns), &format!("ip link set node-{number} up"));
    Place { host, netns: Some(Arc::new(netns)) }
}

#[track_caller]
pub fn run(netns: Option<&OwnedFd>, line: &str) -> String {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().expect("a program"));
    let output = within(netns, || command.args(words).output()).expect("it starts");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
