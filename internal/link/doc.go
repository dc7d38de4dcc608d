// Package link connects rota's processes: one TCP port with TLS 1.3, certificates on both sides, and several protocols
// that are selected by ALPN. It verifies the other side of each connection and passes the connection on.
//
// A certificate contains an Identity as the URI rota://CLUSTER/node/ID or rota://CLUSTER/agent/NAME. CA issues
// certificates, Credentials renews those of a process, Tokens are for new nodes and agents, Port accepts connections
// and Dialer opens them.
//
// See DESIGN.md for the order of the checks, and their reasons.
//
// # Files
//
//   - The cluster port: port.go, limits.go, refusal.go, waitforcaller.go
//   - Connecting to other nodes: dial.go, callerformat.go, lastaddresses.go
//   - The certificate authority: ca.go, nextca.go, servercertificate.go
//   - The certificate of a node or an agent: credentials.go, identity.go, validity.go, keyfiles.go
//   - Joining: join.go, joinid.go, token.go
package link
