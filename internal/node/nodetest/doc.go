// Package nodetest runs whole nodes of rota inside a test's process. Only what is around the nodes is replaced: the
// network, the disk, the clock, and other servers.
//
// A [Cluster] has one of two layouts:
//
//   - [Start] gives each node its own simulated machine, in a synctest bubble. The test can break lines and disks, and
//     the harness supplies endpoints, the publishers' name servers, receivers, and the API server of Kubernetes.
//   - [OnLoopback] and its variants put all nodes on one machine, in virtual or real time. The test supplies the
//     servers, so this layout suits tests of certificates and members, and tests with other programs.
//
// The package does not import internal/node, so that the tests inside that package can use it too. The TestMain of a
// package passes the constructor of a node to [Main].
//
// # Files
//
//   - What all layouts share: main.go, cluster.go, node.go, process.go, client.go, pages.go
//   - The layouts: layout_machines.go, layout_loopback.go
//   - The world around simulated machines: endpoints.go, dnsserver.go, receivers.go, faults.go, prometheus.go
//   - Configurations and expectations that several tests share: setups.go, setups_loopback.go, expect.go
//   - What the tests of one subject share: twoservers.go, nextfailover.go, nameserver.go, clusterport.go
package nodetest
