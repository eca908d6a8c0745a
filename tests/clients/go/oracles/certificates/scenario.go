// A scenario begins as a valid chain, and one or two themes then vary it.

package main

import (
	"crypto"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// The last numbers of the extensions 2.5.29.x.
const (
	subjectKeyID, keyUsage, alternativeNames, basicConstraints = 14, 15, 17, 19
	nameConstraints, distributionPoints, policies, mappings    = 30, 31, 32, 33
	authorityKeyID, policyConstraints, purposes, inhibitAny    = 35, 36, 37, 54
)

// The tags of the types of names.
const email, dns, uri, address, directory = 0x81, 0x82, 0x86, 0x87, 0xa4

type scenario struct {
	*rand.Rand
	keys      keys
	made      int
	themes    []string
	chain     []*draft // from the leaf to the root
	roots     []*draft
	presented []*draft
	host      string
	stricter  bool
	mapped    bool // whether the leaf has an IPv4 address written as IPv6
}

type theme struct {
	name   string
	weight int
	vary   func(*scenario)
}

var themes = []theme{
	{"validity", 2, varyValidity}, {"purposes", 2, varyPurposes}, {"authority", 3, varyAuthority},
	{"hosts", 4, varyHosts}, {"constraints", 8, varyConstraints}, {"policies", 6, varyPolicies},
	{"extensions", 2, varyExtensions}, {"versions", 1, varyVersions}, {"subjects", 1, varySubjects},
	{"algorithms", 1, varyAlgorithms}, {"paths", 4, varyPaths}, {"damage", 6, varyBytes},
}

func newScenario(random *rand.Rand, keys keys) *scenario {
	s := &scenario{Rand: random, keys: keys}
	s.chain = []*draft{s.newCA(nil)}
	for range pick(s, 0, 0, 1, 1, 1, 2, 2, 3) {
		s.chain = slices.Insert(s.chain, 0, s.newCA(s.chain[0]))
	}
	leaf := s.newCA(s.chain[0])
	leaf.extensions = nil
	leaf.set(alternativeNames, false, sequence(text(dns, "a.etcd.test")))
	s.chain = slices.Insert(s.chain, 0, leaf)
	last := len(s.chain) - 1
	s.roots, s.presented = slices.Clone(s.chain[last:]), slices.Clone(s.chain[:last])
	s.host = pick(s, "", "a.etcd.test")
	var weighted []theme
	for _, one := range themes {
		weighted = append(weighted, slices.Repeat([]theme{one}, one.weight)...)
	}
	for range pick(s, 1, 1, 1, 2) {
		chosen := pick(s, weighted...)
		s.themes = append(s.themes, chosen.name)
		chosen.vary(s)
	}
	s.stricter = s.stricter || s.mapped && len(s.themes) > 1
	return s
}

// newCA returns a valid CA certificate, which is self-signed if there is no issuer.
func (s *scenario) newCA(issuer *draft) *draft {
	s.made++
	d := &draft{
		version: 3, serial: []byte{1, byte(s.made)}, subject: subject(text(0x0c, fmt.Sprint("c", s.made))),
		from: text(0x17, "200101000000Z"), to: text(0x18, "29990101000000Z"),
		key: s.keys.usual[s.made%len(s.keys.usual)], issuer: issuer, hash: crypto.SHA256,
	}
	if issuer == nil {
		d.issuer = d
	}
	d.set(basicConstraints, true, sequence(yes))
	return d
}

func pick[T any](s *scenario, from ...T) T { return from[s.IntN(len(from))] }

// some returns from least to most different items.
func some[T any](s *scenario, least, most int, from ...T) (chosen []T) {
	for _, at := range s.Perm(len(from))[:least+s.IntN(most-least+1)] {
		chosen = append(chosen, from[at])
	}
	return chosen
}

func (s *scenario) oneIn(n int) bool { return s.IntN(n) == 0 }

func varyValidity(s *scenario) {
	d := pick(s, s.chain...)
	past := pick(s, text(0x17, "210101000000Z"), text(0x17, "500101000000Z"), text(0x17, "2101010000Z"),
		text(0x18, "20200229235959Z"), text(0x17, "210101000000+0130"), text(0x18, "20210229000000Z"))
	future := pick(s, text(0x18, "99991231235959Z"), text(0x17, "491231235959Z"), text(0x18, "29000101000000-0800"),
		text(0x18, "29000101000000.5Z"))
	d.from, d.to = pick(s, d.from, past, past, future), pick(s, d.to, future, future, past)
}

func varyPurposes(s *scenario) {
	usage := func(last int) []byte { return oid(1, 3, 6, 1, 5, 5, 7, 3, last) }
	for _, d := range some(s, 1, 2, s.chain...) {
		list := some(s, 0, 3, usage(1), usage(2), usage(3), oid(2, 5, 29, 37, 0), oid(1, 2, 3),
			oid(1, 3, 6, 1, 4, 1, 311, 10, 3, 3))
		d.set(purposes, s.oneIn(3), sequence(list...))
	}
}

func varyAuthority(s *scenario) {
	for _, d := range some(s, 1, 2, s.chain...) {
		switch s.IntN(4) {
		case 0:
			d.set(basicConstraints, s.oneIn(2), pick(s, nil, sequence(), sequence(yes),
				sequence(element(0x01, []byte{0})), sequence(integer(0x02, 0))))
		case 1:
			bits := pick(s, []byte{1, 0x06}, []byte{7, 0x80}, []byte{0}, []byte{0, 0}, []byte{2, 0x84},
				[]byte{7, 0, 0x80}, []byte{6, 0, 0x40}, []byte{1, 0x02}, []byte{3, 0x04})
			d.set(keyUsage, s.oneIn(2), element(0x03, bits))
		default:
			d.set(basicConstraints, true, sequence(yes, integer(0x02, pick(s, -1, 0, 0, 0, 1, 1, 2))))
		}
	}
}

func ip(value string) []byte { return element(address, netip.MustParseAddr(value).AsSlice()) }

func varyHosts(s *scenario) {
	// Each group has hosts, and names that match them or nearly do.
	group := pick(s,
		[2]string{"etcd-1.etcd ETCD-1.Etcd etcd-1.etcd. etcd a.b.etcd -a.etcd a-.etcd _a.etcd *.etcd .etcd",
			"*.etcd *.ETCD etcd-1.etcd etcd-1.etcd. * *.*.etcd etcd-*.etcd *.etcd. etcd -a.etcd .etcd"},
		[2]string{"etcd.1 a.etcd.1 localhost localhost. a:b 010.0.0.1", "etcd.1 *.etcd.1 *.1 localhost * a:b 010.0.0.1 *."},
		[2]string{"10.0.0.1 ::ffff:10.0.0.1 ::1 [::1] 0:0::1 10.0.0.2", "10.0.0.1 ::ffff:10.0.0.1 ::1 *.0.0.1"})
	s.host = pick(s, strings.Fields(group[0])...)
	var names [][]byte
	for _, name := range some(s, 0, 3, strings.Fields(group[1])...) {
		if net.ParseIP(name) != nil && !s.oneIn(5) {
			names = append(names, ip(name))
			s.mapped = s.mapped || netip.MustParseAddr(name).Is4In6()
		} else {
			names = append(names, text(dns, name))
		}
	}
	s.chain[0].set(alternativeNames, s.oneIn(4), sequence(names...))
	if s.oneIn(12) {
		s.chain[0].set(alternativeNames, false, nil)
		s.chain[0].subject = subject(text(0x0c, s.host))
	}
}

// A kind is a type of name, with names and constraints of that type. Etch refuses those in
// stricter.
type kind struct {
	tag                    byte
	names, trees, stricter string
}

var kinds = []kind{
	{dns, "a.etcd.test A.Etcd.TEST etcd.test *.etcd.test b.a.etcd.test xetcd.test other *.test a.etcd.test. a..test <>",
		"etcd.test .etcd.test ETCD.test a.etcd.test b.etcd.test test .test other tcd.test <> test. *.etcd.test", ""},
	{address, "10.0.0.1 10.0.0.9 10.1.0.1 9.0.0.1 ::1 fd00::1 ::ffff:10.0.0.1",
		"10.0.0.0/8 10.0.0.0/24 10.0.0.1/32 9.0.0.0/8 0.0.0.0/0 ::/0 fd00::/8 10.0.0.5/8 ::ffff:0.0.0.0/96",
		"::ffff:10.0.0.1 ::ffff:0.0.0.0/96 10.0.0.5/8"},
	{email, `a@etcd.test A@etcd.test a@ETCD.test b@x.etcd.test a@other a.b+c@etcd.test a..b@etcd.test a a@*.test "a"@etcd.test`,
		`etcd.test .etcd.test test a@etcd.test a@Etcd.Test other <> @etcd.test`, `"a"@etcd.test`},
	{uri, "spiffe://etcd.test/a https://u:p@A.etcd.test:1/?%#x spiffe://other urn:a:b https://10.0.0.1 https://[::1]:1 " +
		"//etcd.test a/b https://etcd.test:x https://etcd.test./ a://etcd.test/%zz :a a://b:1:2 https://b:1:2 a://b%25.test",
		"etcd.test .etcd.test test other <> 10.0.0.1", "a://b%25.test"},
}

// encode returns one of the words of a list as a name or a constraint; "<>" is the empty one.
func (k kind) encode(s *scenario, list string) []byte {
	word := pick(s, strings.Fields(list)...)
	s.stricter = s.stricter || slices.Contains(strings.Fields(k.stricter), word)
	if k.tag != address {
		return text(k.tag, strings.TrimPrefix(word, "<>"))
	}
	prefix, err := netip.ParsePrefix(word)
	if err != nil {
		return ip(word)
	}
	return element(address, prefix.Addr().AsSlice(), net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen()))
}

