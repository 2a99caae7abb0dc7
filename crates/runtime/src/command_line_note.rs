//! Markup for the part of a message that concerns only the command line.

use std::fmt;

const START: &str = " [command line: ";

const END: char = ']';

/// Options or command for the remedy that a message has just described. The command line and the log show the note in
/// brackets, after a space. The console leaves it out.
///
/// The note is a part of the text, because messages are nested in each other, sent to peers and stored.
#[derive(Debug, Clone, Copy)]
pub struct CommandLineNote<T>(pub T);

impl<T: fmt::Display> fmt::Display for CommandLineNote<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A bracket, as in an IPv6 address, would end the note early.
        let content = self.0.to_string().replace('[', "(").replace(END, ")");
        write!(f, "{START}{content}{END}")
    }
}

/// Removes each [`CommandLineNote`] from a text.
pub fn without_notes(text: &str) -> String {
    let mut kept = String::new();
    let mut rest = text;
    while let Some((before, note_and_rest)) = rest.split_once(START)
        && let Some((_, after)) = note_and_rest.split_once(END)
    {
        kept.push_str(before);
        rest = after;
    }
    kept + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_removed_whole_and_other_brackets_stay() {
        let text = format!(
            "at [::1]{}, or{}",
            CommandLineNote("--a"),
            CommandLineNote("--b=[c]")
        );
        assert_eq!(
            text,
            "at [::1] [command line: --a], or [command line: --b=(c)]"
        );
        assert_eq!(without_notes(&text), "at [::1], or");
    }
}
