// Command clientv3 uses Go's own client library as applications do. It is built twice: with release
// 3.7 of the library from go.mod, and with release 3.5 from v3.5.mod.
package main

import "clients/harness"

func main() {
	harness.Run(
		aNewClusterIsNotRejectedAsOld,
		pairsAreWrittenAndRead,
		transactionsChoose,
		compactionRemovesHistory,
		leasesEndWithTheirKeys,
		mutexesExclude,
		electionsHandOver,
		transfersKeepTheSum,
		leasingInvalidatesCaches,
		namespacesAddTheirPrefix,
		orderingSeesNoOlderRevision,
		mirrorsCopyAndFollow,
		membersAgreeAfterDefragmenting,
		leadershipMoves,
		aWatchSurvivesItsMember,
		usersLogInAgain,
	)
}
