// Package memkv has confd's pair, under the name that templates and errors print for it.
package memkv

// KVPair is a key with its value.
type KVPair struct {
	Key   string
	Value string
}
