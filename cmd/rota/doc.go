// Command rota does load balancing and failover with DNS. `rota run` is the service. Most other commands use the API of a running rota; some only read or
// write files. A command parses flags, calls and prints. Its constructor gets the console and the global flags, if it needs them.
//
// # Files
//
//   - The list of commands, and `rota version`: main.go; the flags that select a node and a configuration: globals.go
//   - What commands read and print: input.go, output.go
//   - Help, aliases, completion and manual pages: help.go, habits.go, man*.go
//   - Start: demo.go, init.go, doctor.go, run.go, migrate.go
//   - What is wrong, and why: status.go, explain.go, check.go, top*.go, get*.go, events.go, replay.go, propagation.go,
//     dig.go, login.go
//   - Overrides and freezes: override.go (maint, force), drain.go, drain_ready.go (also ready), drain_machine.go, failover.go, shift.go, freeze.go
//   - Configuration: validate.go, test.go, reload.go, config.go (also fmt), service.go, notify.go, secret.go
//   - The formats of the configuration and the API: schema.go (also openapi)
//   - Records in the DNS: records.go (also drift), records_apply.go (also plan, refresh), records_import.go
//     (also release), records_remove.go, dnssec.go, provider.go, libdns*.go
//   - The cluster: cluster.go, cluster_join.go (also bootstrap, token), cluster_snapshot.go
//   - Commands for other machines: agent.go, register.go, report.go
package main
