//! Passes the name of Cargo's profile to the server, which reports a quick build at its start.

#[expect(clippy::disallowed_methods, reason = "Cargo's input to a build script")]
fn main() {
    let profile = std::env::var("PROFILE").expect("Cargo sets this variable");
    println!("cargo::rustc-env=BUILT_PROFILE={profile}");
    println!("cargo::rerun-if-changed=build.rs");
}
