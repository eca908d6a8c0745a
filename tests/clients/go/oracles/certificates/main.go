// Command certificates generates certificate chains and says what crypto/x509 makes of each.
//
//	certificates SEED COUNT
//
// It prints one JSON object per chain. The seed decides everything but keys and signatures.
package main

import (
	"bufio"
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
)

// A verdict is one chain, and whether Go accepts it.
type verdict struct {
	Themes []string // what was varied
	Roots  string   // the CA file
	Chain  string   // what is presented, the leaf first
	Key    string   // the key of the leaf
	Host   string   // the server's name; empty if a client presents the chain
	Error  string   // empty if the chain is accepted
	Names  []string // the common names in the first valid chain
	// Stricter is set if the chain has something that etch is documented to refuse.
	Stricter bool
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: certificates SEED COUNT")
	}
	seed, count := must(strconv.ParseUint(os.Args[1], 10, 64)), must(strconv.Atoi(os.Args[2]))
	out := bufio.NewWriter(os.Stdout)
	keys := newKeys()
	for number := range count {
		s := newScenario(rand.New(rand.NewPCG(seed, uint64(number))), keys)
		roots, chain := encodeAll(s.roots), encodeAll(s.presented)
		key := s.presented[0].key
		v := verdict{
			Themes: s.themes, Roots: toPEM(roots), Chain: toPEM(chain), Key: key.pem,
			Host: s.host, Stricter: s.stricter || !bytes.Contains(chain[0], key.info),
		}
		v.Names, v.Error = evaluate(v.Roots, chain, key.signer.Public(), s.host)
		if err := json.NewEncoder(out).Encode(v); err != nil {
			log.Fatal(err)
		}
	}
	if err := out.Flush(); err != nil {
		log.Fatal(err)
	}
}

// evaluate does with a presented chain what crypto/tls does.
func evaluate(roots string, chain [][]byte, key crypto.PublicKey, host string) ([]string, string) {
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), DNSName: host,
	}
	if host == "" {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	options.Roots.AppendCertsFromPEM([]byte(roots))
	var leaf *x509.Certificate
	for _, der := range chain {
		parsed, err := x509.ParseCertificate(der)
		switch {
		case err != nil:
			return nil, "cannot parse: " + err.Error()
		case leaf == nil:
			leaf = parsed
		default:
			options.Intermediates.AddCert(parsed)
		}
	}
	chains, err := leaf.Verify(options)
	if err != nil {
		return nil, err.Error()
	}
	if !key.(interface{ Equal(crypto.PublicKey) bool }).Equal(leaf.PublicKey) {
		return nil, "the leaf has another key"
	}
	var names []string
	for _, link := range chains[0] {
		names = append(names, link.Subject.CommonName)
	}
	return names, ""
}

func toPEM(certificates [][]byte) string {
	var text []byte
	for _, der := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return string(text)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
