package failures

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Kind says what goes wrong.
type Kind string

// The kinds of findings.
const (
	NoMajority  Kind = "no-majority" // of the nodes, or of the votes
	NoPrimary   Kind = "no-primary"
	NoUplink    Kind = "no-uplink"
	NoSpare     Kind = "no-spare"
	Unnoticed   Kind = "unnoticed"
	Panic       Kind = "panic"
	Held        Kind = "held"
	Overload    Kind = "overload"
	LongTTL     Kind = "long-ttl"
	NoServer    Kind = "no-server"
	Disabled    Kind = "disabled"
	Unsupported Kind = "unsupported"
)

// These prevent a failover, too, but only if an endpoint fails as well.
const (
	noNode     Kind = "rota-is-down" // the only node
	notWritten Kind = "not-written"
)

// words returns the kind as a part of a sentence.
func (k Kind) words() string { return strings.ReplaceAll(string(k), "-", " ") }

// Kinds has the kinds of findings, the worst first.
var Kinds = []Kind{NoMajority, NoPrimary, NoUplink, NoSpare, Unnoticed, Panic, Held, Overload, LongTTL, NoServer, Disabled, Unsupported}

// A TTL above rota.UsualTTL is reported if it exceeds the time of the failover, and is ttlFactor times that time or
// usualFailover. The table of risks says whether it counts. Times are in seconds.
const (
	ttlFactor     = 10
	usualFailover = 30
)

// delaysFailover reports whether clients wait far longer for the TTL than for rota.
func delaysFailover(e scenario.Effect) bool {
	ttl, failover := int(e.Before.TTL), secondsOf(e)
	return ttl > max(rota.UsualTTL, failover) && ttl/ttlFactor >= min(failover, usualFailover)
}

// lostMajority finds a failure after which rota decides nothing, although there is something left to decide.
func (t *trial) lostMajority() *Finding {
	if t.decides() || t.failure.class() == Node && len(t.in.Nodes) == 1 ||
		!slices.ContainsFunc(t.parts, func(p *part) bool { return p.class == Endpoint && !t.failure.includes(p) }) {
		return nil
	}
	at := t.positions.Of
	f := &Finding{
		Kind: NoMajority, Position: cmp.Or(at("cluster", "nodes"), at("cluster", "election"), at("node", "site"), at("dns", "listen"), at()),
		Text: "too few nodes are left to elect a leader", cures: []*cure{threeNodes},
	}
	if len(t.in.Nodes) == 1 {
		f.Text, f.cures = "no node is left", []*cure{threeNodes, moveNode}
	}
	if t.after.Leader() != "" {
		have, need := t.after.Votes()
		f.Position = cmp.Or(at("vantage", "quorum"), at("vantage"), f.Position)
		f.Text, f.cures = fmt.Sprintf("a verdict needs %d votes and gets only %d", need, have), []*cure{spreadVotes}
		return f
	}
	return t.withoutLeader(f)
}

// withoutLeader adds to a finding what keeps the remaining nodes from deciding alone. It returns nil if nothing does.
func (t *trial) withoutLeader(f *Finding) *Finding {
	needsLeader := func(publisher string) bool { return publisher != rota.Embedded && !t.after.WritesAlone(publisher) }
	published, transferred, waits := false, false, false
	for _, v := range t.services {
		published, transferred = published || slices.ContainsFunc(v.Publish, needsLeader), transferred || t.in.HasSecondaries(v)
		waits = waits || !v.Policy.FailsOverLocally()
	}
	switch {
	case !t.after.DecidesLocally():
		f.cures = append(f.cures, defaultQuorum)
	case published:
		f.Text, f.cures = f.Text+", and only a leader writes to another DNS", append([]*cure{writeAlone}, append(f.cures, ownNameServer)...)
	case transferred:
		f.Text, f.cures = f.Text+", and secondaries get only what a leader decides", append(f.cures, noSecondaries)
	case waits:
		f.Text += ", so services with a manual or strict failback, or with `without_leader: keep`, wait for `rota failover NAME --here`"
		f.cures = append(f.cures, failOverWithoutLeader)
	default:
		return nil
	}
	return f
}

