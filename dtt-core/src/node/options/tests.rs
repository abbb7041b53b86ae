//! Loops over the table: what holds for one option holds for each.

use std::time::Duration;

use super::*;

/// Another value than the default, within the limits.
fn other(row: &Row) -> String {
    match (row.kind, row.limits) {
        (Kind::Flag, _) => (row.default != "true").to_string(),
        (Kind::Count | Kind::Port, _) => "17".to_owned(),
        (Kind::Size, Limits::Size(778.., _)) => "7777".to_owned(),
        (Kind::Size, _) => "777".to_owned(),
        (Kind::Time, _) => "7777ms".to_owned(),
        (Kind::Address, _) => "192.0.2.1".to_owned(),
        (Kind::Hosts, _) => "192.0.2.1:1,router.example:2".to_owned(),
        (Kind::Choice, Limits::Words(words)) => words.iter().find(|word| **word != row.default).unwrap().to_string(),
        (Kind::Relays, _) => "https://relay.example,http://other.example:3340".to_owned(),
        (Kind::Ids, _) => iroh::SecretKey::from_bytes(&[1; 32]).public().to_string(),
        (Kind::Filters, _) => "settings/7,all/#".to_owned(),
        (Kind::Sockets, _) => "127.0.0.1:7,[::1]:8".to_owned(),
        (Kind::Proxy, _) => "http://proxy.example:3128".to_owned(),
        (Kind::Path, _) => "/tmp/dtt".to_owned(),
        (Kind::Name, _) => "Printer-2.b_c".to_owned(),
        (kind, limits) => panic!("{}: a test is missing for {kind:?} with {limits:?}", row.key),
    }
}

/// A text that is none of this type, and one that is outside the limits if it has any.
fn wrong(row: &Row) -> Vec<&'static str> {
    match row.kind {
        Kind::Flag => vec!["maybe", "", "1"],
        Kind::Count => match row.limits {
            Limits::Count(0, _) => vec!["many", "-1", "4294967296", "1.5", ""],
            _ => vec!["0", "many", "99999999999999999999999"],
        },
        Kind::Size => match row.limits {
            Limits::Size(1, _) => vec!["0", "4GiB", "1k", "", "many"],
            Limits::Size(0, _) => vec!["1GiB", "257MiB", "1k", "", "many"],
            Limits::Size(1024, _) => vec!["1023", "1025MiB", "1k", "", "many"],
            _ => vec!["511", "1025KiB", "1k", "", "many"],
        },
        Kind::Time => match row.limits {
            Limits::Time(_, most) if most > Duration::from_secs(366 * 24 * 3600) => vec!["0", "36501d", "10", "soon"],
            Limits::Time(least, _) if !least.is_zero() => vec!["0", "999us", "366d", "10", "soon", ""],
            _ => vec!["366d", "-1s", "10", "soon"],
        },
        Kind::Port => vec!["-1", "65536", "http", ""],
        Kind::Address => vec!["::1", "router", "192.0.2.256"],
        Kind::Hosts => vec!["router", "", "a:1,,b:2", "[::1]:0"],
        Kind::Choice => vec!["some", "", "AUTO"],
        Kind::Relays => vec!["relay.example", "none", "", "ftp://relay.example"],
        Kind::Ids => vec!["keeper", "0123", ""],
        Kind::Filters => vec!["", "a,,b", "a+", "#/a", "a ", "a,none", "disabled"],
        Kind::Sockets => vec!["127.0.0.1", "127.0.0.1:1,127.0.0.1:2", "here", ""],
        Kind::Path => vec![""],
        Kind::Name => vec!["", "two words", "a/b", "dr\u{fc}cker", "Default", "x".repeat(65).leak()],
        Kind::Proxy => vec!["", "proxy.example:3128", "socks5://proxy.example", "http://ann:sesame@proxy.example"],
    }
}

#[test]
fn every_key_can_be_set_and_arrives_and_changes_nothing_else() {
    let base = Options::new();
    for row in rows() {
        let mut options = base.clone();
        let text = other(row);
        options.set(row.key, &text).unwrap();
        assert_eq!(options.get(row.key).unwrap(), text);
        let config = options.to_node_config();
        config.validate().unwrap();
        assert_eq!(config.get(row.key).as_deref(), Some(text.as_str()), "{}", row.key);
        let is_switched_off = row.name() == "enabled";
        for others in rows().iter().filter(|other| other.key != row.key) {
            let expected = (!is_switched_off || others.section != row.section).then(|| others.default.to_owned());
            assert_eq!(config.get(others.key), expected, "{} by {}", others.key, row.key);
        }
        // A topic takes a topic's, and no node's.
        let topic = options.to_config();
        assert_eq!(topic != TopicConfig::default(), row.scope == Scope::Topic, "{}", row.key);
        let refused = options.check_topic().map_err(|error| error.to_string());
        match row.scope {
            Scope::Topic => assert_eq!(refused, Ok(())),
            Scope::Node => assert!(refused.unwrap_err().starts_with(&format!("{}: ", row.key)), "{}", row.key),
        }
        options.set(row.key, "default").unwrap();
        assert_eq!(options.get(row.key).unwrap(), row.default);
        assert_eq!(options.to_config(), TopicConfig::default());
    }
}

