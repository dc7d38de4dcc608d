package promises

import "time"

// Record is everything that the judge knows about a story. Its lists are in the order of time.
type Record struct {
	Began  time.Time     // the start of the first event
	Length time.Duration // until the observer has stopped watching
	Events int

	Main, Standby string   // the addresses of the servers
	DNS           []string // the words by which a message can name the DNS that rota writes
	Nodes         []Node
	Names         []Name

	Changes  []Change
	Answers  []Answer
	Messages []Message
	Effects  []Effect
	Notes    []Note
}

// Node is a node of rota. Each of two nodes may write without a leader, but three nodes need a majority.
type Node struct{ Name, Machine string }

// Name is a DNS name on the two servers.
type Name struct {
	Name string
	Plan Plan
}

// Plan says which servers the clients of a name should use.
type Plan int

// The plans.
const (
	MainFirst  Plan = iota // the other server is a standby, or a spare of weight 0
	BothActive             // both servers share the clients
	Strict                 // like MainFirst, but only a person may send the clients back
	Database               // whichever server is the primary
)

// State is a way in which a part of the world differs from an ordinary day. Its text follows the name of that part.
type State string

// The states of a machine.
const (
	ApplicationDown State = "has no application"
	MachineDown     State = "is off"
	LineDown        State = "has no line"
	Drained         State = "is drained by a person" // for all names but the database
	Rebooting       State = "is in a reboot"         // from the stop of rota-drain@ until that unit has started again
	Replica         State = "is the replica"
)

// The states of a node, and of the parts that exist only once.
const (
	NodeStopped     State = "is stopped"
	DNSFails        State = "the primary fails every request"
	NameServersDead State = "the public name servers are dead"
	ReceiverRefuses State = "the receiver refuses messages"
)

// Change is the start or the end of a state.
type Change struct {
	At    time.Duration
	Part  string // the address of a machine, the name of a node, or empty
	State State
	Holds bool
}

// Answer is what the DNS gives for a name from some time on.
type Answer struct {
	At        time.Duration
	Name      string
	Addresses []string
	TTL       time.Duration
	Foreign   bool // another program has written it
}

// Message has the fields of a webhook's body that the judge reads.
type Message struct {
	Received time.Duration `json:"received"`

	Node     string    `json:"node"`
	Title    string    `json:"title"`
	Text     string    `json:"text"`
	Problems []Problem `json:"problems"`
	Open     []Entry   `json:"open"`
	Over     []Entry   `json:"over"`
	Missed   []Entry   `json:"missed"`
	AllClear bool      `json:"all_clear"`
}

// Problem is a problem that a message describes.
type Problem struct {
	IDs      []string `json:"ids"`
	New      bool     `json:"new"`
	Kind     string   `json:"kind"`
	Level    string   `json:"level"`
	Subject  string   `json:"subject"`
	Text     string   `json:"text"`
	Service  string   `json:"service"`
	Services []string `json:"services"`
	Next     string   `json:"next"`
	Ends     bool     `json:"ends"`
}

// Entry is an alert in the lists of a message.
type Entry struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	Kind  string    `json:"kind"`
	Level string    `json:"level"`
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

// Effect is what one incident says about one name.
type Effect struct {
	Name     string
	Incident string // its title
	Began    time.Duration
	Affected time.Duration
}

// Note is a line of the time line that the judge ignores.
type Note struct {
	At   time.Duration
	Text string
}
