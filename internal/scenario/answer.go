package scenario

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Client stands for all who get the same answers.
type Client struct {
	Publisher string // whose DNS it asks, or rota.Embedded
	Place     rota.Place
	Area      rota.Area // where it is, if its DNS answers for the service by area; otherwise empty
	Node      string    // with rota.Embedded: the node that it asks; empty: the one with the newest state
	Secondary bool      // with rota.Embedded: it asks a secondary, not a node
}

// AsksNode reports whether the client gets its answers from a node. All others get only what a leader decides.
func (c Client) AsksNode() bool { return c.Publisher == rota.Embedded && !c.Secondary }

// Answer is what the name servers have for a client. Resolvers keep it for its TTL.
type Answer struct {
	Records  []Record // sorted by type and data; also those that take turns
	TTL      uint32   // seconds
	NoServer bool     // no name server answers
	NoIPv4   bool     // only IPv6 is left, which many clients lack. Nearly all can do without IPv6.
}

// Record is an address, or the target of a CNAME.
type Record struct {
	Type       rota.Type
	Data, Site string
	Share      float64 // how often it comes first among those of its type
	Shuffled   float64 // the same behind a resolver that changes the order
	Dead       bool    // clients fail there, whatever the verdict is
}

// Data returns the data of all records.
func (a Answer) Data() []string {
	out := make([]string, len(a.Records))
	for i, r := range a.Records {
		out[i] = r.Data
	}
	return out
}

// Lost returns the share of clients that get no record, or a dead one. Some resolvers keep the order of an answer and
// others shuffle it. The worse of both counts, and the worse of two address families.
func (a Answer) Lost() (worst float64) {
	if len(a.Records) == 0 || a.NoIPv4 {
		return 1
	}
	for _, t := range rota.AnswerTypes {
		worst = max(worst, a.deadShare(t, func(r Record) float64 { return r.Share }), a.deadShare(t, func(r Record) float64 { return r.Shuffled }))
	}
	return worst
}

func (a Answer) deadShare(t rota.Type, share func(Record) float64) float64 {
	var dead, all float64
	for _, r := range a.Records {
		if r.Type == t {
			if all += share(r); r.Dead {
				dead += share(r)
			}
		}
	}
	return dead / cmp.Or(all, 1)
}

// Clients returns all that can get different answers for a service now. For a removed service they are those of the start.
func (o *Outage) Clients(n rota.Name) (out []Client) {
	v, sites := o.state.Service(n), o.state.Catalog().SiteMap()
	if v == nil {
		if v = o.env.first.Service(n); v == nil {
			return nil
		}
	}
	for _, publisher := range v.Publish {
		if o.publisher(publisher).answersByArea(v) {
			out = append(out, o.clientsByArea(n, publisher)...)
			continue
		}
		if publisher != rota.Embedded {
			out = append(out, Client{Publisher: publisher, Place: sites.OfPublisher(publisher)})
			continue
		}
		if hasSecondaries(o.env.zones, v) {
			out = append(out, Client{Publisher: publisher, Secondary: true})
		}
		newest := o.stateAt("")
		for p := range sites.Places() {
			if p != rota.DefaultPlace && v.Policy.Place == "" {
				break
			}
			if f := o.Focus; f.Client.IsValid() && v.Policy.Place != "" && p != f.ClientMap(sites).Explain(f.Client).Place {
				continue
			}
			out = append(out, Client{Publisher: publisher, Place: p})
			for _, node := range o.vantages {
				if o.env.answersQueries(node) && node.answered() != newest {
					out = append(out, Client{Publisher: publisher, Place: p, Node: node.Name})
				}
			}
		}
	}
	return out
}

func (env *environment) answersQueries(v *vantage) bool {
	return !v.Agent && (env.hasReplica(v) || v.process != nil && !v.starting && !env.isolated[v.Name])
}