func varyConstraints(s *scenario) {
	main := pick(s, kinds[0], pick(s, kinds...), pick(s, kinds...))
	choose := func() kind { return pick(s, main, main, main, main, pick(s, kinds...)) }
	for _, d := range []*draft{s.chain[0], pick(s, s.chain[0], pick(s, s.chain...))} {
		k := choose()
		names := [][]byte{k.encode(s, k.names)}
		if s.host != "" {
			names = append(names, text(dns, s.host))
		}
		d.set(alternativeNames, false, sequence(names...))
	}
	for range pick(s, 1, 1, 2) {
		var lists [][]byte
		for _, tag := range pick(s, []byte{0xa0}, []byte{0xa0}, []byte{0xa1}, []byte{0xa0, 0xa1}) {
			var trees [][]byte
			for range pick(s, 0, 1, 1, 1, 1, 2, 2, 3) {
				k := choose()
				trees = append(trees, sequence(k.encode(s, k.trees)))
			}
			if s.oneIn(12) {
				trees = append(trees, sequence(element(directory, subject())))
			}
			lists = append(lists, element(tag, trees...))
		}
		pick(s, pick(s, s.chain...), pick(s, s.chain[1:]...)).set(nameConstraints, s.oneIn(2), sequence(lists...))
	}
}

