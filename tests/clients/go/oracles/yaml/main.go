// Says what etcd's YAML library makes of configuration files.
//
// The argument names a file with a JSON list of texts. The output is a JSON list of verdicts.
package main

import (
	"encoding/json"
	"log"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"
)

// Settings has a key of each type that etcd has. The tag "flag" names the flag if it differs.
type Settings struct {
	DataDir  *string        `json:"data-dir"`
	Token    *string        `json:"initial-cluster-token"`
	Cluster  *string        `json:"initial-cluster"`
	Quota    *int64         `json:"quota-backend-bytes"`
	Count    *uint64        `json:"snapshot-count"`
	Streams  *uint32        `json:"max-concurrent-streams"`
	PreVote  *bool          `json:"pre-vote"`
	Interval *time.Duration `json:"corrupt-check-time"`
	Suites   *[]string      `json:"cipher-suites"`
	Peers    *struct {
		Cert    *string `json:"cert-file" flag:"peer-cert-file"`
		AutoTLS *bool   `json:"auto-tls" flag:"peer-auto-tls"`
	} `json:"peer-transport-security"`
}

// file embeds the settings as etcd does, which keeps the library from turning numbers into texts.
type file struct{ Settings }

type verdict struct {
	Error string            `json:"error,omitempty"`
	Flags map[string]string `json:"flags"`
}

// collect writes the keys that are set as flags.
func collect(block reflect.Value, flags map[string]string) {
	for field, pointer := range block.Fields() {
		if pointer.IsNil() {
			continue
		}
		name, ok := field.Tag.Lookup("flag")
		if !ok {
			name = field.Tag.Get("json")
		}
		switch value := pointer.Elem().Interface().(type) {
		case string:
			flags[name] = value
		case bool:
			flags[name] = strconv.FormatBool(value)
		case int64:
			flags[name] = strconv.FormatInt(value, 10)
		case uint64, uint32:
			flags[name] = strconv.FormatUint(pointer.Elem().Uint(), 10)
		case time.Duration:
			flags[name] = strconv.FormatInt(value.Nanoseconds(), 10) + "ns"
		case []string:
			flags[name] = strings.Join(value, ",")
		default:
			collect(pointer.Elem(), flags)
		}
	}
}

func evaluate(text string) verdict {
	var read file
	if err := yaml.Unmarshal([]byte(text), &read); err != nil {
		return verdict{Error: err.Error()}
	}
	flags := map[string]string{}
	collect(reflect.ValueOf(read.Settings), flags)
	return verdict{Flags: flags}
}

func main() {
	input, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var texts []string
	if err := json.Unmarshal(input, &texts); err != nil {
		log.Fatal(err)
	}
	verdicts := make([]verdict, len(texts))
	for i, text := range texts {
		verdicts[i] = evaluate(text)
	}
	if err := json.NewEncoder(os.Stdout).Encode(verdicts); err != nil {
		log.Fatal(err)
	}
}
