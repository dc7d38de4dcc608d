// Package discover finds endpoints that are not configured by address. It looks up host names, again and again, and decides from the answers which addresses a
// name has. It also decides which services the targets in files and SRV records make. The addresses and services become part of the state of internal/rota.
//
// # Files
//
//   - Targets: files.go, inputs.go, srv.go
//   - Host names: names.go, found.go, search.go, dns64.go, memory.go
//   - Asking name servers: lookup.go, query.go
package discover
