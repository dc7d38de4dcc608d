package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Balance says in one line which spills and shares a service has: the smallest shares, if there are many.
func Balance(b rota.Balance) string {
	const most = 4
	var parts []string
	var before rota.Spill
	for _, x := range b.Spills {
		parts, before = append(parts, describeSpill(x, before)), x
	}
	for _, x := range slices.SortedStableFunc(slices.Values(b.Shares), func(x, y rota.LoadShare) int { return x.Permille - y.Permille }) {
		parts = append(parts, fmt.Sprintf("%v gets %d %% at load %s", x.Address, x.Percent(), rota.Gauge{}.Show(x.Load)))
	}
	switch more := len(parts) - most; {
	case len(parts) == 0:
		parts = []string{"no clients are spilled"}
	case more > 0:
		parts = append(parts[:most], fmt.Sprintf("and %d more", more))
	}
	return b.Service.Short() + ": " + strings.Join(parts, ", ")
}

func describeSpill(x, before rota.Spill) string {
	if x.Place == before.Place && slices.Equal(x.From, before.From) {
		x.Percent -= before.Percent
	}
	return fmt.Sprintf("%d %% of the client networks of %s spill to %s", x.Percent, x.Place, sitesText(x.To))
}

func sitesText(sites []string) string {
	out := make([]string, len(sites))
	for i, site := range sites {
		out[i] = siteText(site)
	}
	return strings.Join(out, " and ")
}

// gauge returns how the loads of the service are shown.
func (v *explainedService) gauge() rota.Gauge {
	for i := range v.Endpoints {
		if g, check := v.Endpoints[i].Gauge(v.Policy.Balance); check >= 0 {
			return g
		}
	}
	return rota.Gauge{}
}

// describeBalance says by which load shares are calculated, and which clients are spilled.
func (v *explainedService) describeBalance() string {
	if !v.Service.IsBalanced() {
		return ""
	}
	text := "; weights follow the load (" + v.Policy.Balance + ")"
	for p := range v.state.Catalog().SiteMap().Places() {
		if v.place != nil && *v.place != p {
			continue
		}
		var before rota.Spill
		for _, x := range v.state.SpillsInForce(v.Name, p) {
			g, from := v.gauge(), slices.DeleteFunc(slices.Clone(x.From), func(site string) bool { return slices.Contains(x.To, site) })
			text += fmt.Sprintf("; %s (set at a load of %s in %s; spill_above is %s)", describeSpill(x.Spill, before), g.Show(x.Load), sitesText(from), g.Show(v.Policy.SpillAbove))
			before = x.Spill
		}
	}
	return text
}

// AddLoads says of each endpoint which load is measured now. The state has only the loads at which shares moved. Its arguments are as for State.Ballot.
func (x *Explanation) AddLoads(s *state.State, reports []*rota.Report, now time.Time) {
	gauges := s.Catalog().Gauges(x.Service)
	if gauges == nil {
		return
	}
	v, measured := s.Service(x.Service).Indexed(), leader.NewLoadReports(s, reports, now)
	for i := range x.Endpoints {
		e := &x.Endpoints[i]
		at := v.ByAddress.Position(e.Address)
		if at < 0 {
			continue
		}
		text := ""
		if load, ok := measured.Load(gauges[at]); ok {
			text = "; its load is " + gauges[at].Show(load) + " now"
		} else if e.Health == rota.Up {
			text = "; its load is not known, so its share stays the same"
		}
		e.Why, e.Brief = e.Why+text, e.Brief+text
	}
}
