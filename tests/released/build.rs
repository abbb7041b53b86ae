//! Makes one source file of the last release's programs, in which each program is a module. Also provides its public names.

use std::{
    fmt::Write,
    fs,
    path::{Path, PathBuf},
};

fn main() {
    println!("cargo:rerun-if-changed=.");
    let list = fs::read_to_string("releases.txt").unwrap();
    let last_release = list.lines().last().and_then(|line| line.split(' ').next()).unwrap();
    let folder = Path::new(last_release).join("rust");
    let out = PathBuf::from(std::env::var("OUT_DIR").unwrap());
    fs::write(out.join("programs.rs"), programs(&folder)).unwrap();
    fs::write(out.join("names.md"), read(&folder.join("names.md"))).unwrap();
}

fn programs(folder: &Path) -> String {
    let terminal = format!("mod terminal {{ {} }}", as_module(&folder.join("terminal.rs")));
    let examples = as_module(&folder.join("lib.rs")).replace("mod terminal;", &terminal);
    let mut modules = format!("pub mod examples {{ {examples} }}\n");
    let mut names = Vec::new();

    let folders = [folder.join("bin"), folder.to_owned()];
    let entries = folders.iter().flat_map(|folder| fs::read_dir(folder).unwrap());
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    for file in files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs")) {
        let name = file.file_stem().unwrap().to_str().unwrap().replace('-', "_");
        if ["lib", "terminal"].contains(&&*name) {
            continue;
        }
        let source = as_module(file);
        writeln!(modules, "pub mod {name} {{ {source} }}").unwrap();
        if source.contains("fn main()") {
            names.push(format!("(\"{name}\", || released::{name}::main().report())"));
        }
    }

    let table = format!("const PROGRAMS: [Program; {}] = [{}];", names.len(), names.join(", "));
    format!("#[allow(warnings, clippy::all)]\nmod released {{ {modules} }}\n{table}\n")
}

/// A file as a module's content: `main` can be called, and the examples' own crate is a module.
fn as_module(file: &Path) -> String {
    let text = read(file).replace("//!", "//").replace("dtt_examples::", "crate::released::examples::");
    format!("\n{}\n", text.replace("\nasync fn main()", "\npub async fn main()"))
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
