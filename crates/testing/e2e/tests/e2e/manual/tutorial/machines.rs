//! The machines that the configuration file in a tutorial describes.

/// The loopback address in the document, where every machine has a loopback address of its own. In
/// the tests, all members run on one machine. So only the first member listens on the address that
/// replaces this loopback address.
pub(super) const LOOPBACK: &str = "127.0.0.1";

/// The configuration for a document that has none.
pub(super) const ONE_MACHINE: [(&str, &str); 5] = [
    ("ETCD_NAME", "node1"),
    ("ETCD_LISTEN_CLIENT_URLS", "http://10.0.0.11:2379,http://127.0.0.1:2379"),
    ("ETCD_ADVERTISE_CLIENT_URLS", "http://127.0.0.1:2379"),
    ("ETCD_INITIAL_CLUSTER", "node1=http://10.0.0.11:2380"),
    ("ETCD_INITIAL_CLUSTER_TOKEN", "tutorial"),
];

/// The cluster in the document, as described by the configuration of its first machine.
#[derive(Debug)]
pub(super) struct Machines<'a> {
    settings: &'a [(String, String)],
    /// The names and addresses of all machines in the document.
    pub(super) all: Vec<(&'a str, &'a str)>,
    pub(super) first: (&'a str, &'a str),
}

impl<'a> Machines<'a> {
    pub(super) fn new(settings: &'a [(String, String)]) -> Self {
        let all: Vec<(&str, &str)> = setting(settings, "ETCD_INITIAL_CLUSTER")
            .split(',')
            .map(|member| member.split_once("=http://").expect("name=http://host:port"))
            .map(|(name, url)| (name, url.trim_end_matches(":2380")))
            .collect();
        let name = setting(settings, "ETCD_NAME");
        let first = *all.iter().find(|(other, _)| *other == name).expect("it is in the list");
        Self { settings, all, first }
    }

    /// Returns the ID that etcd gives to the member with this peer address.
    pub(super) fn id(&self, host: &str) -> String {
        let token = setting(self.settings, "ETCD_INITIAL_CLUSTER_TOKEN");
        let id = membership::ids::member_id(&[format!("http://{host}:2380")], token, None);
        format!("{:x}", id.0)
    }

    /// Returns the configuration of another machine. It is the configuration of the first machine
    /// with `name` and `host` as its name and address.
    pub(super) fn settings_of(&self, name: &str, host: &str) -> Vec<(&'a str, String)> {
        let of_first = self.settings.iter().map(|(variable, value)| (variable.as_str(), value));
        let translate = |(variable, value): (&'a str, &String)| {
            let value = match variable {
                "ETCD_INITIAL_CLUSTER" => value.clone(),
                "ETCD_LISTEN_CLIENT_URLS" if name != self.first.0 => {
                    let urls = value.split(',').filter(|url| !url.contains(LOOPBACK));
                    urls.collect::<Vec<_>>().join(",").replace(self.first.1, host)
                }
                _ => value.replace(self.first.0, name).replace(self.first.1, host),
            };
            (variable, value)
        };
        of_first.map(translate).collect()
    }
}

fn setting<'a>(settings: &'a [(String, String)], name: &str) -> &'a str {
    let found = settings.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| value.as_str()).unwrap_or_else(|| panic!("{name} is not set"))
}
