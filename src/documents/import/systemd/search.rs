//! Finds the file and the drop-ins of a unit: in the input, and on the disk where systemd would look. See systemd.unit(5).

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::import::carried::{Import, Source};

use super::unit::Unit;
use super::unit_file::{self, File, drop_in_for, name_of};

/// The folders with the units of the system and of users. The first one wins. They are relative, so a copy of a machine's files works too.
const SEARCH_PATHS: [&[&str]; 2] = [
    &[
        "etc/systemd/system.control",
        "run/systemd/system.control",
        "run/systemd/transient",
        "etc/systemd/system",
        "run/systemd/system",
        "run/systemd/generator",
        "usr/local/lib/systemd/system",
        "usr/lib/systemd/system",
        "lib/systemd/system",
    ],
    &[
        ".config/systemd/user.control",
        ".config/systemd/user",
        "etc/systemd/user",
        "run/systemd/user",
        ".local/share/systemd/user",
        "usr/local/lib/systemd/user",
        "usr/lib/systemd/user",
    ],
];

/// Reads the files that the input doesn't have. An error names the file.
pub trait Disk {
    /// None if the file doesn't exist.
    fn file(&mut self, path: &Path) -> Result<Option<Source>, String>;
    /// The paths of the drop-ins in a folder. Empty if it doesn't exist.
    fn drop_ins(&mut self, folder: &Path) -> Result<Vec<PathBuf>, String>;
}

/// A disk without files.
impl Disk for () {
    fn file(&mut self, _: &Path) -> Result<Option<Source>, String> {
        Ok(None)
    }

    fn drop_ins(&mut self, _: &Path) -> Result<Vec<PathBuf>, String> {
        Ok(Vec::new())
    }
}

pub struct Search<'a> {
    disk: &'a mut dyn Disk,
    /// The unit files of the input by name, and its drop-ins by the name of their folder.
    units: BTreeMap<String, Rc<File>>,
    drop_ins: BTreeMap<String, Vec<Rc<File>>>,
    /// What the disk has returned. Timers can share files, which are read once.
    files: HashMap<PathBuf, Result<Option<Rc<File>>, String>>,
    folders: HashMap<PathBuf, Result<Vec<PathBuf>, String>>,
    used: HashSet<PathBuf>,
}

