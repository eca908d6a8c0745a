//go:build etcd34

package main

import "go.etcd.io/etcd/clientv3"

// The two releases have the same names, under different import paths.
type (
	client = clientv3.Client
	config = clientv3.Config
)

var (
	compare           = clientv3.Compare
	newClient         = clientv3.New
	opPut             = clientv3.OpPut
	value             = clientv3.Value
	withKeysOnly      = clientv3.WithKeysOnly
	withLease         = clientv3.WithLease
	withRequireLeader = clientv3.WithRequireLeader
	withRev           = clientv3.WithRev
)
