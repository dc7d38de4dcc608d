package api

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
)

// History remembers the states of services, endpoints and votes. Its methods may be called from any goroutine.
type History interface {
	// Strips returns what was recorded of a service, of its endpoints if endpoints is true, and of the votes of each vantage on them, in steps from a time on.
	// The service is first and always there; endpoints and votes of which nothing was recorded in this time are left out. If from is a multiple of step,
	// later calls have the same steps. Without endpoints it takes a few microseconds.
	Strips(service rota.Name, endpoints bool, from time.Time, step time.Duration, steps int) []Strip
	// Days returns for how long a service was up on each of the last 90 days, oldest first, today included; nil if the service is unknown.
	Days(service rota.Name) []Day
	// Availability returns the availability of a name in periods that end now, and if endpoints is true, also that of its
	// endpoints. The name is first and always there.
	Availability(service rota.Name, endpoints bool, periods ...time.Duration) []Availability
	// AvailabilityBetween is Availability with the endpoints, for one period that may have ended earlier.
	AvailabilityBetween(service rota.Name, from, until time.Time) []Availability
	// Began returns the time from which on states are recorded.
	Began() time.Time
}

// AvailabilityPeriods are the periods for which the API and the pages give the availability.
var AvailabilityPeriods = []time.Duration{day, 7 * day, 90 * day, history.AvailabilityDays * day}

// Availability says for how long a name, or one of its endpoints alone, has worked.
type Availability struct {
	Endpoint netip.Addr `json:"endpoint,omitzero" doc:"Absent: the name, with the effect of its failovers."`
	Periods  []Uptime   `json:"periods" nullable:"false" doc:"The last 24 hours, 7 days, 90 days and 400 days."`
}

// Uptime is the availability in one period.
type Uptime struct {
	Period      time.Duration `json:"period_ns"`
	Observed    time.Duration `json:"observed_ns" doc:"The part of the period for which this node has results of checks."`
	Unavailable time.Duration `json:"unavailable_ns" doc:"Calculated from checks and TTLs. For a name, each moment counts with the share of the clients that had no working endpoint."`
	Percent     *float64      `json:"percent,omitempty" doc:"The available part of the observed time. Absent: nothing was observed."`
	Assumed     bool          `json:"assumed,omitempty" doc:"This node did not read the DNS during a failure, so the real availability may be lower."`
	Inexact     bool          `json:"inexact,omitempty" doc:"The period begins or ends within a time whose losses are stored only as a sum, so unavailable_ns is an estimate. Whole months in UTC are exact."`
}

// StoredHistory is the History in a store.
type StoredHistory struct{ *history.Store }

// Strips implements History.
func (h StoredHistory) Strips(service rota.Name, endpoints bool, from time.Time, step time.Duration, steps int) []Strip {
	all := h.Store.Strips(service, endpoints, from, step, steps)
	out := make([]Strip, len(all))
	for i, x := range all {
		out[i] = Strip(x)
	}
	return out
}

// Days implements History.
func (h StoredHistory) Days(service rota.Name) (out []Day) {
	for _, x := range h.Store.Days(service) {
		out = append(out, Day(x))
	}
	return out
}

// Availability implements History.
func (h StoredHistory) Availability(service rota.Name, endpoints bool, periods ...time.Duration) []Availability {
	return withPercents(h.Store.Availability(service, endpoints, periods...), periods...)
}

// AvailabilityBetween implements History.
func (h StoredHistory) AvailabilityBetween(service rota.Name, from, until time.Time) []Availability {
	return withPercents(h.Store.AvailabilityBetween(service, from, until), until.Sub(from))
}

func withPercents(all []history.Availability, periods ...time.Duration) (out []Availability) {
	for _, x := range all {
		a := Availability{Endpoint: x.Endpoint}
		for i, p := range x.Periods {
			u := Uptime{Period: periods[i], Observed: p.Observed, Unavailable: p.Unavailable, Assumed: p.Assumed, Inexact: p.Inexact}
			if p.Observed > 0 {
				u.Percent = new(100 * (1 - p.Unavailable.Seconds()/p.Observed.Seconds()))
			}
			a.Periods = append(a.Periods, u)
		}
		out = append(out, a)
	}
	return out
}

