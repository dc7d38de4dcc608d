package page

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// availability compares a name with its endpoints. The difference is what the failover has achieved.
type availability struct {
	Name      []api.Uptime
	Alone     sum // the figure of the main servers; zero: there is none
	Endpoints []availabilityRow
	Assumed   bool
	Days      days
}

type availabilityRow struct {
	Name    string
	Periods []api.Uptime
}

// availabilityPeriods names api.AvailabilityPeriods.
var availabilityPeriods = []option{{"24h", "24 h"}, {"7d", "7 days"}, {"90d", "90 days"}, {"400d", "400 days"}}

// newAvailability takes what the history has for api.AvailabilityPeriods.
func newAvailability(st *state.State, name rota.Name, all []api.Availability, members []status.EndpointView) availability {
	out := availability{Name: all[0].Periods}
	out.Assumed = slices.ContainsFunc(out.Name, func(u api.Uptime) bool { return u.Assumed })
	if len(members) == 0 {
		return out
	}
	ofEndpoint := map[netip.Addr][]api.Uptime{}
	for _, x := range all[1:] {
		ofEndpoint[x.Endpoint] = x.Periods
	}
	for _, i := range balancingOrder(members) {
		if address := members[i].Endpoint; ofEndpoint[address] != nil {
			out.Endpoints = append(out.Endpoints, availabilityRow{address.String(), ofEndpoint[address]})
		}
	}
	if len(members) > 1 {
		out.Alone = withoutFailover(api.MainServersOf(st, st.Service(name), all))
	}
	return out
}

func withoutFailover(servers api.MainServers) sum {
	switch servers.Count {
	case 0:
		return sum{}
	case 1:
		return sum{"its main server alone", api.PercentText(servers.Percent)}
	}
	return sum{"its average main server", api.PercentText(servers.Percent)}
}

// dayCaption names the time that the figure for 24 hours covers, so that a node that has just started claims no whole day.
func dayCaption(u api.Uptime) string {
	if observed := lengthText(u.Observed); observed != lengthText(day) {
		return "this name, " + observed + " observed"
	}
	return "this name, past 24 h"
}

func unavailableText(u api.Uptime) string {
	if u.Inexact {
		return "about " + lengthText(u.Unavailable)
	}
	return lengthText(u.Unavailable)
}

// days shows on which days a service had no endpoint that was up. It begins with the first recorded day. It gives no
// length, because an outage has only one, which is in the table.
type days struct {
	States  []string
	Picture bars
	Text    string
}

func newDays(list []api.Day) days {
	var d days
	downDays, knownDays := 0, 0
	for _, x := range list {
		state := "up"
		switch missing := x.Known - x.Up; {
		case x.Known == 0:
			state = ""
		case x.Up == 0:
			state = "down"
		case missing > 0:
			state = "degraded"
		}
		d.States = append(d.States, state)
		downDays += rota.OneIf(x.Up < x.Known)
		knownDays += rota.OneIf(x.Known > 0)
	}
	if knownDays == 0 {
		return days{}
	}
	d.States = d.States[slices.IndexFunc(d.States, func(state string) bool { return state != "" }):]
	d.Picture = joinedBars(d.States, 1, day, func(int, int) string { return "" })
	if d.Text = "At least one endpoint was up for the whole recorded time."; downDays > 0 {
		d.Text = "All endpoints were down at some time on " + humanize.Count(downDays, "day") + "."
	}
	return d
}
