// Package build makes what a configuration asks for, without sockets or a data directory. Nodes and commands share it, so they accept the same.
//
// # Files
//
//   - A whole configuration, and the version of rota: build.go
//   - Publishers, receivers, checks and sources of services: backends.go, checks.go, sources.go
//   - The rights of the process: sandbox.go
package build
