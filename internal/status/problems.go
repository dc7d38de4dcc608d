package status

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Problem is something that is wrong, in words for people.
type Problem struct {
	Kind      string    `json:"kind" enum:"outdated,undecided,frozen,down,panic,dead,unexpected,failing,differs,unreachable,degraded,held,failback,silent,node,warmup,removed" doc:"outdated: the state of this node may be old; undecided: nothing can be decided now; frozen: somebody stopped all automatic changes; panic: too few endpoints of a service are up, so health is ignored; down: no endpoint of a service, or of one of its address families, is up, or it has none; dead: clients get an address that fails its checks, for another reason than these two; unexpected: more endpoints are up than expect_up; failing: a publisher cannot write; differs: name servers do not answer what is wanted; unreachable: a site is up, but the vantages of another one cannot reach it; degraded: some endpoints are down; held: a safety limit delays a change, or removed addresses serve because no new one is up; failback: a better priority or a nearer site is up again, and waits for a person; silent: a vantage does not vote; node: anything else that is wrong with a node, its GeoIP database, or the vantages of a site; warmup: there is no verdict yet; removed: a service was removed from the configuration, and its records stay in another DNS."`
	Subject   string    `json:"subject" doc:"What it is about, such as www.example.org, or bind example.org."`
	Text      string    `json:"text" doc:"What happens, who sees it and what clients get meanwhile, in a few short sentences."`
	Next      string    `json:"next,omitempty" doc:"A command that says more, or helps."`
	Ends      bool      `json:"ends,omitempty" doc:"That command ends the problem."`
	Dead      []string  `json:"dead,omitempty" doc:"Addresses that clients get although they fail their checks, at most 100. The first sentence of the text says why. Such problems come first."`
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
	Alone     bool      `json:"alone,omitempty" doc:"The node decides alone for its own name server, so the verdicts are its own."`
}

// The kinds of problems.
const (
	problemOutdated  = "outdated"
	problemUndecided = "undecided"
	problemFrozen    = "frozen"
	problemPanic     = "panic"
	problemDown      = "down"
	problemDead      = "dead"
	problemFailing   = "failing"
	problemDiffers   = "differs"
	problemDegraded  = "degraded"
	problemHeld      = "held"
	problemSilent    = "silent"
	problemNode      = "node"
	problemWarmup    = "warmup"
	problemRemoved   = "removed"

	problemUnexpected  = "unexpected"
	problemFailback    = "failback"
	problemUnreachable = "unreachable"
)

// problemKinds has all kinds, the worst first. Those of services have the order of ServiceView.Severity.
var problemKinds = []string{
	problemOutdated, problemUndecided, problemFrozen, problemDown, problemPanic, problemDead, problemUnexpected, problemFailing, problemDiffers, problemUnreachable,
	problemDegraded, problemHeld, problemFailback, problemSilent, problemNode, problemWarmup, problemRemoved,
}

// Word returns the kind in a word or two for people.
func (p *Problem) Word() string {
	switch p.Kind {
	case problemUnexpected:
		return "too many up"
	case problemUndecided:
		if p.Alone {
			return "alone"
		}
		return "no decision"
	}
	return p.Kind
}

// StopsVerdicts reports whether the problem means that verdicts are only remembered, whatever the checks find now; or with Alone, that they are only those of this node.
func (p *Problem) StopsVerdicts() bool {
	return p.Kind == problemOutdated || p.Kind == problemUndecided
}

// ClientsFail reports whether clients get an address that fails its checks.
func (p *Problem) ClientsFail() bool { return len(p.Dead) > 0 || p.Kind == problemDead }

// IsOutage reports whether clients get a dead address, or none because of DNSSEC.
func (p *Problem) IsOutage() bool { return p.ClientsFail() || p.Bogus }

// Concerns reports whether the problem is about a service.
func (p *Problem) Concerns(service string) bool {
	return p.Service == service || slices.Contains(p.Services, service)
}

// maxProblems limits how many problems are returned. The last one says how many more there are.
const maxProblems = 200

// situation finds the problems of one moment, and puts them into words.
type situation struct {
	state      *state.State
	now        time.Time
	publishers publishers
	view       *View          // says what vantages see, and what clients get
	cluster    *ClusterStatus // nil: this node runs alone
	freeze     FreezeView
	vantages   VantageList
	proof      *Proof // nil: this node does not query the name servers
	history    func() []explain.Record
	overridden func() map[rota.EndpointID]*rota.Override // see lastOverrides

	hasNameServer bool
}

