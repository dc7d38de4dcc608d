// Package raftadmin lets the command raftadmin (github.com/Jille/raftadmin) administer a cluster of rota. It has the
// gRPC service RaftAdmin, and the gRPC health service, in which quis.RaftLeader says whether this node is the leader.
// So raftadmin --leader multi:///A,B,C finds the leader. The cluster itself is a Node that the caller passes.
//
// raftadmin uses neither encryption nor authentication: whoever can connect on this machine can change the cluster. So
// the server listens only on loopback addresses and refuses connections from other machines, even if this machine
// forwards them.
//
// It differs from other RaftAdmin servers in three ways. The ids of rota's nodes are random, so the id shown is the
// node's name if that is unique; both are accepted. ApplyLog is refused, since only rota writes its log. And no call
// waits without end, because raftadmin sets no timeout: operations have 25 seconds, and Await returns after 30 at the
// latest.
//
// # Files
//
//   - The gRPC server: server.go, clusteraddress.go
//   - Its methods: service.go, operations.go, servernames.go
//   - What it needs of a node: node.go
package raftadmin
