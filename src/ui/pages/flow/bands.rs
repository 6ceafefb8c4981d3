//! Wraps the columns of a layout into bands, like the lines of a text. An edge to the next band returns below its own.

use super::layout::{BOX_HEIGHT, Layout, layout};

/// The room between two columns.
pub const GAP: i32 = 48;
/// A page of 1,440 px shrinks a picture of this width by a tenth.
const WIDTH_MAX: i32 = 1_500;
/// The distance between two returning edges, and the radius of their corners.
const PITCH: i32 = 6;

pub struct Bands {
    layout: Layout,
    bands: Vec<Band>,
    columns_in_band: usize,
    box_width: i32,
    /// The room for returning edges on the left.
    indent: i32,
    pub width: i32,
    pub height: i32,
}

struct Band {
    /// From a track of the layout to its place in the picture.
    shift: i32,
    bottom: i32,
    /// The tracks that go on in the next band, from the bottom.
    leaving: Vec<i32>,
}

impl Bands {
    pub fn new(parents: &[Vec<usize>], box_width: i32) -> Bands {
        let layout = layout(parents);
        let count = layout.columns.iter().max().map_or(1, |last| last + 1);
        let fitting = ((WIDTH_MAX + GAP) / (box_width + GAP)).max(1) as usize;
        let columns_in_band = count.div_ceil(count.div_ceil(fitting));
        let track = |step: usize, column: usize| layout.tracks[step].get(column.checked_sub(layout.columns[step])?).copied();

        let mut bands: Vec<Band> = Vec::new();
        let mut height = 0;
        for first in (0..count).step_by(columns_in_band) {
            let last = first + columns_in_band - 1;
            let own = (first..=last).flat_map(|column| (0..parents.len()).filter_map(move |step| track(step, column)));
            let tracks = own.chain(bands.last().into_iter().flat_map(|above| above.leaving.iter().copied()));
            let shift = height + BOX_HEIGHT / 2 + PITCH - tracks.clone().min().unwrap_or(0);
            let bottom = shift + tracks.max().unwrap_or(0) + BOX_HEIGHT / 2 + PITCH;
            let later = parents.iter().zip(&layout.columns).filter(|(_, column)| **column > last);
            let mut leaving = Vec::from_iter(later.flat_map(|(own, _)| own).filter_map(|parent| track(*parent, last)));
            leaving.sort_unstable_by(|one, other| other.cmp(one));
            leaving.dedup();
            height = bottom + if leaving.is_empty() { 0 } else { (leaving.len() as i32 + 1) * PITCH };
            bands.push(Band { shift, bottom, leaving });
        }
        let returning = bands.iter().map(|band| band.leaving.len() as i32 * PITCH).max().unwrap_or(0);
        let [indent, right] = if returning > 0 { [returning + GAP, returning + PITCH] } else { [0, 0] };
        let width = indent + columns_in_band as i32 * (box_width + GAP) - GAP + right;
        Bands { layout, bands, columns_in_band, box_width, indent, width, height }
    }

    /// The middle of the left side of a box.
    pub fn entry(&self, step: usize) -> (i32, i32) {
        let column = self.layout.columns[step];
        let x = self.indent + (column % self.columns_in_band) as i32 * (self.box_width + GAP);
        (x, self.layout.tracks[step][0] + self.bands[column / self.columns_in_band].shift)
    }

    /// The path of an edge, which bends only between columns, and the height of its last bend.
    pub fn path(&self, parent: usize, child: usize) -> (String, i32) {
        let Layout { columns, tracks } = &self.layout;
        let way = [&tracks[parent][..columns[child] - columns[parent]], &tracks[child][..1]].concat();
        let (x, y) = self.entry(parent);
        let mut path = format!("M{} {y}", x + self.box_width);
        let mut by = 0;
        for (pair, column) in way.windows(2).zip(columns[parent] + 1..) {
            if column % self.columns_in_band == 0 {
                path += &self.way_back(column / self.columns_in_band, pair[0]);
            }
            by = pair[1] - pair[0];
            let lane = if column < columns[child] { self.box_width } else { 0 };
            path += &format!("c{} 0 {} {by} {} {by}h{}", GAP / 2, GAP / 2 - 8, GAP - 8, 8 + lane);
        }
        (path, by)
    }

    /// From the end of the band above to the beginning of this one. The lowest track turns first, so that none cross.
    fn way_back(&self, band: usize, track: i32) -> String {
        let above = &self.bands[band - 1];
        let out = (above.leaving.iter().position(|it| *it == track).unwrap_or(0) as i32 + 1) * PITCH;
        let [down, on] = [above.bottom + out - PITCH, self.bands[band].shift + track - PITCH];
        let r = PITCH;
        format!("h{out}q{r} 0 {r} {r}V{down}q0 {r} -{r} {r}H{out}q-{r} 0 -{r} {r}V{on}q0 {r} {r} {r}H{}", self.indent - GAP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thirty_steps_fit_a_screen_and_no_box_covers_another() {
        let chain = |step: usize| vec![step - 1];
        let wide = |step: usize| if step < 29 { vec![0] } else { Vec::from_iter(1..29) };
        let diamonds = |step: usize| if step.is_multiple_of(4) { Vec::from_iter(step - 3..step) } else { vec![step / 4 * 4] };
        for shape in [chain, wide, diamonds] {
            let bands = Bands::new(&Vec::from_iter([Vec::new()].into_iter().chain((1..30).map(shape))), 160);
            assert!(bands.width <= 1_500 && bands.height <= 750, "{} by {}", bands.width, bands.height);
            for step in 0..30 {
                let (x, y) = bands.entry(step);
                assert!(x + 160 <= bands.width && (BOX_HEIGHT / 2..=bands.height - BOX_HEIGHT / 2).contains(&y));
                assert!((0..step).map(|other| bands.entry(other)).all(|other| other.0 != x || (other.1 - y).abs() > BOX_HEIGHT));
            }
        }
    }
}
