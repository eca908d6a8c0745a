// Says what Go's package net, and etcd's check of URLs, make of texts.
//
// The arguments are a question ("address", "url" or "srv") and a file with a JSON list of texts.
// The output is a JSON list with a response for each, or null where Go refuses the text.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"slices"
	"strconv"

	"go.etcd.io/etcd/client/pkg/v3/types"
)

// address returns the host, the port, and the sorted IP addresses with the number of their zone.
func address(text string) any {
	host, service, err := net.SplitHostPort(text)
	if err != nil {
		return nil
	}
	port, err := net.LookupPort("tcp", service)
	if err != nil {
		return nil
	}
	found, _ := net.DefaultResolver.LookupIPAddr(context.Background(), host)
	if host == "" {
		found = []net.IPAddr{{IP: net.IPv4zero}}
	}
	addresses := []string{}
	for _, ip := range found {
		addresses = append(addresses, fmt.Sprintf("%s%%%d", ip.IP, zoneIndex(ip)))
	}
	slices.Sort(addresses)
	return []any{host, port, addresses}
}

func zoneIndex(ip net.IPAddr) int {
	if ip.IP.To4() != nil {
		return 0
	}
	if link, err := net.InterfaceByName(ip.Zone); err == nil {
		return link.Index
	}
	index, _ := strconv.Atoi(ip.Zone)
	return index
}

// url returns the text from which member IDs are made, and the host and port that are dialled.
func url(text string) any {
	urls, err := types.NewURLs([]string{text})
	if err != nil {
		return nil
	}
	port, err := net.LookupPort("tcp", urls[0].Port())
	if err != nil {
		return nil
	}
	return []any{urls[0].String(), urls[0].Hostname(), port}
}

// srv returns the targets of the SRV records of a name.
func srv(name string) any {
	_, records, err := net.LookupSRV("", "", name)
	if err != nil {
		return nil
	}
	targets := []string{}
	for _, record := range records {
		targets = append(targets, record.Target)
	}
	return targets
}

func main() {
	evaluate := map[string]func(string) any{"address": address, "url": url, "srv": srv}[os.Args[1]]
	input, err := os.ReadFile(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	var texts []string
	if err := json.Unmarshal(input, &texts); err != nil {
		log.Fatal(err)
	}
	results := make([]any, len(texts))
	for i, text := range texts {
		results[i] = evaluate(text)
	}
	if err := json.NewEncoder(os.Stdout).Encode(results); err != nil {
		log.Fatal(err)
	}
}
