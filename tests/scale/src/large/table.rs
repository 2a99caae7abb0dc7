//! Results of a small and a large store, with their goals.

/// Condition on the large store's figure, or on its ratio to the small store's.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    None,
    AtMost(f64),
    RatioAtLeast(f64),
    RatioAtMost(f64),
}

#[derive(Default)]
pub(crate) struct Table {
    lines: Vec<String>,
    has_miss: bool,
}

impl Table {
    /// Adds a line, and shows it as progress.
    pub(crate) fn add(&mut self, name: &str, [small, large]: [f64; 2], goal: Goal) {
        let ratio = large / small;
        let (goal, is_met) = match goal {
            Goal::None => (String::new(), true),
            Goal::AtMost(limit) => (format!("≤ {limit}"), large <= limit),
            Goal::RatioAtLeast(limit) => (format!("≥ {limit:.2} ×"), ratio >= limit),
            Goal::RatioAtMost(limit) => (format!("≤ {limit} ×"), large <= limit * small),
        };
        self.has_miss |= !is_met;
        let [small, large, ratio] = [small, large, ratio].map(|figure| match figure {
            _ if !figure.is_finite() => String::new(),
            100.0.. => format!("{figure:.0}"),
            _ => format!("{figure:.2}"),
        });
        let verdict = if is_met { "" } else { " MISSED" };
        let line =
            format!("| {name:<48} | {small:>9} | {large:>9} | {ratio:>5} | {goal}{verdict} |");
        eprintln!("{line}");
        self.lines.push(line);
    }

    /// Prints the table, and returns whether all goals are met.
    pub(crate) fn finish(self) -> bool {
        println!("\n| figure | small | large | ratio | goal |\n|---|---|---|---|---|");
        println!("{}", self.lines.join("\n"));
        !self.has_miss
    }
}

#[expect(clippy::cast_precision_loss, reason = "figures need few digits")]
pub(crate) fn float(number: u64) -> f64 {
    number as f64
}
