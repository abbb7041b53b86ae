//! Lets plain `cargo build` link the module for macOS. Cargo also needs a build script to honor the features of the build
//! dependencies.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The interpreter that loads the module supplies Python's symbols. Apple's linker refuses undefined ones by default.
    if std::env::var("CARGO_CFG_TARGET_OS").as_deref() == Ok("macos") {
        println!("cargo::rustc-cdylib-link-arg=-undefined");
        println!("cargo::rustc-cdylib-link-arg=dynamic_lookup");
    }
}