#[test]
fn every_default_is_valid_and_shown_as_the_table_has_it() {
    let config = crate::node::config::NodeConfig::default();
    config.validate().unwrap();
    for row in rows() {
        assert_eq!(config.get(row.key).as_deref(), Some(row.default), "{}", row.key);
        assert!(row.doc.ends_with('.') && row.doc.is_ascii(), "{}: {}", row.key, row.doc);
        assert!(row.key.starts_with(row.section.prefix));
        assert!(row.since.split('.').count() == 3);
    }
    let keys: std::collections::BTreeSet<_> = rows().iter().map(|row| row.key).collect();
    assert_eq!(keys.len(), rows().len());
    assert_eq!(Options::of_node(&config).unwrap(), Options::new());
}

#[test]
fn a_wrong_value_is_named_with_its_key_and_the_limits() {
    for row in rows() {
        for text in wrong(row) {
            let mut options = Options::new();
            let error = options.set(row.key, text).expect_err(row.key).to_string();
            assert!(error.starts_with(&format!("{}: ", row.key)), "{error}");
            assert!(error.contains(&row.limits.to_string()), "{error}: {}", row.limits);
            assert_eq!(options, Options::new());
        }
    }
    let told = |key: &str, text: &str| Options::new().set(key, text).unwrap_err().to_string();
    assert_eq!(told("event_capacity", "0"), "event_capacity: 0 is given, 1 to 4294967295 are possible");
    assert_eq!(told("dht.get_timeout", "0ms"), "dht.get_timeout: 0s is given, 1ms to 365d are possible");
    assert_eq!(
        told("dht.get_timeout", "10"),
        "dht.get_timeout: \"10\" is given, a time with its unit (w, d, h, min, s, ms, us or ns), as 10s or 1h30min, of 1ms to 365d is needed"
    );
    assert_eq!(
        told("address_hints", "some"),
        "address_hints: \"some\" is given, auto, all, relay_only, off are possible"
    );
    assert_eq!(told("max_message_size", "2MiB"), "max_message_size: 2MiB is given, 512 to 1MiB are possible");
    assert_eq!(told("dht.bootstrap", "router").find("it has no port").map(|_| ()), Some(()));
}

#[test]
fn a_builder_cannot_give_filters_that_text_would_change() {
    for filter in ["a,b", " a", "none", "Default"] {
        let values = crate::config::ValuesConfig::builder().keys(vec![filter.to_owned()]).build();
        let error = TopicConfig::builder().values(values).build().validate().unwrap_err().to_string();
        assert!(error.starts_with(&format!("values.keys: {filter:?} is given, ")), "{error}");
    }
}

#[test]
fn a_program_may_name_eight_keepers() {
    let ids: Vec<_> = (1..=9).map(|seed| iroh::SecretKey::from_bytes(&[seed; 32]).public().to_string()).collect();
    let set = |ids: &[String]| Options::new().set("delivery.keepers", &ids.join(",")).map(drop);
    assert!(set(&ids[..8]).is_ok());
    assert_eq!(set(&ids).unwrap_err().to_string(), "delivery.keepers: 9 ids are given, 8 are possible");
}

#[test]
fn common_spellings_are_read_and_ambiguous_ones_get_both_readings() {
    let mut options = Options::new();
    for (key, typed, read) in [
        ("log.size", "1GB", "1000000000"),
        ("log.size", "2.5 mb", "2500000"),
        ("max_message_size", "1kB", "1000"),
        ("log.keep", "30m", "30min"),
        ("log.keep", "30 days", "30d"),
        ("log.keep", "1 Hour", "1h"),
        ("lan", "Yes", "true"),
        ("lan", "no", "false"),
    ] {
        options.set_all(&format!("{key} = {typed}")).unwrap();
        assert_eq!(options.get(key).unwrap(), read);
    }
    for (text, readings) in [
        ("log.size=500M", "500MB (powers of 1000) or 500MiB"),
        ("log.size=1.1 g", "1.1GB (powers of 1000) or 1.1GiB"),
        ("log.keep=6M", "minutes or months; write 6min"),
    ] {
        let error = options.set_all(text).unwrap_err().to_string();
        assert!(error.contains(readings), "{error}");
    }
}

