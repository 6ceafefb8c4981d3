//! The troubles of the machines: certificates, disks, secrets, and access to the API.

use chrono_flow_model::text::shell::operand;
use chrono_flow_model::trouble::{ENDS_SOON_MS, Finding, trouble};
use chrono_flow_model::{Trouble, TroubleCode, UnixMs};

use super::facts::{Facts, HostFacts};

/// A disk is nearly full if less than this percentage is free, and less than this number of bytes.
const DISK_FREE_PERCENT: u64 = 5;
const DISK_FREE_BYTES: u64 = 4 << 30;

impl HostFacts {
    /// The part that other nodes must know.
    #[doc(hidden)]
    pub fn findings(&self, now: UnixMs) -> Vec<Finding> {
        let ending = self.certificates.iter().filter(|(_, at)| at.since(now) < ENDS_SOON_MS);
        let mut found = Vec::from_iter(ending.map(|(whose, at)| Finding::CertificateEnds { whose: whose.clone(), at: *at }));
        let is_low = |(free, all): &(u64, u64)| *free < DISK_FREE_BYTES && *free < all / 100 * DISK_FREE_PERCENT;
        found.extend(self.disk.filter(is_low).map(|_| Finding::DiskLow));
        found.extend(self.readable_secrets.iter().map(|path| Finding::SecretReadable { path: path.clone() }));
        found.extend(self.plain_database.clone().map(|why| Finding::DatabaseInPlainText { why }));
        found
    }
}

pub(super) fn hosts(facts: &Facts) -> Vec<Trouble> {
    let premises = &facts.premises;
    let mut found = Vec::new();
    for finding in premises.findings(facts.now) {
        let trouble = match (&finding, premises.disk) {
            (Finding::DiskLow, Some((0, _))) => disk_filling("has no space or no inodes left"),
            (Finding::DiskLow, Some((free, _))) => disk_filling(&format!("has only {} MiB left", free >> 20)),
            _ => of_finding(&finding, facts.now),
        };
        // The others see it in the same way, so a takeover ends no alarm.
        let alarm_subject = facts.own.and_then(|id| on(trouble.clone(), &format!("controller {id}")).subject);
        found.push(Trouble { alarm_subject, ..trouble });
    }
    found.extend(facts.of_controllers.iter().map(|(id, finding)| on(of_finding(finding, facts.now), &format!("controller {id}"))));
    found.extend(facts.of_workers.iter().map(|(worker, finding)| {
        match finding {
            Finding::DiskLow => trouble(TroubleCode::WorkerDiskFilling, &format!("the disk of worker {worker} is nearly full"))
                .about(worker)
                .means("Long output of its runs is lost. When the disk is full, the worker takes no runs.")
                .advise("Free some space on the disk with its data directory."),
            _ => on(of_finding(finding, facts.now), &format!("worker {worker}")),
        }
    }));
    found.extend(facts.drops_output.then(|| {
        trouble(TroubleCode::OutputDropped, "the output of runs is not stored, because the disk is nearly full")
            .means("Jobs run as usual, and their results are recorded. The output of these runs is lost for good.")
            .advise("Free some space on the disk with the data directory, or restart with a lower --history-bytes.")
    }));
    found.extend(premises.is_open.then(|| {
        trouble(TroubleCode::ApiOpen, "the API is open: everybody who reaches it can run commands (--http-open)")
            .means("Callers need no token.")
            .advise("Create tokens, and remove --http-open. Keep it only behind a proxy that checks its callers.")
    }));
    found.extend((!premises.old_secret.is_empty()).then(|| {
        trouble(TroubleCode::OldSecret, &format!("these nodes still use the old cluster secret: {}", premises.old_secret.join(", ")))
            .means("If you delete the old secret now, these nodes can't connect, and these invitations no longer work.")
            .advise(
                "Give them the new secret. Invited workers get it by themselves within an hour, so start those that are stopped, or \
                 forget them. Replace open invitations, and revoke the old ones. Then delete the line with the old secret.",
            )
    }));
    found
}

/// Names the node of a trouble.
fn on(local: Trouble, node: &str) -> Trouble {
    let subject = local.subject.as_ref().map_or_else(|| node.to_owned(), |subject| format!("{node}: {subject}"));
    Trouble { summary: format!("On {node}: {}", local.summary), ..local }.about(subject)
}

fn of_finding(finding: &Finding, now: UnixMs) -> Trouble {
    match finding {
        Finding::DiskLow => disk_filling("is nearly full"),
        Finding::CertificateEnds { whose, at } => {
            let end = if *at > now { format!("expires at {at}") } else { "has expired".to_owned() };
            trouble(TroubleCode::CertificateEnds, &format!("the certificate of {whose} {end}"))
                .about(whose)
                .means("Clients and nodes refuse an expired certificate.")
                .advise(
                    "Put a new certificate into the same files. A node loads its own within seconds, and authorities at its next start.",
                )
        }
        Finding::DatabaseInPlainText { why } => {
            trouble(TroubleCode::DatabaseNotEncrypted, &format!("the connection to the database has fallen back to plain text: {why}"))
                .means("Whoever is on the way can read jobs, their variables and their output.")
                .advise("Mend the cause, add sslmode=verify-full to the URL, and restart. In a trusted network, use sslmode=disable.")
        }
        Finding::SecretReadable { path } => {
            trouble(TroubleCode::SecretReadable, &format!("all users of the machine can read the secret in {path}"))
                .about(path)
                .means("They can use it to act as this node, or to read what it protects.")
                .advise(&format!("Run chmod o-r {}. If somebody may have read the file, replace the secret.", operand(path)))
        }
    }
}

fn disk_filling(state: &str) -> Trouble {
    trouble(TroubleCode::DiskFilling, &format!("the disk with the data directory {state}"))
        .means("When it is full, this controller stops.")
        .advise("Free some space on this disk.")
}
