// Command member runs Go's etcd 3.6 or 3.7 for the tests of mixed clusters, because no package of
// the machine has these servers. It is built twice: from v3.7.mod, and from v3.6.mod.
//
//	member [FLAGS]               serve, with etcd's flags and variables
//	member --config-file FILE    serve, with the settings of that file
//	member --version             print the version of the library, in etcd's form
//	member restore FILE [FLAGS]  write the data directory of that member from a saved snapshot
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/pkg/v3/flags"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

func main() {
	var err error
	if len(os.Args) == 2 && os.Args[1] == "--version" {
		fmt.Println("etcd Version:", version.Version)
	} else if len(os.Args) == 3 && os.Args[1] == "--config-file" {
		var config *embed.Config
		if config, err = embed.ConfigFromFile(os.Args[2]); err == nil {
			err = serve(config)
		}
	} else if len(os.Args) > 2 && os.Args[1] == "restore" {
		err = restore(os.Args[2], settings(os.Args[3:]))
	} else {
		err = serve(settings(os.Args[1:]))
	}
	if err != nil {
		log.Fatal(err)
	}
}

func settings(arguments []string) *embed.Config {
	config, set := embed.NewConfig(), flag.NewFlagSet("member", flag.ExitOnError)
	config.AddFlags(set)
	set.StringVar(&config.ClusterState, "initial-cluster-state", "new", "new or existing")
	if err := set.Parse(arguments); err != nil {
		log.Fatal(err)
	}
	if err := flags.SetFlagsFromEnv(zap.NewNop(), "ETCD", set); err != nil {
		log.Fatal(err)
	}
	config.ListenPeerUrls = flags.UniqueURLsFromFlag(set, "listen-peer-urls")
	config.AdvertisePeerUrls = flags.UniqueURLsFromFlag(set, "initial-advertise-peer-urls")
	config.ListenClientUrls = flags.UniqueURLsFromFlag(set, "listen-client-urls")
	config.ListenClientHttpUrls = flags.UniqueURLsFromFlag(set, "listen-client-http-urls")
	config.AdvertiseClientUrls = flags.UniqueURLsFromFlag(set, "advertise-client-urls")
	config.ListenMetricsUrls = flags.UniqueURLsFromFlag(set, "listen-metrics-urls")
	config.WarningUnaryRequestDuration = embed.DefaultWarningUnaryRequestDuration
	return config
}

// serve runs until SIGTERM, or until the member is removed from its cluster.
func serve(config *embed.Config) error {
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	member, err := embed.StartEtcd(config)
	if err != nil {
		return err
	}
	defer member.Close()
	select {
	case <-terminated:
	case <-member.Server.StopNotify():
	case err = <-member.Err():
	}
	return err
}

func restore(file string, config *embed.Config) error {
	return snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath:        file,
		Name:                config.Name,
		OutputDataDir:       config.Dir,
		PeerURLs:            []string{config.AdvertisePeerUrls[0].String()},
		InitialCluster:      config.InitialCluster,
		InitialClusterToken: config.InitialClusterToken,
	})
}