#[test]
fn an_unknown_key_is_told_the_nearest() {
    for (wrong, nearest) in [
        ("dht.retry", "dht.retries"),
        ("relay", "relays"),
        ("publish_only", "delivery.publish_only"),
        ("publishonly", "delivery.publish_only"),
        ("port", "bind_addresses or dht.port"),
        ("log_size", "log.size or delivery.log_size"),
        ("LOG-KEEP", "log.keep"),
        ("size", "log.size or values.size"),
        ("Event_Capacity", "event_capacity"),
        ("bubble.enabled", "bubble_merge.enabled"),
    ] {
        let error = Options::new().set(wrong, "1").unwrap_err().to_string();
        assert_eq!(error, format!("options: {wrong:?} is not an option; did you mean {nearest}?"));
        assert_eq!(Options::new().get(wrong).unwrap_err().to_string(), error);
    }
    assert_eq!(row("nick").unwrap_err().to_string(), "options: \"nick\" is not an option");
    let long = Options::new().set(&"x".repeat(5000), "1").unwrap_err().to_string();
    assert!(long.len() < 300, "{long}");
}

#[test]
fn many_at_once_with_lists_and_all_or_none() {
    let mut options = Options::new();
    let text = "dht.bootstrap=a:1, b:2,event_capacity = 64,relays=https://one.example/?a=b,https://two.example,port_mapping=false,";
    let error = options.set_all(text).unwrap_err().to_string();
    assert!(error.starts_with("port_mapping: \"false,\" is given"), "{error}");
    assert_eq!(options, Options::new());
    options.set_all(text.trim_end_matches(',')).unwrap();
    assert_eq!(options.get("dht.bootstrap").unwrap(), "a:1,b:2");
    assert_eq!(options.get("relays").unwrap(), "https://one.example/?a=b,https://two.example");
    assert_eq!((options.get("event_capacity").unwrap(), options.get("port_mapping").unwrap()), ("64", "false"));
    options.set_all("").unwrap();
    let mut same = Options::new();
    let file = "\u{FEFF}dht.bootstrap=a:1,\r\nb:2\r\n\r\nevent_capacity=64,\r\nport_mapping=false\r\n";
    same.set_all(&format!("{file}relays=https://one.example/?a=b,https://two.example\n")).unwrap();
    assert_eq!(same, options, "as a text editor saves them, an option a line");
    assert!(options.set_all("here").unwrap_err().to_string().starts_with("options: \"here\" is given, key=value"));
    assert!(options.set_all("relayz=disabled").unwrap_err().to_string().contains("did you mean relays?"));
    // All of the table at once, as an environment variable would have it.
    let all: Vec<_> = rows().iter().map(|row| format!("{}={}", row.key, other(row))).collect();
    let mut options = Options::new();
    options.set_all(&all.join(",")).unwrap();
    for row in rows() {
        assert_eq!(options.get(row.key).unwrap(), other(row));
    }
    assert!(Options::new().set_list("dht.bootstrap", &["a:1,b:2".to_owned()]).is_err());
    assert!(Options::new().set_list("dht.bootstrap", &["".to_owned()]).is_err());
    for (key, word) in [("dht.bootstrap", "default"), ("dht.bootstrap", "none"), ("relays", "disabled")] {
        let error = Options::new().set_list(key, &[word.to_owned()]).unwrap_err().to_string();
        assert!(error.ends_with("is a word for the whole option, not an entry of a list"), "{error}");
    }
}

#[test]
fn what_a_topic_does_not_set_is_as_the_node_has_it() {
    let (mut node, mut topic) = (Options::new(), Options::new());
    node.set_all("dht.retries=9,event_capacity=7,publisher.enabled=false").unwrap();
    topic.set_all("event_capacity=5,bubble_merge.enabled=false,publisher.max_jitter=3s").unwrap();
    let config = topic.over(node.to_node_config().topics().clone());
    assert_eq!((config.dht_config().retries(), config.event_capacity()), (9, 5));
    assert!(config.publisher_config().enabled().is_none() && config.merge_config().bubble_merge().enabled().is_none());
    topic.set("publisher.enabled", "true").unwrap();
    let config = topic.over(node.to_node_config().topics().clone());
    assert_eq!(config.publisher_config().enabled().unwrap().max_jitter().as_secs(), 3);
    // The default, when it is set, is set.
    topic.set("event_capacity", "default").unwrap();
    assert_eq!(topic.over(node.to_config()).event_capacity(), 1024);
    assert_eq!((topic.get_set("event_capacity"), topic.get_set("dht.retries")).0.unwrap(), Some("1024"));
    assert_eq!(topic.get_set("dht.retries").unwrap(), None);
    node.extend(&topic);
    assert_eq!((node.get("event_capacity").unwrap(), node.get("dht.retries").unwrap()), ("1024", "9"));
}

