package view

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Overview is what `rota status` shows.
type Overview struct {
	Problems   api.List[problem.Problem]        `json:"problems"`
	Cluster    *status.ClusterStatus            `json:"cluster,omitempty"`
	Services   api.List[status.ServiceView]     `json:"services"`
	Vantages   status.VantageList               `json:"vantages"`
	Publishers api.List[status.PublisherStatus] `json:"publishers"`
	Overrides  api.List[api.ListedOverride]     `json:"overrides"`
	Proof      *status.Proof                    `json:"proof,omitempty"`
	Freeze     status.FreezeView                `json:"freeze"`

	Maintenance api.List[status.MaintenanceView] `json:"maintenance"`
	Failover    *status.FailoverReport           `json:"failover,omitempty"`
	Drains      []api.HostDrain                  `json:"drains,omitempty"`

	Terminal bool   `json:"-"` // a person reads the text
	Screen   Screen `json:"-"`
}

// ReadOverview reads the status of a node and of all services. brief leaves out what Write and Bad do not need.
func ReadOverview(ctx context.Context, c *client.Client, brief bool) (*Overview, error) {
	all, err := c.Services(ctx, brief)
	if err != nil {
		return nil, err
	}
	o := Overview{Services: all.Services, Problems: all.Problems}
	return &o, o.readNode(ctx, c, brief)
}

// readNode reads all parts but the services and the problems.
func (o *Overview) readNode(ctx context.Context, c *client.Client, brief bool) (err error) {
	var short url.Values
	if brief {
		short = url.Values{"brief": {"true"}}
	}
	for _, x := range []struct {
		path  string
		query url.Values
		into  any
	}{
		{"vantages", nil, &o.Vantages},
		{"publishers", short, &o.Publishers},
		{"overrides", nil, &o.Overrides},
		{"freeze", nil, &o.Freeze},
		{"maintenance", nil, &o.Maintenance},
	} {
		if err := c.Get(ctx, "/api/v1/"+x.path, x.query, x.into); err != nil {
			return err
		}
	}
	o.readDrains(ctx, c)
	if o.Cluster, err = c.Cluster(ctx); err != nil {
		return err
	}
	if o.Proof, err = c.Proof(ctx); err != nil {
		return err
	}
	return c.Get(ctx, "/api/v1/readiness", nil, &o.Failover)
}

// MaxListed is the number of services that `rota status` lists.
const MaxListed = status.BriefListed

// Write writes the overview in the form that scripts know. People get a Glance.
func (o *Overview) Write(b *strings.Builder, hints Hints, now time.Time) {
	first := Headline{services: o.Services.Items, overrides: o.Overrides.Items, problems: o.Problems.Items, shown: "rota status"}
	first.Write(b, hints)
	WriteFreeze(b, &o.Freeze) // first, because it explains why all else stays as it is
	b.WriteString(RememberedText(first.problems) + TotalsText(o.Services.Items) + "\n\n")
	isFreeze := func(p problem.Problem) bool {
		return p.Kind == problem.KindFrozen && !slices.Contains(o.Freeze.Others, p.Node)
	}
	writeProblems(b, slices.DeleteFunc(slices.Clone(o.Problems.Items), isFreeze), o.Screen, hints, now)
	writeFailoverReport(b, o.Failover, o.Screen, hints, now)
	o.writeNode(b, hints, now)
	writeDrains(b, o.Drains, o.Screen, hints)
	b.WriteByte('\n')
	items := o.listed()
	if len(items) > 0 {
		o.writeServices(b, items, hints, now)
	}
	if hidden := status.CountServices(o.Services.Items) - len(items); hidden > 0 {
		fmt.Fprintf(b, "%s not listed here: `%s` lists all, and `rota status NAME` shows one\n", humanize.Count(hidden, "service"), hints.Command("rota get services"))
	}
}

