// Command rota does load balancing and failover with DNS. `rota run` is the service. Most other commands use the API of a running rota; some only read or
// write files. A command parses flags, calls and prints. Its constructor gets the console and the global flags, if it needs them.
//
// # Files
//
//   - The list of commands, their global flags, `rota version` and `rota openapi`: main.go
//   - What commands read and print: input.go, output.go
//   - Help, aliases, completion and manual pages: help.go, man*.go
//   - Start: demo.go, init.go, doctor.go, run.go, migrate.go
//   - What is wrong, and why: status.go, explain.go, check.go, top.go, get.go, events.go, replay.go, propagation.go,
//     dig.go, login.go
//   - Overrides and freezes: override.go (maint, force), drain.go (also ready), failover.go, shift.go, freeze.go
//   - Configuration: validate.go, test.go, reload.go, config.go (also fmt, schema), service.go, notify.go, secret.go
//   - Records in the DNS: records.go (also drift, remove), records_apply.go (also plan, refresh), records_import.go
//     (also release), dnssec.go, provider.go, libdns*.go
//   - The cluster: cluster.go, cluster_join.go (also bootstrap, token), cluster_snapshot.go (also downgrade)
//   - Commands for other machines: agent.go, register.go, report.go
package main