func varyPolicies(s *scenario) {
	one, two, three, anyPolicy := oid(1, 2, 1), oid(1, 2, 2), oid(1, 2, 3), oid(2, 5, 29, 32, 0)
	count := func(tag byte) []byte { return integer(tag, pick(s, 0, 0, 0, 1, 1, 2, 3, -1)) }
	for _, d := range s.chain {
		if !s.oneIn(10) {
			list := some(s, 1, 2, sequence(one), sequence(two), sequence(anyPolicy))
			d.set(policies, s.oneIn(2), sequence(list...))
		}
		if s.oneIn(3) {
			pair := func() []byte {
				return sequence(pick(s, one, one, one, two, two, two, anyPolicy), pick(s, one, two, three))
			}
			d.set(mappings, s.oneIn(2), sequence(pair(), pick(s, nil, pair())))
		}
		if !s.oneIn(3) {
			d.set(policyConstraints, s.oneIn(2), sequence(pick(s, nil, count(0x80), count(0x80)), pick(s, nil, count(0x81))))
		}
		if s.oneIn(4) {
			d.set(inhibitAny, s.oneIn(2), count(0x02))
		}
	}
	// A CA with the name of its issuer does not count as a step.
	if at := 1 + s.IntN(len(s.chain)-1); s.oneIn(4) {
		s.chain[at].subject = s.chain[at].issuer.subject
	}
}

