package rota

import (
	"net/netip"
	"time"
)

// NodeStatus is what a node knows of its cluster, and how far it has followed the log.
type NodeStatus struct {
	Cluster  string `json:"cluster" doc:"Id, made once."`
	NodeID   string `json:"node_id" doc:"Id, made once."`
	Node     string `json:"node"`
	Raft     string `json:"raft" doc:"leader, follower, candidate or shutdown."`
	Term     uint64 `json:"term"`
	Leader   string `json:"leader,omitempty" doc:"Name of the leader; empty: none."`
	Leading  bool   `json:"leading" doc:"This node leads and the state knows it."`
	Last     uint64 `json:"last_index"`
	Commit   uint64 `json:"commit_index"`
	Applied  uint64 `json:"applied_index"`
	Snapshot uint64 `json:"snapshot_index"`

	LastContact time.Duration `json:"last_contact_ns" doc:"Since the leader was heard of; 0 on the leader, -1 never."`
	Voters      int           `json:"voters"`
	Voter       bool          `json:"voter"`
	Removed     bool          `json:"removed,omitempty" doc:"The cluster goes on without this node."`
	Behind      uint64        `json:"behind" doc:"Entries that are known to be committed and are not in the state yet."`
	StaleSince  time.Time     `json:"since,omitzero" doc:"The state may be older than the cluster's since then; absent: it is current."`

	GeoIP *GeoIPStatus `json:"geoip,omitempty" doc:"Absent without dns.geoip."`
}

// GeoIPStatus describes the location database of a node.
type GeoIPStatus struct {
	Path  string    `json:"path"`
	Hash  string    `json:"hash,omitempty" doc:"SHA-256 of the database in use; empty: none is in use."`
	Built time.Time `json:"built,omitzero" doc:"When the database in use was made."`
	Error string    `json:"error,omitempty" doc:"Why the file cannot be used. The last good database stays in use."`
}

// SignOfLife is an address that this node finds down, and that the other of two nodes has written to a DNS while neither
// had a leader. It proves that the other node was running at that time, and that it found the address up.
type SignOfLife struct {
	Address netip.Addr
	Site    string    // of the endpoint; empty: it has none
	Seen    time.Time // when this node read the record
	Until   time.Time // the address counts as up until then
}
