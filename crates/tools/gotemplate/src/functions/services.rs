//! `service`, `services` and `byTag`, which confd's and consul-template's templates both have.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{Context, Function, function, variadic};
use crate::value::Type::{self, Any, Text};
use crate::value::{Entries, Outcome, Shape, Value, shown};
use crate::{Instance, Wanted};

pub(super) const FUNCTIONS: &[Function] = &[
    variadic("service", &[Text], Text, |c, a| service(c, a.0)),
    function("services", &[], |c, _| services(c)),
    function("byTag", &[Any], |_, a| by_tag(&a.0[0])),
];

/// The fields after `Priority` are those that templates for Consul use most.
const INSTANCE: Shape = Shape {
    name: "Instance",
    fields: &[
        "Name",
        "ID",
        "Address",
        "Port",
        "Tags",
        "Weight",
        "Priority",
        "Node",
        "NodeAddress",
        "Status",
        "ServiceMeta",
    ],
};
const SERVICE: Shape = Shape { name: "Service", fields: &["Name", "Tags"] };

/// What a weight and a priority of 0 in a record stand for. To HAProxy, a weight of 0 means "off".
const WEIGHT_DEFAULT: i64 = 100;
const PRIORITY_DEFAULT: i64 = 10;
const QUERY_MAX_BYTES: usize = 512;

/// The arguments are `[tag.]name[|states]` and further states of health.
fn service(context: &mut Context, args: &[Value]) -> Outcome {
    if args.iter().map(|it| 1 + it.bytes().len()).sum::<usize>() > QUERY_MAX_BYTES {
        return Err(format!("the name is longer than {QUERY_MAX_BYTES} bytes"));
    }
    let query = args.iter().map(|it| shown(it.bytes())).collect::<Vec<_>>().join("|");
    let (query, states) = query.split_once('|').unwrap_or((&query, "passing"));
    if query.contains(['@', '?', '~']) {
        return Err(format!("{query}: there are no datacenters; remove all from the @, ? or ~ on"));
    }
    // An instance is registered only while it is healthy.
    let wants_healthy = states.split([',', '|']).any(|it| matches!(it.trim(), "passing" | "any"));
    let mut found =
        if wants_healthy && !query.is_empty() { find(context, query)? } else { Vec::new() };
    found.sort_by_key(|(_, it)| (&it.id, &it.record.host, it.record.port));
    let instances: Result<Vec<_>, _> = found.iter().map(|(name, it)| instance(name, it)).collect();
    Value::list(Type::Struct(&INSTANCE), instances?)
}

/// Both tags and names may have dots, so the longest name that has instances is the one.
fn find<'d>(
    context: &mut Context<'d>,
    query: &str,
) -> Result<Vec<(&'d str, &'d Instance)>, String> {
    let last = query.rsplit('.').next().unwrap_or(query);
    skydns::check_name(last)
        .map_err(|reason| format!("no service can be named {query:?}: {reason}"))?;
    let tagged = query.match_indices('.').map(|(at, _)| (Some(&query[..at]), &query[at + 1..]));
    for (tag, name) in [(None, query)].into_iter().chain(tagged) {
        if skydns::check_name(name).is_err() {
            continue;
        }
        let name = name.to_ascii_lowercase();
        let found = context.data.services.get_key_value(&name).filter(|it| !it.1.is_empty());
        context.want(Wanted::Service(name))?;
        if let Some((name, instances)) = found {
            let has_tag =
                |it: &&Instance| tag.is_none_or(|tag| it.record.tags.iter().any(|it| it == tag));
            return Ok(instances.iter().filter(has_tag).map(|it| (name.as_str(), it)).collect());
        }
    }
    Ok(Vec::new())
}

fn instance(service: &str, Instance { id, record }: &Instance) -> Outcome {
    let or = |number, default| Value::Int(if number == 0 { default } else { number });
    let id = Value::copy(id);
    let address = Value::copy(&record.host);
    let fields = vec![
        Value::copy(service),
        id.clone(),
        address.clone(),
        Value::Int(record.port),
        tags(&mut record.tags.iter())?,
        or(record.weight, WEIGHT_DEFAULT),
        or(record.priority, PRIORITY_DEFAULT),
        id,
        address,
        Value::Text(Bytes::from_static(b"passing")),
        Value::map(Text, Entries::new())?,
    ];
    Ok(Value::of_shape(&INSTANCE, fields))
}

fn tags(tags: &mut dyn Iterator<Item = &String>) -> Outcome {
    Value::list(Text, BTreeSet::from_iter(tags).into_iter().map(|tag| Value::copy(tag)))
}

fn services(context: &mut Context) -> Outcome {
    context.want(Wanted::AllServices)?;
    let mut services = Vec::new();
    for (name, instances) in context.data.services.iter().filter(|it| !it.1.is_empty()) {
        let tags = tags(&mut instances.iter().flat_map(|it| &it.record.tags))?;
        services.push(Value::of_shape(&SERVICE, vec![Value::copy(name), tags]));
    }
    Value::list(Type::Struct(&SERVICE), services)
}

fn by_tag(list: &Value) -> Outcome {
    let has_tags = |it: &Value| it.field("Tags").is_some();
    if !(list.is_nil() || matches!(list, Value::List(_)) && list.items().iter().all(has_tags)) {
        return Err(format!("expected services or instances; got {}", list.type_name()));
    }
    let mut groups: BTreeMap<Bytes, Vec<Value>> = BTreeMap::new();
    for item in list.items() {
        for tag in item.field("Tags").map_or(&[][..], Value::items) {
            groups.entry(tag.bytes().clone()).or_default().push(item.clone());
        }
    }
    let groups = groups.into_iter().map(|(tag, items)| Ok((tag, Value::list(Any, items)?)));
    Value::map(Type::List(&Any), groups.collect::<Result<_, String>>()?)
}
