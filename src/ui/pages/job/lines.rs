//! Compares two texts line by line.

/// The largest product of the lengths of both texts, without their common ends. Beyond it, all lines in between count as changed.
const COMPARISONS_MAX: usize = 250_000;

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Line<'a> {
    Same(&'a str),
    Removed(&'a str),
    Added(&'a str),
}

/// The lines of both texts, with as many in common as possible.
pub fn compare<'a>(old: &'a str, new: &'a str) -> Vec<Line<'a>> {
    let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
    let start = old.iter().zip(&new).take_while(|(one, other)| one == other).count();
    let end = old[start..].iter().rev().zip(new[start..].iter().rev()).take_while(|(one, other)| one == other).count();
    let middle = between(&old[start..old.len() - end], &new[start..new.len() - end]);
    let same = |lines: &[&'a str]| lines.iter().copied().map(Line::Same).collect();
    [same(&old[..start]), middle, same(&old[old.len() - end..])].concat()
}

fn between<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Line<'a>> {
    let (mut lines, mut o, mut n) = (Vec::new(), 0, 0);
    if old.len() * new.len() <= COMPARISONS_MAX {
        // `common[o][n]` is the number of lines that `old[o..]` and `new[n..]` share.
        let mut common = vec![vec![0_u32; new.len() + 1]; old.len() + 1];
        for (o, n) in (0..old.len()).rev().flat_map(|o| (0..new.len()).rev().map(move |n| (o, n))) {
            common[o][n] = if old[o] == new[n] { common[o + 1][n + 1] + 1 } else { common[o + 1][n].max(common[o][n + 1]) };
        }
        while o < old.len() && n < new.len() {
            let line;
            (line, o, n) = match old[o] == new[n] {
                true => (Line::Same(old[o]), o + 1, n + 1),
                false if common[o + 1][n] >= common[o][n + 1] => (Line::Removed(old[o]), o + 1, n),
                false => (Line::Added(new[n]), o, n + 1),
            };
            lines.push(line);
        }
    }
    lines.extend(old[o..].iter().copied().map(Line::Removed).chain(new[n..].iter().copied().map(Line::Added)));
    lines
}
