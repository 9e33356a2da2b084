//! `quorate-lab`: the binary behind `quorate lab`.

fn main() -> std::process::ExitCode {
    quorate_lab::main()
}
