package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
)

// takesNames recognizes commands with domain names as arguments.
var takesNames = regexp.MustCompile(`\b(NAME|MATCH|SERVICE|ZONE)\b`)

// acceptLetters lets people type names as they write them, such as bücher.example.org. The DNS and the API have xn--bcher-kva.example.org.
func acceptLetters(c *cobra.Command) {
	if run := c.RunE; run != nil && takesNames.MatchString(c.Use) && !strings.Contains(c.Use, "FILE") {
		c.RunE = func(c *cobra.Command, args []string) error {
			for i, a := range args {
				args[i] = encodedName(a)
			}
			return run(c, args)
		}
	}
	for _, sub := range c.Commands() {
		acceptLetters(sub)
	}
}

// encodedName encodes the labels of a name that have other letters than ASCII. An address or a host name may follow after a slash.
func encodedName(s string) string {
	name, address, endpoint := strings.Cut(s, "/")
	if strings.Contains(name, ":") { // a URL, site:NAME or label:KEY=VALUE
		return s
	}
	labels := strings.Split(name, ".")
	for i, l := range labels {
		if !isASCII(l) {
			if n, err := config.ParseService(l); err == nil {
				labels[i] = n.Short()
			}
		}
	}
	if name = strings.Join(labels, "."); endpoint {
		name += "/" + encodedName(address)
	}
	return name
}

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r >= 0x80 }) }
