// Package node runs a node of rota. It connects the other packages, which do not know each other, starts and stops them, reloads the
// configuration, runs the tasks of the leader, and reports the status. The commands are in cmd/rota. DESIGN.md explains how a node runs.
//
// # Files
//
//   - Start and stop, which state counts, and the lists of a node's parts: node.go, parts.go
//   - Where events come from: mode.go, raftlog.go
//   - What the leader runs, what it tells the others, and when it hands over to a node that can write more: leader*.go
//   - Election by a Lease in Kubernetes: lease*.go
//   - Deciding alone, commands with --here, and two nodes that update another DNS: withoutleader*.go
//   - The configuration in use, which package configfile keeps: config_reload.go
//   - Restarts, backups, and damaged or temporary files: restart.go, backup.go, datadirectory.go
//   - This node's probes and its uplink; who votes, and how votes reach the leader: probing.go, votes_*.go
//   - The publishers, and the trials of whether this node could write a failover: publishers*.go
//   - rota's own name server, and the keys of signed zones: nameserver*.go, dnssec.go
//   - The freeze of a single node: freeze.go
//   - Whether the next failover would work: nextfailover*.go
//   - Whether this process should get queries, for /readyz and systemd: readyz.go
//   - The API and its certificate: api*.go
//   - Simulations on a running node: whatif.go; the past as a test file: replay.go
//   - What people see: status.go, metrics.go, answerlog.go, incidents.go, notify.go
//   - What waits while thousands of answers change: surge.go
package node
