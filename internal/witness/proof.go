package witness

import "time"

// ProofZone is a zone of a publisher, as its servers answer.
type ProofZone struct {
	Publisher string         `json:"publisher" doc:"dns is rota's own name server."`
	Zone      string         `json:"zone"`
	Servers   []ProofServer  `json:"servers" nullable:"false"`
	Findings  []ProofFinding `json:"findings" nullable:"false"`
	Blind     []string       `json:"blind,omitempty" doc:"What cannot be seen from here, which is not said to be wrong."`
	Notes     []string       `json:"notes,omitempty" doc:"What was seen and may be as it is meant to be."`
	Denials   []Denial       `json:"denials,omitempty" doc:"What caches may still hold of names that were empty for a time."`
	Hidden    bool           `json:"hidden,omitempty" doc:"The zone resolves, but none of its name servers has ever given this node an authoritative answer. The proof is not tried."`
	Pending   int            `json:"pending" doc:"Changes that not every server shows yet."`
	Oldest    time.Time      `json:"oldest,omitzero" doc:"Since when the oldest of them is waited for."`
}

//go:generate go run ../../tools/enum/main.go

// ServerState says whether a name server has the newest version of a zone.
//
//rota:enum
type ServerState string

const (
	// ServerInStep means that the server has the newest serial.
	ServerInStep ServerState = "in-step"

	// ServerBehind means that the server has an older serial.
	ServerBehind ServerState = "behind"

	// ServerLame means that the server answers, but not for the zone.
	ServerLame ServerState = "lame"

	// ServerSilent means that the server gives no valid answer, over UDP or TCP.
	ServerSilent ServerState = "silent"

	// ServerBlind means that this node cannot ask the server.
	ServerBlind ServerState = "blind"

	// ServerUnasked means that this node has not asked the server yet.
	ServerUnasked ServerState = "unasked"
)

// ProofServer is an address of an authoritative server.
type ProofServer struct {
	Server string        `json:"server" doc:"Name and address."`
	Origin bool          `json:"origin,omitempty" doc:"Where the publisher writes; the world is not sent there."`
	State  ServerState   `json:"state"`
	Serial uint32        `json:"serial,omitempty"`
	Asked  time.Time     `json:"asked,omitzero"`
	RTT    time.Duration `json:"rtt_ns,omitempty"`

	Unanswered bool `json:"-"` // with blind: it gave no answer, but the fault may be in this machine's network
}

// ProofFinding is a problem in the answers of a zone's name servers.
type ProofFinding struct {
	Code      string    `json:"code" enum:"stuck-secondary,lame,unreachable-tcp,unreachable-udp,foreign-data,split-view,delegation-mismatch,wrong-ds,missing-zone,serial-back,wildcard"`
	Server    string    `json:"server,omitempty" doc:"Absent: the zone as a whole."`
	Transport string    `json:"transport,omitempty"`
	Name      string    `json:"name,omitempty" doc:"With type: the records it shows at."`
	Type      string    `json:"type,omitempty"`
	Since     time.Time `json:"since"`
	Text      string    `json:"text"`
	Advice    string    `json:"advice"`
}

// Disagreement means that publishers of one service have different data.
type Disagreement struct {
	Service    string    `json:"service"`
	Publishers []string  `json:"publishers" nullable:"false"`
	Since      time.Time `json:"since"`
	Text       string    `json:"text"`
}

// Agreement says how many name servers have the wanted answer for a name.
type Agreement struct {
	Servers  int // that were asked
	Agreeing int
	OnlyOld  bool // the servers of a zone were asked for the last change of the name, and none of them has it
}
