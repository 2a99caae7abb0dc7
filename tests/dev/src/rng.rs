//! Pseudo-random numbers that can be reproduced from a printed seed.

/// Random number generator of one test.
#[derive(Debug)]
pub struct Rng {
    state: u64,
}

impl Rng {
    /// Creates a generator from `CAIRN_TEST_SEED`, or from a new seed. Prints the seed, so that a failed test
    /// can be repeated with it.
    ///
    /// # Panics
    /// If the system clock is before 1970.
    pub fn from_environment(test: &str) -> Self {
        let given = std::env::var("CAIRN_TEST_SEED").ok();
        let seed = given
            .and_then(|text| text.parse().ok())
            .unwrap_or_else(random_seed);
        println!("{test}: CAIRN_TEST_SEED={seed}");
        Self::from_seed(seed)
    }

    /// Creates a generator from a seed.
    pub fn from_seed(seed: u64) -> Self {
        Self { state: seed }
    }

    /// Creates an independent generator whose seed follows from the state of this generator.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        Self { state: self.next() }
    }

    /// Returns a number below `limit`.
    ///
    /// # Panics
    /// If `limit` is zero.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit
    }

    /// Returns one of `choices`.
    ///
    /// # Panics
    /// If `choices` is empty.
    pub fn choose<'a, Choice>(&mut self, choices: &'a [Choice]) -> &'a Choice {
        let count = u64::try_from(choices.len()).unwrap_or(u64::MAX);
        let index = usize::try_from(self.below(count)).expect("below the number of choices");
        choices.get(index).expect("below the number of choices")
    }

    /// Returns `count` different items of `choices`, or all if there are fewer.
    pub fn choose_some<Choice: Clone>(&mut self, choices: &[Choice], count: usize) -> Vec<Choice> {
        let mut left = choices.to_vec();
        let mut chosen = Vec::new();
        while chosen.len() < count && !left.is_empty() {
            let len = u64::try_from(left.len()).unwrap_or(u64::MAX);
            let index = usize::try_from(self.below(len)).expect("below the number that is left");
            chosen.push(left.swap_remove(index));
        }
        chosen
    }

    fn next(&mut self) -> u64 {
        // SplitMix64: good enough to choose times and offsets.
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

/// Returns a seed from the system clock and the process id.
///
/// # Panics
/// If the system clock is before 1970.
pub fn random_seed() -> u64 {
    let now = std::time::SystemTime::now();
    let since = now.duration_since(std::time::UNIX_EPOCH);
    let nanos = since.expect("a clock after 1970").subsec_nanos();
    u64::from(nanos) << 16 | u64::from(std::process::id() & 0xffff)
}
