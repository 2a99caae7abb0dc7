//! Turns `texts/en.toml` into functions, and embeds the files of `assets` and `styles`, plain and compressed.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write as _;
use std::path::PathBuf;

use flate2::Compression;
use flate2::write::GzEncoder;
use toml::{Table, Value};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=assets");
    println!("cargo::rerun-if-changed=styles");
    println!("cargo::rerun-if-changed=texts/en.toml");
    #[expect(
        clippy::disallowed_methods,
        reason = "Cargo passes the directory in the environment"
    )]
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    fs::write(out.join("texts.rs"), texts()?)?;
    fs::write(out.join("assets.rs"), assets()?)?;
    Ok(())
}

fn texts() -> Result<String> {
    let areas = fs::read_to_string("texts/en.toml")?.parse::<Table>();
    let mut code = String::new();
    for (area, texts) in areas.map_err(|error| error.to_string())? {
        writeln!(code, "pub(crate) mod {area} {{")?;
        for (key, text) in texts.as_table().ok_or(format!("{area} is not a table"))? {
            let invalid = format!("{area}.{key} must be a string, or have `one` and `other`");
            writeln!(code, "pub(crate) {}", function(key, text).ok_or(invalid)?)?;
        }
        writeln!(code, "}}")?;
    }
    Ok(code)
}

fn function(key: &str, text: &Value) -> Option<String> {
    if let Some(text) = text.as_str() {
        let parameters = parameters(text, &[]);
        return Some(if parameters.is_empty() {
            let text = text.replace("{{", "{").replace("}}", "}");
            format!("const fn {key}() -> &'static str {{ {text:?} }}")
        } else {
            format!("fn {key}({parameters}) -> String {{ format!({text:?}) }}")
        });
    }
    let one = text.get("one")?.as_str()?;
    let other = text.get("other")?.as_str()?;
    let parameters = parameters(&format!("{one} {other}"), &["count"]);
    Some(format!(
        "fn {key}(count: impl crate::format::Number, {parameters}) -> String {{ \
         let count = crate::format::count(count); \
         if count == \"1\" {{ std::fmt::format(format_args!({one:?})) }} \
         else {{ std::fmt::format(format_args!({other:?})) }} }}"
    ))
}

/// Declares a parameter for each placeholder that is not in `declared`, in the order of appearance.
fn parameters(text: &str, declared: &[&str]) -> String {
    let text = text.replace("{{", "");
    let mut declared = declared.to_vec();
    let mut code = String::new();
    for (name, _) in text
        .split('{')
        .skip(1)
        .filter_map(|rest| rest.split_once('}'))
    {
        if !declared.contains(&name) {
            declared.push(name);
            code.extend([name, ": impl std::fmt::Display, "]);
        }
    }
    code
}

/// Joins the files of `styles` in the order of their names.
fn stylesheet() -> Result<Vec<u8>> {
    let mut parts = BTreeMap::new();
    for entry in fs::read_dir("styles")? {
        let path = entry?.path();
        if path.extension().is_some_and(|ending| ending == "css") {
            parts.insert(path.clone(), fs::read(path)?);
        }
    }
    Ok(parts.into_values().flatten().collect())
}

fn assets() -> Result<String> {
    let name = "console.css".to_owned();
    let mut files = vec![(name, "text/css; charset=utf-8", stylesheet()?)];
    for entry in fs::read_dir("assets")? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let content_type = match name.rsplit('.').next() {
            Some("js") => "text/javascript; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => continue,
        };
        files.push((name, content_type, fs::read(entry.path())?));
    }
    files.sort();
    // All files share one hash, so that modules can import each other by their plain names.
    let mut hasher = DefaultHasher::new();
    files.hash(&mut hasher);
    let mut code = String::new();
    for (name, content_type, plain) in files {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(&plain)?;
        writeln!(
            code,
            r#"Asset {{ name: "{name}", url: "assets/{:016x}/{name}", content_type: "{content_type}", plain: b"{}", gzip: b"{}" }},"#,
            hasher.finish(),
            plain.escape_ascii(),
            encoder.finish()?.escape_ascii(),
        )?;
    }
    Ok(format!("&[{code}]"))
}
