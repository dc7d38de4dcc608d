// Package answers measures rota's name server beside gdnsd, Knot, NSD and CoreDNS: see docs/reference/performance.md.
package answers
