//! Results that must not depend on the processor, because a cluster may mix processors.

use cairn_compute::{DataType, Missing, Number, Operation, ReductionSpec};

use super::support::{reduce, spec};

/// Shape with more than four rows, each long enough to be read in four places, and with a rest after all vectors.
const SHAPE: [u64; 2] = [5, 4201];

/// Returns pseudo-random elements. As floats, they are finite, and their sum depends on the order of additions.
fn elements(data_type: DataType) -> Vec<u8> {
    let words = 0..SHAPE.iter().product::<u64>() * data_type.size() / 4;
    let word = |at: u64| {
        let [high, second, third, low, ..] =
            (at * at).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        [low, third, second, high & 0x81 | 0x40]
    };
    words.flat_map(word).collect()
}

/// The expected hash is that of the plain loops, on an x86 processor without AVX.
#[test]
fn results_have_the_same_bits_on_every_processor() {
    let mut hash = 0_u64;
    for data_type in DataType::ALL {
        let bytes = elements(data_type);
        for operation in [
            Operation::Count,
            Operation::Min,
            Operation::Max,
            Operation::Sum,
        ] {
            for axes in [vec![0], vec![1], vec![0, 1]] {
                for missing in [None, Some(Missing::ValidMin(Number::Unsigned(3)))] {
                    let spec = ReductionSpec {
                        axes: Some(axes.clone()),
                        missing,
                        ..spec(operation, data_type, &SHAPE)
                    };
                    for byte in reduce(spec, &bytes).bytes {
                        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
                    }
                }
            }
        }
    }
    assert_eq!(hash, 0xdfa4_1d27_a57e_236d);
}