impl<'a> Search<'a> {
    pub fn new(sources: &[Source], disk: &'a mut dyn Disk, import: &mut Import) -> Search<'a> {
        let (mut units, mut drop_ins) = (BTreeMap::<String, Rc<File>>::new(), BTreeMap::<String, Vec<_>>::new());
        let mut files: Vec<Rc<File>> = sources.iter().flat_map(unit_file::parts).map(Rc::new).collect();
        // `systemctl cat` prints a shared file once for each unit.
        let mut seen = HashSet::new();
        let content = |file: &File| file.settings.iter().map(|line| (line.name.clone(), line.value.clone())).collect::<Vec<_>>();
        files.retain(|file| seen.insert((file.path.clone(), content(file))));
        files.sort_by_cached_key(|file| rank(&file.full_path));
        let known = files.iter().filter(|file| !file.is_part).map(|file| (file.full_path.clone(), Ok(Some(file.clone())))).collect();
        for file in files {
            let name = name_of(&file.full_path);
            if let Some(unit) = drop_in_for(&file.full_path) {
                drop_ins.entry(unit.to_owned()).or_default().push(file.clone());
            } else if !name.ends_with(".timer") && !name.ends_with(".service") {
                let advice = "Name files such as a.timer, or use the output of `systemctl cat a.timer a.service`";
                import.fail(&file.path, format!("its name doesn't say which timer or service it is. {advice}"));
            } else if let Some(first) = units.get(name) {
                import.lose(&file.path, format!("skipped, because {} has the same name", first.path));
            } else {
                units.insert(name.to_owned(), file.clone());
            }
        }
        Search { disk, units, drop_ins, files: known, folders: HashMap::new(), used: HashSet::new() }
    }

    /// The names of the timers in the input. An instance can have drop-ins without a file of its own.
    pub fn timers(&self) -> BTreeSet<String> {
        let instances = self.drop_ins.keys().filter(|name| template_of(name).is_some_and(|template| self.units.contains_key(&template)));
        self.units.keys().chain(instances).filter(|name| name.ends_with(".timer") && !name.ends_with("@.timer")).cloned().collect()
    }

    /// A unit with its drop-ins. `timer` is the unit that starts it.
    pub fn load(&mut self, name: &str, timer: Option<&Unit>) -> Result<Unit, String> {
        let near = timer.map(|timer| search_path(&timer.file)).unwrap_or_default();
        let file = self.main_file(name, &near)?;
        self.used.insert(file.full_path.clone());
        if file.settings.is_empty() {
            return Err(format!("{} is empty, so systemd takes the unit {name} for masked, and never starts it", file.path));
        }
        let mut folders = near;
        let others: Vec<PathBuf> = search_path(&file).into_iter().filter(|folder| !folders.contains(folder)).collect();
        folders.extend(others);
        let mut found = Vec::new();
        let names = drop_in_names(name);
        for (order, name) in names.iter().enumerate() {
            let mut files = self.drop_ins.get(name).cloned().unwrap_or_default();
            for folder in folders.iter().map(|folder| folder.join(format!("{name}.d"))) {
                for path in self.folders.entry(folder).or_insert_with_key(|folder| self.disk.drop_ins(folder)).clone()? {
                    files.extend(self.file(path)?);
                }
            }
            // Of drop-ins with the same name, the folder decides first, and then the more exact unit. Those for all units come last.
            found.extend(files.into_iter().map(|file| ((order + 1 == names.len(), rank(&file.full_path), order), file)));
        }
        found.sort_by_key(|(priority, _)| *priority);
        self.used.extend(found.iter().map(|(_, file)| file.full_path.clone()));
        let by_name: BTreeMap<&str, &File> = found.iter().rev().map(|(_, file)| (name_of(&file.full_path), &**file)).collect();
        Ok(Unit::new(name, file, by_name.into_values()))
    }

    /// The unit's own file, or else its template.
    fn main_file(&mut self, name: &str, near: &[PathBuf]) -> Result<Rc<File>, String> {
        let names: Vec<String> = std::iter::once(name.to_owned()).chain(template_of(name)).collect();
        // A timer outside of systemd's folders can start a service of this machine.
        let of_machine: Vec<PathBuf> =
            SEARCH_PATHS[0].iter().filter(|_| near.len() == 1).map(|folder| Path::new("/").join(folder)).collect();
        for folders in [near, &of_machine] {
            for name in &names {
                if let Some(file) = self.units.get(name) {
                    return Ok(file.clone());
                }
                for folder in folders {
                    if let Some(file) = self.file(folder.join(name))? {
                        return Ok(file);
                    }
                }
            }
        }
        Err(format!("the unit {name} is missing. Add its file to the command"))
    }

    fn file(&mut self, path: PathBuf) -> Result<Option<Rc<File>>, String> {
        let read = |path: &PathBuf| Ok(self.disk.file(path)?.map(|source| Rc::new(unit_file::whole(&source))));
        self.files.entry(path).or_insert_with_key(read).clone()
    }

    /// Reports the files of the input that belong to no job.
    pub fn report_unused(&self, import: &mut Import) {
        for file in self.units.values().chain(self.drop_ins.values().flatten()).filter(|file| !self.used.contains(&file.full_path)) {
            let reason = match name_of(&file.full_path).strip_suffix("@.timer") {
                Some(prefix) => format!("it is a template. For an instance, import a link to it named {prefix}@NAME.timer"),
                None => "no converted timer uses it".to_owned(),
            };
            import.lose(&file.path, format!("skipped, because {reason}"));
        }
    }
}

/// `a@.timer` for `a@x.timer`.
fn template_of(name: &str) -> Option<String> {
    let ((prefix, _), (_, kind)) = name.split_once('@').zip(name.rsplit_once('.'))?;
    Some(format!("{prefix}@.{kind}")).filter(|template| template != name)
}

/// The names whose drop-ins apply to a unit, the most exact one first. For `a-b.timer`, also `a-.timer` and `timer`.
fn drop_in_names(name: &str) -> Vec<String> {
    let (stem, kind) = name.rsplit_once('.').unwrap_or((name, ""));
    let (prefix, instance) = stem.split_at(stem.find('@').unwrap_or(stem.len()));
    let shorter = || prefix.rmatch_indices('-').filter(|(at, _)| *at > 0).map(|(at, _)| &prefix[..=at]);
    let mut names: Vec<String> = std::iter::once(name.to_owned()).chain(template_of(name)).collect();
    names.extend(shorter().map(|prefix| format!("{prefix}.{kind}")));
    if !instance.is_empty() {
        names.extend(shorter().flat_map(|prefix| [format!("{prefix}{instance}.{kind}"), format!("{prefix}@.{kind}")]));
    }
    names.push(kind.to_owned());
    names
}

/// The place of a file's folder in its search path.
fn rank(path: &Path) -> usize {
    let folder = path.ancestors().nth(if drop_in_for(path).is_some() { 2 } else { 1 }).unwrap_or(path);
    SEARCH_PATHS.iter().find_map(|folders| folders.iter().position(|known| folder.ends_with(known))).unwrap_or(0)
}

/// The folders with the files that belong to this one.
fn search_path(file: &File) -> Vec<PathBuf> {
    let Some(folder) = file.full_path.parent().filter(|_| !file.is_part) else { return Vec::new() };
    let of_systemd = SEARCH_PATHS.iter().find_map(|folders| {
        let known = folders.iter().find(|known| folder.ends_with(known))?;
        let root = folder.ancestors().nth(known.split('/').count())?;
        Some(folders.iter().map(|folder| root.join(folder)).collect())
    });
    of_systemd.unwrap_or_else(|| vec![folder.to_owned()])
}
