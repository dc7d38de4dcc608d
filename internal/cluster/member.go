package cluster

import (
	"cmp"
	"time"
)

// Member is a node of the cluster.
type Member = ClusterMember

// ClusterMember is the name of Member in openapi.json.
type ClusterMember struct {
	ID      string `json:"id" doc:"Made once."`
	Name    string `json:"name" doc:"Empty until the node, or whoever added it, said it."`
	Site    string `json:"site,omitempty"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	Self    bool   `json:"self" doc:"It is the node that answers."`
	Leader  bool   `json:"leader"`

	LastContact time.Duration `json:"last_contact_ns" doc:"Since it answered the leader; -1: not known here, or never. Only the leader knows it of others."`
	SilentSince time.Time     `json:"silent_since,omitzero" doc:"While it does not answer the node that is asked: since when."`
	Trailing    uint64        `json:"trailing" doc:"Entries of the log that it does not hold yet. Means nothing while last_contact_ns is -1."`
}

// Label returns the name, or the id if the name is unknown.
func (m ClusterMember) Label() string { return cmp.Or(m.Name, m.ID) }
