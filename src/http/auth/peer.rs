//! Identifies the other end of a connection with the help of the kernel: its address, and whether it is a local process of the server's own
//! user.
//!
//! The kernel knows the owner of every local socket (`sock_diag(7)`, over netlink, without privileges, in about 0.1 ms). There are some
//! traps:
//! - A socket that the client has already closed belongs to uid 0. So only connected sockets with an inode count.
//! - Proxies often run as root, and `kubectl port-forward` does, too. So a server that runs as root trusts root only if it listens on
//!   loopback alone.
//! - In a user namespace, all unknown users have the same uid. So this uid is never trusted.

use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};
use tokio::net::TcpStream;

/// Constants of the kernel: `SOCK_DIAG_BY_FAMILY`, `NLM_F_REQUEST`, `IPPROTO_TCP` and `TCP_ESTABLISHED`.
const BY_FAMILY: u16 = 20;
const IS_REQUEST: u16 = 1;
const TCP: u8 = 6;
const ESTABLISHED: u8 = 1;
/// The size of a netlink header, of the request, and of the reply up to its inode.
const HEAD_BYTES: usize = 16;
const QUESTION_BYTES: usize = 56;
const ANSWER_BYTES: usize = 72;
const NEEDS: &str =
    "It needs the modules inet_diag and tcp_diag, and the server needs AF_NETLINK. To create a first token, use --http-open";
/// The uid of users that a namespace does not know (`/proc/sys/kernel/overflowuid`).
const UNKNOWN_UID: u32 = 65_534;

/// The other end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Peer {
    pub address: IpAddr,
    /// Whether it is a process of the user that runs this server.
    pub is_own_user: bool,
}

impl Peer {
    /// Must be called immediately, while the client certainly waits for a response. `is_loopback_only`: the server listens only on
    /// loopback.
    pub fn of(stream: &TcpStream, is_loopback_only: bool) -> io::Result<Peer> {
        let (client, server) = (stream.peer_addr()?, stream.local_addr()?);
        let own = rustix::process::geteuid().as_raw();
        let may_be_trusted = match own {
            0 => is_loopback_only,
            UNKNOWN_UID => knows_all_users(),
            _ => true,
        };
        // If the kernel does not answer, the caller needs a token.
        let owner = may_be_trusted.then(|| owner(client, server));
        let is_own_user = matches!(owner, Some(Ok(Some(uid))) if uid == own);
        // A client that has already left has no owner either, so the kernel is asked about the server's own end.
        if matches!(owner, Some(Err(_) | Ok(None))) && client.ip().to_canonical().is_loopback() && !knows_sockets(stream) {
            static SAID: std::sync::Once = std::sync::Once::new();
            SAID.call_once(|| log::warn!("the kernel does not say who calls the API, so local callers need a token. {NEEDS}"));
        }
        Ok(Peer { address: client.ip().to_canonical(), is_own_user })
    }
}

fn knows_sockets(stream: &TcpStream) -> bool {
    let Ok((own, other)) = stream.local_addr().and_then(|own| Ok((own, stream.peer_addr()?))) else { return true };
    let is_open =
        matches!(rustix::net::recv(stream, &mut [0], RecvFlags::PEEK | RecvFlags::DONTWAIT), Ok((1, _)) | Err(rustix::io::Errno::AGAIN));
    !is_open || matches!(owner(own, other), Ok(Some(_)))
}

/// Whether this process sees all users: it is in no user namespace, or in one with all of them. Then `nobody` is a normal user.
fn knows_all_users() -> bool {
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    map.split_whitespace().eq(["0", "0", "4294967295"])
}

/// The owner of the socket that is connected from `client` to `server`, if it is on this machine.
fn owner(client: SocketAddr, server: SocketAddr) -> io::Result<Option<u32>> {
    let socket = socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG))?;
    send(&socket, &question(client, server), SendFlags::empty())?;
    let mut answer = [0; 1024];
    // The kernel has replied when `send` returns.
    let (bytes, _) = recv(&socket, &mut answer, RecvFlags::DONTWAIT)?;
    Ok(read(&answer[..bytes]))
}

