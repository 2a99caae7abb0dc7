//! Model and serial number of a whole disk, from sysfs and from udev's database. Needs no privileges.

use cairn_types::cluster::Device;

/// Length of the header before the serial number in SCSI's page 0x80 of vital product data.
const PAGE_HEADER_LEN: usize = 4;

/// Function that returns the contents of the file at a path.
type Read<'a> = &'a dyn Fn(&str) -> Option<Vec<u8>>;

/// Files about one block device.
struct Description<'a> {
    /// Kernel name, such as `sda`.
    name: &'a str,
    read: Read<'a>,
    /// Record in udev's database, which a container usually lacks.
    record: String,
}

/// Describes the disk with the kernel name `name`. `attached` has the names of all block devices of the machine.
///
/// A serial number that another disk has too is left out: many USB enclosures report their own for each bay, and that
/// number is on no disk's label.
pub(super) fn describe(name: &str, attached: &[&str], read: Read<'_>) -> Device {
    let disk = Description::new(name, read);
    let is_shared = |serial: &String| {
        let others = attached.iter().filter(|other| drive(other) != drive(name));
        let mut others = others.map(|other| Description::new(other, read));
        !disk.is_one_of_several_paths()
            && others.any(|other| other.serial().as_ref() == Some(serial))
    };
    let serial = disk.serial().filter(|serial| !is_shared(serial));
    // The kernel writes `!` for a slash in the name.
    let path = format!("/dev/{}", name.replace('!', "/"));
    Device {
        name: printable(path.as_bytes()).unwrap_or_default(),
        model: disk.model().unwrap_or_default(),
        serial: serial.unwrap_or_default(),
    }
}

impl<'a> Description<'a> {
    fn new(name: &'a str, read: Read<'a>) -> Self {
        let number = read(&format!("/sys/block/{name}/dev")).and_then(|text| printable(&text));
        let record = number.and_then(|number| read(&format!("/run/udev/data/b{number}")));
        let record = String::from_utf8_lossy(&record.unwrap_or_default()).into_owned();
        Self { name, read, record }
    }

    fn model(&self) -> Option<String> {
        // Sysfs cuts the model of a SATA disk to 16 characters. udev has all of it, with `_` for each space.
        self.property("ID_MODEL")
            .map(|model| model.replace('_', " "))
            .or_else(|| self.attribute("device/model"))
            .or_else(|| self.attribute("device/name"))
    }

    fn serial(&self) -> Option<String> {
        // In this order: virtio; NVMe and MMC; SATA and SAS; USB. For SAS, udev's short serial is not the one on the
        // label.
        self.attribute("serial")
            .or_else(|| self.attribute("device/serial"))
            .or_else(|| printable(self.file("device/vpd_pg80")?.get(PAGE_HEADER_LEN..)?))
            .or_else(|| self.property("ID_SCSI_SERIAL"))
            .or_else(|| self.property("ID_SERIAL_SHORT"))
    }

    /// Returns whether multipath shows the same disk under other names too.
    fn is_one_of_several_paths(&self) -> bool {
        self.property("DM_MULTIPATH_DEVICE_PATH").as_deref() == Some("1")
    }

    fn file(&self, path: &str) -> Option<Vec<u8>> {
        (self.read)(&format!("/sys/block/{}/{path}", self.name))
    }

    fn attribute(&self, path: &str) -> Option<String> {
        printable(&self.file(path)?)
    }

    fn property(&self, key: &str) -> Option<String> {
        let prefix = format!("E:{key}=");
        let mut lines = self.record.lines();
        printable(
            lines
                .find_map(|line| line.strip_prefix(&prefix))?
                .as_bytes(),
        )
    }
}

/// Returns the part of a kernel name that all block devices of one drive share, as `nvme0n1` and `nvme0n2` do.
fn drive(name: &str) -> &str {
    let mut prefixes = ["nvme", "mmcblk"].into_iter();
    let numbered = prefixes.find_map(|prefix| name.strip_prefix(prefix));
    let part = numbered.map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit()));
    part.and_then(|part| name.strip_suffix(part))
        .unwrap_or(name)
}