// oddExtensions returns identifiers and values of extensions that decide nothing if they are
// well-formed and not critical.
func oddExtensions() [][2][]byte {
	link := text(uri, "http://ca.test/a")
	return [][2][]byte{
		{oid(1, 2, 3, 4), text(0x0c, "unknown")},
		{oid(2, 5, 29, 18), sequence(link)},
		{oid(2, 5, 29, subjectKeyID), text(0x04, "id")},
		{oid(2, 5, 29, authorityKeyID), sequence(text(0x80, "id"))},
		{oid(2, 5, 29, distributionPoints), sequence(sequence(element(0xa0, element(0xa0, link))))},
		{oid(1, 3, 6, 1, 5, 5, 7, 1, 1), sequence(sequence(oid(1, 3, 6, 1, 5, 5, 7, 48, 1), link))},
		{oid(2, 5, 29, policies), sequence(sequence(oid(1, 2, 1), sequence(sequence(oid(1, 2), link))))},
		{oid(2, 5, 29, keyUsage), element(0x03, []byte{1, 0x86})},
		{oid(2, 5, 29, purposes), sequence(oid(2, 5, 29, 37, 0))},
		{oid(2, 5, 29, inhibitAny), integer(0x02, 1)},
		{oid(2, 5, 29, nameConstraints), sequence(element(0xa1, sequence(text(dns, "b.test")),
			sequence(element(address, []byte{9, 0, 0, 0, 255, 0, 0, 0}))))},
		{oid(2, 5, 29, alternativeNames), sequence(element(directory, subject()))},
	}
}

func varyExtensions(s *scenario) {
	d := pick(s, s.chain...)
	for range pick(s, 1, 1, 2) {
		odd := pick(s, oddExtensions()...)
		d.add(odd[0], s.oneIn(2), pick(s, odd[1], odd[1], odd[1], odd[1], sequence(), element(0x05)))
	}
}

func varyVersions(s *scenario) {
	d := pick(s, s.chain...)
	if d.version = pick(s, 1, 1, 1, 2, 4); !s.oneIn(4) {
		d.extensions = nil
	}
}

func varySubjects(s *scenario) {
	d := pick(s, s.chain...)
	names := some(s, 0, 2, text(0x0c, "grün"), text(0x0c, "\xff"), text(0x13, "a*b"), text(0x13, "a_b"),
		text(0x14, "gr\xfcn"), text(0x16, "a@b"), text(0x1e, "\x00a\x01\x00\x00\x00"), text(0x1e, "\xd8\x00"),
		text(0x12, "1 2"), text(0x1c, "\x00\x00\x00a"), text(0x0c, ""))
	d.subject = subject(names...)
	d.serial = pick(s, d.serial, d.serial, []byte{0}, []byte{0x80, 1}, []byte{0, 1}, slices.Repeat([]byte{7}, 24))
}

