// Command holder keeps one lease and one watch, and prints their renewals and events. The e2e test
// clients::credentials describes its arguments and output.
package main

import (
	"context"
	"fmt"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"

	. "clients/harness"
)

func main() {
	ctx := context.Background()
	config := Config(ctx, os.Args[1])
	files := transport.TLSInfo{TrustedCAFile: os.Args[2], CertFile: os.Args[3], KeyFile: os.Args[4]}
	config.TLS = Must(files.ClientConfig())
	if len(os.Args) > 5 {
		config.Username, config.Password = os.Args[5], os.Args[6]
	}
	client := Must(clientv3.New(config))
	lease := Must(client.Grant(ctx, 10)).ID
	Must(client.Put(ctx, "/service/app/go", "", clientv3.WithLease(lease)))
	go func() {
		for range Must(client.KeepAlive(ctx, lease)) {
			fmt.Println("renewed")
		}
		panic("lost the lease")
	}()
	for response := range client.Watch(ctx, "/service/app/config", clientv3.WithRev(1)) {
		Check(response.Err())
		for _, event := range response.Events {
			fmt.Println("saw", string(event.Kv.Value))
		}
	}
	panic("lost the watch")
}
