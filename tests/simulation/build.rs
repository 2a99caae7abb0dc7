//! Links `src/world/libc.c` into the program. The linker's driver compiles it.

fn main() {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/world/libc.c");
    println!("cargo::rerun-if-changed={source}");
    for argument in ["-std=gnu23", "-fPIC", "-Wall", source] {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
}
