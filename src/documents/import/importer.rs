//! Gives texts to the importer of their program.

use super::carried::{Import, Source};
use super::records::{cronicle, dkron, kubernetes};
use super::systemd::Disk;
use super::{crontab, systemd};

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Importer {
    /// Whether it has a column for the user. By default, its path decides.
    Crontab(Option<bool>),
    Systemd,
    Kubernetes,
    /// CronJobs as jobs with `container` and a Pod template.
    KubernetesPods,
    Dkron,
    Cronicle,
}

impl Importer {
    /// Adds the jobs in the sources to `import`. Only `disk` can reach other files, and `&mut ()` has none.
    pub fn read(self, sources: Vec<Source>, disk: &mut impl Disk, zone: &str, import: &mut Import) {
        let idle = match self {
            Importer::Crontab(has_users) => each(sources, import, |source, all| crontab::read(source, has_users, zone, all)),
            Importer::Systemd => return systemd::read(&sources, disk, zone, import),
            Importer::Kubernetes => each(sources, import, |source, all| kubernetes::read(&source.path, &source.text, zone, all)),
            Importer::KubernetesPods => {
                each(sources, import, |source, all| kubernetes::read_as_pods(&source.path, &source.text, zone, all))
            }
            Importer::Dkron => each(sources, import, |source, all| dkron::read(&source.path, &source.text, zone, all)),
            Importer::Cronicle => each(sources, import, |source, all| cronicle::read(&source.path, &source.text, zone, all)),
        };
        // Packages install crontabs with only comments.
        for path in idle {
            if import.jobs.is_empty() { self.note_empty(path, "it has no jobs", import) } else { import.lose(path, "it has no jobs") }
        }
    }

    /// A user's crontab may be empty. The export of another program may not.
    pub fn note_empty(self, path: String, why: &str, import: &mut Import) {
        if matches!(self, Importer::Crontab(_)) { import.gaps.push((path, why.to_owned())) } else { import.fail(path, why) }
    }
}

/// Converts each source. Returns the paths of those without any result.
fn each(sources: Vec<Source>, import: &mut Import, read: impl Fn(&Source, &mut Import)) -> Vec<String> {
    let results = |import: &Import| import.jobs.len() + import.lost.len() + import.failed.len();
    let mut idle = Vec::new();
    for source in sources {
        let before = results(import);
        read(&source, import);
        idle.extend((results(import) == before).then_some(source.path));
    }
    idle
}
