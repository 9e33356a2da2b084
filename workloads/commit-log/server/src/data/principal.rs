//! The principal of a client certificate, as Kafka derives it: Java's RFC 2253 form of the subject.

use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::{Encode, Tag, Tagged};
use x509_cert::name::Name;

/// The name after `User:`.
pub fn principal(subject: &Name) -> String {
    let sets = subject.iter_rdn();
    let mut parts =
        Vec::from_iter(sets.map(|set| Vec::from_iter(set.iter().map(attribute)).join("+")));
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue) -> String {
    let (oid, value) = (attribute.oid.to_string(), &attribute.value);
    let key = match oid.as_str() {
        "2.5.4.3" => "CN",
        "2.5.4.6" => "C",
        "2.5.4.7" => "L",
        "2.5.4.8" => "ST",
        "2.5.4.9" => "STREET",
        "2.5.4.10" => "O",
        "2.5.4.11" => "OU",
        "0.9.2342.19200300.100.1.1" => "UID",
        "0.9.2342.19200300.100.1.25" => "DC",
        other => other,
    };
    let is_text = matches!(
        value.tag(),
        Tag::PrintableString
            | Tag::Utf8String
            | Tag::Ia5String
            | Tag::TeletexString
            | Tag::BmpString
    );
    // Java replaces invalid UTF-8, which gives different subjects one principal. Hexadecimal does not.
    if key != oid
        && is_text
        && let Ok(text) = str::from_utf8(value.value())
    {
        return format!("{key}={}", escape(text));
    }
    let der = value.to_der().expect("it was decoded from DER");
    format!(
        "{key}=#{}",
        String::from_iter(der.iter().map(|byte| format!("{byte:02x}")))
    )
}

fn escape(text: &str) -> String {
    let blank = [' ', '\r'];
    let inner =
        text.len() - text.trim_start_matches(blank).len()..text.trim_end_matches(blank).len();
    let mut escaped = String::new();
    for (at, letter) in text.char_indices() {
        if letter == '\0' {
            escaped.push_str("\\00");
        } else if !inner.contains(&at) || ",=+<>#;\"\\".contains(letter) {
            escaped.extend(['\\', letter]);
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected names are the output of `X500Principal.getName` in Java 17.
    #[test]
    fn a_subject_is_written_as_by_java() {
        for name in [
            "1.2.840.113549.1.9.1=#16056140622e63,CN=app,OU=x,O=shop,L=l,ST=s,C=DE",
            "UID=u,DC=d,STREET=s,2.5.4.5=#130131,2.5.4.12=#130174",
            r"CN=\ \ a b\ \ ",
            "CN=ä",
            "CN=a+O=b",
        ] {
            assert_eq!(principal(&name.parse().unwrap()), name);
        }
        for (der, name) in [
            (
                "0c0c613d6223632c2b3c3e3b225c",
                r#"CN=a\=b\#c\,\+\<\>\;\"\\"#,
            ),
            ("0c050d000a610d", "CN=\\\r\\00\na\\\r"),
        ] {
            assert_eq!(principal(&format!("CN=#{der}").parse().unwrap()), name);
        }
    }
}
