//! Secrets from standard input. A terminal does not show them while they are typed.

use std::io::{self, BufRead, IsTerminal, Read};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use super::report_line;

/// Maximum length of a line in bytes, which is above that of every secret.
const LINE_LEN_MAX: u64 = 16 << 10;

/// Reads one line, and returns it without its end. In a terminal, first prompts for `name`. Blocks.
pub(super) fn read_line(name: &str) -> io::Result<String> {
    let input = io::stdin();
    if !input.is_terminal() {
        return next_line(&mut input.lock());
    }
    let former = tcgetattr(&input)?;
    let mut silent = former.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    // The echo ends before the prompt, so that it cannot show the start of a quick answer.
    tcsetattr(&input, OptionalActions::Now, &silent)?;
    report_line(&format!("Enter {name} (it is not shown):"));
    let line = next_line(&mut input.lock());
    tcsetattr(&input, OptionalActions::Now, &former)?;
    line
}

fn next_line(input: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    let len = input.take(LINE_LEN_MAX).read_line(&mut line)?;
    if len as u64 == LINE_LEN_MAX {
        return Err(io::Error::other("the line is too long"));
    }
    line.truncate(line.trim_end_matches(['\r', '\n']).len());
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_lose_their_ends_and_have_a_limit() {
        let mut input = "first\r\nsecond".as_bytes();
        assert_eq!(next_line(&mut input).unwrap(), "first");
        assert_eq!(next_line(&mut input).unwrap(), "second");
        assert!(next_line(&mut io::BufReader::new(io::repeat(b'x'))).is_err());
    }
}
