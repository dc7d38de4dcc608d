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
//   - The server: server.go, stats.go, counted.go
//   - Zones: zone.go, zonestate.go, zoneindex.go, zonerecords.go, derived.go
//   - Finding an answer: message.go, client.go, lookup.go, names.go, pick*.go
//   - DNSSEC: signzone.go, sign.go, signcache.go, nsec.go, nsecchain.go
//   - Prepared answers: prepare.go, prepared.go, preparedalias.go, preparedtable.go, pagedlist.go, packedname.go, variants.go, shift.go, wirename.go, preparesigned.go, preparedsigned.go, packedsigned.go
//   - Sockets: listen.go, sockets*.go, udp*.go, worker.go, processors.go, unsent.go, tcp.go, accept*.go, transport.go, slow.go, dot.go, doh.go
//   - Signed requests and updates: tsig.go, update*.go
//   - Secondaries: transfer*.go, notify*.go
//   - Forged queries: cookies.go, ratelimit.go, exempt.go
//   - Answers during a start: journal.go, stored.go, interim.go
package nameserver
