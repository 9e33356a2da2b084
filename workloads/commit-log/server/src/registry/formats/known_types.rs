//! The Protobuf files that Confluent's serializers import without a reference, besides `google/protobuf/*`.
//!
//! Their types never change, so compatibility depends only on their names, and messages are declared without fields.

/// The files of `google/type` that hold a single message. Each is named like its message, in lower case.
const GOOGLE_MESSAGES: [&str; 12] = [
    "Color",
    "Date",
    "Decimal",
    "Expr",
    "Fraction",
    "Interval",
    "LatLng",
    "Localized_Text",
    "Money",
    "Postal_Address",
    "Quaternion",
    "TimeOfDay",
];

/// Schemas set these options, so their fields are needed.
const META: &str = "import 'google/protobuf/descriptor.proto';
    message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
    message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
    extend google.protobuf.FileOptions { Meta file_meta = 1088; }
    extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
    extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
    extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
    extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }";

/// The declarations of a known file.
pub fn source(file: &str) -> Option<String> {
    let (folder, name) = file.strip_suffix(".proto")?.rsplit_once('/')?;
    let declarations = match (folder, name) {
        ("confluent", "meta") => META.into(),
        ("confluent/type", "decimal") => "message Decimal {}".into(),
        ("confluent/type", "variant") => "message Variant {}".into(),
        ("confluent/types", "decimal") => "import public 'confluent/type/decimal.proto';".into(),
        ("google/type", "datetime") => "message DateTime {} message TimeZone {}".into(),
        ("google/type", "phone_number") => "message PhoneNumber { message ShortCode {} }".into(),
        ("google/type", "calendar_period") => enumeration(
            "CalendarPeriod",
            "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR",
        ),
        ("google/type", "dayofweek") => enumeration(
            "DayOfWeek",
            "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY",
        ),
        ("google/type", "month") => enumeration(
            "Month",
            "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER",
        ),
        ("google/type", _) => {
            let message = GOOGLE_MESSAGES
                .iter()
                .find(|message| message.to_lowercase() == name)?;
            format!("message {} {{}}", message.replace('_', ""))
        }
        _ => return None,
    };
    let package = folder.replace('/', ".");
    Some(format!(
        "syntax = 'proto3'; package {package}; {declarations}"
    ))
}

fn enumeration(name: &str, values: &str) -> String {
    let values = values.split(' ').enumerate();
    let values: Vec<_> = values
        .map(|(number, value)| format!("{value} = {number};"))
        .collect();
    format!("enum {name} {{ {} }}", values.concat())
}
