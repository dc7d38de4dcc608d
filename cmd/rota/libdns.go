package main

import "github.com/rota-dns/rota/internal/provider"

// libDNSMaker makes a libdns provider of its settings, which are JSON. Files that users put beside libdns_none.go have this name.
type libDNSMaker = provider.LibDNSMaker
