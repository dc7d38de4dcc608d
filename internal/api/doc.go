// Package api shows the state over HTTP and takes what people say: reads of everything rota knows, overrides, reload, the stream
// of events, metrics and health, with an OpenAPI 3.1 document that is made from the same types.
//
// Nothing here decides. A read is computed from one immutable State when it is asked for and says how old that State is; a write
// becomes one Event and is answered when the event is ordered. Whoever may open the unix socket is trusted, as the file's
// permissions say; over TCP a bearer token decides, and what no rule allows is refused.
//
// See DESIGN.md beside this file for who may do what and why.
//
// # Files
//
//   - Server, which listens and routes: api.go, listen.go, spare.go, serve.go, routes.go, operations.go, pages.go
//   - Auth: auth.go, names.go, admission.go, sender.go, peer_*.go, guesses.go, ratelimit.go, sessions.go, logins.go
//   - JSON: types.go, json.go, output.go
//   - Reader: reader.go, lists.go, match.go, history.go, maintenance.go, removed.go, witness.go
//   - The view of one moment: view.go, vantages.go, reasons.go, checks.go, endpoints.go, services.go, explain*.go, zones.go, clients.go, deadanswer.go,
//     places.go, aliases.go
//   - Problems: problems*.go
//   - Writer, Hosts and changes of the cluster: writer.go, overrides.go, failover.go, local.go, failback.go, register.go, say.go, cluster.go, authority.go,
//     definitions.go, etag.go, downgrade.go
//   - Diagnostics, Forecaster, and signed zones: diagnostics.go, plan.go, whatif.go, forecast.go, dnssec.go
//   - Streams and past events: event*.go, changes.go, latestchanges.go, replay.go
//   - Metrics: metric*.go
package api
