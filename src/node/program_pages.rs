//! Unmaps the code that only the start of a node has needed.
//!
//! Linux maps all cached neighbours of each page that a process touches. So a start, with its flags, certificates and migrations, leaves
//! much of the executable resident. The pages stay in the cache, and those that are still in use return without a read from the disk.

use std::ops::Range;

pub fn release() {
    let Ok(maps) = std::fs::read_to_string("/proc/self/smaps") else { return };
    for range in unchanged_parts(&maps, release as fn() as usize) {
        // SAFETY: the range has only the bytes of the executable's file, which the next access maps again. Nothing ever unmaps it.
        unsafe { libc::madvise(range.start as *mut libc::c_void, range.len(), libc::MADV_DONTNEED) };
    }
}

struct Mapping<'a> {
    range: Range<usize>,
    is_writable: bool,
    /// The device and the inode. None without a file.
    file: Option<[&'a str; 2]>,
}

impl Mapping<'_> {
    fn parse(line: &str) -> Option<Mapping<'_>> {
        let [range, rights, _, device, inode, ..] = Vec::from_iter(line.split_ascii_whitespace())[..] else { return None };
        let (start, end) = range.split_once('-')?;
        let range = usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?;
        Some(Mapping { range, is_writable: rights.contains('w'), file: (inode != "0").then_some([device, inode]) })
    }
}

/// The read-only mappings of the file that has the code at this address. It leaves out those with pages of their own, such as relocated
/// tables or the breakpoints of a debugger, whose content would be lost.
fn unchanged_parts(smaps: &str, address: usize) -> Vec<Range<usize>> {
    let own = smaps.lines().filter_map(Mapping::parse).find(|mapping| mapping.range.contains(&address));
    let Some(file) = own.and_then(|mapping| mapping.file) else { return Vec::new() };
    let mut parts: Vec<Range<usize>> = Vec::new();
    let mut is_candidate = false;
    for line in smaps.lines() {
        if let Some(mapping) = Mapping::parse(line) {
            is_candidate = !mapping.is_writable && mapping.file == Some(file);
            parts.extend(is_candidate.then_some(mapping.range));
        } else if is_candidate && matches!(line.split_once(':'), Some(("Anonymous" | "Swap", size)) if size.trim() != "0 kB") {
            is_candidate = false;
            parts.pop();
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_file_of_the_program_can_give_back_is_released() {
        let mappings = [
            ("1000-2000 r--p 00000000 fe:00 7 /bin/a b", 0, 0),
            ("2000-3000 r-xp 00001000 fe:00 7 /bin/a b (deleted)", 0, 0),
            ("3000-4000 r--p 00002000 fe:00 7 /bin/a b", 4, 4),
            ("4000-5000 r--p 00003000 fe:00 7 /bin/a b", 0, 4),
            ("5000-6000 rw-p 00004000 fe:00 7 /bin/a b", 0, 0),
            ("6000-7000 r--s 00000000 fe:01 7 /data", 0, 0),
            ("7000-8000 r-xp 00000000 00:00 0", 0, 0),
        ];
        let text = |(head, own, swapped)| format!("{head}\nAnonymous:  {own} kB\nSwap:  {swapped} kB\nVmFlags: rd mr mw me sd\n");
        let smaps = mappings.map(text).concat();
        assert_eq!(unchanged_parts(&smaps, 0x2800), [0x1000..0x2000, 0x2000..0x3000]);
        assert!(unchanged_parts(&smaps, 0x7800).is_empty());
    }
}