// Strip is the past of a service, of an endpoint, or of what a vantage found of an endpoint, in steps of equal length.
type Strip struct {
	Endpoint netip.Addr `json:"endpoint,omitzero" doc:"Absent: the service as a whole."`
	Vantage  string     `json:"vantage,omitempty" doc:"Absent: the verdict of all vantages."`
	States   []string   `json:"states" nullable:"false" doc:"The worst state in each step, oldest first: panic, down, degraded, draining, unknown, up. Empty: nothing was recorded, because rota did not run or had no contact with its cluster, or the service was disabled or did not exist."`
	Took     []float64  `json:"took_ms,omitempty" doc:"How long the vantage's probes took in each step, in milliseconds; 0: nothing was recorded."`
	Answered []string   `json:"answered,omitempty" doc:"Of an endpoint, for each step. in: clients got it at some time; failing: they got it while it failed; out: they did not get it. Empty: nothing was recorded."`
}

// Day says for how long a service was up on one day (UTC).
type Day struct {
	Date  string        `json:"date" doc:"As 2026-12-21."`
	Up    time.Duration `json:"up_ns" doc:"At least one endpoint was up."`
	Known time.Duration `json:"known_ns" doc:"rota ran and knew the state."`
}

// HistoryView is the past of a service.
type HistoryView struct {
	Service string        `json:"service"`
	From    time.Time     `json:"from" doc:"Beginning of the first step; the last one is the present."`
	Step    time.Duration `json:"step_ns"`
	Strips  []Strip       `json:"strips" nullable:"false" doc:"The service, then each endpoint, followed by the votes on it."`
	Days    []Day         `json:"days" nullable:"false" doc:"The last 90 days, oldest first."`

	Availability []Availability `json:"availability" nullable:"false" doc:"The name, then each endpoint."`
}

// maxPastStates limits the states in one answer, to some megabytes.
const maxPastStates = 500_000

type historyInput struct {
	Name  string `query:"name" required:"true" minLength:"1" maxLength:"300" doc:"Domain name of a service."`
	For   string `query:"for" default:"1h" maxLength:"20" doc:"How far back, from 1m to 7d."`
	Steps int    `query:"steps" default:"60" minimum:"1" maximum:"1440" doc:"Into how many steps this time is divided. Fewer are allowed for a service with thousands of votes on its endpoints."`
}

func (s *Reader) getHistory(ctx context.Context, in *historyInput) (*HistoryView, error) {
	v := s.View()
	if err := auth.CallerOf(ctx).CheckService(v.State, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.State, in.Name)
	if err != nil {
		return nil, err
	}
	if s.o.History == nil {
		return nil, statusError(http.StatusNotFound, "this node keeps no history")
	}
	length, err := parseLife(in.For)
	if err != nil || length < time.Minute || length > 7*day {
		return nil, statusError(http.StatusUnprocessableEntity, "for %q: want a duration from 1m to 7d, such as 90m, 2h or 3d", in.For)
	}
	strips := 1 + len(svc.Endpoints)*(1+len(v.State.SpecWithoutServices().Vantages))
	if most := max(maxPastStates/strips, 1); in.Steps > most {
		return nil, statusError(http.StatusUnprocessableEntity, "steps=%d: this service has so many endpoints that an answer has at most %d steps", in.Steps, most)
	}
	step := length / time.Duration(in.Steps)
	out := &HistoryView{Service: svc.Name.Short(), Step: step, From: v.Now.Truncate(step).Add(step - time.Duration(in.Steps)*step).UTC()}
	out.Strips, out.Days = s.o.History.Strips(svc.Name, true, out.From, step, in.Steps), s.o.History.Days(svc.Name)
	out.Availability = s.o.History.Availability(svc.Name, true, AvailabilityPeriods...)
	return out, nil
}