#[test]
fn switched_off_groups_are_off_in_any_order() {
    for text in ["publisher.enabled=false,publisher.max_jitter=3s", "publisher.max_jitter=3s,publisher.enabled=false"] {
        let mut options = Options::new();
        options.set_all(text).unwrap();
        assert!(options.to_config().publisher_config().enabled().is_none());
        assert_eq!(options.get("publisher.max_jitter").unwrap(), "3s");
    }
}

#[test]
fn a_wrong_bootstrap_list_of_a_testnet_is_refused() {
    let wrong = ["127.0.0.1:1".to_owned(), "router".to_owned()];
    let error = crate::node::testnet::Testnet::options_for(&wrong).unwrap_err().to_string();
    assert!(error.starts_with("dht.bootstrap: \"router\" is not host:port"), "{error}");
    let config = crate::node::testnet::Testnet::node_config_for(&wrong).build();
    assert_eq!(Options::of_node(&config).unwrap_err().to_string(), error, "and never left out");
    let right = crate::node::testnet::Testnet::options_for(&wrong[..1]).unwrap();
    assert_eq!(right.get("dht.bootstrap").unwrap(), "127.0.0.1:1");
    right.to_node_config().validate().unwrap();
}

fn parsed(text: &str) -> Result<Options> {
    let mut options = Options::new();
    options.set_all(text).map(|()| options)
}

#[test]
fn options_are_read_as_people_type_them() {
    let home = std::env::home_dir().unwrap().join("Log").display().to_string();
    for (line, key, value) in [
        ("Relays = Disabled", "relays", "disabled"),
        ("relays = none, # no relay", "relays", "disabled"),
        (
            "relays = 'https://a.example/Token', \"https://b.example\"",
            "relays",
            "https://a.example/Token,https://b.example",
        ),
        ("\u{FEFF}address-lookups\t=\u{A0}DISABLED", "address_lookups", "disabled"),
        ("address_hints = none", "address_hints", "off"),
        (r#"values.keys = [ "a/b", 'c]/#', ] # comment"#, "values.keys", "a/b,c]/#"),
        ("values.keys = [a]/b", "values.keys", "[a]/b"),
        (r#"bind_addresses = ["[::1]:7"]"#, "bind_addresses", "[::1]:7"),
        ("proxy = None", "proxy", "disabled"),
        ("forwarded_port = none", "forwarded_port", "default"),
        (",LAN = \u{201C}True\u{201D}", "lan", "true"),
        ("log.size = 1GiB", "log.size", "1024MiB"),
        ("log.keep = 2 D", "log.keep", "2d"),
        ("log.path = ~/Log", "log.path", &home),
        ("log.path = ~Log", "log.path", "~Log"),
        ("log.path = None", "log.path", "default"),
        ("log.path = 'None'", "log.path", "None"),
        (r"log.path = C:\My Logs\a,b#1 # comment", "log.path", r"C:\My Logs\a,b#1"),
        ("log.path = 'ann's, lan=true #1' # it's hers", "log.path", "ann's, lan=true #1"),
    ] {
        let mut expected = parsed("state_dir=before").unwrap();
        expected.set(key, value).unwrap();
        for end in ["\n", "\r\n", "\r"] {
            let file = ["state_dir = before", "; a comment, bbr=true", "", line, "# another"].join(end);
            assert_eq!(parsed(&file).unwrap(), expected, "{file:?}");
        }
    }
    assert_eq!(parsed("log.path=/a #1,b").unwrap().get("log.path").unwrap(), "/a #1,b", "as a program formats it");
}

#[test]
fn after_any_option_a_wrong_line_is_an_error_with_its_number() {
    for row in rows() {
        for line in [
            "relays: disabled",
            "relays disabled",
            "event_capacity:64",
            "[section]",
            "Relayz = disabled",
            "proxy: http://ann:sesame@proxy.example",
            "log.size = 1G",
            "values.keys = ['a',",
            "values.keys = ['a', b]",
            "values.keys = ['a'] b",
            "relays = https://a.example/ https://b.example/",
            "relays = https://a.example/?token=open sesame",
            "log.path =",
            "log.path == a",
            "log.path = \"a",
            "log.path = \"a\" b",
            "log.path = a ; comment",
            "log.path = a relays=disabled",
            "log.path = a;Relays=disabled",
            "log.path = a,relays:disabled",
            "log.path = a, relays disabled",
            "relays = https://relay.example/ lan=false",
        ] {
            let file = format!("{}={}\r\n\r\n{line}\r\nlan=true", row.key, other(row));
            let error = parsed(&file).expect_err(&file).to_string();
            assert!(error.ends_with(" (line 3)") && !error.contains("sesame"), "{file:?}: {error}");
        }
    }
}
