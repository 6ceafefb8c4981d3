//! Draws a flow as SVG: a box for each step, and an arrow for each edge.

use maud::{Markup, html};

use crate::widgets::{listed, number};
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::{On, Stage, StepEdge};

use super::bands::{Bands, GAP};
use super::layout::BOX_HEIGHT;

/// Of a larger flow, the picture has the steps nearest to that of the page.
pub const STEPS_DRAWN: usize = 50;
/// The name of a step that the reader may not see, or that the history lacks.
pub const HIDDEN: &str = "Hidden step";
/// A box fits at least the first number of letters, and at most the second.
const NAME_LETTERS: (usize, usize) = (12, 30);
const STATE_LETTERS: usize = 19;
const LETTER_WIDTH: i32 = 7;
/// The room left of the text of a box.
const INDENT: i32 = 34;

pub struct Node<'a> {
    pub name: Option<&'a str>,
    pub link: Option<String>,
    pub after: &'a [StepEdge],
    /// The name of its mark, which is also its class.
    pub mark: &'static str,
    /// The line below the name.
    pub words: String,
}

/// `own` is the step of the page. The edges along `slowest` stand out. Final steps follow all others, so they need no arrows.
pub fn picture(nodes: &[Node], own: usize, slowest: &[u32]) -> Markup {
    let nearest = nearest(nodes, own);
    let (finals, drawn): (Vec<usize>, Vec<usize>) = nearest.iter().partition(|step| is_final(nodes[**step].after));
    let edges = |at: usize| {
        let earlier = &drawn[..at];
        nodes[drawn[at]].after.iter().filter_map(move |edge| Some((earlier.binary_search(&(edge.step as usize)).ok()?, *edge)))
    };
    let labels = labels(&Vec::from_iter(nodes.iter().map(|node| node.name)));
    let letters = |step: &usize| labels[*step].chars().map(letters_of).sum::<usize>().max(nodes[*step].words.chars().count() * 6 / 7);
    // The words of a running flow change, and its boxes should stay in place.
    let is_open = nodes.iter().any(|node| matches!(node.mark, "running" | "queued" | "staged"));
    let least = if is_open { STATE_LETTERS } else { NAME_LETTERS.0 };
    let width = INDENT + nearest.iter().map(letters).fold(least, usize::max) as i32 * LETTER_WIDTH + 8;
    let bands = Bands::new(&Vec::from_iter((0..drawn.len()).map(|at| edges(at).map(|(parent, _)| parent).collect())), width);
    let step_at = |step: usize, (x, y): (i32, i32)| {
        let node = &nodes[step];
        let content = html! {
            title { (node.name.unwrap_or(HIDDEN)) @if !node.words.is_empty() { ": " (node.words) } @if !node.after.is_empty() { ". " (parents(nodes, node)) } }
            rect width=(width) height=(BOX_HEIGHT) rx="8" {}
            use.icon href={ "#" (node.mark) } x="10" y="14" width="16" height="16" {}
            svg x=(INDENT) width=(width - INDENT - 4) height=(BOX_HEIGHT) {
                @if node.words.is_empty() { text y="26" { (labels[step]) } } @else { text y="19" { (labels[step]) } text y="35" { (node.words) } }
            }
        };
        html! {
            g class={ "step " (node.mark) } transform={ "translate(" (x) " " (y - BOX_HEIGHT / 2) ")" } {
                @match &node.link {
                    Some(link) => { a href=(link) aria-current=[(step == own).then_some("true")] { (content) } }
                    None => (content),
                }
            }
        }
    };
    html! {
        div.picture role="group" aria-label="Picture of the flow" {
            svg width=(bands.width) viewBox={ "0 0 " (bands.width) " " (bands.height) } {
                @for (at, step) in drawn.iter().enumerate() {
                    @for (parent, edge) in edges(at) {
                        (arrow(&bands, (parent, at), edge.on, slowest.windows(2).any(|pair| pair == [edge.step, *step as u32])))
                    }
                }
                @for (at, step) in drawn.iter().enumerate() { (step_at(*step, bands.entry(at))) }
            }
            @if !finals.is_empty() {
                div.finals {
                    @for stage in finals.chunk_by(|one, next| nodes[*one].after == nodes[*next].after) {
                        span.muted { (parents(nodes, &nodes[stage[0]])) }
                        @for step in stage { svg width=(width) height=(BOX_HEIGHT) { (step_at(*step, (0, BOX_HEIGHT / 2))) } }
                    }
                }
            }
            @if nearest.len() < nodes.len() {
                p.muted { "The picture has the " (nearest.len()) " nearest of " (number(nodes.len() as i64)) " steps. Open another step to see its neighbours." }
            }
        }
    }
}

pub fn is_final(after: &[StepEdge]) -> bool {
    Stage::of(after).is_final()
}

/// A few words for a step that is not a part of the usual work.
pub fn role(after: &[StepEdge]) -> Option<&'static str> {
    after.iter().find_map(|edge| match edge.on {
        On::Success | On::Done => None,
        On::Failure => Some("on failure"),
        On::FlowFailure => Some("if the flow fails"),
        On::FlowEnd => Some("at the end"),
    })
}

/// Such as `After a, b (on failure)`.
pub fn parents(nodes: &[Node], node: &Node) -> String {
    let name = |edge: &StepEdge| nodes.get(edge.step as usize).and_then(|parent| parent.name).unwrap_or("a hidden step");
    match Stage::of(node.after) {
        Stage::Ordinary => after(node.after.iter().map(|edge| (name(edge), edge.on))),
        Stage::AfterFailure => "Finally, if the flow fails".to_owned(),
        Stage::AtEnd => "Finally, in any case".to_owned(),
    }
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
        On::FlowFailure => " (if the flow fails)",
        On::FlowEnd => " (at the end of the flow)",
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
pub fn labels(names: &[Option<&str>]) -> Vec<String> {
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

fn arrow(bands: &Bands, (parent, child): (usize, usize), on: On, is_slowest: bool) -> Markup {
    let (path, bend) = bands.path(parent, child);
    let (x, y) = bands.entry(child);
    html! {
        g class={ "edge " (on.name()) @if is_slowest { " slowest" } } aria-hidden="true" {
            path d=(path) {}
            path d={ "M" (x) " " (y) "l-7-4v8z" } {}
            @if on != On::Success { text x=(x - GAP / 2 - 2) y=(y - bend / 2 + if bend == 0 { -7 } else { 4 }) { (on.name()) } }
        }
    }
}