// writeNode writes the state of the node, the votes, the publishers and the name servers.
func (o *Overview) writeNode(b *strings.Builder, hints Hints, now time.Time) {
	if c := o.Cluster; c != nil {
		leader := cmp.Or(c.Leader, "NONE")
		fmt.Fprintf(b, "node %s, leader %s, term %d, event %d\n", c.Node, leader, c.Term, c.Applied)
		warnings := withoutLackOfLeader(*c, o.Problems.Items)
		if o.Terminal { // the causes above have the troubles
			warnings.Trouble, warnings.Others = nil, nil
		}
		WriteWarnings(b, warnings)
	}
	votes, inSync := "voices heard", string(status.ZoneInStep) // scripts look for these words
	if o.Terminal {
		votes, inSync = "votes received", "in sync"
	}
	switch vs := o.Vantages; {
	case vs.Voting < 0 && vs.Ask == "" && o.Cluster != nil && !o.Cluster.AloneSince.IsZero():
		b.WriteString("vantages: NO LEADER receives their reports, so only the vote of this node counts here\n")
	case vs.Voting < 0 && vs.Ask == "":
		fmt.Fprintf(b, "vantages: NO LEADER receives their reports, so verdicts do not change\n")
	case vs.Voting < 0:
		fmt.Fprintf(b, "vantages: the leader %s receives their reports; a verdict needs %d of %d votes\n", vs.Ask, vs.Need, vs.Voices)
	case vs.Voting < vs.Need:
		fmt.Fprintf(b, "vantages: %d of %d %s, %d needed: NO QUORUM, so verdicts do not change\n", vs.Voting, vs.Voices, votes, vs.Need)
	default:
		fmt.Fprintf(b, "vantages: %d of %d %s, %d needed\n", vs.Voting, vs.Voices, votes, vs.Need)
	}
	lacksLeaderFacts := o.Vantages.Voting < 0
	if c := o.Cluster; c != nil && lacksLeaderFacts && len(o.Publishers.Items) > 0 {
		if len(c.YieldsTo) > 0 {
			fmt.Fprintf(b, "publishers: this cluster does not update the DNS, because another cluster does\n")
		} else if slices.ContainsFunc(o.Publishers.Items, func(p status.PublisherStatus) bool { return p.Alone }) {
			fmt.Fprintf(b, "publishers: there is no leader, so this node writes to the publishers that allow it to write alone\n")
		} else if c.Leader == "" {
			fmt.Fprintf(b, "publishers: NO LEADER, so no node updates the DNS, and the records do not change\n")
		} else {
			fmt.Fprintf(b, "publishers: only the leader %s writes to the DNS; see `rota status` there\n", c.Leader)
		}
	}
	for _, p := range o.Publishers.Items {
		for _, z := range p.Zones {
			if z.State == status.ZoneStandby {
				continue
			}
			word := z.State.Emphasized()
			if z.State == status.ZoneInStep {
				word = inSync
			}
			if z.State == status.ZoneHeld && onlyWaits(p.Publisher, z.Zone, o.Problems.Items) {
				fmt.Fprintf(b, "publisher %s: %s waiting\n", p.Publisher, z.Zone.Short())
				continue
			}
			fmt.Fprintf(b, "publisher %s: %s", p.Publisher, strings.TrimPrefix(z.Zone.Short()+" "+word, " "))
			if z.Error != "" {
				fmt.Fprintf(b, " (%s)", z.Errors())
			}
			if n := len(z.Held); n > 0 && z.State != status.ZoneHeld { // z.Error already has the number
				fmt.Fprintf(b, ", %s held back: see `%s`", humanize.Count(n, "change"), hints.Command("rota plan"))
			}
			for _, note := range z.Notes {
				b.WriteString("; " + note)
			}
			b.WriteByte('\n')
		}
	}
	writeProof(b, o.Proof, now)
	sameEndpoint := func(x, y api.ListedOverride) bool { return x.Endpoint == y.Endpoint }
	if n := len(slices.CompactFunc(slices.Clone(o.Overrides.Items), sameEndpoint)); n > 0 {
		fmt.Fprintf(b, "%s with an override: see `%s`\n", humanize.Count(n, "endpoint"), hints.Command("rota get overrides"))
	}
	o.writeMaintenance(b, now)
}

// writeMaintenance writes the planned maintenance that runs, or begins within a day.
func (o *Overview) writeMaintenance(b *strings.Builder, now time.Time) {
	for _, m := range o.Maintenance.Items {
		switch {
		case m.State == status.WindowRunning:
			fmt.Fprintf(b, "planned maintenance of %s runs until %s\n", m.Match, m.Until.UTC().Format("2006-01-02 15:04Z"))
		case m.State == status.WindowPlanned && m.From.Sub(now) < 24*time.Hour:
			fmt.Fprintf(b, "planned maintenance of %s begins in %s\n", m.Match, humanize.Span(m.From.Sub(now)))
		}
	}
}

// withoutLackOfLeader leaves out the troubles that only repeat why a node decides alone, if that node still protects
// every name. They would say that nothing can be decided. `rota cluster status` has all troubles.
func withoutLackOfLeader(c status.ClusterStatus, problems []problem.Problem) *status.ClusterStatus {
	if status.ProtectsAll(problems) {
		var rest []string
		for i, text := range c.Trouble {
			if i >= len(c.TroubleKinds) || !c.TroubleKinds[i].Undecided() {
				rest = append(rest, text)
			}
		}
		c.Trouble = rest
		c.Others = nil // the problems name the silent nodes, and the troubles of the others
	}
	return &c
}

