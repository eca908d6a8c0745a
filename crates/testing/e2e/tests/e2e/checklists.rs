//! Checks that each line of the checklists in docs/reference has a test, and that the server's
//! errors are those of the documented table.
//!
//! A test claims line 7 of api-v3.md with `item_007` or `items_006_007` in its name. A script
//! claims it with `v3 7` in a comment, and line 7 of kubernetes.md with `Kubernetes 7`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use types::EtcdError;

/// Lines of kubernetes.md that no script claims, each with a part of the name of its test.
const KUBERNETES: &[(&[u32], &str)] = &[
    (&[1, 2], "every_member_announces_a_version_that_kubernetes_accepts"),
    (&[10, 21, 55], "reads_and_terms_never_go_back_and_a_stop_breaks_streams"),
    (&[14], "a_new_watch_without_events_gets_progress_notifications"),
    (&[15, 16], "progress_never_overtakes_the_events_before_it"),
    (&[18], "item_090_large_responses_are_split_on_request"),
    (&[20], "item_096_watches_that_need_a_leader_end_without_one"),
    (&[22], "ten_thousand_idle_watches_get_their_event"),
    (&[23], "item_101_revoke_deletes_all_keys_in_one_revision"),
    (&[24, 32], "all_leases_are_revoked_while_other_requests_succeed"),
    (&[28], "item_073_requests_have_a_size"),
    (&[31], "item_074_chunks_make_up_the_range"),
    (&[33], "defragmenting_shrinks_the_file_while_writes_go_on"),
    (&[34], "only_the_name_in_the_clients_own_certificate_is_its_user"),
    (&[35, 36], "the_flags_of_kubeadm_work_under_their_old_and_new_names"),
    (&[37], "the_file_of_rke2_is_accepted"),
    (&[39, 40], "leaders_move_learners_are_promoted_and_hashes_agree"),
    (&[44], "the_first_line_of_the_version_has_one_colon"),
    (&[45, 47], "requests_of_every_kind_survive_a_leader_killed_in_their_middle"),
    (&[46], "reads_wait_until_there_is_a_leader_again"),
    (&[54], "item_153_each_response_is_a_chunk"),
    (&[56], "item_063_headers_come_before_the_event"),
    (&[60], "a_hundred_waiters_get_the_lock_in_order"),
];
/// Lines of kubernetes.md without an end-to-end test, and why.
const KUBERNETES_UNTESTED: &[(&[u32], &str)] = &[
    (&[43], "a range that is sorted by revision reads all of its keys"),
    (&[48, 49, 57], "the result depends on the speed of the machine"),
    (&[58], "the crate `frontend` tests this with a simulated clock"),
    (&[62], "these suites are part of Kubernetes"),
];

fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect("read a file")
}

/// Returns a section of a page in docs/reference.
fn section(page: &str, title: &str) -> String {
    let page = read(format!("../../../docs/reference/{page}"));
    let has_title = |section: &&str| section.lines().next().is_some_and(|it| it.ends_with(title));
    page.split("\n## ").find(has_title).expect("the section").to_owned()
}

fn checklist(page: &str) -> BTreeSet<u32> {
    let section = section(page, "What a client can check");
    section.lines().skip(1).filter_map(|line| line.split_once(". ")?.0.parse().ok()).collect()
}

fn test_names() -> String {
    let list = Command::new(std::env::current_exe().expect("this program")).arg("--list").output();
    String::from_utf8(list.expect("list the tests").stdout).expect("names")
}

/// Returns the numbers that follow `word` in the scripts.
fn claimed_by_scripts(word: &str) -> BTreeSet<u32> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/scripts");
    let files = folder.read_dir().expect("list the scripts");
    let text: String = files.map(|file| read(file.expect("a script").path())).collect();
    let number = |rest: &str| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
    text.split(word).skip(1).filter_map(number).collect()
}

#[test]
fn each_line_of_the_v3_checklist_has_a_test() {
    let mut claimed = claimed_by_scripts(" v3 ");
    for name in test_names().lines().filter(|name| !name.starts_with("checklist_v2")) {
        let Some((_, rest)) = name.split_once("::item") else { continue };
        let numbers = rest.split('_').skip(1).take_while(|word| word.len() == 3);
        claimed.extend(numbers.map_while(|word| word.parse::<u32>().ok()));
    }
    assert_eq!(claimed, checklist("api-v3.md"));
}

#[test]
fn each_line_of_the_kubernetes_checklist_has_a_test_or_a_reason() {
    let names = test_names();
    for (lines, name) in KUBERNETES {
        assert!(names.contains(name), "lines {lines:?}: there is no test {name}");
    }
    let mut claimed = claimed_by_scripts(" Kubernetes ");
    claimed.extend(KUBERNETES.iter().chain(KUBERNETES_UNTESTED).flat_map(|(lines, _)| *lines));
    assert_eq!(claimed, checklist("kubernetes.md"));
}

#[test]
fn each_row_of_the_error_table_has_its_code_and_text() {
    let row = |it: &EtcdError| format!("| {it:?} | {} {:?} | `{it}` |", it.code() as u8, it.code());
    let ours: Vec<String> = EtcdError::ALL.iter().map(row).collect();
    let section = section("api-v3.md", "Error table");
    let rows: Vec<&str> = section.lines().filter(|line| line.starts_with('|')).skip(2).collect();
    assert!(rows.len() > 50);
    for row in rows {
        assert!(ours.iter().any(|ours| ours == row), "{row}");
    }
}
