//! `chrono-flow service …`: a single machine, as a service of systemd.
//!
//! A package has installed its own program, unit and user. Then the service only has to be started.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use rustix::process::geteuid;

use crate::cli::ServiceCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_model::text::shell::quoted;

const SERVICE: &str = "chrono-flow";
const UNIT: &str = include_str!("../../../packaging/systemd/chrono-flow.service");
const UNIT_FILE: &str = "/etc/systemd/system/chrono-flow.service";
const UNIT_FILE_OF_PACKAGE: &str = "/usr/lib/systemd/system/chrono-flow.service";
/// The unit names it.
const PROGRAM_FILE: &str = "/usr/local/bin/chrono-flow";
/// The user of the unit, for systemd-sysusers, which leaves an existing one as it is.
const USER: &str = "u chrono-flow - \"Chrono-Flow\" /var/lib/chrono-flow/home";
/// There while systemd runs: see sd_booted(3).
const SYSTEMD_DIR: &str = "/run/systemd/system";
/// A server that can't start, for example because its port is taken, has ended after this time.
const START_S: u64 = 2;

pub fn run(screen: &Screen, command: ServiceCommand) -> Outcome {
    match command {
        ServiceCommand::Install { dry_run: true } => screen.raw(UNIT.as_bytes())?,
        ServiceCommand::Install { dry_run: false } => install()?,
        ServiceCommand::Remove => remove()?,
    }
    Ok(0)
}

fn install() -> Result<(), Failure> {
    check("install")?;
    if !is_packaged() {
        install_program().map_err(|error| Failure::Failed(format!("can't install {PROGRAM_FILE}: {error}")))?;
        call("systemd-sysusers", &["--inline", USER])?;
        fs::write(UNIT_FILE, UNIT).map_err(|error| Failure::Failed(format!("can't write {UNIT_FILE}: {error}")))?;
        call("systemctl", &["daemon-reload"])?;
    }
    call("systemctl", &["--quiet", "enable", SERVICE])?;
    // A reload keeps running commands. If it refuses the settings, a restart would stop a server that works.
    call("systemctl", &[if has_supervisor() { "reload" } else { "restart" }, SERVICE])?;
    sleep(Duration::from_secs(START_S));
    call("systemctl", &["--quiet", "is-active", SERVICE])
        .map_err(|_| Failure::Failed(format!("the service has stopped again. `journalctl -u {SERVICE}` shows the reason")))?;
    note("Chrono-Flow is running, and will start with this machine.");
    note("Commands run as the user chrono-flow. Only this user needs no token:");
    note("  sudo -u chrono-flow chrono-flow job list");
    note("To sign in at http://localhost:8080, create a token:");
    note("  sudo -u chrono-flow chrono-flow token create YOUR-NAME --role admin");
    Ok(())
}

fn has_supervisor() -> bool {
    let shown = Command::new("systemctl").args(["show", "--property", "MainPID", "--value", SERVICE]).output();
    let name = shown.and_then(|shown| fs::read_to_string(format!("/proc/{}/comm", String::from_utf8_lossy(&shown.stdout).trim())));
    name.is_ok_and(|name| name.trim() == "chrono-super")
}

fn remove() -> Result<(), Failure> {
    check("remove")?;
    if !is_packaged() && !Path::new(UNIT_FILE).exists() {
        return Err(Failure::Failed(format!("the service is not installed: there is no {UNIT_FILE}")));
    }
    call("systemctl", &["--quiet", "disable", "--now", SERVICE])?;
    if !Path::new(UNIT_FILE).exists() {
        note("The service has stopped, and will not start with this machine. To remove it, remove the package chrono-flow.");
        return Ok(());
    }
    fs::remove_file(UNIT_FILE).map_err(|error| Failure::Failed(format!("can't remove {UNIT_FILE}: {error}")))?;
    call("systemctl", &["daemon-reload"])?;
    note("The service has stopped, and is removed.");
    note(format_args!("Jobs, history and the program are still there. To delete them: rm -r /var/lib/chrono-flow {PROGRAM_FILE}"));
    Ok(())
}

/// Whether this user can do it, on this machine.
fn check(verb: &str) -> Result<(), Failure> {
    if !Path::new(SYSTEMD_DIR).exists() {
        return Err(Failure::Failed("systemd is not running here. Let the init system of this machine start `chrono-flow`".to_owned()));
    }
    if !geteuid().is_root() {
        // With its path, because sudo doesn't look where cargo installs.
        let program = std::env::current_exe().map_or_else(|_| "chrono-flow".to_owned(), |path| path.display().to_string());
        return Err(Failure::Failed(format!("only root can do this. Try: sudo {} service {verb}", quoted(&program))));
    }
    Ok(())
}

fn is_packaged() -> bool {
    Path::new(UNIT_FILE_OF_PACKAGE).exists()
}

/// Copies this program to where the service can run it. A rename replaces an old version, which may be running.
fn install_program() -> io::Result<()> {
    let program = std::env::current_exe()?;
    if program == Path::new(PROGRAM_FILE) {
        return Ok(());
    }
    let copy = format!("{PROGRAM_FILE}.new");
    fs::copy(program, &copy)?;
    fs::set_permissions(&copy, Permissions::from_mode(0o755))?;
    fs::rename(copy, PROGRAM_FILE)
}

fn call(program: &str, args: &[&str]) -> Result<(), Failure> {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output();
    let output = output.map_err(|error| Failure::Failed(format!("can't start {program}: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let why = String::from_utf8_lossy(&output.stderr);
    Err(Failure::Failed(format!("`{program} {}` failed: {}", args.join(" "), why.trim())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_program_and_user_fit_together() {
        assert!(UNIT.contains(&format!("\nExecStart={PROGRAM_FILE} supervise\n")));
        assert!(UNIT.contains("\nUser=chrono-flow\n"));
        let users = include_str!("../../../packaging/systemd/sysusers.conf");
        let mut users = users.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        assert!(users.any(|line| line == USER), "packages create another user");
    }
}
