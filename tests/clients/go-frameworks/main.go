// Serves and calls gRPC's health service through the etcd registries of go-zero and Kratos.
//
// Usage: frameworks ETCD serve-{plain,go-zero,kratos} ADDRESS | call-{go-zero,kratos} SERVICE
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	kratosetcd "github.com/go-kratos/kratos/contrib/registry/etcd/v2"
	"github.com/go-kratos/kratos/v2"
	kratosgrpc "github.com/go-kratos/kratos/v2/transport/grpc"
	"github.com/zeromicro/go-zero/core/discov"
	"github.com/zeromicro/go-zero/zrpc"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
)

// The name under which the frameworks register their servers.
const name = "theirs.rpc"

const timeout = 30 * time.Second

func main() {
	endpoints, action, subject := os.Args[1:2], os.Args[2], os.Args[3]
	registry := func() *kratosetcd.Registry {
		return kratosetcd.New(must(clientv3.New(clientv3.Config{Endpoints: endpoints})))
	}
	switch action {
	case "serve-plain":
		server := grpc.NewServer()
		healthpb.RegisterHealthServer(server, health.NewServer())
		log.Fatal(server.Serve(must(net.Listen("tcp", subject))))
	case "serve-go-zero":
		config := zrpc.RpcServerConf{ListenOn: subject, Etcd: discov.EtcdConf{Hosts: endpoints, Key: name}}
		zrpc.MustNewServer(config, func(*grpc.Server) {}).Start()
	case "serve-kratos":
		server := kratosgrpc.NewServer(kratosgrpc.Address(subject))
		log.Fatal(kratos.New(kratos.Name(name), kratos.Server(server), kratos.Registrar(registry())).Run())
	case "call-go-zero":
		config := zrpc.RpcClientConf{NonBlock: true, Etcd: discov.EtcdConf{Hosts: endpoints, Key: subject}}
		call(zrpc.MustNewClient(config).Conn())
	case "call-kratos":
		call(must(kratosgrpc.DialInsecure(context.Background(), kratosgrpc.WithTimeout(timeout),
			kratosgrpc.WithEndpoint("discovery:///"+subject), kratosgrpc.WithDiscovery(registry()))))
	default:
		log.Fatalf("unknown action %q", action)
	}
}

func call(connection *grpc.ClientConn) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var server peer.Peer
	client := healthpb.NewHealthClient(connection)
	response := must(client.Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Peer(&server), grpc.WaitForReady(true)))
	fmt.Println(response.Status, "at", server.Addr)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
