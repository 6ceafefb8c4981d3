//! Ports for servers that can't choose one themselves.

use std::net::SocketAddr;

use tokio::net::TcpSocket;

/// Binds a free port, so that Linux assigns it to no other socket. This socket never listens, so the server can bind the port, too.
pub fn reserve_port(host: &str) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(SocketAddr::new(host.parse().unwrap(), 0)).unwrap();
    socket
}
