// Command etcdctl runs Go's etcdctl 3.7, with which the failover tests compare ours.
package main

import "go.etcd.io/etcd/etcdctl/v3/ctlv3"

func main() {
	ctlv3.MustStart()
}
