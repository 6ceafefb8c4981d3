//! The entry point. `program` has the code, so that it can use the private modules of the library.

#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: chrono_flow::Allocator = chrono_flow::Allocator;

fn main() -> std::process::ExitCode {
    chrono_flow::main()
}
