//! Icons of objects. A listing has no content types, so the end of the name selects the icon.

/// Symbols of `icons.html`, each with its extensions.
#[rustfmt::skip]
const ICONS: [(&str, &str); 7] = [
    ("image", "avif bmp dng gif heic ico jpeg jpg png psd svg tif tiff webp"),
    ("video", "avi m4v mkv mov mp4 mpeg mpg webm wmv"),
    ("audio", "aac aiff flac m4a mp3 ogg opus wav"),
    ("archive", "7z bz2 deb dmg gz iso jar rar rpm tar tgz xz zip zst"),
    ("table", "arrow avro csv ods orc parquet tsv xls xlsx"),
    ("code", "c cpp css go h htm html java js json jsonl py rs sh sql toml ts xml yaml yml"),
    ("document", "doc docx epub log md odp odt pdf ppt pptx rtf txt"),
];

pub(crate) fn of(key: &str) -> &'static str {
    if key.ends_with('/') {
        return "folder";
    }
    let (_, extension) = key.rsplit_once('.').unwrap_or_default();
    ICONS
        .iter()
        .find(|(_, known)| {
            known
                .split(' ')
                .any(|known| known.eq_ignore_ascii_case(extension))
        })
        .map_or("file", |(icon, _)| icon)
}
