//! The entry point. `program.rs` has the code, so that it can use the private modules of the library.

fn main() -> std::process::ExitCode {
    chrono_flow::main()
}