// stateAt returns the state from which Client.Node answers, or nil if it does not answer.
func (o *Outage) stateAt(node string) (st *state.State) {
	for _, v := range o.vantages {
		if (node == "" || node == v.Name) && o.env.answersQueries(v) && (st == nil || v.state.Index() > st.Index() || v.answered() == st.Committed()) {
			st = v.answered()
		}
	}
	return st
}

// StateFor returns the state that decides what a client gets.
func (o *Outage) StateFor(c Client) *state.State {
	if c.AsksNode() {
		return cmp.Or(o.stateAt(c.Node), o.state)
	}
	return o.state
}

// Answer returns what a client gets now.
func (o *Outage) Answer(n rota.Name, c Client) Answer { return o.answerVia(nil, n, c) }

// answerVia is Answer for a client whom the CNAMEs of other services have sent to this one.
func (o *Outage) answerVia(via []rota.Name, n rota.Name, c Client) Answer {
	a := o.answerOfAny(n, c)
	if len(a.Records) > 0 && a.Records[0].Type == rota.TypeAAAA {
		s := o.state.SelectionFor(n, c.Place)
		a.NoIPv4 = s != nil && len(s.V4.Candidates) > 0
	}
	o.followFallbacks(append(via, n), c, a.Records)
	return a
}

// followFallbacks marks the CNAMEs as dead that lead to a service at which clients are lost.
func (o *Outage) followFallbacks(via []rota.Name, c Client, records []Record) {
	for i, r := range records {
		if r.Type != rota.TypeCNAME {
			continue
		}
		if v := o.state.Service(rota.Name(r.Data)); v != nil {
			records[i].Dead = slices.Contains(via, v.Name) || slices.ContainsFunc(v.Publish, func(publisher string) bool {
				return o.answerVia(via, v.Name, Client{Publisher: publisher, Place: c.Place, Area: c.Area, Node: c.Node, Secondary: c.Secondary && hasSecondaries(o.env.zones, v)}).Lost() > 0
			})
		}
	}
}

// answerOfAny asks as a resolver does: if the DNS of the client does not answer, then another one that has the name.
func (o *Outage) answerOfAny(n rota.Name, c Client) Answer {
	a := o.answerOf(n, c)
	if !a.NoServer || c.Node != "" || o.state.Service(n) == nil {
		return a
	}
	c.Secondary = o.stateAt("") == nil && hasSecondaries(o.env.zones, o.state.Service(n))
	for _, c.Publisher = range o.state.Service(n).Publish {
		if p := o.publisher(c.Publisher); a.NoServer && (p == nil || !p.DryRun) {
			a = o.answerOf(n, c)
		}
	}
	return a
}

func (o *Outage) answerOf(n rota.Name, c Client) (a Answer) {
	if c.AsksNode() {
		return o.ownAnswer(n, c)
	}
	if c.Publisher == rota.Embedded {
		_, apex := o.env.zones[n]
		for _, set := range o.state.FixedRecords(n, apex) {
			o.addEqualShares(&a, c, rota.RRset{Name: n, Type: set.Type, TTL: set.TTL, Data: set.Data()})
		}
		return a
	}
	if o.publisher(c.Publisher) == nil || o.env.publisherFaults[c.Publisher] == Down {
		return Answer{NoServer: true}
	}
	for _, t := range rota.AnswerTypes {
		set := o.Published(c.Publisher, rota.Key{Name: n, Type: t})
		set.Name, set.Type = n, t
		o.addPublished(&a, c, set)
	}
	return a
}

// addEqualShares adds the records of a DNS that gives all of them to each client.
func (o *Outage) addEqualShares(a *Answer, c Client, set rota.RRset) {
	for _, data := range set.Data {
		a.TTL = max(a.TTL, set.TTL)
		share := 1 / float64(len(set.Data))
		a.Records = append(a.Records, o.withTruth(set.Name, c.Place, Record{Type: set.Type, Data: data, Share: share, Shuffled: share}))
	}
}

