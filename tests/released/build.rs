//! Makes one source file of the programs: each commit is a module, and each program a module in it.

use std::{fmt::Write, fs, path::Path};

const RELEASES: [&str; 9] =
    ["968e457", "a237211", "3bf6ea1", "52550ea", "ffc4d814", "7d65a64c", "80433a76", "b5c4cdb8", "e4bcf0ad"];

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
    for (index, commit) in RELEASES.into_iter().enumerate() {
        let folder = Path::new(commit).join("rust");
        // A release has only the files that it has changed.
        let read = |file: &str| {
            let mut copies = RELEASES[..=index].iter().map(|release| Path::new(release).join("rust").join(file));
            text(commit, &copies.rfind(|copy| copy.exists()).unwrap())
        };
        let examples = read("lib.rs").replace("mod terminal;", &format!("mod terminal {{ {} }}", read("terminal.rs")));
        let mut modules = format!("pub mod examples {{ {examples} }}\n");
        let folders = [folder.join("bin"), folder].into_iter().filter(|folder| folder.exists());
        let entries = folders.flat_map(|folder| fs::read_dir(folder).unwrap());
        let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        for file in files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs")) {
            let name = file.file_stem().unwrap().to_str().unwrap().replace('-', "_");
            if ["lib", "terminal"].contains(&&*name) {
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
