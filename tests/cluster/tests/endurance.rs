//! Tests that need minutes, gigabytes or loop devices. CI skips them; `make endurance` runs them.

mod capacity;
mod disturbances;
mod faulty_disks;
mod power_cut;
mod small_objects;
