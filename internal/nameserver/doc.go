// Package nameserver is an authoritative name server (RFC 1034, RFC 1035) for the zones that rota serves itself. All
// records come from the present state.State. While that has no zones for this node, static records come from its file.
//
// The function lookup finds the answer. It is pure: its arguments are the zones, a State, the question and a source
// of random numbers. Most queries over UDP get an answer that was packed when the State changed.
//
// DESIGN.md has the rules and the trade-offs.
//
// # Files
//
//   - The server: server.go; following the State: refresh.go; counters: stats.go
//   - Sockets and transports: listen*.go, udp*.go, tcp*.go, dot.go, doh.go
//   - From a packet to its reply: query*.go; reading and packing messages: message.go
//   - Finding an answer: lookup*.go; choosing its addresses: pick.go, shift.go
//   - Zones, and the names that services and registered hosts add to them: zone*.go
//   - Answers that are packed when the State changes: prepared*.go
//   - DNSSEC: dnssec*.go
//   - Dynamic updates: update*.go; zone transfers and NOTIFY: transfer*.go; their signatures: tsig.go
//   - Forged queries: cookies.go, ratelimit.go, exemptclients.go
//   - Answers during a restart: restart_*.go; strict names that are withheld after a start: doubts.go
package nameserver
