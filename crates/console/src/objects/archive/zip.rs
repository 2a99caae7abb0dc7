//! Records of an uncompressed ZIP file. Their lengths do not depend on the contents, so the length of the file is
//! known in advance, which the writers of libraries do not offer.
//!
//! Source: PKWARE's APPNOTE.TXT, sections 4.3 to 4.5.

use bytes::{BufMut, Bytes};
use cairn_types::time::Timestamp;
use jiff::tz::Offset;

/// Version 4.5 of the format, which introduced ZIP64, with the attributes of Unix.
const MADE_BY: u16 = 0x0300 | VERSION_ZIP64;
const VERSION_ZIP64: u16 = 45;
const VERSION_PLAIN: u16 = 20;
/// The name is in UTF-8, and the checksum follows the contents.
const FLAGS: u16 = 0x0808;
/// Value of a field whose number is in a ZIP64 record.
const OVERFLOW: u32 = u32::MAX;

/// File or folder in an archive.
pub(super) struct Member {
    /// Ends with a slash for a folder.
    pub(super) name: String,
    pub(super) modified: Timestamp,
    pub(super) len: u64,
    /// Position of the header in the archive.
    pub(super) offset: u64,
}

impl Member {
    /// Returns the offset of the next member.
    pub(super) fn end(&self) -> u64 {
        self.offset + self.len + (self.header().len() + self.descriptor(0).len()) as u64
    }

    /// Returns the record before the contents.
    pub(super) fn header(&self) -> Bytes {
        let extra = self.extra_fields(&[self.len, self.len]);
        let mut record = b"PK\x03\x04".to_vec();
        self.describe(&mut record, 0, &extra);
        record.put_slice(self.name.as_bytes());
        record.put_slice(&extra);
        record.into()
    }

    /// Returns the record after the contents.
    pub(super) fn descriptor(&self, crc: u32) -> Bytes {
        let width = if self.is_zip64() { 8 } else { 4 };
        let mut record = b"PK\x07\x08".to_vec();
        record.put_u32_le(crc);
        record.put_uint_le(self.len, width);
        record.put_uint_le(self.len, width);
        record.into()
    }

    pub(super) fn directory_record(&self, crc: u32) -> Bytes {
        let extra = self.extra_fields(&[self.len, self.len, self.offset]);
        let (dos_attributes, mode) = if self.name.ends_with('/') {
            (0x10, 0o040_755)
        } else {
            (0, 0o100_644)
        };
        let mut record = b"PK\x01\x02".to_vec();
        record.put_u16_le(MADE_BY);
        self.describe(&mut record, crc, &extra);
        record.put_bytes(0, 6); // Length of the comment, disk, internal attributes.
        record.put_u16_le(dos_attributes);
        record.put_u16_le(mode);
        record.put_u32_le(self.field(self.offset));
        record.put_slice(self.name.as_bytes());
        record.put_slice(&extra);
        record.into()
    }

    fn is_zip64(&self) -> bool {
        narrow(self.len.max(self.offset)) == OVERFLOW
    }

    fn field(&self, number: u64) -> u32 {
        if self.is_zip64() {
            OVERFLOW
        } else {
            narrow(number)
        }
    }

    /// Appends the fields that the header and the directory share.
    fn describe(&self, record: &mut Vec<u8>, crc: u32, extra: &[u8]) {
        record.put_u16_le(if self.is_zip64() {
            VERSION_ZIP64
        } else {
            VERSION_PLAIN
        });
        record.put_u16_le(FLAGS);
        record.put_u16_le(0); // No compression.
        record.put_u32_le(dos_time(self.modified).unwrap_or_default());
        record.put_u32_le(crc);
        record.put_u32_le(self.field(self.len));
        record.put_u32_le(self.field(self.len));
        record.put_uint_le(self.name.len() as u64, 2);
        record.put_uint_le(extra.len() as u64, 2);
    }

    /// Returns the field with the `wide` numbers if the member needs ZIP64, and the field with the Unix time.
    fn extra_fields(&self, wide: &[u64]) -> Vec<u8> {
        let mut fields = Vec::new();
        if self.is_zip64() {
            fields.put_u16_le(1);
            fields.put_uint_le(size_of_val(wide) as u64, 2);
            fields.extend(wide.iter().flat_map(|number| number.to_le_bytes()));
        }
        fields.put_slice(b"UT\x05\x00\x01");
        fields.put_u32_le(narrow(self.modified.as_secs()));
        fields
    }
}

/// Returns the records after a directory of `count` members, which has `len` bytes from `offset` on.
pub(super) fn end(count: u64, offset: u64, len: u64) -> Bytes {
    let short_count = u16::try_from(count).unwrap_or(u16::MAX);
    let mut records = Vec::new();
    if short_count == u16::MAX || narrow(offset + len) == OVERFLOW {
        records.put_slice(b"PK\x06\x06");
        records.put_u64_le(44); // Length of the rest of this record.
        records.put_u16_le(MADE_BY);
        records.put_u16_le(VERSION_ZIP64);
        records.put_bytes(0, 8); // This disk, and that of the directory.
        records.extend(
            [count, count, len, offset]
                .into_iter()
                .flat_map(u64::to_le_bytes),
        );
        records.put_slice(b"PK\x06\x07");
        records.put_u32_le(0); // Disk of the record above.
        records.put_u64_le(offset + len);
        records.put_u32_le(1); // Number of disks.
    }
    records.put_slice(b"PK\x05\x06");
    records.put_bytes(0, 4); // This disk, and that of the directory.
    records.put_u16_le(short_count);
    records.put_u16_le(short_count);
    records.put_u32_le(narrow(len));
    records.put_u32_le(narrow(offset));
    records.put_u16_le(0); // Length of the comment.
    records.into()
}

fn narrow(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(OVERFLOW)
}

/// Packs a time in UTC as MS-DOS does; `None` outside of the years 1980 to 2107.
fn dos_time(time: Timestamp) -> Option<u32> {
    let time = jiff::Timestamp::from_second(time.as_secs().try_into().ok()?).ok()?;
    let time = Offset::UTC.to_datetime(time);
    let fields = [
        (time.month(), 4),
        (time.day(), 5),
        (time.hour(), 5),
        (time.minute(), 6),
        (time.second() / 2, 5),
    ];
    let years = i64::from(time.year()) - 1980;
    let packed = fields.into_iter().fold(years, |packed, (field, bits)| {
        (packed << bits) | i64::from(field)
    });
    packed.try_into().ok()
}