/// Returns the words of printable ASCII in a value from firmware, within the limit of a [`Device`]; `None` if there
/// are none.
fn printable(value: &[u8]) -> Option<String> {
    let words = value.split(|byte| !byte.is_ascii_graphic());
    let words = words.filter(|word| !word.is_empty());
    let words: Vec<_> = words.map(String::from_utf8_lossy).collect();
    let mut text = words.join(" ");
    text.truncate(Device::MAX_TEXT_LEN);
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [(&str, &str); 21] = [
        ("/sys/block/sda/dev", "8:0\n"),
        ("/sys/block/sda/device/model", "WDC WD40EFRX-68N\n"),
        ("/sys/block/sda/device/vpd_pg80", "\0\x01\0!     WD-123\0"),
        (
            "/run/udev/data/b8:0",
            "S:disk/by-id/a\nE:ID_MODEL_ENC=x\nE:ID_MODEL=WDC_WD40EFRX-68N32N0\nE:ID_SERIAL_SHORT=5000c5\n",
        ),
        ("/sys/block/sdb/dev", "8:16\n"),
        ("/sys/block/sdb/device/model", "Portable   SSD  \n"),
        ("/run/udev/data/b8:16", "E:ID_SERIAL_SHORT=USB7\n"),
        ("/sys/block/nvme0n1/device/model", "Samsung SSD 980   \n"),
        ("/sys/block/nvme0n1/device/serial", "S64\x1b\n"),
        ("/sys/block/vda/serial", "volume-1"),
        ("/sys/block/vdb/serial", ""),
        ("/sys/block/mmcblk0/device/name", "SD64G\n"),
        ("/sys/block/nvme0n2/device/serial", "S64\n"),
        ("/sys/block/sdc/device/model", "Bay 1\n"),
        ("/sys/block/sdc/device/vpd_pg80", "\0\x01\0!BOX"),
        ("/sys/block/sdd/dev", "8:48\n"),
        ("/run/udev/data/b8:48", "E:ID_SERIAL_SHORT=BOX\n"),
        ("/sys/block/sde/dev", "8:64\n"),
        ("/run/udev/data/b8:64", "E:DM_MULTIPATH_DEVICE_PATH=1\n"),
        ("/sys/block/sde/device/vpd_pg80", "\0\x01\0!SAS9"),
        ("/sys/block/sdf/device/vpd_pg80", "\0\x01\0!SAS9"),
    ];

    #[test]
    fn each_kind_of_disk_gives_what_linux_has_about_it() {
        let read = |path: &str| {
            let (_, content) = FILES.iter().find(|file| file.0 == path)?;
            Some(content.as_bytes().to_vec())
        };
        let attached = FILES.iter().filter_map(|(path, _)| {
            let (name, _) = path.strip_prefix("/sys/block/")?.split_once('/')?;
            Some(name)
        });
        let attached: Vec<&str> = attached.collect();
        for (name, expected) in [
            ("sda", ["/dev/sda", "WDC WD40EFRX-68N32N0", "WD-123"]),
            ("sdb", ["/dev/sdb", "Portable SSD", "USB7"]),
            ("nvme0n1", ["/dev/nvme0n1", "Samsung SSD 980", "S64"]),
            ("vda", ["/dev/vda", "", "volume-1"]),
            ("vdb", ["/dev/vdb", "", ""]),
            ("mmcblk0", ["/dev/mmcblk0", "SD64G", ""]),
            ("cciss!c0d0", ["/dev/cciss/c0d0", "", ""]),
            // Two bays of one enclosure, and one of two paths to a disk.
            ("sdc", ["/dev/sdc", "Bay 1", ""]),
            ("sdd", ["/dev/sdd", "", ""]),
            ("sde", ["/dev/sde", "", "SAS9"]),
        ] {
            let device = describe(name, &attached, &read);
            assert_eq!([device.name, device.model, device.serial], expected);
        }
    }
}
