//! The settings of all TCP connections between nodes.

use std::io;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;

/// If sent data is not acknowledged for this long, the connection is closed. So a node notices that the other machine has lost its power.
const UNACKNOWLEDGED_MS_MAX: u32 = 5_000;
/// How long a connection is idle before it is probed, and the pause between probes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(5);
const KEEPALIVE_EVERY: Duration = Duration::from_secs(2);
const KEEPALIVE_PROBES: u32 = 3;
/// Longer than the pause between such calls. One lost probe ends a connection, and the kernel sends those of a fleet in bursts.
const KEEPALIVE_IDLE_WITH_CALLS: Duration = Duration::from_secs(30);

/// `has_calls`: the other side, or regular calls, test the connection.
pub fn tune(stream: &TcpStream, has_calls: bool) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, if has_calls { KEEPALIVE_IDLE_WITH_CALLS } else { KEEPALIVE_IDLE })?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE_EVERY)?;
    sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?;
    sockopt::set_tcp_user_timeout(stream, UNACKNOWLEDGED_MS_MAX)?;
    Ok(())
}
