package rota

import "time"

// Propagation is what the name servers of a zone, and resolvers, answer for one name, each asked for it now.
type Propagation struct {
	Name       string         `json:"name"`
	Publisher  string         `json:"publisher"`
	Zone       string         `json:"zone"`
	At         time.Time      `json:"at"`
	Everywhere bool           `json:"everywhere" doc:"Every server says what is wanted, over every transport that it answers."`
	Want       []Wanted       `json:"want" nullable:"false"`
	Views      []ServerView   `json:"views" nullable:"false" doc:"A server and transport each, for each type."`
	Public     []ServerView   `json:"public,omitempty" doc:"What the resolvers that are configured say; the TTL is what remains."`
	Findings   []ProofFinding `json:"findings" nullable:"false"`
	Blind      []string       `json:"blind,omitempty"`
	Notes      []string       `json:"notes,omitempty" doc:"What was seen and may be as it is meant to be."`
	Denials    []Denial       `json:"denials,omitempty" doc:"What caches may still hold of the time in which the name was empty."`
	Changes    []ChangeSeen   `json:"changes" nullable:"false"`
	Leaving    []LeavingData  `json:"leaving" nullable:"false" doc:"What left the name, and until when caches may hold it."`
}

// Wanted is the answer that servers should give.
type Wanted struct {
	Type Type     `json:"type"`
	Data []string `json:"data" nullable:"false"`
	TTL  uint32   `json:"ttl"`
	Some bool     `json:"some,omitempty" doc:"Any part of it is right."`
}

// ServerView is the answer of one server.
type ServerView struct {
	Server    string        `json:"server"`
	Transport string        `json:"transport" enum:"udp,tcp"`
	Origin    bool          `json:"origin,omitempty"`
	Serial    uint32        `json:"serial,omitempty"`
	Type      Type          `json:"type"`
	Data      []string      `json:"data" nullable:"false"`
	Alias     string        `json:"alias,omitempty" doc:"The CNAME that stands there instead."`
	TTL       uint32        `json:"ttl,omitempty"`
	Rcode     string        `json:"rcode,omitempty"`
	Cut       bool          `json:"truncated,omitempty"`
	RTT       time.Duration `json:"rtt_ns,omitempty"`
	Agrees    bool          `json:"agrees"`
	Trouble   string        `json:"trouble,omitempty" enum:"silent,closed,malformed,blind" doc:"Why there is no answer."`
	Text      string        `json:"text,omitempty"`
}

// ChangeSeen says which servers already answer with a change.
type ChangeSeen struct {
	Event   uint64        `json:"event"`
	Type    Type          `json:"type"`
	Decided time.Time     `json:"decided"`
	First   []FirstSeen   `json:"first" nullable:"false" doc:"In order of time."`
	Visible time.Time     `json:"visible,omitzero" doc:"Everywhere; absent: not yet."`
	Took    time.Duration `json:"took_ns,omitempty" doc:"From the decision to visible everywhere."`
	Unseen  []string      `json:"unseen,omitempty" doc:"Servers that did not answer: they are no part of it."`
}

// FirstSeen says when a server first answered with a change.
type FirstSeen struct {
	Server    string        `json:"server"`
	Transport string        `json:"transport"`
	After     time.Duration `json:"after_ns" doc:"From the decision."`
}

// LeavingData is data that was removed from a name.
type LeavingData struct {
	Type   Type      `json:"type"`
	Data   string    `json:"data"`
	TTL    uint32    `json:"ttl" doc:"The longest it was seen with."`
	Gone   time.Time `json:"gone,omitzero" doc:"When the last server was first seen without it."`
	Proven bool      `json:"proven" doc:"Every server was seen without it."`
	Until  time.Time `json:"until,omitzero" doc:"When it has expired in all caches that respect the TTL; only if all name servers have confirmed the removal."`
	Unseen []string  `json:"unseen,omitempty" doc:"Servers that still answer it, or of which that cannot be said."`
}

// Denial is a negative answer that resolvers may have cached while a name had no records of a type.
type Denial struct {
	Name  string    `json:"name"`
	Type  Type      `json:"type"`
	Says  string    `json:"says,omitempty" doc:"What a wildcard answered meanwhile; absent: that the name does not exist."`
	TTL   uint32    `json:"ttl" doc:"For how many seconds they hold it."`
	Until time.Time `json:"until" doc:"When no honest cache holds it any more."`
	Open  bool      `json:"open,omitempty" doc:"Not every server shows the new records yet, so it may last longer."`
}