// finding returns what is to be changed about an effect with this cause, or nil.
func (t *trial) finding(e scenario.Effect, cause Kind, family rota.Type) *Finding {
	at := t.positions.Of
	f := &Finding{Kind: cause, Note: len(t.failure) > 1, shown: circumstances{name: e.Name, client: e.Client, family: family}}
	switch publisher := e.Client.Publisher; {
	case cause == NoPrimary:
		f.Position = cmp.Or(at("publish", publisher), t.positions.OfService(e.Name, "publish"), at())
		f.Text, f.cures = "publisher "+publisher+" has no primary left, so nobody can remove the dead address", []*cure{movePrimary, ownNameServer}
	case cause == NoUplink:
		f.Position = cmp.Or(at("vantage"), at("cluster", "election"), at())
		f.Text, f.cures = "the vantages of that site still vote for its endpoints, which no client reaches", []*cure{checkUplink, spreadVotes}
	case cause == NoServer && t.failure.class() == Node: // otherwise it is a lost majority
		f.Position = cmp.Or(at("dns"), at())
		f.Text, f.cures = "no name server answers", []*cure{threeNodes, addSecondary}
	case t.fault == scenario.LoseUplink: // the other causes are those of a site that is down
		return nil
	default:
		return t.serviceFinding(f, e)
	}
	return f
}

// serviceFinding completes a finding about one service, or returns nil if there is none.
func (t *trial) serviceFinding(f *Finding, e scenario.Effect) *Finding {
	v := t.services[e.Name]
	var keys []string
	switch f.Kind {
	case NoSpare:
		keys = t.describeNoSpare(f, e)
	case Unnoticed:
		t.describeUnnoticed(f, v)
	case Panic:
		f.Text = "panics and keeps dead addresses"
		keys, f.cures = t.panicCures(v, e, f.shown.family)
	case Held:
		f.Text = "has its change held by publisher " + e.Client.Publisher
		keys, f.cures = t.heldCures(v)
	case Disabled:
		f.Text, f.cures, keys = "is disabled, so it keeps a dead address", []*cure{enable}, []string{"disabled"}
	case "":
		if !delaysFailover(e) {
			return nil
		}
		keys = t.describeLongTTL(f, e)
	default:
		return nil
	}
	f.Name, f.Text, f.Position = v.Name, v.Name.Short()+" "+f.Text, cmp.Or(f.Position, t.positions.OfService(v.Name, keys...), t.positions.OfService(v.Name))
	return f
}

var unnoticedBecause = map[scenario.Verb]string{
	scenario.Refuse: ": its checks pass as long as the machine runs",
	scenario.Error:  ": its checks pass as long as the port is open",
}

// describeUnnoticed sets text and cures.
func (t *trial) describeUnnoticed(f *Finding, v *rota.Service) {
	const text = "keeps a dead address that no check finds"
	f.Text, f.cures = text+unnoticedBecause[t.fault], []*cure{addCheck}
	if unnoticedBecause[t.fault] != "" {
		f.cures = []*cure{addDeeperCheck}
	}
	excusesFault := func(u rota.Use) bool { return !u.Observe && u.Check.UnknownIfSilent && !t.fault.Fails(u.Check) }
	for _, e := range v.Endpoints {
		if !t.failure.includes(t.byAddress[e.Address]) {
			continue
		}
		if t.after.Leader() == "" && reliesOnReports(v, e) {
			f.Text = "keeps a dead address: too few nodes are left to elect a leader, " +
				"and only a leader notices that a host has stopped reporting"
			f.cures = []*cure{threeNodes, addCheck}
			return
		}
		if slices.ContainsFunc(e.Checks, excusesFault) {
			f.Text = text + " if its monitor fails too: `on_error: unknown` ignores a monitor that does not answer"
			f.cures = []*cure{failIfSilent, addCheck}
			return
		}
	}
}

// reliesOnReports reports whether an endpoint is down for a leader when its reports stop.
func reliesOnReports(v *rota.Service, e rota.Endpoint) bool {
	isReport := func(u rota.Use) bool { return !u.Observe && u.Check.Kind == rota.KindAgent }
	return slices.ContainsFunc(e.Checks, isReport) && rota.SilenceMeansDown(e.Checks, v.Policy.Failback)
}

// describeNoSpare sets text and cures, and returns the key of the service that is to be changed.
func (t *trial) describeNoSpare(f *Finding, e scenario.Effect) (keys []string) {
	v, family := t.services[e.Name], f.shown.family
	f.Text, f.cures = "has no endpoint left", []*cure{addStandby}
	pick := t.after.State().Selection(v.Name).Family(family)
	if t.hasSpare(v.Name, pick) {
		sites := t.after.State().Catalog().SiteMap()
		f.Text, f.cures = f.Text+" for the clients of "+sites.Name(e.Client.Place), []*cure{addNextSite}
		if f.shown.sites = sites.SitesOf(e.Client.Place); len(f.shown.sites) > 0 {
			f.Position = t.positions.Of("sites", f.shown.sites[0])
		}
	} else if slices.ContainsFunc(e.After.Records, func(r scenario.Record) bool { return !r.Dead }) {
		f.Text += " for " + map[rota.Type]string{rota.TypeA: "IPv4", rota.TypeAAAA: "IPv6"}[family]
		f.Note = family == rota.TypeAAAA // nearly all such clients have IPv4, too
	}
	if !t.hasSpare(v.Name, pick) && slices.ContainsFunc(pick.Candidates, t.survives) {
		f.Text += ", because the other endpoints have `state: maintenance`"
		f.cures = []*cure{drainInstead, addStandby}
	}
	if v.Shared || t.failure.class() == Endpoint && slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return !e.WrittenAsAlias() && e.Name.Short() == t.failure[0].target }) {
		f.Note = true // a node may know more addresses
	}
	return []string{"endpoints"}
}