func varyAlgorithms(s *scenario) {
	at := s.IntN(len(s.chain))
	s.chain[at].key = pick(s, s.keys.other...)
	if at > 0 && s.oneIn(8) {
		s.chain[at].key, s.stricter = pick(s, s.keys.weak...), true
	}
	d := s.chain[max(at-1, 0)]
	d.hash = pick(s, crypto.SHA1, crypto.SHA256, crypto.SHA256, crypto.SHA384, crypto.SHA512)
	d.salt = pick(s, 0, 0, d.hash.Size(), d.hash.Size(), 20)
}

// twin returns another certificate with the subject and the key of d.
func (s *scenario) twin(d, issuer *draft) *draft {
	twin := s.newCA(issuer)
	twin.subject, twin.key = d.subject, d.key
	return twin
}

// spoil makes a CA certificate useless in one of several ways.
func (s *scenario) spoil(d *draft) {
	switch s.IntN(5) {
	case 0:
		d.to = text(0x17, "210101000000Z")
	case 1:
		d.set(purposes, false, sequence(oid(1, 2, 3)))
	case 2:
		d.set(nameConstraints, true, sequence(element(0xa0, sequence(text(dns, "other")))))
	case 3:
		d.set(basicConstraints, true, nil)
	default:
		d.signer = s.keys.other[2]
	}
}

func varyPaths(s *scenario) {
	leaf, ca, root := s.chain[0], pick(s, s.chain[1:]...), s.chain[len(s.chain)-1]
	switch s.IntN(9) {
	case 0: // The leaf itself is in the CA file, or a certificate much like it.
		leaf.issuer = pick(s, leaf, leaf.issuer)
		s.roots = []*draft{pick(s, leaf, leaf, s.twin(leaf, nil))}
	case 1: // Any CA is trusted, and any part of the chain is sent.
		s.roots = []*draft{pick(s, ca, ca, s.newCA(nil))}
		s.presented = append([]*draft{leaf}, some(s, 0, len(s.chain), s.chain...)...)
	case 2: // Two CAs sign each other.
		other := s.newCA(root)
		s.presented = append(s.presented, other, s.twin(root, other))
		s.roots = []*draft{pick(s, root, s.twin(other, nil), s.newCA(nil))}
	case 3: // Many namesakes use up the search, unless a key ID points to the right one.
		for range pick(s, 2, 5, 97+s.IntN(4)) {
			namesake := s.twin(leaf.issuer, nil)
			namesake.key, namesake.signer = s.keys.other[0], s.keys.usual[0]
			s.roots = slices.Insert(s.roots, 0, namesake)
		}
		if s.oneIn(2) {
			leaf.set(authorityKeyID, false, sequence(text(0x80, "id")))
			leaf.issuer.set(subjectKeyID, false, text(0x04, "id"))
		}
	default: // A CA has been renewed or cross-signed, and some of its certificates are useless.
		other := s.newCA(nil)
		twin := s.twin(ca, pick(s, ca.issuer, other))
		for _, d := range some(s, 1, 2, ca, twin, other) {
			s.spoil(d)
		}
		s.roots = append(s.roots, other)
		if s.oneIn(3) {
			s.roots = append(s.roots, twin)
		} else {
			s.presented = append(s.presented, twin)
		}
	}
	rest := s.presented[1:]
	s.Shuffle(len(rest), func(a, b int) { rest[a], rest[b] = rest[b], rest[a] })
}

// varyBytes changes one byte of a certificate that has many extensions, and signs the result.
func varyBytes(s *scenario) {
	d := pick(s, s.chain...)
	if !slices.Contains(s.themes, "extensions") {
		for _, odd := range some(s, 2, 5, oddExtensions()[:11]...) {
			d.add(odd[0], false, odd[1])
		}
	}
	position, change := s.Float64(), pick(s, byte(1)<<s.IntN(8), byte(1+s.IntN(255)))
	d.damage = func(content []byte) { content[int(position*float64(len(content)))] ^= change }
}
