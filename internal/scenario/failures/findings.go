package failures

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// Kind says what goes wrong.
type Kind string

// The kinds of findings.
const (
	NoMajority Kind = "no-majority" // of the nodes, or of the votes
	NoSpare    Kind = "no-spare"
	Unnoticed  Kind = "unnoticed"
	Panic      Kind = "panic"
	Held       Kind = "held"
	Overload   Kind = "overload"
	LongTTL    Kind = "long-ttl"
)

// These prevent a failover, too, but are no mistake in the configuration.
const (
	noServer   Kind = "no-server"
	noNode     Kind = "rota-is-down" // the only node
	notWritten Kind = "not-written"
	disabled   Kind = "disabled"
)

// Kinds has the kinds of findings, the worst first.
var Kinds = []Kind{NoMajority, NoSpare, Unnoticed, Panic, Held, Overload, LongTTL}

// A TTL is too long if it exceeds usualTTL, in seconds, and is ttlFactor times the time of the failover.
const (
	usualTTL  = 60
	ttlFactor = 10
)

// lostMajority finds a failure after which rota decides nothing, although there is something left to decide. Who runs one node knows that it can fail.
func (t *trial) lostMajority() *Finding {
	if t.decides() || t.failure.class() == Node && len(t.in.Nodes) == 1 ||
		!slices.ContainsFunc(t.parts, func(p *part) bool { return p.class == Endpoint && !t.failure.includes(p) }) {
		return nil
	}
	at := t.positions.Of
	f := &Finding{
		Kind: NoMajority, Position: cmp.Or(at("cluster", "nodes"), at("cluster", "election"), at("node", "site"), at()),
		Text: "too few nodes are left to elect a leader", Cure: "run three nodes in three sites",
	}
	if t.nodesGuessed {
		f.Cure += "; if you do, name them with --nodes"
	}
	if t.after.Leader() != "" {
		have, need := t.after.Votes()
		f.Position = cmp.Or(at("vantage", "quorum"), at("vantage"), f.Position)
		f.Text, f.Cure = fmt.Sprintf("a verdict needs %d votes and gets only %d", need, have), "use the default quorum, with less than half of the vantages in each site"
		return f
	}
	return t.withoutLeader(f)
}

// withoutLeader adds to a finding what keeps the remaining nodes from deciding alone. It returns nil if nothing does.
func (t *trial) withoutLeader(f *Finding) *Finding {
	published, waits := false, false
	for _, v := range t.services {
		published = published || slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded })
		waits = waits || !v.Policy.FailsOverLocally()
	}
	switch {
	case !t.after.DecidesLocally():
		if !t.in.Spec.Quorum.Dynamic && !published && len(t.in.Nodes) > 1 {
			f.Cure += "; or remove `vantage.quorum`, so that a node can decide alone"
		}
	case published:
		f.Text += ", and only a leader writes to another DNS"
		f.Cure += "; or delegate the names to rota's own name server"
	case waits:
		f.Text += ", so services with `failback: manual` or `without_leader: keep` wait for `rota failover NAME --here`"
		f.Cure += "; or write `policy: {without_leader: failover}`, if they may run at two sites and return without a person"
	default:
		return nil
	}
	return f
}

// finding returns what is to be changed about an effect with this cause, or nil.
func (t *trial) finding(e scenario.Effect, cause Kind, family rota.Type) *Finding {
	v := t.services[e.Name]
	f := &Finding{Kind: cause, Name: v.Name, Note: len(t.failure) > 1}
	var keys []string
	switch cause {
	case NoSpare:
		keys = t.describeNoSpare(f, e, family)
	case Unnoticed:
		f.Text, f.Cure = "keeps a dead address that no check finds", "give each endpoint a required check that connects to it, such as `check: https://{}/`"
	case Panic:
		f.Text = "panics and keeps dead addresses"
		keys, f.Cure = t.panicCure(v, e, family)
	case Held:
		f.Text = "has its change held by publisher " + e.Client.Publisher
		keys, f.Cure = t.heldCure(v)
	case "":
		if ttl := e.Before.TTL; ttl <= usualTTL || int(ttl)/ttlFactor < secondsOf(e) {
			return nil
		}
		keys = t.describeLongTTL(f, e)
	default:
		return nil
	}
	f.Text, f.Position = v.Name.Short()+" "+f.Text, cmp.Or(f.Position, t.positions.OfService(v.Name, keys...), t.positions.OfService(v.Name))
	return f
}