// foundProblem is a problem whose text is not complete yet. Texts cost much more than finding, so only those that are shown are written.
type foundProblem struct {
	Problem
	about    []string       // each thing that it is about, where the subject names only some; nil: the subject
	write    func(*Problem) // nil: the text is complete
	group    *troubleGroup  // nil: it is not about the endpoints of services
	cause    string         // why a publisher fails, as the heading of an incident
	lostSite bool
	inDNS    bool // another DNS keeps a dead address that rota does not want there
}

// complete writes the text.
func (f *foundProblem) complete() Problem {
	if f.write != nil {
		f.write(&f.Problem)
	}
	f.write = nil
	f.Subject, f.Text, f.By = text.Clean(f.Subject), text.Clean(humanize.CheckText(f.Text)), text.Clean(f.By)
	return f.Problem
}

// Problems returns the worst problems with their texts. If there are more, the last one counts them.
func (v *View) Problems() []Problem { return limited(v.situation().problems(v.Unusual())) }

// ProblemsOf is problems without those that only concern other services.
func (v *View) ProblemsOf(svc *rota.Service) []Problem {
	return limited(v.situation().problems(map[rota.Name]bool{svc.Name: true}))
}

// Finding is a problem without its text.
type Finding struct {
	Kind     string
	Subject  string
	About    []string       // each thing that it is about, where the subject names only some
	Services []string       // that it is about
	LostSite bool           // it is of the kind degraded, because a whole site is down
	Bogus    bool           // as in Problem
	Complete func() Problem // returns the problem with its text, which costs much more than finding it
}

// Findings returns all that is wrong, the worst first, for notifications.
func (v *View) Findings() []Finding {
	found := v.situation().problems(v.Unusual())
	out := make([]Finding, len(found))
	for i := range found {
		f := &found[i]
		out[i] = Finding{Kind: f.Kind, Subject: text.Clean(f.Subject), About: f.about, Services: f.Services, LostSite: f.lostSite, Bogus: f.Bogus, Complete: f.complete}
		if f.Service != "" {
			out[i].Services = []string{f.Service}
		}
		if f.about == nil {
			out[i].About = []string{f.Subject}
		}
		if f.Kind == problemNode { // a node may have several at the same time
			out[i].About = []string{f.Subject + ": " + f.Text}
		}
	}
	return out
}

func (v *View) situation() *situation {
	in := situation{
		state: v.State, now: v.Now, publishers: v.Publishers, view: v,
		freeze: *v.Freeze(), vantages: v.Vantages(nil), history: sync.OnceValue(v.history), hasNameServer: v.sources.NameServer != nil,
	}
	in.overridden = sync.OnceValue(func() map[rota.EndpointID]*rota.Override { return lastOverrides(in.history()) })
	if v.sources.Cluster != nil {
		in.cluster = new(v.sources.Cluster())
	}
	if v.sources.Proof != nil {
		in.proof = new(v.sources.Proof())
	}
	return &in
}

// problems returns what is wrong, the worst first: those that clients feel, then by kind, and of one kind the newest first. Of the problems
// that only concern services, it has those of the given ones.
func (in *situation) problems(of map[rota.Name]bool) []foundProblem {
	services := ServicesAmong(in.state, of)
	found := slices.Concat(
		in.clusterProblems(), in.geoIPProblems(), in.siteVantageProblems(), in.freezeProblems(), in.serviceProblems(services), in.policyProblems(services),
		in.pathProblems(services), in.publisherProblems(), in.nameServerProblems(), maintenanceProblems(in.state, in.now), in.removedProblems(),
		signatureProblems(in.state.Revision().Signed(), in.now),
	)
	rank := func(f *foundProblem) int {
		if f.IsOutage() {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(found, func(a, b foundProblem) int {
		return cmp.Or(
			cmp.Compare(rank(&a), rank(&b)),
			cmp.Compare(slices.Index(problemKinds, a.Kind), slices.Index(problemKinds, b.Kind)),
			b.Since.Compare(a.Since),
			cmp.Compare(a.Subject, b.Subject),
		)
	})
	return found
}

// limited returns the first problems with their texts.
func limited(found []foundProblem) []Problem {
	var rest []foundProblem
	if len(found) > maxProblems {
		found, rest = found[:maxProblems-1], found[maxProblems-1:]
	}
	out := make([]Problem, 0, len(found)+1)
	for i := range found {
		out = append(out, found[i].complete())
	}
	if len(rest) > 0 {
		out = append(out, Problem{
			Kind: rest[0].Kind, Subject: fmt.Sprintf("%d more problems", len(rest)), Next: "rota get services",
			Text: "They are less severe or older than those above, and are not listed here.",
		})
	}
	return out
}
