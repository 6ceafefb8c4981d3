//! `chrono-flow reload PID`: gives a supervisor the current settings. systemd reads them anew only for the process of `ExecReload=`, so
//! that process passes its environment on.
//!
//! The caller listens on an abstract socket with its own id in the name, and sends SIGHUP. The supervisor connects. Three lines of JSON
//! follow: the server's arguments (or a refusal), the caller's environment, and the result. A supervisor outlives upgrades, so they are
//! frozen.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustix::net::sockopt::{Timeout, set_socket_timeout, socket_peercred};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use rustix::process::{Pid, Signal, getpid, kill_process};
use serde::Serialize;
use serde::de::DeserializeOwned;

use chrono_flow_agent::guardian::{SUPERVISOR_NAME, has_name};

/// Each side waits this long for the other one, until the reload begins.
const PATIENCE: Duration = Duration::from_secs(10);
/// Larger than the largest environment as JSON.
const LINE_BYTES_MAX: u64 = 16 * 1024 * 1024;

pub type Environment = Vec<(OsString, OsString)>;

/// The connection between a supervisor and a caller.
pub struct Reload(BufReader<UnixStream>);

/// Reloads the server of this supervisor. Nothing happens if `check` refuses the server's arguments.
pub fn request(supervisor: i32, check: impl FnOnce(Vec<OsString>) -> Result<(), String>) -> Result<String> {
    let Some(pid) = has_name(supervisor, SUPERVISOR_NAME).then(|| Pid::from_raw(supervisor)).flatten() else {
        bail!("process {supervisor} is not `chrono-flow supervise`, so it can't reload. Restart the service once: systemctl restart");
    };
    let listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(socket_name(getpid()))?).context("can't create a socket")?;
    set_socket_timeout(&listener, Timeout::Recv, Some(PATIENCE))?;
    kill_process(pid, Signal::HUP).with_context(|| format!("can't send a signal to process {supervisor}"))?;
    let (link, _) = listener.accept().context("the supervisor does not respond")?;
    ensure!(socket_peercred(&link)?.pid == pid, "another process has answered in place of the supervisor");
    link.set_read_timeout(None)?; // The server may drain.
    let mut reload = Reload(BufReader::new(link));
    reload.read::<Result<_, String>>()?.and_then(check).map_err(|why| anyhow!("the server was not reloaded: {why}"))?;
    reload.write(&std::env::vars_os().collect::<Environment>())?;
    reload.read::<Result<(), String>>()?.map_err(anyhow::Error::msg)?;
    Ok("reloaded".into())
}

impl Reload {
    /// Gets the settings from the sender of a SIGHUP. None if it has only sent the signal.
    pub fn receive(sender: Pid, arguments: &[OsString]) -> Result<Option<(Reload, Environment)>> {
        let link = UnixStream::from(rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?);
        link.set_read_timeout(Some(PATIENCE))?;
        link.set_write_timeout(Some(PATIENCE))?;
        if rustix::net::connect(&link, &SocketAddrUnix::new_abstract_name(socket_name(sender).as_bytes())?).is_err() {
            return Ok(None);
        }
        let (peer, mut reload) = (socket_peercred(&link)?, Reload(BufReader::new(link)));
        // The settings name the users of commands. So neither a command nor a server that has given up its rights may choose them.
        if peer.pid != sender || standing(sender)? != standing(getpid())? {
            let why = "only a process with the same parent, user and capabilities as the supervisor may reload. Use `systemctl reload`, \
                       or `systemctl restart` if the rights of the unit have changed";
            reload.answer(&Err(why.into()));
            bail!(why);
        }
        reload.write(&Ok::<_, String>(arguments))?;
        let environment = reload.read().context("the caller has sent no settings, so they may be invalid. See its message")?;
        Ok(Some((reload, environment)))
    }

    pub fn answer(mut self, result: &Result<(), String>) {
        let _ = self.write(result); // The caller may have given up.
    }

    fn write(&mut self, message: &impl Serialize) -> io::Result<()> {
        writeln!(self.0.get_mut(), "{}", serde_json::to_string(message)?)
    }

    fn read<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut line = String::new();
        ensure!(self.0.by_ref().take(LINE_BYTES_MAX).read_line(&mut line)? > 0, "the other process has closed the connection");
        Ok(serde_json::from_str(&line)?)
    }
}

fn socket_name(caller: Pid) -> String {
    format!("chrono-flow-reload-{}", caller.as_raw_nonzero())
}

/// The parent, the user and the capabilities of a process.
fn standing(pid: Pid) -> io::Result<Vec<String>> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()))?;
    Ok(status.lines().filter(|line| ["PPid:", "Uid:", "CapPrm:"].iter().any(|name| line.starts_with(name))).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;

    use super::*;

    fn line_of(message: &impl Serialize) -> Vec<u8> {
        let ((near, mut far), mut line) = (UnixStream::pair().unwrap(), Vec::new());
        Reload(BufReader::new(near)).write(message).unwrap();
        far.read_to_end(&mut line).unwrap();
        line
    }

    fn environment_in(line: &[u8]) -> Result<Environment> {
        let (near, mut far) = UnixStream::pair().unwrap();
        far.write_all(line).unwrap();
        drop(far);
        Reload(BufReader::new(near)).read()
    }

    #[test]
    fn the_lines_are_frozen() {
        assert_eq!(line_of(&Ok::<_, String>([OsString::from("a")])), b"{\"Ok\":[{\"Unix\":[97]}]}\n");
        assert_eq!(line_of(&Environment::from([("a".into(), "b".into())])), b"[[{\"Unix\":[97]},{\"Unix\":[98]}]]\n");
        assert_eq!([Ok(()), Err("a")].map(|result| line_of(&result)), [b"{\"Ok\":null}\n", b"{\"Err\":\"a\"}\n"]);
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config {
            cases: 32, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..Default::default()
        })]

        #[test]
        fn any_environment_arrives_whole_or_not_at_all(variables: [(Vec<u8>, Vec<u8>); 3], cut: proptest::sample::Index) {
            let environment = Environment::from(variables.map(|(name, value)| (OsString::from_vec(name), OsString::from_vec(value))));
            let line = line_of(&environment);
            assert_eq!(environment_in(&line).unwrap(), environment);
            assert!(environment_in(&line[..cut.index(line.len() - 1)]).is_err());
        }
    }
}
