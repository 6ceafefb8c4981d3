//! Draws a flow as SVG: a box for each step, and an arrow for each edge.

use maud::{Markup, html};

use crate::widgets::{listed, number};
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::{On, StepEdge};

use super::layout::{BOX_HEIGHT, Layout, layout};

/// Of a larger flow, the picture has the steps nearest to that of the page.
pub const STEPS_DRAWN: usize = 50;
/// The name of a step that the reader may not see, or that the history lacks.
pub const HIDDEN: &str = "Hidden step";
/// A box fits at least the first number of letters, and at most the second.
const NAME_LETTERS: (usize, usize) = (19, 30);
const LETTER_WIDTH: i32 = 7;
/// The room left of the text of a box, and between two columns.
const INDENT: i32 = 34;
const GAP: i32 = 64;

pub struct Node<'a> {
    pub name: Option<&'a str>,
    pub link: Option<String>,
    pub after: &'a [StepEdge],
    /// The name of its mark, which is also its class.
    pub mark: &'static str,
    /// The line below the name.
    pub words: String,
}

/// `own` is the step of the page. The edges along `slowest` stand out.
pub fn picture(nodes: &[Node], own: usize, slowest: &[u32]) -> Markup {
    let drawn = nearest(nodes, own);
    let edges = |at: usize| {
        let earlier = &drawn[..at];
        nodes[drawn[at]].after.iter().filter_map(move |edge| Some((earlier.binary_search(&(edge.step as usize)).ok()?, *edge)))
    };
    let layout = layout(&(0..drawn.len()).map(|at| edges(at).map(|(parent, _)| parent).collect()).collect::<Vec<_>>());
    let labels = labels(&drawn.iter().map(|step| nodes[*step].name).collect::<Vec<_>>());
    let letters = labels.iter().map(|label| label.chars().map(letters_of).sum()).fold(NAME_LETTERS.0, usize::max);
    let width = INDENT + letters as i32 * LETTER_WIDTH + 8;
    let left = |at: usize| layout.columns[at] as i32 * (width + GAP);
    html! {
        div.picture tabindex="0" role="group" aria-label="Picture of the flow" {
            svg width=((0..drawn.len()).map(left).max().unwrap_or(0) + width) height=(layout.height) {
                @for (at, step) in drawn.iter().enumerate() {
                    @for (parent, edge) in edges(at) {
                        (arrow(&layout, width, (parent, at), edge.on, slowest.windows(2).any(|pair| pair == [edge.step, *step as u32])))
                    }
                }
                @for (at, step) in drawn.iter().enumerate() {
                    @let node = &nodes[*step];
                    @let content = html! {
                        title { (node.name.unwrap_or(HIDDEN)) ": " (node.words) @if !node.after.is_empty() { ". " (parents(nodes, node)) } }
                        rect width=(width) height=(BOX_HEIGHT) rx="8" {}
                        use.icon href={ "#" (node.mark) } x="10" y="14" width="16" height="16" {}
                        svg x=(INDENT) width=(width - INDENT - 4) height=(BOX_HEIGHT) { text y="19" { (labels[at]) } text y="35" { (node.words) } }
                    };
                    g class={ "step " (node.mark) } transform={ "translate(" (left(at)) " " (layout.tracks[at][0] - BOX_HEIGHT / 2) ")" } {
                        @match &node.link {
                            Some(link) => { a href=(link) aria-current=[(*step == own).then_some("true")] { (content) } }
                            None => (content),
                        }
                    }
                }
            }
        }
        @if drawn.len() < nodes.len() {
            p.muted { "The picture has the " (drawn.len()) " nearest of " (number(nodes.len() as i64)) " steps. Open another step to see its neighbours." }
        }
    }
}

/// Such as `After a, b (on failure)`.
pub fn parents(nodes: &[Node], node: &Node) -> String {
    after(node.after.iter().map(|edge| (nodes.get(edge.step as usize).and_then(|parent| parent.name).unwrap_or("a hidden step"), edge.on)))
}

pub fn after<'a>(edges: impl ExactSizeIterator<Item = (&'a str, On)>) -> String {
    format!("After {}", listed(edges.map(|(name, on)| format!("{name}{}", condition(on)))))
}

/// The words after the name of a parent.
pub fn condition(on: On) -> &'static str {
    match on {
        On::Success => "",
        On::Failure => " (on failure)",
        On::Done => " (on any end)",
    }
}

/// The steps to draw, in their order.
fn nearest(nodes: &[Node], own: usize) -> Vec<usize> {
    if nodes.len() <= STEPS_DRAWN {
        return (0..nodes.len()).collect();
    }
    let follows = |child: usize, parent: usize| nodes[child].after.iter().any(|edge| edge.step as usize == parent);
    let (mut found, mut next) = (vec![own], 0);
    while next < found.len() && found.len() < STEPS_DRAWN {
        let step = found[next];
        let mut more: Vec<usize> =
            (0..nodes.len()).filter(|it| !found.contains(it) && (follows(step, *it) || follows(*it, step))).collect();
        more.sort_by_key(|it| nodes[*it].mark == "succeeded");
        found.extend(more);
        next += 1;
    }
    found.truncate(STEPS_DRAWN);
    found.sort_unstable();
    found
}

/// The names without the folder that all have in common. A long one loses its middle.
fn labels(names: &[Option<&str>]) -> Vec<String> {
    let known = || names.iter().flatten();
    let common = known().next().and_then(|first| folders_of(first).find(|folder| known().all(|name| lies_in(name, folder))));
    let label = |name: &str| {
        let chars: Vec<char> = name[common.map_or(0, |folder| folder.len() + 1)..].chars().collect();
        let letters: usize = chars.iter().copied().map(letters_of).sum();
        if letters <= NAME_LETTERS.1 {
            return String::from_iter(chars);
        }
        let half = chars.len() * (NAME_LETTERS.1 - 2) / letters / 2;
        chars[..half].iter().chain(&['…']).chain(&chars[chars.len() - half..]).collect()
    };
    names.iter().map(|name| name.map_or(HIDDEN.to_owned(), label)).collect()
}

/// A guess of the width, because the server does not know the font. The box clips the rest.
fn letters_of(c: char) -> usize {
    if c.len_utf8() > 2 || "MWm".contains(c) { 2 } else { 1 }
}

/// It bends only between columns.
fn arrow(layout: &Layout, width: i32, (parent, child): (usize, usize), on: On, is_slowest: bool) -> Markup {
    let track = &layout.tracks[parent][..layout.columns[child] - layout.columns[parent]];
    let bend = |by: i32| format!("c{} 0 {} {by} {} {by}h8", GAP / 2, GAP / 2 - 8, GAP - 8);
    let lanes: String = track.windows(2).map(|pair| format!("{}h{width}", bend(pair[1] - pair[0]))).collect();
    let (x, y, last) = (layout.columns[child] as i32 * (width + GAP), layout.tracks[child][0], track[track.len() - 1]);
    html! {
        g class={ "edge " (on.name()) @if is_slowest { " slowest" } } aria-hidden="true" {
            path d={ "M" (layout.columns[parent] as i32 * (width + GAP) + width) " " (track[0]) (lanes) (bend(y - last)) } {}
            path d={ "M" (x) " " (y) "l-7-4v8z" } {}
            @if on != On::Success { text x=(x - GAP / 2 - 4) y=((y + last) / 2 + if y == last { -5 } else { 4 }) { (on.name()) } }
        }
    }
}
