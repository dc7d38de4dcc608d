// Package discover finds endpoints that are not configured by address. It looks up host names, again and again, and decides from the answers which addresses a
// name has. It also decides which services the targets in files make. The addresses and services become part of the state of internal/rota.
//
// # Files
//
//   - Target files: files.go, inputs.go
//   - Host names: names.go, lookup.go, memory.go
package discover