func (t *trial) panicCures(v *rota.Service, e scenario.Effect, family rota.Type) (keys []string, cures []*cure) {
	left, misjudged := 0, false
	for _, m := range t.after.StateFor(e.Client).SelectionFor(v.Name, e.Client.Place).Family(family).Candidates {
		if t.survives(m) {
			left, misjudged = left+1, misjudged || m.Health == rota.Down
		}
	}
	keys = []string{"safety", "fail_open_below"}
	switch {
	case misjudged:
		return []string{"endpoints"}, []*cure{ownMonitors}
	case left < v.Safety.MinPublished:
		return []string{"safety", "min_published"}, []*cure{defaultMinPublished, addEndpoints}
	case len(t.failure) > 1:
		return keys, []*cure{addEndpoints, neverFailOpen}
	case !v.Safety.ExceptsLostSites():
		return keys, []*cure{defaultFailOpen, addEndpoints}
	}
	return []string{"endpoints"}, []*cure{nameSites, neverFailOpen}
}

func (t *trial) heldCures(v *rota.Service) (keys []string, cures []*cure) {
	keys = []string{"safety", "max_change"}
	switch {
	case v.Safety.MaxSites > 0 && v.Safety.MaxSites < len(t.failure):
		return []string{"safety", "max_sites"}, []*cure{raiseMaxSites}
	case !v.Safety.HasDefaultMaxChange():
		return keys, []*cure{defaultMaxChange, noMaxChange}
	}
	return keys, []*cure{addEndpoints, noMaxChange}
}

// describeLongTTL is like describeNoSpare.
func (t *trial) describeLongTTL(f *Finding, e scenario.Effect) (keys []string) {
	f.Kind, f.cures = LongTTL, []*cure{lowerTTL}
	f.Note = f.Note || !rota.RiskOfTTL(e.Before.TTL).Test.Counts
	f.Text = fmt.Sprintf("changes in %s, but resolvers keep the dead address for %s", span(secondsOf(e)), span(e.Before.TTL))
	for _, p := range t.in.Publishers {
		if p.Name == e.Client.Publisher && p.MinTTL == e.Before.TTL {
			f.Position = cmp.Or(t.positions.Of("publish", p.Name, "min_ttl"), t.positions.Of("publish", p.Name))
			f.Text, f.cures = f.Text+": publisher "+p.Name+" takes no less", []*cure{lowerMinTTL, ownNameServer}
		}
	}
	return []string{"ttl"}
}

// disabled returns a note for each disabled service. The trials cannot show all of them: the simulated DNS of a
// publisher begins empty, and gets no records for a disabled service, so no failure loses a client there.
func (s *survey) disabled() (out []Finding) {
	for v := range s.whole.State().ServiceList().Like(func(v *rota.Service) bool { return v.Disabled }) {
		f := Finding{
			Kind: Disabled, Note: !Disabled.risk().Test.Counts, Name: v.Name, Steps: []string{},
			Position: cmp.Or(s.positions.OfService(v.Name, "disabled"), s.positions.OfService(v.Name)),
			Text:     v.Name.Short() + " is disabled, so it would keep a dead address",
		}
		f.Cure = enable.text + s.howToAccept(&f)
		out = append(out, f)
	}
	return out
}

// unsupported returns a note for each service with settings that have no effect in one of its name servers.
func (s *survey) unsupported(c *config.Config) (out []Finding) {
	for v := range s.whole.State().ServiceList().All() {
		add := func(where string, lost []string, cure *cure) {
			if len(lost) > 0 {
				out = append(out, Finding{
					Kind: Unsupported, Note: true, Name: v.Name, Position: s.positions.OfService(v.Name), Steps: []string{}, Cure: cure.text,
					Text: fmt.Sprintf("%s answers %s without %s", where, v.Name.Short(), humanize.Names(lost, len(lost))),
				})
			}
		}
		if s.in.HasSecondaries(v) {
			add("a secondary", config.LostAtSecondaries(v), noSecondaries)
		}
		for i := range c.Publishers {
			if p := &c.Publishers[i]; slices.Contains(v.Publish, p.Name) {
				add("publisher "+p.Name, p.Lost(v), ownNameServer)
			}
		}
	}
	return out
}
