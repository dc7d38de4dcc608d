// Package answers measures rota's name server beside gdnsd, Knot, NSD and CoreDNS: see contributing/benchmarks.md.
package answers
