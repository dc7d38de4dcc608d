// Package statetest makes states, verdicts and vantages for the tests and benchmarks of the packages below
// internal/rota.
package statetest

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Grown returns a state with n endpoints, ten in each service, each with one check and a verdict with three votes.
func Grown(tb testing.TB, n int) (*state.State, []rota.TargetID) {
	tb.Helper()
	const each = 10
	spec := rota.Spec{Vantages: []rota.Vantage{{Name: "a", Site: "ams"}, {Name: "b", Site: "fra"}, {Name: "c", Site: "lon"}}}
	for i := range n / each {
		v := rota.Service{Name: rota.MustParseName(fmt.Sprintf("s%06d.example.org", i)), TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}
		for j := range each {
			k := i*each + j
			a := netip.AddrFrom4([4]byte{10, byte(k >> 16), byte(k >> 8), byte(k)})
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: &Check}}})
		}
		spec.Services = append(spec.Services, v)
	}
	s, err := (&state.State{}).Apply(state.Event{Index: 1, At: Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		tb.Fatal(err)
	}
	e := state.Event{Index: 2, At: Epoch.Add(time.Minute), Kind: state.EventVerdicts}
	var ids []rota.TargetID
	for _, t := range s.Targets() {
		ids = append(ids, t.ID)
		e.Verdicts = append(e.Verdicts, Verdict(t.ID, rota.Up, e.At))
	}
	if s, err = s.Apply(e); err != nil {
		tb.Fatal(err)
	}
	return s, ids
}

// Verdict returns a verdict on which the three vantages of Grown agree.
func Verdict(id rota.TargetID, status rota.Status, at time.Time) rota.Verdict {
	return rota.Verdict{Target: id, Status: status, Since: at, Need: 2, Votes: []rota.Vote{
		{Vantage: "a", Site: "ams", Status: status}, {Vantage: "b", Site: "fra", Status: status}, {Vantage: "c", Site: "lon", Status: status},
	}}
}

// Epoch is the time at which the states begin.
var Epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Check is the check of all endpoints.
var Check = rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}

// Vantages returns vantages with these names.
func Vantages(vantages ...string) (out []rota.Vantage) {
	for _, v := range vantages {
		out = append(out, rota.Vantage{Name: v, Site: "site-" + v})
	}
	return out
}

// UpReport returns a report in which every target is up.
func UpReport(targets []rota.TargetID) *rota.Report {
	r := &rota.Report{Vantage: "ams1", Incarnation: 7, Seq: 1, Sent: Epoch}
	for _, id := range targets {
		r.Opinions = append(r.Opinions, &rota.Opinion{Target: id, Status: rota.Up, Class: rota.ClassOK, Since: Epoch.Add(-time.Hour), Reason: "status 200"})
	}
	return r
}
