//! Formats leases. As in etcdctl 3.5, their JSON contains the fields of the header next to their own, and `protobuf`
//! prints only the header.

use std::fmt::Write as _;

use cli::escape;
use etch_client::etcdserverpb::{
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseTimeToLiveResponse,
    ResponseHeader,
};
use gojson::{Object, quote};
use prost::Message as _;

use super::{Show, header_fields, json};

fn with_header(header: Option<&ResponseHeader>, fill: impl FnOnce(&mut Object<'_>)) -> String {
    json::object(|object| {
        if let Some(header) = header {
            json::header_fields(object, header);
        }
        fill(object);
    })
}

fn header_alone(header: Option<&ResponseHeader>) -> Option<Vec<u8>> {
    Some(header.map(ResponseHeader::encode_to_vec).unwrap_or_default())
}

impl Show for LeaseGrantResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        format!("lease {:016x} granted with TTL({}s)\n", self.id, self.ttl).into()
    }

    fn fields(&self) -> Option<String> {
        let header = header_fields(self.header.as_ref());
        Some(format!("{header}\"ID\" : {}\n\"TTL\" : {}\n", self.id, self.ttl))
    }

    fn json(&self, _: bool) -> String {
        with_header(self.header.as_ref(), |object| {
            object.signed("ID", self.id);
            object.signed("TTL", self.ttl);
            object.string("Error", &self.error);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        header_alone(self.header.as_ref())
    }
}

impl Show for LeaseKeepAliveResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        format!("lease {:016x} keepalived with TTL({})\n", self.id, self.ttl).into()
    }

    fn fields(&self) -> Option<String> {
        let header = header_fields(self.header.as_ref());
        Some(format!("{header}\"ID\" : {}\n\"TTL\" : {}\n", self.id, self.ttl))
    }

    fn json(&self, _: bool) -> String {
        with_header(self.header.as_ref(), |object| {
            object.signed("ID", self.id);
            object.signed("TTL", self.ttl);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        header_alone(self.header.as_ref())
    }
}

/// The remaining time of a lease, and its keys if they were requested.
pub(crate) struct Remaining {
    pub(crate) response: LeaseTimeToLiveResponse,
    pub(crate) with_keys: bool,
}

impl Show for Remaining {
    fn simple(&self, _: bool) -> Vec<u8> {
        let LeaseTimeToLiveResponse { id, ttl, granted_ttl, keys, .. } = &self.response;
        if *granted_ttl == 0 && *ttl == -1 {
            return format!("lease {id:016x} already expired\n").into();
        }
        let mut out =
            format!("lease {id:016x} granted with TTL({granted_ttl}s), remaining({ttl}s)")
                .into_bytes();
        if self.with_keys {
            let keys: Vec<&[u8]> = keys.iter().map(AsRef::as_ref).collect();
            out.extend(
                [b", attached keys([", escape(&keys.join(&b' ')).as_bytes(), b"])"].concat(),
            );
        }
        out.push(b'\n');
        out
    }

    fn fields(&self) -> Option<String> {
        let LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys } = &self.response;
        let mut out = header_fields(header.as_ref());
        let id = *id;
        let _ = write!(out, "\"ID\" : {id}\n\"TTL\" : {ttl}\n\"GrantedTTL\" : {granted_ttl}\n");
        out.extend(keys.iter().map(|key| format!("\"Key\" : {}\n", quote(key))));
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        let LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys } = &self.response;
        with_header(header.as_ref(), |object| {
            object.signed("id", *id);
            object.signed("ttl", *ttl);
            object.signed("granted-ttl", *granted_ttl);
            json::byte_strings(object, "keys", keys);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        header_alone(self.response.header.as_ref())
    }
}

impl Show for LeaseLeasesResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        let mut out = format!("found {} leases\n", self.leases.len());
        out.extend(self.leases.iter().map(|lease| format!("{:016x}\n", lease.id)));
        out.into()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        out.extend(self.leases.iter().map(|it| format!("\"ID\" : {}\n", it.id)));
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        with_header(self.header.as_ref(), |object| {
            gojson::push_list(object.key("leases"), &self.leases, |out, lease| {
                json::push_object(out, |object| object.signed("id", lease.id));
            });
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        header_alone(self.header.as_ref())
    }
}
