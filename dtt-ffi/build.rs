//! Names the shared library after its ABI: programs that were linked to one major version never load another.
//!
//! What it exports needs no version script of ours. The compiler gives the linker one that names the functions marked
//! `no_mangle`, and makes everything else local; of a second script some linkers take the union and others take none.
//! The tests compare what comes out with symbols.txt.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let name = match std::env::var("CARGO_CFG_TARGET_OS").as_deref() {
        Ok("linux") => "-soname,libdtt.so.0",
        // Android installs only files whose names end in .so.
        Ok("android") => "-soname,libdtt.so",
        Ok("macos") => "-install_name,@rpath/libdtt.0.dylib",
        _ => return,
    };
    println!("cargo:rustc-cdylib-link-arg=-Wl,{name}");
}
