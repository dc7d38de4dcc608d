// Package membership knows who belongs to a cluster, and keeps their certificates. It connects internal/link with internal/cluster. What it needs
// of a running node is the interface Node.
//
// # Files
//
//   - The cluster port: network.go, requests.go, raftcallers.go
//   - Becoming a member: join.go, bootstraprequest.go, membershiprequest.go, tokens.go
//   - Commands of operators: members.go, raftadmin.go
//   - Addresses: address.go, movednodes.go
//   - Other nodes and clusters: nodehealth.go, nodefacts.go, otherclusters.go, versions.go, verify.go
//   - Certificates: clusterca.go, rotateca.go, nodecertificate.go, apicertificate.go, stored_ca.go
package membership