// onlyWaits reports whether the held changes of a zone need no person. The list of problems then says what they wait for.
func onlyWaits(publisher string, zone rota.Name, problems []problem.Problem) bool {
	return slices.ContainsFunc(problems, func(p problem.Problem) bool {
		return p.IsWaitingChange() && p.Publisher == publisher && p.Zone == zone.Short()
	})
}

// listed returns the services for the table, the worst first. Of equally bad ones, those come first that no problem of several services explains.
func (o *Overview) listed() []status.ServiceView {
	explained := map[string]int{}
	for _, p := range o.Problems.Items {
		for _, name := range p.Services {
			explained[name] = 1
		}
	}
	rank := func(s status.ServiceView) int {
		hasOnlyOverrides := s.Held > 0 && len(s.Failing) == 0
		switch {
		case s.Status == selection.ServiceDegraded && hasOnlyOverrides && !s.ClientsGetOther(): // as somebody wants it
			return 1
		case status.IsBad(s), s.FailsOnTrial:
			return 0
		case s.Shift != nil && s.Shift.Runs():
			return 1
		}
		return 2
	}
	compare := func(x, y status.ServiceView) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), status.CompareServices(x, y), cmp.Compare(len(y.Dead), len(x.Dead)),
			cmp.Compare(len(y.Trials), len(x.Trials)), cmp.Compare(explained[x.Service], explained[y.Service]))
	}
	var worst []status.ServiceView // sorting all services would take long
	for _, s := range o.Services.Items {
		i := len(worst)
		for i > 0 && compare(s, worst[i-1]) < 0 {
			i--
		}
		worst = slices.Insert(worst, i, s)
		worst = worst[:min(len(worst), MaxListed)]
	}
	return worst
}

// TotalsText counts services and endpoints by their status.
func TotalsText(all []status.ServiceView) string {
	services, endpoints := status.Totals(all)
	text := fmt.Sprintf("%s: %s; %s: %s", services.Of, services.States, endpoints.Of, endpoints.States)
	dead := 0
	for i := range all {
		dead += (1 + all[i].Similar) * len(all[i].Dead)
	}
	if dead > 0 {
		text += fmt.Sprintf("; %d still in the DNS in spite of failing checks", dead)
	}
	return text
}

// writeServices writes a table of services, each with the reasons for its status. If several services have one problem,
// its sentences stand only below the first of them.
func (o *Overview) writeServices(b *strings.Builder, items []status.ServiceView, hints Hints, now time.Time) {
	overrides := map[string][]string{}
	for _, v := range o.Overrides.Items {
		name := v.Endpoint.Service.Short()
		note := fmt.Sprintf("%s: %s by %s: %s", v.AddressText(), humanize.Emphasized(string(v.Action)), v.Author, v.Reason)
		overrides[name] = append(overrides[name], strings.TrimSuffix(note, ": "))
	}
	type toldNote struct {
		problem int
		text    string
	}
	t, told := newServiceTable(o.Screen), map[toldNote]bool{}
	for _, s := range items {
		addServiceRow(t, &s, ServiceStatusText(s), now)
		shared := slices.IndexFunc(o.Problems.Items, func(p problem.Problem) bool { return slices.Contains(p.Services, s.Service) })
		notes := slices.DeleteFunc(failureNotes(&s, hints), func(text string) bool {
			repeats := shared >= 0 && told[toldNote{shared, text}]
			told[toldNote{shared, text}] = true
			return repeats
		})
		for _, reasons := range [][]string{s.Unstable, s.Observed, overrides[s.Service]} {
			notes = append(notes, firstReasons(reasons, &s, hints)...)
		}
		for _, note := range slices.Concat(wantedNote(&s), notes, untestedNotes(&s)) {
			t.Note(note)
		}
	}
	t.Write(b, true, true)
}

// WriteWarnings writes what is wrong with a node.
func WriteWarnings(b *strings.Builder, s *status.ClusterStatus) {
	if s.Removed {
		b.WriteString("REMOVED: this node is no longer a member of the cluster\n")
	}
	if s.Behind > 0 {
		fmt.Fprintf(b, "BEHIND: this node is still missing %d entries of the cluster's log\n", s.Behind)
	}
	for _, t := range slices.Concat(s.Trouble, s.Others) {
		fmt.Fprintf(b, "TROUBLE: %s\n", t)
	}
	for _, t := range s.Advice {
		fmt.Fprintf(b, "ADVICE: %s\n", t)
	}
}

// Bad reports whether a service is bad, or another installation owns a zone.
func (o *Overview) Bad() bool {
	bad := slices.ContainsFunc(o.Services.Items, status.IsBad)
	for _, p := range o.Publishers.Items {
		bad = bad || slices.ContainsFunc(p.Zones, func(z status.PublishedZone) bool { return z.Code == string(provider.CodeConflict) })
	}
	return bad
}
