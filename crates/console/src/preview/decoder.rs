//! Child process that decodes the first rows of a Parquet file.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::errors::Result;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use parquet::schema::types::{Type, TypePtr};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::parquet::DECODE_TIMEOUT;
use super::pipe::{Column, Message, PipedFile, Table};
use crate::{format, text};

const MAX_ROWS: usize = 100;
const MAX_COLUMNS: usize = 50;
const MAX_CELL_CHARS: usize = 200;
const MAX_MEMORY_BYTES: u64 = 256 << 20;

/// Decodes one file for the gateway that started this process, over standard input and output.
///
/// Blocks, and permanently limits the memory and CPU time of the process.
pub fn decode_parquet() -> ExitCode {
    let sent = limit_resources().and_then(|()| {
        let message = match read_table(PipedFile::open()?) {
            Ok(table) => Message::Table(table),
            Err(error) => Message::Invalid {
                reason: shorten(error.to_string().trim_start_matches("Parquet error: ")),
            },
        };
        message.send()
    });
    sent.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn limit_resources() -> io::Result<()> {
    for (resource, limit) in [
        (Resource::Data, MAX_MEMORY_BYTES),
        // Ends an endless loop even if the gateway has been killed.
        (Resource::Cpu, DECODE_TIMEOUT.as_secs()),
        (Resource::Core, 0),
    ] {
        let current = Some(getrlimit(resource).current.unwrap_or(limit).min(limit));
        setrlimit(
            resource,
            Rlimit {
                current,
                maximum: current,
            },
        )?;
    }
    Ok(())
}

/// Decodes one column after the other, so that only the pages of one are in memory.
fn read_table(file: PipedFile) -> Result<Table> {
    let reader = SerializedFileReader::new(file)?;
    let metadata = reader.metadata().file_metadata();
    let fields = metadata.schema().get_fields();
    let shown = fields.iter().take(MAX_COLUMNS);
    let columns: Vec<Column> = shown.map(|field| read_column(&reader, field)).collect();
    let rows = columns.iter().map(|column| column.cells.len()).max();
    let note = text::preview::parquet_extent(
        rows.unwrap_or_default(),
        format::count(u64::try_from(metadata.num_rows())?),
        columns.len(),
        format::count(fields.len()),
    );
    Ok(Table { columns, note })
}

fn read_column(reader: &dyn FileReader, field: &TypePtr) -> Column {
    // The library panics on types that it does not support, such as intervals.
    let (detail, cells) = match catch_unwind(AssertUnwindSafe(|| read_cells(reader, field))) {
        Ok(Ok(cells)) => (type_name(field), cells),
        _ => (text::preview::parquet_column().to_owned(), Vec::new()),
    };
    Column {
        name: shorten(field.name()),
        detail,
        cells,
    }
}

fn read_cells(reader: &dyn FileReader, field: &TypePtr) -> Result<Vec<String>> {
    let schema = reader.metadata().file_metadata().schema();
    let projection = Type::group_type_builder(schema.name())
        .with_fields(vec![field.clone()])
        .build()?;
    let rows = reader.get_row_iter(Some(projection))?;
    let mut cells = Vec::new();
    for row in rows.with_batch_size(MAX_ROWS).take(MAX_ROWS) {
        for (_, value) in row?.into_columns() {
            cells.push(shorten(&cell_text(field, value)));
        }
    }
    Ok(cells)
}

fn cell_text(field: &Type, value: Field) -> String {
    match value {
        Field::Str(text) => text,
        Field::Bytes(bytes) => hex::encode(bytes.data()),
        // The library would print zero and all negative numbers with an exponent.
        Field::Float(number) => format!("{number:?}"),
        Field::Double(number) => format!("{number:?}"),
        Field::Long(count) | Field::TimestampMillis(count) | Field::TimestampMicros(count) => {
            timestamp_text(field, count).unwrap_or_else(|| value.to_string())
        }
        other => other.to_string(),
    }
}

/// Returns `None` unless the column has timestamps. The library ignores nanoseconds and local times.
fn timestamp_text(field: &Type, count: i64) -> Option<String> {
    let LogicalType::Timestamp(kind) = field.get_basic_info().logical_type_ref()? else {
        return None;
    };
    let time = match kind.unit {
        TimeUnit::MILLIS => jiff::Timestamp::from_millisecond(count),
        TimeUnit::MICROS => jiff::Timestamp::from_microsecond(count),
        TimeUnit::NANOS => jiff::Timestamp::from_nanosecond(count.into()),
    };
    let zone = if kind.is_adjusted_to_u_t_c {
        " UTC"
    } else {
        ""
    };
    Some(format!("{}{zone}", time.ok()?.strftime("%F %T%.f")))
}

fn type_name(field: &Type) -> String {
    let info = field.get_basic_info();
    match (info.logical_type_ref(), info.converted_type()) {
        (Some(LogicalType::Timestamp(_)), _) => "timestamp".to_owned(),
        (_, ConvertedType::UTF8) => "string".to_owned(),
        (_, ConvertedType::NONE) if field.is_group() => "struct".to_owned(),
        (_, ConvertedType::NONE) => field.get_physical_type().to_string().to_lowercase(),
        (_, converted) => converted.to_string().to_lowercase(),
    }
}

fn shorten(text: &str) -> String {
    let mut chars = text.chars();
    let mut short: String = chars.by_ref().take(MAX_CELL_CHARS).collect();
    short.extend(chars.next().map(|_| '…'));
    short
}
