// Lists the flags of etcd's tools and proxies, or runs its gRPC proxy.
//
//	tools                   print a JSON list with the type and the default of each flag
//	tools grpc-proxy FLAGS  run the proxy, for comparisons with ours
package main

import (
	"encoding/json"
	"log"
	"os"
	_ "unsafe" // For go:linkname.

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	_ "go.etcd.io/etcd/etcdctl/v3/ctlv3"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
	"go.etcd.io/etcd/server/v3/etcdmain"
)

//go:linkname etcdctl go.etcd.io/etcd/etcdctl/v3/ctlv3.rootCmd
var etcdctl *cobra.Command

//go:linkname proxies go.etcd.io/etcd/server/v3/etcdmain.rootCmd
var proxies *cobra.Command

type row struct {
	Command, Name, Shorthand, Type, Default string
}

func rowsOf(command *cobra.Command) []row {
	var rows []row
	add := func(f *pflag.Flag) {
		rows = append(rows, row{command.CommandPath(), f.Name, f.Shorthand, f.Value.Type(), f.DefValue})
	}
	// The flags of a group are listed with each of its commands.
	if !command.HasParent() || !command.HasSubCommands() {
		command.LocalFlags().VisitAll(add)
	}
	if command.HasParent() && command.Parent().HasParent() {
		command.Parent().PersistentFlags().VisitAll(add)
	}
	for _, member := range command.Commands() {
		rows = append(rows, rowsOf(member)...)
	}
	return rows
}

func main() {
	if len(os.Args) > 1 {
		etcdmain.Main(os.Args)
		return
	}

	// The root command of etcdutl is in its package main, which cannot be imported.
	utility := &cobra.Command{Use: "etcdutl"}
	utility.AddCommand(etcdutl.NewDefragCommand(), etcdutl.NewSnapshotCommand(),
		etcdutl.NewHashKVCommand(), etcdutl.NewMigrateCommand())

	var rows []row
	for _, root := range []*cobra.Command{etcdctl, utility, proxies} {
		rows = append(rows, rowsOf(root)...)
	}
	if err := json.NewEncoder(os.Stdout).Encode(rows); err != nil {
		log.Fatal(err)
	}
}