func (o *Outage) ownAnswer(n rota.Name, c Client) (a Answer) {
	st := o.stateAt(c.Node)
	if st == nil {
		return Answer{NoServer: true}
	}
	v := st.Service(n)
	if v == nil || !slices.Contains(v.Publish, rota.Embedded) {
		return a
	}
	a.TTL = v.TTL
	records := st.RecordsFor(n, c.Place)
	if f := o.Focus; f.Client.IsValid() {
		records = nameserver.RecordsOfClient(st, v, f.ClientMap(st.Catalog().SiteMap()), f.Client)
	}
	for _, t := range rota.AnswerTypes {
		first := len(a.Records)
		for _, s := range nameserver.Shares(v, records, t) {
			a.Records = append(a.Records, o.withTruth(n, c.Place, Record{Type: t, Data: s.String(), Share: s.First, Shuffled: s.Shuffled}))
		}
		slices.SortFunc(a.Records[first:], func(x, y Record) int { return cmp.Compare(x.Data, y.Data) })
	}
	return a
}

// Cached returns an earlier answer as a resolver still has it, with what is dead now.
func (o *Outage) Cached(n rota.Name, c Client, a Answer) Answer {
	a.Records = slices.Clone(a.Records)
	for i, r := range a.Records {
		a.Records[i] = o.withTruth(n, c.Place, r)
	}
	o.followFallbacks(nil, c, a.Records)
	return a
}

// withTruth adds the truth to a record. An alias is dead if all its addresses are. What is no endpoint is taken to work.
func (o *Outage) withTruth(n rota.Name, p rota.Place, r Record) Record {
	r.Site, r.Dead = "", false
	var addresses []netip.Addr
	if alias := rota.Name(r.Data); r.Type == rota.TypeCNAME {
		addresses = append(slices.Clip(o.state.Resolved().AddressesOf(alias)), rota.Placeholder(alias))
	} else {
		a, _ := netip.ParseAddr(r.Data)
		addresses = []netip.Addr{a}
	}
	for _, a := range addresses {
		if e := o.env.endpoints().byID[rota.EndpointID{Service: n, Address: a}]; e != nil {
			if r.Site, r.Dead = e.site, o.env.isDead(e, p); !r.Dead {
				break
			}
		}
	}
	return r
}

// mostEndpointsExplained limits the lines of Why for one address family.
const mostEndpointsExplained = 10

// Why says why a client gets its answer: first what keeps decisions from it, then the reasons of `rota explain`.
func (o *Outage) Why(n rota.Name, c Client) []string {
	out, st := o.Obstacles(n, c), o.StateFor(c)
	if st.Service(n) == nil {
		return append(out, n.Short()+" is not in the configuration")
	}
	for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		x, _ := explain.AnswerFor(st, n, t, c.Place)
		if len(x.Endpoints) == 0 {
			continue
		}
		var failing, others []string
		for _, e := range x.Endpoints {
			line := e.AddressText() + " " + e.Why
			switch dead := o.withTruth(n, c.Place, Record{Type: t, Data: e.Address.String()}).Dead; {
			case dead && e.Health == rota.Up:
				failing = append(failing, line+", but clients fail there")
			case dead || !e.InAnswer:
				failing = append(failing, line)
			default:
				others = append(others, line)
			}
		}
		lines := append(failing, others...)
		if more := len(lines) - mostEndpointsExplained; more > 1 {
			lines = append(lines[:mostEndpointsExplained], fmt.Sprintf("and %d more endpoints", more))
		}
		out = append(append(out, x.Summary), lines...)
	}
	return out
}

