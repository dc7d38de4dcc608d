// Package nodes has the tests that start whole nodes, mostly in virtual time, and watch them as operators and clients
// do: by the API, queries, notifications and files. Among them are the stories, the routine, and the random faults.
//
// internal/node/nodetest is the harness. DESIGN.md explains how to run and extend the tests.
//
// # Files
//
//   - Pairs of ordinary events, judged by rota's promises: stories*_test.go
//   - What deploys, reboots and other ordinary work cost: routine*_test.go
//   - Random faults, and a week of them: randomfaults*_test.go
//   - Deciding alone, and commands with --here: withoutleader*_test.go
//   - Two servers that update another DNS: twoservers_*_test.go
//   - Names with manual or strict failback: manualfailback_*_test.go
//   - Election by a Lease: lease_test.go
//   - Nodes that join, move, lose their files or are removed; agents: membership_*_test.go, agents_test.go
//   - Full or hanging disks, and a lost network: disks_test.go, lostnetwork_test.go
//   - Edits, reloads and discovery: config_*_test.go, discovery*_test.go
//   - Another program that writes the same records: publishers_secondwriter_test.go
//   - rota's own name server: nameserver_*_test.go
//   - Whether the next failover would work, and forecasts: nextfailover*_test.go, whatif_test.go
//   - The API: api_*_test.go
//   - What people see: alerts_test.go, notify_test.go, incidents_test.go, history_test.go, traffic_test.go
//   - Shared by the tests: main_test.go, fixtures_test.go
package nodes
