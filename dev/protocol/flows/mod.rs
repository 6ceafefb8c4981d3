//! Groups and locks (PROTOCOL I). Each step of these models is one entry of the ledger, or one event outside it. `launch` has the way of a
//! single run to its worker.
//!
//! - `steps`: releases, values and resuming (I1, I5, I9). `edges`: edits of the graph (I2).
//! - `parts`: a fan-out (I3). `kept_parts`: its values in a repair (I5). `overlap`: two flows of one root (I4).
//! - `locks`: holders and their queue (I6, I7). `needs`: the age of a success (I8).
//! - `steering`: a final step, an idle root, and the worker of a flow (I10 to I12).

mod edges;
mod kept_parts;
mod locks;
mod needs;
mod overlap;
mod parts;
mod steering;
mod steps;
