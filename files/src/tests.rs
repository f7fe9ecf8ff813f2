//! Tests of texts and tables in the forms in which people save them.

use crate::{Row, Table, TableError, read_text};
use encoding_rs::{WINDOWS_1250, WINDOWS_1252, WINDOWS_1254};
use std::io::{self, Read};

const KNOWN: [&str; 2] = ["street_name", "km"];

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect()
}

/// Returns each row as `line: street km`, or as its error.
fn rows(input: impl Read) -> Vec<String> {
    let table = match Table::new(input, &KNOWN) {
        Ok(table) => table,
        Err(error) => return vec![error.to_string()],
    };
    let [street, km] = KNOWN.map(|name| table.column(name).unwrap());
    let show = |row: Row| -> Result<String, TableError> {
        Ok(format!("{}: {} {}", row.line(), row.text(street), row.number::<f64>(km)?))
    };
    table.map(|row| row.and_then(show).unwrap_or_else(|error| error.to_string())).collect()
}

/// Returns a row whose column 0 has this text.
fn cell(text: &str) -> Row {
    Table::new(format!("km\n\"{text}\"").as_bytes(), &KNOWN).unwrap().next().unwrap().unwrap()
}

#[test]
fn each_encoding_gives_the_same_text() {
    let text = "{\"São João\": \"Mühlweg, 5 €\"}";
    for bytes in [
        text.as_bytes().to_vec(),
        format!("\u{feff}{text}").into_bytes(),
        utf16(text, u16::to_le_bytes),
        utf16(text, u16::to_be_bytes),
        b"{\"S\xe3o Jo\xe3o\": \"M\xfchlweg, 5 \x80\"}".to_vec(),
    ] {
        assert_eq!(read_text(bytes.as_slice()).unwrap(), text, "{bytes:?}");
    }
}

#[test]
fn a_single_accent_is_read_as_windows_1252() {
    let names =
        "São Zoë Muñoz Søren Åsa Straße José François Þór Éire Ìtalo Città Nº £5 Ærø Île Núñez";
    for name in names.split(' ') {
        let text = format!("name,km\n{}", format!("{name},4\n").repeat(30));
        let bytes: Vec<u8> = text.chars().map(|it| u8::try_from(it).unwrap()).collect();
        assert_eq!(read_text(bytes.as_slice()).unwrap(), text);
    }
}

#[test]
fn a_list_of_names_is_read_in_its_own_code_page() {
    for (encoding, names) in [
        (
            WINDOWS_1250,
            "Łukasz Paweł Michał Małgorzata Elżbieta Józef Grażyna Wiśniewski Wójcik Dąbrowski Zając Król",
        ),
        (
            WINDOWS_1250,
            "Jiří Tomáš Lukáš Věra Zdeněk Ondřej Kateřina Novák Dvořák Černý Kučera Němec",
        ),
        (
            WINDOWS_1254,
            "Ayşe İbrahim Hüseyin Barış Gülşen Çağla Yılmaz Şahin Çelik Doğan Öztürk Aydın",
        ),
        (
            WINDOWS_1252,
            "João José António Inês Luís Conceição André Sérgio Fátima Gonçalves Simões Sá",
        ),
    ] {
        let text = names.replace(' ', ",4\n");
        assert_eq!(read_text(&*encoding.encode(&text).0).unwrap(), text);
    }
}

#[test]
fn a_late_character_of_another_encoding_is_refused_with_its_line() {
    let mut bytes = format!("street_name,km\n{}", "Mill Road,1\n".repeat(100_000)).into_bytes();
    bytes.extend(b"M\xfchlweg,2\nQuay,3\n");
    let last = rows(bytes.as_slice()).pop().unwrap();
    assert!(last.starts_with("line 100002: ") && last.ends_with("as UTF-8"), "{last}");
}

#[test]
fn a_table_is_read_as_spreadsheets_save_it() {
    for (text, line) in [
        ("street_name,km\nMühlweg,1.5", 2),
        ("\u{feff}KM,Street Name\r\n1.5,Mühlweg\r\n", 2),
        ("street-name,km\r\rMühlweg,1.5\r", 3),
        ("\"StreetName\";\"km\"\r\n;\r\n\r\nMühlweg;1,5\r\n;\r\n", 4),
        ("street_name\tkm\nMühlweg\t1,5\n", 2),
        ("street_name, km\n \"Mühlweg\" , 1.5\n", 2),
        ("sep=;\nstreet_name;km\nMühlweg;1.5\n", 3),
        ("Streets, by length\nkm\n\"Two\nlines\"\n\nstreet_name;km\nMühlweg;1,5\n", 7),
        (",street_name,km,,\n,Mühlweg,1.5\n", 2),
        ("street_name,km\nstreet_name,km\nMühlweg,\"1,5\",,\n", 3),
    ] {
        assert_eq!(rows(text.as_bytes()), [format!("{line}: Mühlweg 1.5")], "{text:?}");
    }
    let table = Table::new(&b"Title\n Street Name ;Notes\n"[..], &KNOWN).unwrap();
    assert_eq!(table.header(), ["Street Name", "Notes"]);
    assert_eq!(table.column("km").unwrap_err().to_string(), "line 2: the header has no column km");
}

