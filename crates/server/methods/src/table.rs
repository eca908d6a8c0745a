//! The table of all methods. A new method needs a row here, and a handler in `api/src/services`.

/// Passes all rows to the macro `$reader`.
///
/// The table is a macro, so that one row can name a method's checks and handler although this crate
/// does not depend on them. Only `api` reads those columns.
///
/// Lookups search from the top, so the most frequent methods come first.
#[macro_export]
#[rustfmt::skip]
macro_rules! table { ($reader:ident) => { $reader! {
    //  name                 shape        access      learner handler                  subjects                      gateway paths
    "etcdserverpb.KV" {
        Range                Unary        Keys        Served  kv::range                (Range(1))                    ["kv/range"]
        Put                  Unary        Keys        Refused kv::put                  (Key(1), Lease(3))            ["kv/put"]
        Txn                  Unary        Keys        Refused kv::txn                  (Txn)                         ["kv/txn"]
        DeleteRange          Unary        Keys        Refused kv::delete_range         (Range(1))                    ["kv/deleterange"]
        RangeStream          ServerStream Keys        Refused range_stream::open       (Range(1))                    []
        Compact              Unary        Root        Refused kv::compact              (Revision(1))                 ["kv/compaction"]
    }
    "etcdserverpb.Watch" {
        Watch                BidiStream   Keys        Refused watch::open              (In(1, &[Range(1)]))          ["watch"]
    }
    "etcdserverpb.Lease" {
        LeaseGrant           Unary        User        Refused lease::grant             (Lease(2))                    ["lease/grant"]
        LeaseRevoke          Unary        User        Refused lease::revoke            (Lease(1))                    ["lease/revoke", "kv/lease/revoke"]
        LeaseKeepAlive       BidiStream   Keys        Refused lease::keep_alive        (Lease(1))                    ["lease/keepalive"]
        LeaseTimeToLive      Unary        User        Refused lease::time_to_live      (Lease(1))                    ["lease/timetolive", "kv/lease/timetolive"]
        LeaseLeases          Unary        User        Refused lease::list              (Cluster)                     ["lease/leases", "kv/lease/leases"]
    }
    "v3lockpb.Lock" {
        Lock                 Waiting      Keys        Refused lock::lock               (Key(1), Lease(2))            ["lock/lock"]
        Unlock               Unary        Keys        Refused lock::unlock             (Key(1))                      ["lock/unlock"]
    }
    "v3electionpb.Election" {
        Campaign             Waiting      Keys        Refused election::campaign       (Key(1), Lease(2))            ["election/campaign"]
        Proclaim             Unary        Keys        Refused election::proclaim       (In(1, &[Key(2), Lease(4)]))  ["election/proclaim"]
        Leader               Unary        Keys        Refused election::leader         (Key(1))                      ["election/leader"]
        Observe              ServerStream Keys        Refused election::observe        (Key(1))                      ["election/observe"]
        Resign               Unary        Keys        Refused election::resign         (In(1, &[Key(2), Lease(4)]))  ["election/resign"]
    }
    "etcdserverpb.Cluster" {
        MemberAdd            Unary        HighestRoot Refused cluster::add             (PeerUrls(1))                 ["cluster/member/add"]
        MemberRemove         Unary        HighestRoot Refused cluster::remove          (Member(1))                   ["cluster/member/remove"]
        MemberUpdate         Unary        HighestRoot Refused cluster::update          (Member(1), PeerUrls(2))      ["cluster/member/update"]
        MemberList           Unary        MemberList  Refused cluster::list            (Cluster)                     ["cluster/member/list"]
        MemberPromote        Unary        HighestRoot Refused cluster::promote         (Member(1))                   ["cluster/member/promote"]
    }
    "etcdserverpb.Maintenance" {
        Alarm                Unary        User        Refused maintenance::alarm       (ALARM_ACTION, Member(2), ALARM_TYPE) ["maintenance/alarm"]
        Status               Unary        User        Served  maintenance::status      (Local)                       ["maintenance/status"]
        Defragment           Unary        Root        Refused maintenance::defragment  (Local)                       ["maintenance/defragment"]
        Hash                 Unary        Root        Refused maintenance::hash        (Local)                       ["maintenance/hash"]
        HashKV               Unary        Root        Refused maintenance::hash_kv     (Local)                       ["maintenance/hashkv"]
        Snapshot             ServerStream HighestRoot Served  snapshot::open           (Local)                       ["maintenance/snapshot"]
        MoveLeader           Unary        Root        Refused maintenance::move_leader (Member(1))                   ["maintenance/transfer-leadership"]
        Downgrade            Unary        Root        Refused version::downgrade       (DOWNGRADE_ACTION)            ["maintenance/downgrade"]
    }
    "etcdserverpb.Auth" {
        Authenticate         Unary        Anyone      Refused login::authenticate      (User(1))                     ["auth/authenticate"]
        AuthStatus           Unary        Anyone      Refused users::status            (Cluster)                     ["auth/status"]
        AuthEnable           Unary        Root        Refused users::enable            (Cluster)                     ["auth/enable"]
        AuthDisable          Unary        Root        Refused users::disable           (Cluster)                     ["auth/disable"]
        UserAdd              Unary        Root        Refused users::add_user          (User(1))                     ["auth/user/add"]
        UserGet              Unary        User        Refused users::user              (User(1))                     ["auth/user/get"]
        UserList             Unary        Root        Refused users::users             (Cluster)                     ["auth/user/list"]
        UserDelete           Unary        Root        Refused users::delete_user       (User(1))                     ["auth/user/delete"]
        UserChangePassword   Unary        Root        Refused users::change_password   (User(1))                     ["auth/user/changepw"]
        UserGrantRole        Unary        Root        Refused users::grant_role        (User(1), Role(2))            ["auth/user/grant"]
        UserRevokeRole       Unary        Root        Refused users::revoke_role       (User(1), Role(2))            ["auth/user/revoke"]
        RoleAdd              Unary        Root        Refused users::add_role          (Role(1))                     ["auth/role/add"]
        RoleGet              Unary        User        Refused users::role              (Role(1))                     ["auth/role/get"]
        RoleList             Unary        Root        Refused users::roles             (Cluster)                     ["auth/role/list"]
        RoleDelete           Unary        Root        Refused users::delete_role       (Role(1))                     ["auth/role/delete"]
        RoleGrantPermission  Unary        Root        Refused users::grant_permission  (Role(1), In(2, &[PERMISSION, Range(2)])) ["auth/role/grant"]
        RoleRevokePermission Unary        Root        Refused users::revoke_permission (Role(1), Range(2))           ["auth/role/revoke"]
    }
    "etch.Search" {
        Search               ServerStream Keys        Refused search::open             (Range(1))                    []
    }
    "etch.Browse" {
        Session              Unary        Anyone      Refused browse::session          (Caller)                      ["etch/session"]
        Children             Unary        Store       Refused browse::children         (Prefix(2))                   ["etch/children"]
        Find                 Waiting      Store       Refused browse::find             (Prefix(2))                   ["etch/find"]
        Summary              Waiting      Store       Refused browse::summary          (Prefix(2))                   ["etch/summary"]
        History              Unary        Store       Refused browse::history          (Key(2))                      ["etch/history"]
        Decode               Unary        Keys        Refused browse::decode           (Key(1))                      ["etch/decode"]
        Permitted            Unary        Store       Refused browse::permitted        (User(2), Key(3))             ["etch/permitted"]
        Leases               Unary        User        Refused browse::leases           (Cluster)                     ["etch/leases"]
        Locks                Unary        User        Refused browse::locks            (Prefix(1))                   ["etch/locks"]
        Members              Waiting      User        Refused browse::members          (Cluster)                     ["etch/members"]
        Samples              Unary        User        Refused browse::samples          (Local)                       ["etch/samples"]
        Events               Unary        Store       Refused browse::events           (Prefix(2))                   ["etch/events"]
        MakeLeader           Unary        Root        Refused browse::make_leader      (Member(1))                   ["etch/make-leader"]
        ChangePassword       Unary        User        Refused users::change_own        (Caller)                      ["etch/change-password"]
    }
    "etch.History" {
        Changes              Waiting      Store       Refused browse::changes          (KeyOrPrefix(1))              ["etch/changes"]
        Moment               Unary        Store       Refused browse::moment           (Cluster)                     ["etch/moment"]
        Space                Waiting      Keys        Refused browse::space            (Prefix(1))                   ["etch/space"]
    }
    "etch.Limits" {
        List                 Unary        Root        Refused limits::list             (Local)                       ["etch/limits"]
    }
    "etch.Archive" {
        Status               Unary        User        Served  archive::status          (Local)                       ["etch/archive"]
        Base                 Waiting      Root        Served  archive::base            (Local)                       ["etch/archive/base"]
    }
    "etch.Version" {
        Raise                Unary        Root        Refused version::raise           (Cluster)                     ["etch/raise-version"]
    }
    "etch.Load" {
        Top                  Waiting      Root        Served  load::top                (Local)                       ["etch/top"]
        ClusterTop           Waiting      Root        Served  load::cluster_top        (Cluster)                     ["etch/cluster-top"]
        HeldBack             Waiting      Root        Served  load::held_back          (Local)                       ["etch/held-back"]
    }
    "grpc.health.v1.Health" {
        Check                Unary        Anyone      Refused health::check            (Local)                       []
        Watch                ServerStream Anyone      Refused health::watch            (Local)                       []
    }
    "grpc.reflection.v1.ServerReflection" {
        ServerReflectionInfo BidiStream   Anyone      Served  reflection::open         (Local)                       []
    }
    "grpc.reflection.v1alpha.ServerReflection" {
        ServerReflectionInfo BidiStream   Anyone      Served  reflection::open         (Local)                       []
    }
} } }
