//! Makes one source file of the programs: each commit is a module, and each program a module in it.

use std::{collections::HashSet, fmt::Write, fs, path::Path};

/// What a program of that time has to change, since Rust has no second name for it: the commit, the old text and the new one.
const CHANGES: [(&str, &str, &str); 3] = [
    ("968e457", "Event::State(", "Event::StateChanged("),
    // The number of lost events may be unknown.
    ("968e457", "too slow: {missed} events", "too slow: {missed:?} events"),
    ("968e457", "too slow by {missed}", "too slow by {missed:?}"),
];

fn main() {
    println!("cargo:rerun-if-changed=.");
    let (mut all, mut names) = (String::new(), Vec::new());
    let mut seen = HashSet::new();
    for commit in ["968e457", "a237211", "3bf6ea1", "52550ea", "ffc4d814"] {
        let folder = Path::new(commit).join("rust");
        let read = |file: &str| text(commit, &folder.join(file));
        let examples = read("lib.rs").replace("mod terminal;", &format!("mod terminal {{ {} }}", read("terminal.rs")));
        let mut modules = format!("pub mod examples {{ {examples} }}\n");
        let entries = [folder.join("bin"), folder.clone()].into_iter().flat_map(|folder| fs::read_dir(folder).unwrap());
        let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        for file in files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs")) {
            let name = file.file_stem().unwrap().to_str().unwrap().replace('-', "_");
            // A program that an earlier release has, with the same shared code, is compiled once.
            let sources = [file, &folder.join("lib.rs")].map(|file| fs::read(file).unwrap());
            if ["lib", "terminal"].contains(&&*name) || !seen.insert(sources) {
                continue;
            }
            let source = text(commit, file);
            writeln!(modules, "pub mod {name} {{ {source} }}").unwrap();
            if source.contains("fn main()") {
                names.push(format!("(\"{commit}/{name}\", || v{commit}::{name}::main().report())"));
            }
        }
        writeln!(all, "#[allow(warnings, clippy::all)]\nmod v{commit} {{ {modules} }}").unwrap();
    }
    writeln!(all, "const PROGRAMS: [Program; {}] = [{}];", names.len(), names.join(", ")).unwrap();
    fs::write(Path::new(&std::env::var("OUT_DIR").unwrap()).join("programs.rs"), all).unwrap();
}

/// A file as a module's content: `main` can be called, and the examples' own crate is a module.
fn text(commit: &str, file: &Path) -> String {
    let mut text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    for (_, old, new) in CHANGES.iter().filter(|(whose, ..)| *whose == commit) {
        text = text.replace(old, new);
    }
    text = text.replace("//!", "//").replace("dtt_examples::", &format!("crate::v{commit}::examples::"));
    format!("\n{}\n", text.replace("\nasync fn main()", "\npub async fn main()"))
}
