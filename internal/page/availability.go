package page

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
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
var availabilityPeriods = []option{{"24h", "24 h"}, {"7d", "7 days"}, {"90d", "90 days"}}

// newAvailability takes what the history has for api.AvailabilityPeriods.
func newAvailability(all []api.Availability, members []status.EndpointView) availability {
	out := availability{Name: all[0].Periods}
	out.Assumed = slices.ContainsFunc(out.Name, func(u api.Uptime) bool { return u.Assumed })
	if len(members) == 0 {
		return out
	}
	ofEndpoint := map[netip.Addr][]api.Uptime{}
	for _, x := range all[1:] {
		ofEndpoint[x.Endpoint] = x.Periods
	}
	best := slices.MinFunc(members, func(a, b status.EndpointView) int { return cmp.Compare(a.Priority, b.Priority) })
	var mainServers []api.Uptime
	for _, i := range balancingOrder(members) {
		e := &members[i]
		periods := ofEndpoint[e.Endpoint]
		if periods == nil {
			continue
		}
		out.Endpoints = append(out.Endpoints, availabilityRow{e.Endpoint.String(), periods})
		if e.Priority == best.Priority && !e.Expected && periods[0].Percent != nil {
			mainServers = append(mainServers, periods[0])
		}
	}
	if len(members) > 1 {
		out.Alone = withoutFailover(mainServers)
	}
	return out
}

// withoutFailover returns what the clients would have had if the main servers had always been in the answer.
func withoutFailover(mainServers []api.Uptime) sum {
	mean := 0.0
	for _, u := range mainServers {
		mean += *u.Percent
	}
	mean /= float64(len(mainServers))
	switch len(mainServers) {
	case 0:
		return sum{}
	case 1:
		return sum{"its main server alone", percentText(mean)}
	}
	return sum{"its average main server", percentText(mean)}
}

// percentText rounds down, so that an outage never reads as 100 %.
func percentText(percent float64) string {
	const noise = 1e-6 // of floating point numbers
	switch {
	case percent >= 100 || percent <= 0:
		return fmt.Sprintf("%.0f %%", percent)
	case percent >= 99.999:
		return "99.999 %"
	}
	return fmt.Sprintf("%.2f %%", math.Floor(100*percent+noise)/100)
}

func uptimeText(u api.Uptime) string {
	switch {
	case u.Percent == nil:
		return "no data"
	case u.Assumed:
		return "≤ " + percentText(*u.Percent)
	}
	return percentText(*u.Percent)
}

// dayCaption names the time that the figure for 24 hours covers, so that a node that has just started claims no whole day.
func dayCaption(u api.Uptime) string {
	if observed := lengthText(u.Observed); observed != lengthText(day) {
		return "this name, " + observed + " observed"
	}
	return "this name, past 24 h"
}

// days shows on which days a service had no endpoint that was up. It begins with the first recorded day.
type days struct {
	States  []string
	Picture bars
	Text    string
}

func newDays(list []api.Day) days {
	var d days
	var down, known time.Duration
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
		down, known = down+x.Known-x.Up, known+x.Known
	}
	if known == 0 {
		return days{}
	}
	d.States = d.States[slices.IndexFunc(d.States, func(state string) bool { return state != "" }):]
	d.Picture = joinedBars(d.States, 1, day, func(int, int) string { return "" })
	if d.Text = "At least one endpoint was up for the whole recorded time."; down > 0 {
		d.Text = fmt.Sprintf("All endpoints were down for %s.", lengthText(down))
	}
	return d
}
