//! The `SERVICE_*` variables and labels of a container.

use std::ops::RangeInclusive;

use crate::container::Config;
use crate::naming::Port;

/// What a variable sets. registrator has further attributes, which no layout in etcd stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    Name,
    Id,
    Tags,
    Ignore,
}

/// `SERVICE_[PORT_|FROM-TO_][TCP_|UDP_]FIELD=VALUE`.
#[derive(Debug)]
pub(crate) struct Variable<'a> {
    /// `None` for all ports.
    pub(crate) ports: Option<RangeInclusive<u16>>,
    protocol: Option<&'static str>,
    field: Field,
    pub(crate) value: &'a str,
}

/// The variables of a container, and then its labels.
#[derive(Debug)]
pub(crate) struct Variables<'a>(Vec<Variable<'a>>);

impl<'a> Variables<'a> {
    pub(crate) fn of(config: &'a Config) -> Self {
        let variables = config.env.iter().filter_map(|variable| variable.split_once('='));
        let labels = config.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        Self(variables.chain(labels).filter_map(Variable::parse).collect())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The variable that sets a field for a port: the most specific one, and of those the last.
    /// `None` if its value is empty, so that a port can be excepted from `SERVICE_IGNORE`.
    pub(crate) fn find(&self, port: &Port, field: Field) -> Option<&Variable<'a>> {
        let fitting = self.0.iter().filter(|it| it.field == field && it.applies_to(port));
        let found = fitting
            .max_by_key(|it| (it.ports.is_some(), it.only_port().is_some(), it.protocol.is_some()));
        found.filter(|it| !it.value.is_empty())
    }

    /// The ports that have a `SERVICE_PORT_NAME`.
    pub(crate) fn named_ports(&self) -> impl Iterator<Item = Port> {
        self.0.iter().filter(|it| it.field == Field::Name).filter_map(|it| {
            Some(Port { number: it.only_port()?, protocol: it.protocol.unwrap_or("tcp") })
        })
    }
}

impl<'a> Variable<'a> {
    fn parse((name, value): (&str, &'a str)) -> Option<Self> {
        let name = name.strip_prefix("SERVICE_")?.to_ascii_lowercase();
        let (ports, protocol, field) = match *name.splitn(4, '_').collect::<Vec<_>>() {
            [field] => (None, None, field),
            [ports, field] => (Some(range(ports)?), None, field),
            [ports, "tcp", field] => (Some(range(ports)?), Some("tcp"), field),
            [ports, "udp", field] => (Some(range(ports)?), Some("udp"), field),
            _ => return None,
        };
        let field = match field {
            "name" => Field::Name,
            "id" => Field::Id,
            "tags" => Field::Tags,
            "ignore" => Field::Ignore,
            _ => return None,
        };
        Some(Self { ports, protocol, field, value })
    }

    fn applies_to(&self, port: &Port) -> bool {
        self.ports.as_ref().is_none_or(|ports| ports.contains(&port.number))
            && self.protocol.is_none_or(|protocol| protocol == port.protocol)
    }

    fn only_port(&self) -> Option<u16> {
        self.ports.as_ref().filter(|ports| ports.len() == 1).map(|ports| *ports.start())
    }
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (from, to) = text.split_once('-').unwrap_or((text, text));
    Some(from.parse().ok()?..=to.parse().ok()?)
}
