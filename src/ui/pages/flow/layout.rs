//! Places the steps of a flow in columns, from left to right (Sugiyama's method).
//!
//! An edge that passes a column gets a lane in it, so no edge runs through a box. The edges of one parent share their lanes.

/// The height of a box, and the room that a box and a lane take in their column.
pub const BOX_HEIGHT: i32 = 44;
const BOX_ROOM: i32 = BOX_HEIGHT + 10;
const LANE_ROOM: i32 = 6;
/// Further steps move on to the next column.
const BOXES_IN_COLUMN_MAX: usize = 8;
/// The columns are sorted this many times, by turns from the left and from the right.
const SWEEPS: usize = 8;

pub struct Layout {
    pub columns: Vec<usize>,
    /// For each step, the middle of its box, and then of its lane in each following column.
    pub tracks: Vec<Vec<i32>>,
}

/// The steps that have a box or a lane in each column, from the top.
type Order = Vec<Vec<usize>>;
/// For each column, the lines that enter it: the step on the left, and that on the right.
type Lines = Vec<Vec<(usize, usize)>>;

/// `parents` has the parents of each step. They all come before it.
pub fn layout(parents: &[Vec<usize>]) -> Layout {
    let mut columns: Vec<usize> = Vec::new();
    for own in parents {
        let mut column = own.iter().map(|parent| columns[*parent] + 1).max().unwrap_or(0);
        while columns.iter().filter(|taken| **taken == column).count() == BOXES_IN_COLUMN_MAX {
            column += 1;
        }
        columns.push(column);
    }
    let count = columns.iter().max().map_or(0, |last| last + 1);
    let (mut order, mut lines): (Order, Lines) = (vec![Vec::new(); count], vec![Vec::new(); count]);
    for (step, own) in parents.iter().enumerate() {
        order[columns[step]].push(step);
        for &parent in own {
            lines[columns[step]].push((parent, step));
            for column in columns[parent] + 1..columns[step] {
                if !order[column].contains(&parent) {
                    order[column].push(parent);
                    lines[column].push((parent, parent));
                }
            }
        }
    }
    let mut tracks: Vec<Vec<i32>> = vec![Vec::new(); parents.len()];
    for (column, steps) in untangled(order, &lines).into_iter().enumerate() {
        let wish = |step: &usize| {
            let entering = lines[column].iter().filter(|(_, to)| to == step);
            let wanted = mean(entering.map(|(from, _)| tracks[*from][column - 1 - columns[*from]]));
            // Crowded columns stay centred. Otherwise each would begin lower than the last.
            let wanted = wanted.filter(|_| steps.len() <= BOXES_IN_COLUMN_MAX);
            (wanted.unwrap_or(0), if columns[*step] == column { BOX_ROOM } else { LANE_ROOM })
        };
        let wishes: Vec<(i32, i32)> = steps.iter().map(wish).collect();
        for (step, middle) in steps.into_iter().zip(stacked(&wishes)) {
            tracks[step].push(middle);
        }
    }
    Layout { columns, tracks }
}

/// Sorts each column by the mean rank of its neighbours. Returns the order with the fewest crossings.
fn untangled(mut order: Order, lines: &Lines) -> Order {
    let mut best = (crossings(&order, lines), order.clone());
    for is_forward in [true, false].into_iter().cycle().take(SWEEPS) {
        for turn in 1..order.len() {
            let (column, fixed) = if is_forward { (turn, turn - 1) } else { (order.len() - turn - 1, order.len() - turn) };
            let ends = lines[column.max(fixed)].iter().map(|&(left, right)| if is_forward { (right, left) } else { (left, right) });
            let mut sorted = order[column].clone();
            sorted.sort_by_cached_key(|step| {
                let ranks = ends.clone().filter(|(own, _)| own == step).map(|(_, other)| rank(&order[fixed], other));
                mean(ranks).unwrap_or_else(|| rank(&order[column], *step))
            });
            order[column] = sorted;
        }
        let count = crossings(&order, lines);
        if count < best.0 {
            best = (count, order.clone());
        }
    }
    best.1
}

/// The place in a column, from 0 to 10,000, so that columns of all lengths compare.
fn rank(column: &[usize], step: usize) -> i32 {
    ((2 * column.iter().position(|own| *own == step).unwrap_or(0) + 1) * 5_000 / column.len()) as i32
}

fn crossings(order: &Order, lines: &Lines) -> usize {
    let before = |column: usize| {
        let ends: Vec<_> = lines[column].iter().map(|(from, to)| (rank(&order[column - 1], *from), rank(&order[column], *to))).collect();
        ends.iter().map(|one| ends.iter().filter(|other| one.0 < other.0 && one.1 > other.1).count()).sum::<usize>()
    };
    (1..order.len()).map(before).sum()
}

fn mean(values: impl Iterator<Item = i32>) -> Option<i32> {
    let (sum, count) = values.fold((0, 0), |(sum, count), value| (sum + value, count + 1));
    sum.checked_div(count)
}

/// Each wish is a middle and the room around it. Returns the nearest middles that keep the order: neighbours that collide move as a block.
fn stacked(wishes: &[(i32, i32)]) -> Vec<i32> {
    let (mut packed, mut blocks, mut used) = (Vec::new(), Vec::<(i32, i32)>::new(), 0);
    for (wanted, room) in wishes {
        packed.push(used + room / 2);
        let (mut shifts, mut count) = (wanted - used - room / 2, 1);
        while let Some(above) = blocks.pop_if(|above| above.0 / above.1 > shifts / count) {
            (shifts, count) = (shifts + above.0, count + above.1);
        }
        blocks.push((shifts, count));
        used += room;
    }
    let shifts = blocks.into_iter().flat_map(|(shifts, count)| (0..count).map(move |_| shifts / count));
    packed.into_iter().zip(shifts).map(|(middle, shift)| middle + shift).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_box_touches_another_or_a_lane_in_any_flow_of_six_steps() {
        for edges in 0..1 << 15 {
            let of = |step: usize| (0..step).filter(|parent| edges >> (step * (step - 1) / 2 + parent) & 1 == 1).collect();
            let parents: Vec<Vec<usize>> = (0..6).map(of).collect();
            let Layout { columns, tracks } = layout(&parents);
            for (step, own) in parents.iter().enumerate() {
                let (column, middle) = (columns[step], tracks[step][0]);
                assert!(own.iter().all(|parent| (1..=tracks[*parent].len()).contains(&(column - columns[*parent]))), "{parents:?}");
                for other in (0..6).filter(|other| *other != step && columns[*other] <= column) {
                    let least = if columns[other] == column { BOX_HEIGHT } else { BOX_HEIGHT / 2 };
                    assert!(tracks[other].get(column - columns[other]).is_none_or(|y| (y - middle).abs() > least), "{parents:?}");
                }
            }
        }
    }

    #[test]
    fn two_branches_stay_straight_and_do_not_cross() {
        let Layout { tracks, .. } = layout(&[vec![], vec![0], vec![0], vec![2], vec![1], vec![3, 4]]);
        assert_eq!([&tracks[0], &tracks[1], &tracks[2]], [&tracks[5], &tracks[4], &tracks[3]]);
    }
}