// describeNoSpare sets text and cure, and returns the key of the service that is to be changed.
func (t *trial) describeNoSpare(f *Finding, e scenario.Effect, family rota.Type) (keys []string) {
	v := t.services[e.Name]
	f.Text, f.Cure = "has no endpoint left", "add an endpoint in another place; with `priority: 2` it is a standby"
	if slices.ContainsFunc(t.after.State().Selection(v.Name).Family(family).Candidates, t.survives) {
		sites := t.after.State().Catalog().SiteMap()
		f.Text, f.Cure = f.Text+" for the clients of "+sites.Name(e.Client.Place), "name another site in `next` of their site"
		if own := sites.SitesOf(e.Client.Place); len(own) > 0 {
			f.Position = t.positions.Of("sites", own[0])
		}
	} else if slices.ContainsFunc(e.After.Records, func(r scenario.Record) bool { return !r.Dead }) {
		f.Text += " for " + map[rota.Type]string{rota.TypeA: "IPv4", rota.TypeAAAA: "IPv6"}[family]
		f.Note = family == rota.TypeAAAA // nearly all such clients have IPv4, too
	}
	if v.Shared || t.failure.class() == Endpoint && slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return !e.Alias && e.Name.Short() == t.failure[0].target }) {
		f.Note = true // a node may know more addresses
	}
	return []string{"endpoints"}
}

func (t *trial) panicCure(v *rota.Service, e scenario.Effect, family rota.Type) (keys []string, cure string) {
	left, misjudged := 0, false
	for _, m := range t.after.StateFor(e.Client).SelectionFor(v.Name, e.Client.Place).Family(family).Candidates {
		if t.survives(m) {
			left, misjudged = left+1, misjudged || m.Health == rota.Down
		}
	}
	keys = []string{"safety", "fail_open_below"}
	switch {
	case misjudged:
		return []string{"endpoints"}, "give each endpoint a `monitor` of its own"
	case left < v.Safety.MinPublished:
		return []string{"safety", "min_published"}, "remove `min_published`, or add endpoints"
	case len(t.failure) > 1:
		return keys, "add endpoints, or write `safety: {fail_open_below: 0%}` if the rest can take all clients"
	case !v.Safety.ExceptsLostSites():
		return keys, "remove `fail_open_below`: by default half of the endpoints or a whole site may fail"
	}
	return []string{"endpoints"}, "give each endpoint its `site`"
}

func (t *trial) heldCure(v *rota.Service) (keys []string, cure string) {
	keys = []string{"safety", "max_change"}
	switch {
	case v.Safety.MaxSites > 0 && v.Safety.MaxSites < len(t.failure):
		return []string{"safety", "max_sites"}, "raise `max_sites`"
	case !v.Safety.CountsCauses():
		return keys, "remove `max_change`: by default one host or site may leave"
	}
	return keys, "add endpoints in another place, or write `safety: {max_change: {records: 100%}}`"
}

// describeLongTTL is like describeNoSpare.
func (t *trial) describeLongTTL(f *Finding, e scenario.Effect) (keys []string) {
	f.Kind, f.Cure = LongTTL, "write `ttl: 60s` or less"
	f.Text = fmt.Sprintf("changes in %s, but resolvers keep the dead address for %s", span(secondsOf(e)), span(e.Before.TTL))
	for _, p := range t.in.Publishers {
		if p.Name == e.Client.Publisher && p.MinTTL == e.Before.TTL {
			f.Position = t.minTTLPosition(p.Name)
			f.Cure = "publisher " + p.Name + " takes no less: ask the provider for a lower `min_ttl`, or use rota's own name server"
		}
	}
	return []string{"ttl"}
}

func (s *survey) minTTLPosition(publisher string) config.Position {
	return cmp.Or(s.positions.Of("publish", publisher, "min_ttl"), s.positions.Of("publish", publisher))
}
