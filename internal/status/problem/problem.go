package problem

import (
	"cmp"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Problem is something that is wrong, in words for people.
type Problem struct {
	Kind      Kind      `json:"kind"`
	Subject   string    `json:"subject" doc:"What it is about, such as www.example.org, or bind example.org."`
	Text      string    `json:"text" doc:"What happens, who sees it and what clients get meanwhile, in a few short sentences."`
	Next      string    `json:"next,omitempty" doc:"A command that says more, or helps."`
	Ends      bool      `json:"ends,omitempty" doc:"That command ends the problem."`
	Dead      []string  `json:"dead,omitempty" doc:"Addresses that clients get although they fail their checks, at most 100. The effect says why. Such problems come first."`
	Since     time.Time `json:"since,omitzero" doc:"Since when it is as the text says; absent: not known."`
	By        string    `json:"by,omitempty" doc:"Who caused it, if a person did."`
	Service   string    `json:"service,omitempty" doc:"The service, if it is about one."`
	Services  []string  `json:"services,omitempty" doc:"The services, if several have the same problem for the same reason, such as a host that is down."`
	Publisher string    `json:"publisher,omitempty"`
	Zone      string    `json:"zone,omitempty"`
	Vantage   string    `json:"vantage,omitempty"`
	Node      string    `json:"node,omitempty"`
	OnlyPlace bool      `json:"only_place,omitempty" doc:"Failover works, but clients may not get the best site."`
	Bogus     bool      `json:"bogus,omitempty" doc:"Resolvers that validate DNSSEC answer SERVFAIL for the whole zone. Such problems come first, too."`
	Alone     bool      `json:"alone,omitempty" doc:"The node decides alone, so the verdicts are its own."`

	ProtectsAll bool `json:"protects_all,omitempty" doc:"With alone: the node only lacks a leader, and every name still fails over."`
	OnStandby   bool `json:"on_standby,omitempty" doc:"rota has chosen the standby for some of the services."`
	LastResort  bool `json:"last_resort,omitempty" doc:"Some of the services work only because a drained endpoint serves."`

	StandbyUnread bool `json:"standby_unread,omitempty" doc:"With gets standby: this node has not read the standby in every DNS."`

	Gets Gets `json:"gets,omitempty" enum:"planned,unknown,fewer,standby,some_dead,nothing" doc:"For a problem of endpoints, or of a zone that does not resolve: the worst that the clients of its services get, as in the field served of a service."`

	Level  Level    `json:"level,omitempty" enum:"outage,warning,unknown,note" doc:"How bad it is. outage: clients fail, or their answer does not follow the checks; warning: something is broken or waits for a person; unknown: there is no verdict yet; note: failover works, and nothing is urgent."`
	Scope  Scope    `json:"scope,omitempty" enum:"services,zones,publisher,all,cluster" doc:"The services that it affects. services: those in service or services; zones: those in zones, and unless they are bogus, of the publisher if one is named; publisher: those of the publisher, or of any if none is named, and with zones only in these; cluster: none."`
	Zones  []string `json:"zones,omitempty" doc:"The zones of the scope."`
	Cause  string   `json:"cause,omitempty" doc:"The part of the text that says what is broken."`
	Effect string   `json:"effect,omitempty" doc:"The part of the text that says what follows from that."`
	Advice string   `json:"advice,omitempty" doc:"The part of the text that says what helps."`

	ExceptZones []string `json:"except_zones,omitempty" doc:"Zones below those in zones that are not in the scope."`

	// Judged is the finding of readiness, with its cause and subject, that the problem puts into words. It may be nil.
	Judged *readiness.Finding `json:"-"`
}

// KindRisk marks a note that only has the form of a problem. It is in no list of problems, so it has no traits and is
// not among the values of Kind.Enum.
const KindRisk Kind = "risk"

// SetDefaults sets the level and the scope from the kind, unless they are set.
func (p *Problem) SetDefaults() {
	k := TraitsOf(p.Kind)
	if len(p.Named()) > 0 {
		k.Scope = ScopeServices
	}
	p.Level, p.Scope = cmp.Or(p.Level, k.Level), cmp.Or(p.Scope, k.Scope)
}

// Named returns the services that the problem names.
func (p *Problem) Named() []string {
	if p.Service != "" {
		return []string{p.Service}
	}
	return p.Services
}

// Word returns the kind in a word or two for people.
func (p *Problem) Word() string {
	switch {
	case p.Alone && p.StopsVerdicts():
		return "alone"
	case p.OnStandby:
		return "failover"
	case p.IsWaitingChange():
		return "waiting"
	}
	return cmp.Or(TraitsOf(p.Kind).Word, string(p.Kind))
}

// IsWaitingChange reports whether a change is held only by a wait that ends by itself, and is not overdue.
func (p *Problem) IsWaitingChange() bool { return p.Kind == KindHeld && p.Level == LevelNote }

// Brief returns the problem in one line, without a full stop.
func (p *Problem) Brief() string {
	what := strings.TrimSuffix(cmp.Or(p.Cause, p.Effect, p.Subject), ".")
	if rest, ok := strings.CutPrefix(what, "It "); ok {
		what = p.Subject + " " + rest
	}
	word := p.Word()
	if p.By != "" {
		word += " by " + p.By
	}
	return word + ": " + what
}

// StopsVerdicts reports whether the problem means that verdicts are only remembered, whatever the checks find now; or with Alone, that they are only those of this node.
func (p *Problem) StopsVerdicts() bool {
	return p.Kind == KindOutdated || p.Kind == KindUndecided
}

// IsOwnState reports whether the problem is about rota's nodes and vantages, and not about services or their DNS.
func (p *Problem) IsOwnState() bool {
	return p.StopsVerdicts() || p.Kind == KindSilent || p.Kind == KindNode
}

// ClientsFail reports whether clients get an address that fails its checks.
func (p *Problem) ClientsFail() bool {
	atFrozenNode := p.Kind == KindFrozen && p.Level == LevelOutage
	return len(p.Dead) > 0 || p.Kind == KindDead || atFrozenNode
}

// ZonesFail reports whether resolvers get no answer for any name in Zones.
func (p *Problem) ZonesFail() bool { return p.Level == LevelOutage && p.Scope == ScopeZones }

// Escalated reports whether the problem is an outage, although most of its kind are none.
func (p *Problem) Escalated() bool {
	return p.Level == LevelOutage && TraitsOf(p.Kind).Level != LevelOutage
}

// IsUnready reports whether the problem is a defect that the judgment of a service shows too.
func (p *Problem) IsUnready() bool { return p.Kind == KindUnready }

// NextIfFrozenElsewhere is the next command for the freeze of another node.
const NextIfFrozenElsewhere = "rota cluster status"

// IsFrozenElsewhere reports whether the problem is the freeze of another node, which `rota thaw` does not end here.
func (p *Problem) IsFrozenElsewhere() bool {
	return p.Kind == KindFrozen && p.Next == NextIfFrozenElsewhere
}

// AddText adds whole sentences to the text.
func (p *Problem) AddText(s string) { p.Text = humanize.JoinSentences(p.Text, s) }

// AddCause is AddText for what is broken. The first cause is the main one.
func (p *Problem) AddCause(s string) {
	p.AddText(s)
	p.Cause = cmp.Or(p.Cause, strings.TrimSpace(s))
}

// AddEffect is AddText for what follows. The first effect is the main one.
func (p *Problem) AddEffect(s string) {
	p.AddText(s)
	p.Effect = cmp.Or(p.Effect, strings.TrimSpace(s))
}

// AddAdvice is AddText for what helps.
func (p *Problem) AddAdvice(s string) {
	p.AddText(s)
	p.Advice = humanize.JoinSentences(p.Advice, s)
}
