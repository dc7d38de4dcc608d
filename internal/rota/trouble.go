package rota

import (
	"fmt"
	"strings"
)

// Trouble is something that is wrong with a node although it works. Kind, Node and Subject identify it, also in alerts.
// It has no level: internal/status decides that.
type Trouble struct {
	Kind    TroubleKind // empty only if an older node has sent it
	Node    string      // empty: this node, or the whole cluster
	Subject string      // such as a zone, if a node can have several troubles of this kind
	Cause   string      // what is wrong and what follows from it, without the node
	Advice  string      // what helps, unless Cause has it: that may quote an error, or be the whole text of another node

	Facts TroubleFacts // zero unless a leader of this release has reported a trouble with a DNS

	Concerns *Concerned // nil: the trouble is not limited to a part of the configuration, or another node has sent it
}

// Concerned is the part of the configuration that a trouble is about. It has a publisher, or some of the other fields.
type Concerned struct {
	Publisher string
	Zones     []Name // of the publisher; none: all its zones

	Services  []Name
	Source    string // of discovered services
	HostNames []Name // of endpoints
}

// TroubleFacts has the values from which another node describes a leader's trouble with a DNS in its own words.
type TroubleFacts struct {
	Publisher string `json:"publisher,omitempty"` // that cannot write
	Reason    string `json:"reason,omitempty"`    // the publisher's error, or which dead address clients get and why
	Command   string `json:"command,omitempty"`   // to run on the leader
	Ends      bool   `json:"ends,omitempty"`      // Command ends the trouble, instead of showing more about it
	NamesAll  bool   `json:"names_all,omitempty"` // the subject has every service with a dead address
}

// Older nodes send and read no kinds. They know these by the first words of the text.
const (
	UndecidedPrefix   = "nothing new can be decided"
	NoQuorumPrefix    = UndecidedPrefix + ": too few vantages vote"
	DeadPrefix        = "clients get a dead address"
	TwoClustersPrefix = "there are two clusters with the same id"
	ClockPrefix       = "the clocks of nodes differ"
)

// Troublef returns a trouble with a formatted cause.
func Troublef(kind TroubleKind, format string, args ...any) Trouble {
	return Trouble{Kind: kind, Cause: fmt.Sprintf(format, args...)}
}

// TroublesOf returns one trouble whose cause is the error, or none for nil.
func TroublesOf(kind TroubleKind, err error) []Trouble {
	if err == nil {
		return nil
	}
	return []Trouble{{Kind: kind, Cause: err.Error()}}
}

// Undecided reports whether the trouble says why nothing can be decided.
func (t Trouble) Undecided() bool { return t.Kind == TroubleUndecided || t.Kind == TroubleNoQuorum }

// Text returns the cause and the advice. A colon is between them, unless the cause ends with a full stop or a semicolon.
func (t Trouble) Text() string {
	switch {
	case t.Advice == "":
		return t.Cause
	case strings.HasSuffix(t.Cause, "."), strings.HasSuffix(t.Cause, ";"):
		return t.Cause + " " + t.Advice
	}
	return t.Cause + ": " + t.Advice
}

// String returns the text with the node.
func (t Trouble) String() string {
	switch {
	case t.Node == "":
		return t.Text()
	case t.Kind == TroubleSilent, t.Kind == TroubleStale:
		return t.Node + " " + t.Text()
	}
	return t.Node + ": " + t.Text()
}

// TroubleTexts returns the String of each trouble.
func TroubleTexts(all []Trouble) (out []string) {
	for _, t := range all {
		out = append(out, t.String())
	}
	return out
}
