// Says which settings etcd derives from its arguments, variables and configuration file.
//
// The argument names a file with a JSON list of cases. The output is a JSON list with the
// value of every flag for each case, or null where etcd refuses to start.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	_ "unsafe" // For go:linkname.

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/pkg/v3/flags"
	"go.etcd.io/etcd/server/v3/embed"
	_ "go.etcd.io/etcd/server/v3/etcdmain"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// config must match the first fields of etcdmain's private type. Linking to the private parser
// tests etcd's own rules instead of a copy of them.
type config struct {
	embed.Config
	set *flag.FlagSet
}

//go:linkname newConfig go.etcd.io/etcd/server/v3/etcdmain.newConfig
func newConfig() *config

//go:linkname parse go.etcd.io/etcd/server/v3/etcdmain.(*config).parse
func parse(*config, []string) error

type input struct {
	Arguments []string
	Variables [][2]string
}

func evaluate(given input) map[string]string {
	// etcd refuses some values with a panic.
	defer func() { _ = recover() }()
	os.Clearenv()
	for _, pair := range given.Variables {
		os.Setenv(pair[0], pair[1])
	}
	// A trial run finds the errors for which parse would end this process.
	trial := newConfig().set
	if trial.Parse(given.Arguments) != nil {
		return nil
	}
	if trial.Lookup("config-file").Value.String()+os.Getenv("ETCD_CONFIG_FILE") == "" {
		logger := zap.NewNop().WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic))
		_ = flags.SetFlagsFromEnv(logger, "ETCD", trial)
	}
	c := newConfig()
	if parse(c, given.Arguments) != nil {
		return nil
	}
	return c.effective()
}

func (c *config) effective() map[string]string {
	values := map[string]string{}
	c.set.VisitAll(func(f *flag.Flag) { values[f.Name] = f.Value.String() })
	// Most flags point into the configuration. These do not.
	for name, value := range map[string]any{
		"listen-peer-urls":                   types.URLs(c.ListenPeerUrls),
		"listen-client-urls":                 types.URLs(c.ListenClientUrls),
		"listen-client-http-urls":            types.URLs(c.ListenClientHttpUrls),
		"listen-metrics-urls":                types.URLs(c.ListenMetricsUrls),
		"initial-advertise-peer-urls":        types.URLs(c.AdvertisePeerUrls),
		"advertise-client-urls":              types.URLs(c.AdvertiseClientUrls),
		"cors":                               slices.Sorted(maps.Keys(c.CORS)),
		"host-whitelist":                     slices.Sorted(maps.Keys(c.HostWhitelist)),
		"client-cert-allowed-hostname":       c.ClientTLSInfo.AllowedHostnames,
		"peer-cert-allowed-cn":               c.PeerTLSInfo.AllowedCNs,
		"peer-cert-allowed-hostname":         c.PeerTLSInfo.AllowedHostnames,
		"cipher-suites":                      c.CipherSuites,
		"max-concurrent-streams":             c.MaxConcurrentStreams,
		"log-outputs":                        c.LogOutputs,
		"initial-cluster-state":              c.ClusterState,
		"feature-gates":                      c.ServerFeatureGate,
		"v2-deprecation":                     c.V2Deprecation,
		"discovery-endpoints":                c.DiscoveryCfg.Endpoints,
		"discovery-cert":                     c.DiscoveryCfg.Secure.Cert,
		"discovery-key":                      c.DiscoveryCfg.Secure.Key,
		"discovery-cacert":                   c.DiscoveryCfg.Secure.Cacert,
		"discovery-insecure-transport":       c.DiscoveryCfg.Secure.InsecureTransport,
		"discovery-insecure-skip-tls-verify": c.DiscoveryCfg.Secure.InsecureSkipVerify,
		"discovery-user":                     c.DiscoveryCfg.Auth.Username,
		"discovery-password":                 c.DiscoveryCfg.Auth.Password,
	} {
		if list, ok := value.([]string); ok {
			value = strings.Join(list, ",")
		}
		values[name] = fmt.Sprint(value)
	}
	if _, allowsAll := c.CORS["*"]; allowsAll {
		values["cors"] = "*"
	}
	delete(values, "config-file")
	delete(values, "version")
	return values
}

func main() {
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var cases []input
	if err := json.Unmarshal(text, &cases); err != nil {
		log.Fatal(err)
	}
	verdicts := make([]map[string]string, len(cases))
	for i, given := range cases {
		verdicts[i] = evaluate(given)
	}
	if err := json.NewEncoder(os.Stdout).Encode(verdicts); err != nil {
		log.Fatal(err)
	}
}
