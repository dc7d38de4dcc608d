// Package api shows the state over HTTP and takes what people say: reads of everything rota knows, overrides, reload, the stream
// of events, metrics and health, with an OpenAPI 3.1 document that is made from the same types.
//
// A read asks internal/status for a view of one immutable State, and says how old that State is. A write becomes one Event, and
// is answered when the event is ordered. Each request passes the gate of internal/api/auth first.
//
// This package decides which event a request becomes, and whether the request is refused. For example, it chooses the endpoints
// that a failover drains, and refuses a failover without a standby. It sees only the state of this node, which may be old, so a
// rule that must hold against concurrent requests also stands in State.Apply. It never chooses the addresses of an answer.
//
// See DESIGN.md beside this file for who may do what and why.
//
// # Files
//
//   - Server, which listens and routes: api.go, listen*.go, serve.go, routes.go, openapi*.go, enum_generated.go, pages.go
//   - Callers: logins.go, limitedtokens.go
//   - What all operations share: input.go, match.go, unicode.go, output.go, errors.go
//   - Reader, which answers from memory: reader*.go, history.go, availability.go, incidents.go
//   - Writer, which appends events: writer.go; orders with --here: withoutleader.go
//   - Orders: overrides.go, aliasnames.go, reboot.go, failover.go, failback.go, shift.go, freeze.go, instructions.go
//   - Changes of the configuration: reload.go, definitions.go; how far a change has come: progress.go
//   - Drains, which says whether hosts are safe to stop: drains*.go
//   - Hosts, which register and report their health: hosts_*.go
//   - Members, tokens, the CA and backups: cluster*.go
//   - Diagnostics, which asks other machines: diagnostics.go, answercounts.go, plan.go, propagation.go, dnssec.go
//   - Forecaster, which runs simulations: whatif.go; the past as a test file: replay.go
//   - Streams of events, and monitoring: events.go, events_local.go, metrics*.go, health.go
package api
