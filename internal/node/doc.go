// Package node runs a node of rota. It connects the other packages, which do not know each other, starts and stops them, reloads the
// configuration, runs the tasks of the leader, and reports the status. The commands are in cmd/rota. DESIGN.md explains how a node runs.
//
// # Files
//
//   - Start, stop, and the tasks of the leader: node.go, parts.go, leader.go, temporaryfiles.go
//   - Where events come from, and which state counts: mode.go, ownlog.go, stalls.go, states.go
//   - What waits while thousands of answers change: surge.go
//   - Restarts and backups: restart.go, storedzones.go, backup.go, damagedfiles.go
//   - The configuration in use, which package configfile keeps: currentconfig.go, reload.go
//   - Keys of signed zones: dnssec.go, parentds.go
//   - Votes: probing.go, reports.go, contact.go, vantages.go, startgrace.go
//   - Answers: publishers.go, pair.go, betterleader.go, nameserver.go, updates.go, transfers.go, serials.go, freeze.go, local*.go
//   - Whether this node could write a failover: trials.go, trialtroubles.go
//   - Whether the next failover would work: failoverfacts.go, failoverinputs.go, failoverreport.go, machines.go,
//     oldttls.go, uplinkanswers.go
//   - What name servers really answer: traffic.go
//   - What people see: api.go, whatif.go, acme.go, status.go, readiness.go, metrics.go, answerlog.go, incidents.go, replay.go, notify*.go
//   - Election by a Lease: lease*.go, standbyrequests.go
package node
