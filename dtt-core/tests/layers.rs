//! Each folder of the engine imports only earlier ones, in the order of the architecture page. Tests may import anything.

use std::{fs, path::Path};

/// The first names after `crate::`, also within braces.
fn imported(source: &str) -> Vec<String> {
    let code = source.split("\nmod tests {").next().unwrap();
    let code: String = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let name = |text: &str| {
        text.trim_start().chars().take_while(|c| c.is_alphanumeric() || "_*".contains(*c)).collect::<String>()
    };
    let mut names = Vec::new();
    for (at, prefix) in code.match_indices("crate::") {
        let (path, mut depth) = (&code[at + prefix.len()..], 0);
        names.push(name(path));
        for (at, character) in path.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            match (depth, character) {
                (0, _) => break,
                (1, '{' | ',') => names.push(name(&path[at + 1..])),
                _ => {}
            }
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

/// `depth`: how many times `super` leads from this module to the crate's root.
fn check(path: &Path, depth: usize, allowed: &[&str], faults: &mut Vec<String>) {
    if path.file_stem().unwrap() == "tests" {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap().map(Result::unwrap) {
            check(&entry.path(), depth + usize::from(entry.file_name() != "mod.rs"), allowed, faults);
        }
        return;
    }
    let source = fs::read_to_string(path).unwrap().replace(&"super::".repeat(depth), "crate::");
    let wrong = imported(&source).into_iter().filter(|name| !allowed.contains(&name.as_str()));
    faults.extend(wrong.map(|name| format!("{} imports {name}", path.display())));
}

#[test]
fn each_folder_imports_only_earlier_ones() {
    let page = fs::read_to_string("../docs/internals/architecture.md").unwrap();
    let rows = page.lines().skip_while(|line| !line.starts_with("| folder |")).skip(2);
    let layers: Vec<_> = rows.map_while(|row| row.split('`').nth(1)).collect();
    let mut faults = Vec::new();
    for entry in fs::read_dir("src").unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        match layers.iter().position(|layer| *layer == name) {
            Some(rank) => check(&entry.path(), 1, &layers[..=rank], &mut faults),
            None => assert!(["bin", "lib.rs"].contains(&name.as_str()), "{name} has no row on the architecture page"),
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn every_form_of_import_is_seen() {
    let source =
        "use crate::{a::{x, y},\n b};\n// crate::no\nfn f() { crate::c::g(crate::D) }\nmod tests {\nuse crate::no;";
    assert_eq!(imported(source), ["a", "b", "c", "D"]);
}