// Obstacles says what keeps rota from deciding now, or its decisions from a client.
func (o *Outage) Obstacles(n rota.Name, c Client) (out []string) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	alone := (c.AsksNode() || o.WritesAlone(c.Publisher)) && o.FailsOverLocally(n)
	add(o.term == nil && !alone, "no node leads, so nothing is decided")
	have, need := o.Votes()
	add(o.term != nil && have < need, "a verdict needs %d votes, and the leader gets %d", need, have)
	if c.Secondary {
		return out
	}
	p := o.publisher(c.Publisher)
	if p == nil {
		st := o.stateAt(c.Node)
		add(st == nil && c.Node == "", "no node answers queries")
		add(st == nil && c.Node != "", "node %s answers no queries", c.Node)
		add(st != nil && st.IsLocal() && alone, "the node that answers has no leader, so it decides alone")
		add(st != nil && st.Committed() != o.state, "the node that answers does not reach the leader, so it has an old state")
		return out
	}
	add(o.env.publisherFaults[p.Name] == Down, "the DNS of publisher %s is down", p.Name)
	add(o.env.publisherFaults[p.Name] == Refuse, "the DNS of publisher %s refuses writes", p.Name)
	add(o.env.pathFaults[path{o.Leader(), p.Name}] == Refuse, "the DNS of publisher %s refuses the writes of the leader", p.Name)
	add(o.env.isolated[o.Leader()] || o.env.pathFaults[path{o.Leader(), p.Name}] == Down, "the leader does not reach the DNS of publisher %s", p.Name)
	add(o.LacksPrimary(p.Name), "the primary of publisher %s is down", p.Name)
	add(o.term == nil && alone, "no node leads, so each writes to %s alone, and for some minutes counts as up what the other has written", p.Name)
	add(o.isUnroutable(p, c.Area), "publisher %s cannot answer by %s, so these clients get the answer for a wider area", p.Name, c.Area)
	add(p.DryRun, "publisher %s has dry_run, so it writes nothing", p.Name)
	add(p.backoff > 0 && o.o.Accepts(p.Name, o.Leader()), "publisher %s waits after a write that failed", p.Name)
	for _, h := range p.held {
		add(h.Change.Key().Name == n, "publisher %s holds the change: %s", p.Name, h.Why)
	}
	return slices.Compact(out)
}

// Votes returns how many votes reach the leader now, and how many a verdict needs.
func (r *Run) Votes() (have, need int) { return r.votesIn(r.state, (*vantage).reachesLeader) }

// votesIn counts the votes on a target that is up for all vantages that are heard.
func (r *Run) votesIn(st *state.State, heard func(*vantage) bool) (have, need int) {
	up := &rota.Opinion{Target: "any", Status: rota.Up}
	var reports []*rota.Report
	for _, v := range r.vantages {
		if heard(v) {
			reports = append(reports, &rota.Report{Vantage: v.Name, At: r.Now(), Abstain: v.uplink.abstention.Text, Opinions: []*rota.Opinion{up}})
		} else if !v.Agent {
			reports = append(reports, &rota.Report{Vantage: v.Name, OutOfContact: true})
		}
	}
	c := leader.NewBallot(st, reports, r.Now()).Count(up.Target)
	need, _ = c.Needed(max(c.Voices, 1)) // the state has accepted the quorum
	return c.CountVotes(c.Votes, rota.Up), need
}

// FailsOverLocally reports whether a node that has no leader now would leave a dead address of a service out of its answers.
func (o *Outage) FailsOverLocally(n rota.Name) bool {
	v := o.state.Service(n)
	return v != nil && v.Policy.FailsOverLocally() && o.DecidesLocally()
}

// DecidesLocally reports whether a node answers queries whose own vote is enough for a verdict while it has no leader.
func (o *Outage) DecidesLocally() bool {
	return slices.ContainsFunc(o.vantages, func(node *vantage) bool {
		if !o.env.answersQueries(node) || !node.answered().IsLocal() {
			return false
		}
		have, need := o.votesIn(node.answered(), func(v *vantage) bool { return v == node })
		return have >= need
	})
}
