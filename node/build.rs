fn main() {
    napi_build::setup();
    // The macros describe the exports there, for node/tools/types.
    println!("cargo::rustc-env=NAPI_TYPE_DEF_TMP_FOLDER={}", std::env::var("OUT_DIR").expect("cargo sets it"));
}
