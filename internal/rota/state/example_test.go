package state_test

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Configures a service with two endpoints, judges reports and explains the answer.
func Example() {
	web := rota.Check{Name: "web", Kind: rota.KindHTTPS, Port: 443, Path: "/health", Timing: rota.DefaultTiming()}
	service := rota.Service{Name: rota.MustParseName("www.example.org"), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"bind"}}
	for _, a := range []string{"192.0.2.10", "192.0.2.11"} {
		service.Endpoints = append(service.Endpoints, rota.Endpoint{
			Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{{Check: &web}},
		})
	}
	vantages := []rota.Vantage{{Name: "ams1", Site: "ams"}, {Name: "fra1", Site: "fra"}, {Name: "lon1", Site: "lon"}}

	st, now := &state.State{}, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	apply := func(e state.Event) {
		e.Index, e.At = st.Index()+1, now
		next, err := st.Apply(e)
		if err != nil {
			fmt.Println(err)
		}
		for _, t := range explain.Transitions(st, next) {
			fmt.Println(t.Service.Short(), t.Type, t.Before, "→", t.After)
		}
		st = next
	}
	apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{service}, Vantages: vantages}})

	up := func(e rota.Endpoint) rota.Status { return rota.Up }
	firstDown := func(e rota.Endpoint) rota.Status {
		if e.Address == netip.MustParseAddr("192.0.2.10") {
			return rota.Down
		}
		return rota.Up
	}
	for _, sees := range []func(rota.Endpoint) rota.Status{up, firstDown} {
		// Two of three vantages report; the third one is silent, which counts as unknown.
		var reports []*rota.Report
		var asked []rota.TargetID
		for _, v := range vantages[:2] {
			r := &rota.Report{Vantage: v.Name, Seq: 1, At: now}
			for _, e := range service.Endpoints {
				id := e.Target(e.Checks[0]).ID
				r.Opinions = append(r.Opinions, &rota.Opinion{Target: id, Status: sees(e), Reason: "no answer in 3s"})
				asked = append(asked, id)
			}
			reports = append(reports, r)
		}
		apply(state.Event{Kind: state.EventVerdicts, Verdicts: leader.NewBallot(st, reports, now).Judge(asked)})
		now = now.Add(time.Minute)
	}

	for want := range st.Wants("bind") {
		fmt.Println(want.Set)
	}
	x, _ := explain.Answer(st, service.Name, rota.TypeA)
	fmt.Println(x.Summary)
	for _, e := range x.Endpoints {
		fmt.Println(e.Address, e.Why)
	}
	// Output:
	// www.example.org A [] → [192.0.2.10 192.0.2.11]
	// www.example.org A [192.0.2.10 192.0.2.11] → [192.0.2.10 192.0.2.11]
	// www.example.org A [192.0.2.10 192.0.2.11] → [192.0.2.11]
	// www.example.org 30 A 192.0.2.11
	// 1 of 2 up
	// 192.0.2.10 down by 2 of 3 (web: no answer in 3s)
	// 192.0.2.11 up by 2 of 3 (web)
}

// One success does not reset two failures: a target that fails every third probe becomes down.
func ExampleStreak() {
	timing := rota.Timing{Fall: 3, Rise: 2, OK: 3}
	var s rota.Streak
	for _, status := range []rota.Status{rota.Up, rota.Up, rota.Down, rota.Up, rota.Down, rota.Up, rota.Down} {
		s = s.Observe(rota.Observation{Status: status}, timing)
		fmt.Println(status, "→", s.Status)
	}
	// Output:
	// up → up
	// up → up
	// down → up
	// up → up
	// down → up
	// up → up
	// down → down
}
