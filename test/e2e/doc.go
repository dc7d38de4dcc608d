// Package e2e runs the real program against real servers: BIND, nginx, and clients that send queries all the time.
//
// Tests of clusters run in a simulated network: each node, name server and endpoint has its own network namespace, and a router between them
// simulates faults (nftables; /dev/net/tun for delays). The namespaces have no names, so nothing is left when the process of the test ends.
// This needs root. A watcher sends queries to every name server, and every answer must be right at any time.
//
// Tests with Kubernetes run the real API server, controllers and kube-proxy in such a network, without containers.
//
// The environment variable ROTA_E2E_BINARY names the program to test, for example from a package. Without it, the tests build one.
// ROTA_E2E_BINARY_RACE names the same program with the race detector, and ROTA_E2E_BINARY_<commit> that of a release.
package e2e
