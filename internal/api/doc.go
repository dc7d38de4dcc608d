// Package api shows the state over HTTP and takes what people say: reads of everything rota knows, overrides, reload, the stream
// of events, metrics and health, with an OpenAPI 3.1 document that is made from the same types.
//
// Nothing here decides. A read asks internal/status for a view of one immutable State and says how old that State is; a write
// becomes one Event and is answered when the event is ordered. Each request passes the gate of internal/api/auth first.
//
// See DESIGN.md beside this file for who may do what and why.
//
// # Files
//
//   - Server, which listens and routes: api.go, listen.go, spare.go, peer_*.go, serve.go, routes.go, declare.go, operations.go, pages.go
//   - Callers: logins.go, names.go
//   - JSON: types.go, json.go, output.go, faults.go
//   - Reader: reader.go, lists.go, match.go, history.go, incidents.go, readiness.go, witness.go
//   - Writer, Hosts and changes of the cluster: writer.go, overrides.go, failover.go, local.go, failback.go, shift.go, register.go, say.go, cluster.go, authority.go,
//     definitions.go, etag.go, downgrade.go, changelog.go, reload.go
//   - Diagnostics, Forecaster, and signed zones: diagnostics.go, answers.go, plan.go, whatif.go, forecast.go, dnssec.go
//   - How far a change has come: progress*.go
//   - Streams and past events: event*.go, replay.go
//   - Metrics: metric*.go
package api
