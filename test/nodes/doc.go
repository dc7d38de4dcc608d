// Package nodes has the tests that start whole nodes in virtual time, and watch them as operators and clients do: by
// the API, queries, notifications and files. Among them are the stories, the routine, and the random faults.
//
// internal/node/nodetest is the harness. DESIGN.md explains how to run and extend the tests.
//
// # Files
//
//   - Pairs of ordinary events, judged by rota's promises: stories*_test.go
//   - What deploys, reboots and other ordinary work cost: routine*_test.go
//   - Random faults, and a week of them: randomfaults*_test.go
//   - Deciding alone, and commands with --here: withoutleader*_test.go
//   - Election by a Lease, and the removal of nodes: lease_test.go, membership_removal_test.go
//   - Full or hanging disks, and a lost network: disks_test.go, lostnetwork_test.go
//   - Edits, reloads and discovery: config_*_test.go, discovery_warnings_test.go
//   - Another program that writes the same records: publishers_secondwriter_test.go
//   - The API: api_*_test.go
//   - What people see: alerts_test.go, notify_test.go, incidents_test.go, traffic_test.go
//   - Shared by the tests: main_test.go, fixtures_test.go
package nodes
