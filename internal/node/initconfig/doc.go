// Package initconfig does the work of `rota init`: it leads from some names to a written configuration, and tells the
// user what it has found. cmd/rota has the flags, internal/node/direct asks the network, and internal/firststeps decides
// on the checks, the timing and the text of the file.
//
// # Files
//
//   - The options, the order of the steps, and the messages: init.go
//   - What the DNS has now: names.go, otherrecords.go
//   - The settings of a service: endpoints.go, publisher.go, secondnode.go
//   - Writing the file, also with --add and --force: write*.go
//   - When the file takes effect, and what to do next: runningnode.go, nextsteps.go
package initconfig
