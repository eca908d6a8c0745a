// Certificates are put together by hand, because crypto/x509 refuses to write faulty ones.

package main

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
)

type key struct {
	signer crypto.Signer
	info   []byte // SubjectPublicKeyInfo
	pem    string
}

type keys struct {
	usual []*key // P-256, which is quick
	other []*key
	weak  []*key
}

func newKeys() keys {
	wrap := func(signer crypto.Signer) *key {
		block := pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(signer))}
		return &key{signer, must(x509.MarshalPKIXPublicKey(signer.Public())), string(pem.EncodeToMemory(&block))}
	}
	onCurve := func(curve elliptic.Curve) *key { return wrap(must(ecdsa.GenerateKey(curve, rand.Reader))) }
	ofSize := func(bits int) *key { return wrap(must(rsa.GenerateKey(rand.Reader, bits))) }
	common, edwards := ofSize(2048), wrap(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	all := keys{
		other: []*key{common, common, edwards, onCurve(elliptic.P384()), onCurve(elliptic.P521())},
		weak:  []*key{ofSize(1024), onCurve(elliptic.P224())},
	}
	for range 16 {
		all.usual = append(all.usual, onCurve(elliptic.P256()))
	}
	return all
}

// A draft is a certificate before it is encoded and signed.
type draft struct {
	version    int
	serial     []byte
	subject    []byte
	from, to   []byte
	key        *key
	extensions [][]byte
	issuer     *draft // itself, for a self-signed certificate
	signer     *key   // the issuer's key, unless it is set
	hash       crypto.Hash
	salt       int          // the length of the salt with RSA-PSS; 0 for PKCS #1 v1.5
	damage     func([]byte) // changes the content before it is signed
	encoded    []byte
}

// set replaces the extension 2.5.29.number; without a value it only removes it.
func (d *draft) set(number int, critical bool, value []byte) {
	id := oid(2, 5, 29, number)
	var kept [][]byte
	for _, old := range d.extensions {
		var outer asn1.RawValue
		if must(asn1.Unmarshal(old, &outer)); !bytes.HasPrefix(outer.Bytes, id) {
			kept = append(kept, old)
		}
	}
	if d.extensions = kept; value != nil {
		d.add(id, critical, value)
	}
}

func (d *draft) add(id []byte, critical bool, value []byte) {
	var flag []byte
	if critical {
		flag = yes
	}
	d.extensions = append(d.extensions, sequence(id, flag, element(0x04, value)))
}

func encodeAll(drafts []*draft) (all [][]byte) {
	for _, d := range drafts {
		if d.encoded == nil {
			d.encoded = d.encode()
		}
		all = append(all, d.encoded)
	}
	return all
}

func (d *draft) encode() []byte {
	signer := d.issuer.key.signer
	if d.signer != nil {
		signer = d.signer.signer
	}
	algorithm, options := d.algorithm(signer)
	var version, extensions []byte
	if d.version > 1 {
		version = element(0xa0, integer(0x02, d.version-1))
	}
	if len(d.extensions) > 0 {
		extensions = element(0xa3, sequence(d.extensions...))
	}
	content := sequence(version, element(0x02, d.serial), algorithm, d.issuer.subject,
		sequence(d.from, d.to), d.subject, d.key.info, extensions)
	if d.damage != nil {
		d.damage(content)
	}
	signature := must(crypto.SignMessage(signer, rand.Reader, content, options))
	return sequence(content, algorithm, element(0x03, []byte{0}, signature))
}

func (d *draft) algorithm(signer crypto.Signer) ([]byte, crypto.SignerOpts) {
	size := map[crypto.Hash]int{crypto.SHA1: 0, crypto.SHA256: 1, crypto.SHA384: 2, crypto.SHA512: 3}[d.hash]
	pkcs1 := func(last int) []byte { return oid(1, 2, 840, 113549, 1, 1, last) }
	switch signer := signer.(type) {
	case ed25519.PrivateKey:
		return sequence(oid(1, 3, 101, 112)), crypto.Hash(0)
	case *rsa.PrivateKey:
		if d.salt == 0 || size == 0 || signer.Size() < 256 {
			return sequence(pkcs1([]int{5, 11, 12, 13}[size]), element(0x05)), d.hash
		}
		hash := sequence(oid(2, 16, 840, 1, 101, 3, 4, 2, size), element(0x05))
		parameters := sequence(element(0xa0, hash), element(0xa1, sequence(pkcs1(8), hash)),
			element(0xa2, integer(0x02, d.salt)))
		return sequence(pkcs1(10), parameters), &rsa.PSSOptions{SaltLength: d.salt, Hash: d.hash}
	}
	if size == 0 {
		return sequence(oid(1, 2, 840, 10045, 4, 1)), d.hash
	}
	return sequence(oid(1, 2, 840, 10045, 4, 3, size+1)), d.hash
}

var yes = []byte{0x01, 0x01, 0xff}

func element(tag byte, parts ...[]byte) []byte {
	encoded := must(asn1.Marshal(bytes.Join(parts, nil)))
	encoded[0] = tag
	return encoded
}

func sequence(parts ...[]byte) []byte { return element(0x30, parts...) }

func text(tag byte, value string) []byte { return element(tag, []byte(value)) }

// integer encodes a number from -128 to 127.
func integer(tag byte, value int) []byte { return element(tag, []byte{byte(value)}) }

func oid(arcs ...int) []byte { return must(asn1.Marshal(asn1.ObjectIdentifier(arcs))) }

// subject returns a distinguished name with these encoded common names.
func subject(names ...[]byte) []byte {
	parts := [][]byte{element(0x31, sequence(oid(2, 5, 4, 10), text(0x13, "etch")))}
	for _, name := range names {
		parts = append(parts, element(0x31, sequence(oid(2, 5, 4, 3), name)))
	}
	return sequence(parts...)
}
