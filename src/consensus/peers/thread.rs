//! A thread for the connections between controllers. Among thousands of workers and clients, a heartbeat of Raft could wait for longer
//! than an election timeout.

use std::io;

use tokio::runtime::{Builder, Handle};

/// The thread ends with the process.
pub fn start() -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    std::thread::Builder::new().name("peers".into()).spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}
