//! Keeps the tokens of relay URLs out of texts for people.

/// The text with `***` in place of each value of `token=`. It works on any text, since errors also quote what is no valid URL.
pub fn redact_tokens(text: &str) -> String {
    let ends = |c: char| matches!(c, '&' | ',' | '"') || c.is_whitespace();
    let mut redacted = String::new();
    let mut rest = text;
    while let Some((before, value)) = rest.split_once("token=") {
        redacted.extend([before, "token=***"]);
        rest = value.trim_start_matches(|c| !ends(c));
    }
    redacted + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_tokens_are_replaced() {
        for (text, redacted) in [
            (
                "https://a/?token=sé'same&b=1,https://b/?c=2&token=token=x",
                "https://a/?token=***&b=1,https://b/?c=2&token=***",
            ),
            ("url=RelayUrl(\"https://a/?token=sesame\") peer=1", "url=RelayUrl(\"https://a/?token=***\") peer=1"),
            ("a token, or none", "a token, or none"),
        ] {
            assert_eq!(redact_tokens(text), redacted);
        }
    }
}
