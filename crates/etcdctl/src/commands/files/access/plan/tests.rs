use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const NAMES: [&str; 3] = ["x", "y", "z"];
const KEYS: [&[u8]; 4] = [b"a", b"a/1", b"b", b"c"];

fn random_access(random: &mut StdRng) -> Access {
    let mut access = Access::default();
    for role in NAMES {
        for _ in 0..random.random_range(0..4) {
            let key = KEYS[random.random_range(0..2)];
            let end = [&b""[..], b"\0", b"b"][random.random_range(0..3)];
            let allow = [Allow::READ, Allow::WRITE, Allow::BOTH][random.random_range(0..3)];
            let keys = Keys::new(key.into(), end.into()).unwrap();
            access.roles.entry(role.to_owned()).or_default().insert(keys, allow);
        }
    }

    for user in NAMES {
        let roles = access.roles.keys().filter(|_| random.random()).cloned().collect();
        if random.random_ratio(5, 6) {
            access.users.insert(user.to_owned(), roles);
        }
    }
    access
}

/// Makes a change as etcd does, and panics where it fails.
fn run(access: &mut Access, step: Step) {
    let Access { roles, users } = access;
    match step {
        Step::AddRole(role) => assert!(roles.insert(role, [].into()).is_none()),
        Step::AddUser(user) => assert!(users.insert(user, [].into()).is_none()),
        Step::DeleteUser(user) => assert!(users.remove(&user).is_some()),
        Step::DeleteRole(role) => {
            roles.remove(&role).unwrap();
            users.values_mut().for_each(|held| _ = held.remove(&role));
        }
        Step::GrantRole { user, role } => {
            assert!(roles.contains_key(&role));
            users.get_mut(&user).unwrap().insert(role);
        }
        Step::RevokeRole { user, role } => assert!(users.get_mut(&user).unwrap().remove(&role)),
        Step::Revoke { role, keys, result: Allow::NONE, .. } => {
            roles.get_mut(&role).unwrap().remove(&keys).unwrap();
        }
        Step::Grant { role, keys, result, .. } | Step::Revoke { role, keys, result, .. } => {
            roles.get_mut(&role).unwrap().insert(keys, result);
        }
    }
}

fn may(access: &Access, user: &str, key: &[u8]) -> Allow {
    let permissions = access.roles_of(user).flat_map(|role| access.permissions(role));
    permissions
        .filter(|(keys, _)| keys.contains(key))
        .fold(Allow::NONE, |all, (_, allow)| all.or(allow))
}

#[test]
fn each_plan_reaches_its_target_and_allows_neither_too_little_nor_too_much_on_the_way() {
    for seed in 0..3000 {
        let mut random = StdRng::seed_from_u64(seed);
        let (stored, file) = (random_access(&mut random), random_access(&mut random));
        let extras = if random.random() { Extras::Kept } else { Extras::Deleted };
        let target = target(&stored, &file, extras).unwrap();

        let mut current = stored.clone();
        for step in Plan::new(&stored, &target).steps {
            run(&mut current, step.clone());
            for (user, key) in NAMES.into_iter().flat_map(|user| KEYS.map(|key| (user, key))) {
                let [before, now, after] =
                    [&stored, &current, &target].map(|it| may(it, user, key));
                let staying = before.without(before.without(after));
                assert_eq!(staying.without(now), Allow::NONE, "{seed}: too little after {step:?}");
                assert_eq!(
                    now.without(before.or(after)),
                    Allow::NONE,
                    "{seed}: too much after {step:?}"
                );
            }
        }
        assert_eq!(current, target, "{seed}");
    }
}