fn question(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let (from, to) = (client.ip().to_canonical(), server.ip().to_canonical());
    let family = if from.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let mut text = Vec::with_capacity(HEAD_BYTES + QUESTION_BYTES);
    text.extend(((HEAD_BYTES + QUESTION_BYTES) as u32).to_ne_bytes());
    text.extend([BY_FAMILY, IS_REQUEST].map(u16::to_ne_bytes).concat());
    text.extend([0; 8]); // Sequence and port.
    text.extend([family.as_raw() as u8, TCP, 0, 0]);
    text.extend(u32::MAX.to_ne_bytes()); // Any state. The reply contains it.
    text.extend([client.port(), server.port()].map(u16::to_be_bytes).concat());
    text.extend([from, to].map(octets).concat());
    text.extend([0; 4]); // Any interface.
    text.extend([0xff; 8]); // No cookie.
    text
}

fn octets(address: IpAddr) -> [u8; 16] {
    let mut octets = [0; 16];
    match address {
        IpAddr::V4(address) => octets[..4].copy_from_slice(&address.octets()),
        IpAddr::V6(address) => octets = address.octets(),
    }
    octets
}

/// The user in the kernel's reply, if the socket is connected and belongs to a process.
fn read(answer: &[u8]) -> Option<u32> {
    let (head, socket) = answer.split_at_checked(HEAD_BYTES)?;
    let number = |at: usize| socket.get(at..at + 4)?.try_into().ok().map(u32::from_ne_bytes);
    let (uid, inode) = (number(ANSWER_BYTES - 8)?, number(ANSWER_BYTES - 4)?);
    (head[4..6] == BY_FAMILY.to_ne_bytes() && socket[1] == ESTABLISHED && inode != 0).then_some(uid)
}

#[cfg(test)]
mod tests {
    use std::net::{Shutdown, TcpListener, TcpStream};

    use super::*;

    fn connect(listener: &TcpListener) -> (TcpStream, TcpStream) {
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, listener.accept().unwrap().0)
    }

    fn owner_of(served: &TcpStream) -> Option<u32> {
        owner(served.peer_addr().unwrap(), served.local_addr().unwrap()).unwrap()
    }

    #[test]
    fn the_kernel_reports_the_user_of_a_local_client() {
        let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
        for address in ["127.0.0.1:0", "[::1]:0", "[::]:0"].into_iter().filter(|address| has_ipv6 || !address.starts_with('[')) {
            let listener = TcpListener::bind(address).unwrap();
            let (_client, served) = connect(&listener);
            assert_eq!(owner_of(&served), Some(rustix::process::geteuid().as_raw()), "{address}");
        }
    }

    #[test]
    fn a_closed_client_is_not_trusted_although_the_kernel_reports_root() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (client, served) = connect(&listener);
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(owner_of(&served), None);
        drop(client);
        assert_eq!(owner_of(&served), None);
    }

    #[test]
    fn an_address_without_a_local_process_has_no_user() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        for client in ["127.0.0.1:1", "192.0.2.7:40000", "[2001:db8::1]:40000"] {
            assert!(!matches!(owner(client.parse().unwrap(), server), Ok(Some(_))), "{client}");
        }
    }

    #[test]
    fn a_truncated_or_unrelated_kernel_reply_is_ignored() {
        let mut answer = vec![0; HEAD_BYTES + ANSWER_BYTES];
        answer[4..6].copy_from_slice(&BY_FAMILY.to_ne_bytes());
        answer[HEAD_BYTES + 1] = ESTABLISHED;
        assert_eq!(read(&answer), None, "no inode");
        *answer.last_mut().unwrap() = 1;
        assert_eq!(read(&answer), Some(0));
        for bytes in 0..answer.len() {
            assert_eq!(read(&answer[..bytes]), None, "{bytes}");
        }
        answer[4] = 2; // NLMSG_ERROR.
        assert_eq!(read(&answer), None);
    }
}
