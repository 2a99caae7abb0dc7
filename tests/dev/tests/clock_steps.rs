//! A wrong system clock costs no data. The tests are in `clock_steps.py`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::server::binary;
use cairn_dev_tests::tool;

macro_rules! python_tests {
    ($($name:ident),*) => {$(
        #[test]
        fn $name() {
            run(concat!("ClockSteps.test_", stringify!($name)));
        }
    )*};
}

python_tests!(
    year_ahead_destroys_nothing_until_it_is_confirmed,
    one_command_repairs_a_store_whose_clock_is_in_the_future,
    store_that_was_filled_in_1970_keeps_objects_and_locks,
    server_that_was_off_serves_at_once_and_catches_up_by_itself
);

fn run(test: &str) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clock_steps.py");
    let arguments = |command: &mut Command| {
        command.arg("-B").arg(script).arg(test);
        command.env("CAIRN_BIN", binary().unwrap());
    };
    let output = tool::run(&tool::python(), arguments, Duration::from_mins(5));
    assert!(output.status.success(), "{}", output.stderr);
}