#[test]
fn each_bad_row_is_named_and_the_next_is_read() {
    let read = rows(&b"street_name,KM\nA\nB,1,5\nC,far\nD,\nE,2\nF,\"3\nG,4\n"[..]);
    let expected = [
        "line 2, column KM: the row has 1 of 2 cells",
        "line 3, column KM: the row has 3 cells for 2 columns",
        "line 4, column KM: 'far' is not a number",
        "line 5, column KM: it is empty",
        "6: E 2",
        "line 7: a quotation mark is never closed",
    ];
    assert_eq!(read.len(), expected.len(), "{read:?}");
    for (row, expected) in read.iter().zip(expected) {
        assert!(row.starts_with(expected), "{row}");
    }
}

#[test]
fn a_table_without_one_clear_header_is_refused() {
    for (text, why) in [
        ("", "no header with columns such as street_name, km"),
        ("Mill Road,4\n", "no header"),
        ("km,street_name,KM\n", "line 1: the header has the column km twice"),
    ] {
        assert!(rows(text.as_bytes())[0].contains(why), "{text:?}");
    }
}

#[test]
fn an_endless_table_streams_and_an_endless_row_is_refused() {
    let start = || &b"street_name,km\nQuay,1\n"[..];
    let mut endless = Table::new(start().chain(io::repeat(b'\n')), &KNOWN).unwrap();
    assert_eq!(endless.next().unwrap().unwrap().text(0), "Quay");
    let read = rows(start().chain(io::repeat(b'a')));
    assert_eq!(read, ["2: Quay 1", "line 3: it has more than 1048576 bytes in one row"]);
}

#[test]
fn a_number_may_have_either_decimal_mark_and_groups() {
    for (text, plain) in [
        ("-1.234,50", "-1234.5"),
        ("1,234.50", "1234.5"),
        ("1\u{202f}234,5", "1234.5"),
        ("1'234", "1234"),
        ("12,34,567", "1234567"),
        ("−0,125", "-0.125"),
        ("+2.00", "2"),
        (".5", "0.5"),
        ("1,5E-05", "1.5E-05"),
        ("1.234", "1.234"),
    ] {
        assert_eq!(cell(text).number::<String>(0).unwrap(), plain);
    }
    for text in ["NaN", "inf", "-", ".", "1,2,3", "14.03.2026", "4 5", "1e", "5 km", "1.2,3.4"] {
        let error = cell(text).number::<String>(0).unwrap_err().to_string();
        assert!(error.ends_with("is not a number"), "{error}");
    }
    assert!(cell("2.5").number::<u8>(0).unwrap_err().to_string().contains("whole number"));
}

#[test]
fn a_mark_before_three_digits_must_be_the_decimal_mark_of_the_table() {
    for (text, expected) in [
        ("street_name;km\nA;1,234\n", "2: A 1.234"),
        ("street_name;km\nA;1.234\nB;0.5\n", "2: A 1.234"),
        ("street_name\tkm\nA\t1,234\nB\t0,5\n", "2: A 1.234"),
        ("street_name;km\nA;1.234\nB;0,5\n", "decimals or thousands"),
        ("street_name,km\nA,\"1,234\"\n", "decimals or thousands"),
    ] {
        let first = &rows(text.as_bytes())[0];
        assert!(first.contains(expected), "{text:?}: {first}");
    }
}

#[test]
fn a_date_is_read_unless_it_is_ambiguous() {
    for text in [
        "2026-03-14",
        "2026/3/14",
        "14.03.2026",
        "14/03/2026",
        "3/14/2026",
        "14-Mar-2026",
        "March 14, 2026",
        "2026-03-14 00:00:00",
        "46095",
    ] {
        assert_eq!(cell(text).date(0).unwrap().to_string(), "2026-03-14", "{text}");
    }
    assert_eq!(cell("4.3.2026").date(0).unwrap().to_string(), "2026-03-04");
    assert_eq!(cell("03/03/2026").date(0).unwrap().to_string(), "2026-03-03");
    for (text, why) in [
        ("04/03/2026", "can mean 2026-03-04 or 2026-04-03"),
        ("14/03/26", "four digits for the year"),
        ("2026-02-30", "is not a date"),
        ("2026", "is not a date"),
        ("2026-03-14 16:00", "has a time of day"),
    ] {
        let error = cell(text).date(0).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_time_of_day_keeps_its_offset() {
    for (text, offset_s) in [
        ("2026-03-14T16:30:00", None),
        ("2026-03-14 16:30", None),
        ("14.03.2026, 16:30:00.000", None),
        ("3/14/2026 4:30\u{202f}PM", None),
        ("46095,6875", None),
        ("46095.687499999", None),
        ("2026-03-14T16:30:00Z", Some(0)),
        ("2026-03-14 16:30:00 UTC", Some(0)),
        ("2026-03-14T16:30+05:30", Some(19_800)),
        ("2026-03-14 16:30:00-03", Some(-10_800)),
    ] {
        let (at, offset) = cell(text).date_time(0).unwrap();
        assert_eq!(at.to_string(), "2026-03-14T16:30:00", "{text}");
        assert_eq!(offset.map(|it| it.seconds()), offset_s, "{text}");
    }
    for text in ["2026-03-14", "2026-03-14 24:30", "16:30", "2026-03-14 16:30 CET", ":", "é:"] {
        assert!(cell(text).date_time(0).is_err(), "{text}");
    }
}
