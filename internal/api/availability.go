package api

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// AvailabilityReport is the availability of names in one period.
type AvailabilityReport struct {
	Since time.Time          `json:"since"`
	Until time.Time          `json:"until" doc:"The end of the period, or the present if the period has not ended."`
	Items []NameAvailability `json:"items" nullable:"false" doc:"Sorted by name."`
}

// NameAvailability is a row of an AvailabilityReport.
type NameAvailability struct {
	Service string `json:"service"`
	Uptime
	Unobserved time.Duration `json:"unobserved_ns" doc:"The rest of the period. It counts neither as available nor as unavailable."`
	Incidents  int           `json:"incidents" doc:"The incidents of the name that overlap the period."`
	AtLeast    bool          `json:"at_least,omitempty" doc:"There may have been more incidents than rota has stored for this name."`
	Main       MainServers   `json:"main_servers,omitzero" doc:"Absent: no main server was observed."`
}

// MainServers is what the clients of a name would have had without failover.
type MainServers struct {
	Count   int     `json:"count" doc:"The present endpoints with the best priority, except for those that are expected to be down."`
	Percent float64 `json:"percent" doc:"Their average availability."`
}

// MainServersOf returns the figure of a service's main servers for the first period in all, which History has returned
// with the endpoints. svc may be nil.
func MainServersOf(st *state.State, svc *rota.Service, all []Availability) (out MainServers) {
	if svc == nil || len(svc.Endpoints) == 0 {
		return out
	}
	percents := make(map[netip.Addr]*float64, len(all))
	for _, x := range all {
		percents[x.Endpoint] = x.Periods[0].Percent
	}
	sel := st.Selection(svc.Name)
	expectation := selection.ExpectationOf(svc, sel)
	best := slices.MinFunc(svc.Endpoints, func(a, b rota.Endpoint) int { return cmp.Compare(a.Priority, b.Priority) })
	sum := 0.0
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if e.Priority != best.Priority || percents[e.Address] == nil {
			continue
		}
		if isReplica := sel != nil && expectation.Down(sel.Candidate(e.Address)); !isReplica {
			sum += *percents[e.Address]
			out.Count++
		}
	}
	out.Percent = sum / float64(max(out.Count, 1))
	return out
}

// PercentText rounds down, so that an outage never reads as 100 %.
func PercentText(percent float64) string {
	const noise = 1e-6 // of floating point numbers
	switch {
	case percent >= 100 || percent <= 0:
		return fmt.Sprintf("%.0f %%", percent)
	case percent >= 99.999:
		return "99.999 %"
	}
	return fmt.Sprintf("%.2f %%", math.Floor(100*percent+noise)/100)
}

// Text returns the availability as the pages and the command show it.
func (u Uptime) Text() string {
	switch {
	case u.Percent == nil:
		return "no data"
	case u.Assumed:
		return "≤ " + PercentText(*u.Percent)
	}
	return PercentText(*u.Percent)
}

type availabilityInput struct {
	Name  []string `query:"name,explode" maxItems:"1000" doc:"Domain name of a service; may be repeated. Default: all services that the caller may read."`
	Since string   `query:"since" default:"30d" maxLength:"40" doc:"A date in UTC such as 2027-01-01, a time, or how long ago. At most 400 days ago."`
	Until string   `query:"until" maxLength:"40" doc:"Likewise. A date means the beginning of that day. Default: now."`
}

func (s *Reader) getAvailability(ctx context.Context, in *availabilityInput) (*AvailabilityReport, error) {
	st := s.o.LocalState()
	services, err := in.services(st, auth.CallerOf(ctx))
	if err != nil {
		return nil, err
	}
	since, until, err := in.period(s.o.Now())
	if err != nil {
		return nil, err
	}
	if s.o.History == nil {
		return nil, statusError(http.StatusNotFound, "this node keeps no history")
	}
	out := &AvailabilityReport{Since: since, Until: until}
	incidents := s.o.Incidents.Tally(since, until)
	for svc := range services {
		all := s.o.History.AvailabilityBetween(svc.Name, since, until)
		row := NameAvailability{Service: svc.Name.Short(), Uptime: all[0].Periods[0], Main: MainServersOf(st, svc, all)}
		row.Unobserved = row.Period - row.Observed
		row.Incidents, row.AtLeast = incidents.Of(svc.Name)
		out.Items = append(out.Items, row)
	}
	return out, nil
}

// services returns the services of the report, sorted. Each of them is valid only until the next one.
func (in *availabilityInput) services(st *state.State, caller auth.Caller) (iter.Seq[*rota.Service], error) {
	if len(in.Name) == 0 {
		return func(yield func(*rota.Service) bool) {
			for svc := range st.ServiceList().Scan() {
				if caller.Names.Allows(svc.Name) && !yield(svc) {
					return
				}
			}
		}, nil
	}
	var named []*rota.Service
	for _, name := range in.Name {
		if err := caller.CheckService(st, name); err != nil {
			return nil, err
		}
		svc, err := serviceNamed(st, name)
		if err != nil {
			return nil, err
		}
		named = append(named, svc)
	}
	slices.SortFunc(named, func(a, b *rota.Service) int { return cmp.Compare(a.Name, b.Name) })
	return slices.Values(slices.CompactFunc(named, func(a, b *rota.Service) bool { return a.Name == b.Name })), nil
}

// period returns the period of the report in whole seconds, which is the resolution of the history.
func (in *availabilityInput) period(now time.Time) (since, until time.Time, err error) {
	if since, err = parsePast("since", in.Since, now); err != nil {
		return since, until, err
	}
	if in.Until != "" {
		if until, err = parsePast("until", in.Until, now); err != nil {
			return since, until, err
		}
	}
	if in.Until == "" || until.After(now) {
		until = now
	}
	oldest := now.Add(-history.AvailabilityDays * day).UTC().Truncate(time.Second)
	since, until = since.UTC().Truncate(time.Second), until.UTC().Truncate(time.Second)
	switch {
	case since.Before(oldest):
		err = statusError(http.StatusUnprocessableEntity, "since %q: rota stores only the last %d days; use %[2]dd, or a date after %[3]s",
			in.Since, history.AvailabilityDays, oldest.Format(time.DateOnly))
	case !since.Before(until):
		err = statusError(http.StatusUnprocessableEntity, "since %q: want a time before the end of the period, which is %s",
			in.Since, until.Format(time.RFC3339))
	}
	return since, until, err
}
