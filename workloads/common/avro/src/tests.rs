//! Known verdicts on Avro schemas. `make soak PART=clients` compares generated ones with Java's.

use super::*;

/// A record, with single quotes for double ones. Each field is a name, a type and more attributes.
fn record(name: &str, fields: &[(&str, &str)]) -> String {
    let fields = fields
        .iter()
        .map(|(name, rest)| format!("{{'name':'{name}','type':{rest}}}"));
    format!(
        "{{'type':'record','name':'{name}','fields':[{}]}}",
        Vec::from_iter(fields).join(",")
    )
}

fn with_imports(text: &str, imports: &[String]) -> AvroSchema {
    let imports = imports
        .iter()
        .map(|text| (text.clone(), text.replace('\'', "\"")));
    AvroSchema::parse(&text.replace('\'', "\""), &Imports::from_iter(imports)).expect(text)
}

fn parse(fields: &[(&str, &str)]) -> AvroSchema {
    with_imports(&record("n.R", fields), &[])
}

#[test]
fn every_use_of_a_named_type_is_compared() {
    let first = record("A", &[("x", "'int'")]);
    let old = parse(&[("a", &first), ("b", "'A'")]);
    for (fields, error) in [
        (
            &[("x", "'string'")][..],
            Some("field n.A.x: string cannot read int"),
        ),
        (
            &[("x", "'int'"), ("y", "'int'")],
            Some("field n.A.y: the writer lacks y and it has no default"),
        ),
        (&[("x", "'long'")], None),
    ] {
        let optional = format!("['null',{}],'default':null", record("A", fields));
        let verdict = parse(&[("c", &optional), ("b", "'A'")]).can_read(&old);
        assert_eq!(verdict.err().map(|why| why.to_string()).as_deref(), error);
    }
    parse(&[("b", &first), ("a", "'A'")])
        .can_read(&old)
        .unwrap();
}

#[test]
fn a_failed_union_branch_leaves_no_assumption_behind() {
    // B is compatible only if A is, and A is not.
    let a = |kind| {
        record(
            "A",
            &[("b", &record("B", &[("a", "['null','A']")])), ("x", kind)],
        )
    };
    let old = parse(&[("a", &a("'int'")), ("b", "'B'")]);
    let union = format!("[{},{}]", a("'string'"), record("other.A", &[]));
    parse(&[("a", &union)]).can_read(&old).unwrap();
    assert!(
        parse(&[("a", &union), ("b", "'B'")])
            .can_read(&old)
            .is_err()
    );
}

#[test]
fn aliases_rename_types_and_logical_types_do_not_count() {
    for (old, new, is_compatible) in [
        (
            "{'type':'fixed','name':'F','size':1}",
            "{'type':'fixed','name':'G','size':1}",
            false,
        ),
        (
            "{'type':'fixed','name':'F','size':1}",
            "{'type':'fixed','name':'G','size':1,'aliases':['F']}",
            true,
        ),
        (
            "{'type':'bytes','logicalType':'decimal','precision':10,'scale':2}",
            "{'type':'bytes','logicalType':'decimal','precision':12,'scale':2}",
            true,
        ),
    ] {
        assert_eq!(
            parse(&[("a", new)]).can_read(&parse(&[("a", old)])).is_ok(),
            is_compatible,
            "{new}"
        );
    }
}

#[test]
fn references_may_share_a_type() {
    let shared = record("S", &[]);
    for used in ["'S'", &shared] {
        let imports = [
            record("A", &[("s", used)]),
            record("B", &[("s", used)]),
            shared.clone(),
        ];
        let [old, new] = ["['A']", "['B','A']"].map(|text| with_imports(text, &imports));
        new.validate().unwrap();
        new.can_read(&old).unwrap();
        assert!(old.can_read(&new).is_err());
    }
}

#[test]
fn a_type_of_a_reference_is_not_copied_for_each_of_its_names() {
    let aliased = "{'type':'fixed','name':'F','size':1,'aliases':['X','Y']}";
    let import = record("A", &[("f", aliased), ("x", "'X'"), ("y", "['Y']")]);
    let schema = with_imports("['A','X']", &[import]);
    assert_eq!(schema.types.iter().filter(|it| it.name == "F").count(), 1);
    assert!(!schema.canonical().is_empty() && schema.can_read(&schema).is_ok());
}

#[test]
fn new_schemas_are_validated_as_in_java() {
    for (field, is_valid) in [
        ("{'type':'string','logicalType':'uuid'},'default':''", true),
        (
            "{'type':'bytes','logicalType':'decimal','precision':4},'default':''",
            true,
        ),
        (
            "{'type':'error','name':'Übel','doc':null,'fields':[]},'doc':null",
            true,
        ),
        ("'double','default':'NaN'", true),
        ("['null','int'],'default':1", true),
        ("'int','default':3000000000", false),
        ("'string','default':null", false),
        ("'int','order':'up'", false),
        ("['int',{'type':'int','logicalType':'date'}]", false),
        ("[['int']]", false),
        ("'R','default':{}", false),
        ("{'type':'fixed','name':'a-b','size':1}", false),
        ("{'type':'fixed','name':'R','size':1}", false),
        ("{'type':'enum','name':'E','symbols':['A','A']}", false),
    ] {
        assert_eq!(
            parse(&[("größe", field)]).validate().is_ok(),
            is_valid,
            "{field}"
        );
    }
}

#[test]
fn the_canonical_form_ignores_only_spelling() {
    let classes: [&[&str]; 15] = [
        &[
            "'string'",
            "{'type':'string'}",
            "'string','order':'ascending','aliases':[]",
        ],
        &["'string','doc':'a'"],
        &["'string','default':'1'"],
        &["'string','order':'ignore'"],
        &["'string','aliases':['b']"],
        &["{'type':'string','logicalType':'uuid'}"],
        &["'float','default':1", "'float','default':1.0"],
        &["['null','R']", "['null','n.R']"],
        &["['null','R'],'default':null"],
        &["['R','null']"],
        &[
            "{'type':'fixed','name':'F','size':1}",
            "{'type':'fixed','name':'n.F','size':1}",
            "{'type':'fixed','name':'F','namespace':'n','size':1}",
        ],
        &["{'type':'fixed','name':'F','namespace':'','size':1}"],
        // Java refuses the second spelling of these, but release 3 stored it.
        &["'int'", "{'type':{'type':'int'}}"],
        &["['int']", "{'type':['int']}"],
        &[
            "{'type':'record','name':'A','aliases':['B'],'fields':[{'name':'a','type':['A']}]}",
            "{'type':'record','name':'A','aliases':['B'],'fields':[{'name':'a','type':['B']}]}",
        ],
    ];
    let mut seen = BTreeSet::new();
    for class in classes {
        let forms =
            BTreeSet::from_iter(class.iter().map(|field| parse(&[("a", field)]).canonical()));
        assert!(forms.len() == 1 && seen.insert(forms), "{class:?}");
    }
}
