package problem

// Each state has one word for people: on the page, on a terminal, and in the titles of messages. Scripts keep the
// released words, which are the status of a service and Problem.Word.

var getsWords = map[Gets]string{
	GetsPlanned:  "up",
	GetsUnknown:  "unknown",
	GetsFewer:    "degraded",
	GetsStandby:  "failed over",
	GetsSomeDead: "outage",
	GetsNothing:  "down",
}

// Label returns the word for people, or "" for a value that this version does not know.
func (g Gets) Label() string { return getsWords[g] }

// LabelFailingOver replaces "failed over" until this node has read the standby in the DNS, because the write may still fail.
const LabelFailingOver = "failing over"

// LabelLastResort replaces "failed over" if clients get a drained endpoint, because nobody may stop that server.
const LabelLastResort = "last resort"

// Label returns the word for people. A problem that decides what clients get has the word of its services.
func (p *Problem) Label() string {
	isAboutEndpoints := TraitsOf(p.Kind).Rank > 0
	switch {
	case p.ZonesFail():
		return getsWords[GetsNothing]
	case p.StandbyUnread && (isAboutEndpoints || p.OnStandby):
		return LabelFailingOver
	case p.Gets == GetsPlanned && p.Kind == KindDegraded: // a standby, for example
		return "host down"
	case p.Gets == GetsPlanned && p.Kind == KindPanic: // all endpoints are drained, and still work
		return LabelLastResort
	case p.Gets == GetsStandby && p.LastResort:
		return LabelLastResort
	case isAboutEndpoints && p.Gets != GetsPlanned && getsWords[p.Gets] != "":
		return getsWords[p.Gets]
	case p.OnStandby:
		return getsWords[GetsStandby]
	case p.Kind == KindDead:
		return getsWords[GetsSomeDead]
	case p.Kind == KindWarmup:
		return getsWords[GetsUnknown]
	}
	return p.Word()
}
