// Package probing compares the speed of rota's prober with other programs: with probers (HAProxy, gdnsd, blackbox_exporter, fping), and with
// wrk and OpenSSL, which only send requests as fast as they can.
//
// All run on one machine and ask the same target on loopback addresses, in a separate network namespace. The prober is bound to one processor,
// the target to another. The result is the number of checks per second of processor time, so other load on the machine matters little.
//
// These benchmarks never fail because rota is slow. The tests of package probe check that its results are right. docs/reference/performance.md has the
// figures.
package probing
