package rota

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// String says in one line which spills and shares a service has: the smallest shares, if there are many.
func (b Balance) String() string {
	const most = 4
	var parts []string
	for _, x := range b.Spills {
		parts = append(parts, x.describe())
	}
	for _, x := range slices.SortedStableFunc(slices.Values(b.Shares), func(x, y LoadShare) int { return x.Permille - y.Permille }) {
		parts = append(parts, fmt.Sprintf("%v gets %d %% at load %s", x.Address, x.percent(), Gauge{}.show(x.Load)))
	}
	switch more := len(parts) - most; {
	case len(parts) == 0:
		parts = []string{"no clients are spilled"}
	case more > 0:
		parts = append(parts[:most], fmt.Sprintf("and %d more", more))
	}
	return b.Service.Short() + ": " + strings.Join(parts, ", ")
}

func (x Spill) describe() string {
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
func (v *explainedService) gauge() Gauge {
	for i := range v.Endpoints {
		if g, check := v.Endpoints[i].Gauge(v.Policy.Balance); check >= 0 {
			return g
		}
	}
	return Gauge{}
}

// describeBalance says by which load shares are calculated, and which clients are spilled.
func (v *explainedService) describeBalance() string {
	if !isBalanced(v.Service) {
		return ""
	}
	text := "; weights follow the load (" + v.Policy.Balance + ")"
	for p := range v.state.Catalog().SiteMap().Places() {
		if v.place != nil && *v.place != p {
			continue
		}
		if x, to := v.state.SpillInForce(v.Name, p); to != nil {
			g := v.gauge()
			text += fmt.Sprintf("; %s (set at a load of %s in %s; spill_above is %s)", x.describe(), g.show(x.Load), sitesText(x.From), g.show(v.Policy.SpillAbove))
		}
	}
	return text
}

// AddLoads says of each endpoint which load is measured now. The state has only the loads at which shares moved. Its arguments are as for State.Ballot.
func (x *Explanation) AddLoads(s *State, reports []*Report, now time.Time) {
	gauges := s.Catalog().Gauges(x.Service)
	if gauges == nil {
		return
	}
	v, measured := s.Service(x.Service).indexed(), newLoadReports(s, reports, now)
	for i := range x.Endpoints {
		e := &x.Endpoints[i]
		at := v.endpoints.position(e.Address)
		if at < 0 {
			continue
		}
		text := ""
		if load, ok := measured.load(gauges[at]); ok {
			text = "; its load is " + gauges[at].show(load) + " now"
		} else if e.Health == Up {
			text = "; its load is not known, so its share stays"
		}
		e.Why, e.Brief = e.Why+text, e.Brief+text
	}
}
