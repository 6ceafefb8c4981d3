//! The public interface of the library, as releases have it. The program does not use it.
//!
//! - `paths`: every public name, and the crate that has it. `functions`: those that no crate has.
//!
//! Rust keeps a method in the crate of its type. So `store`, `interface`, `http` and `rpc` each have a module `released`, too.

mod functions;
pub mod paths;
