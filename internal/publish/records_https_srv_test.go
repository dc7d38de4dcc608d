package publish

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestDerivedRecordsFollowAddresses(t *testing.T) {
	z := newPlannedZone(publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1, publishtest.IP2, publishtest.IP3)))
	z.Edit(publishtest.WithDerived)
	z.becomes("")
	z.Up(publishtest.IP1, publishtest.IP2, publishtest.IP3)
	z.becomes("A .1 .2 .3; HTTPS 1 . ipv4hint=.1,.2,.3; SRV 0 1 5060 t1. 0 1 5060 t2. 0 1 5060 t3.; t1 A .1; t2 A .2; t3 A .3")

	// One of three records may go. Then two may: the derived records have not counted.
	z.Edit(func(v *rota.Service) {
		v.Endpoints, v.Safety.MaxChange = v.Endpoints[2:], rota.MaxChange{Share: 0.4, Per: time.Hour}
	})
	z.becomes("A .2 .3; HTTPS 1 . ipv4hint=.2,.3; SRV 0 1 5060 t2. 0 1 5060 t3.; t2 A .2; t3 A .3")
	z.Edit(func(v *rota.Service) { v.Safety.MaxChange.Share = 0.7 })
	const last = "A .3; HTTPS 1 . ipv4hint=.3; SRV 0 1 5060 t3.; t3 A .3"
	z.becomes(last)

	z.Edit(func(v *rota.Service) {
		*v = publishtest.WithFallback(publishtest.Service(string(publishtest.AppName), publishtest.IP1))
		publishtest.WithDerived(v)
	})
	z.becomes(last)
	z.Down(publishtest.IP1)
	z.becomes(last)
	z.Up(publishtest.IP1)
	const first = "A .1; HTTPS 1 . ipv4hint=.1; SRV 0 1 5060 t1.; t1 A .1"
	z.becomes(first)
	z.Down(publishtest.IP1)
	z.becomes("CNAME sorry.example.net.; SRV 0 0 5060 sorry.example.net.; t1 A .1")
	z.Up(publishtest.IP1)
	z.becomes(first)

	z.Edit(func(v *rota.Service) { v.Records = nil })
	z.becomes("A .1")
	byHand := rota.RRset{Name: publishtest.AppName, Type: rota.TypeHTTPS, TTL: 30, Data: []string{"1 ."}}
	z.sets[byHand.Key()] = byHand
	z.becomes("A .1; HTTPS 1 .")
}

func TestDerivedRecordsOfARemovedService(t *testing.T) {
	for _, returns := range []bool{false, true} {
		z := newPlannedZone(publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1)).Up(publishtest.IP1))
		z.Edit(publishtest.WithDerived)
		z.write()
		z.ChangeSpec(func(s *rota.Spec) { s.Services = nil })
		srv := z.sets[rota.Key{Name: "_sip._tcp." + publishtest.AppName, Type: rota.TypeSRV}]
		srv.Data = append(srv.Data, "9 9 9 other.test.")
		z.sets[srv.Key()] = srv
		z.becomes("A .1; HTTPS 1 . ipv4hint=.1; SRV 0 1 5060 t1. 9 9 9 other.test.; t1 A .1")
		if returns {
			z.ChangeSpec(func(s *rota.Spec) {
				s.Services = []rota.Service{publishtest.Service(string(publishtest.AppName), publishtest.IP1)}
			})
			z.becomes("A .1; SRV 9 9 9 other.test.")
		} else {
			z.Apply(state.Event{Kind: state.EventInstruct, Actor: "ann", Reason: "test", Instruction: &state.Instruction{Verb: state.VerbRemove, Publisher: publishtest.Publisher, Names: []rota.Name{publishtest.AppName}}})
			z.becomes("SRV 9 9 9 other.test.")
		}
		if p := z.State().Publishing(); len(p.Leftovers())+len(p.Unmanaged()) > 0 {
			t.Errorf("the state still has %v and %v", p.Leftovers(), p.Unmanaged())
		}
	}
}

func TestNoSRVWithoutNames(t *testing.T) {
	for _, name := range []string{"*.example.test", strings.Repeat("a.", 117) + "example.test"} {
		w := publishtest.NewestState(t, publishtest.Service(name, publishtest.IP1)).Up(publishtest.IP1)
		w.Edit(publishtest.WithDerived)
		if got := publishtest.Wanted(w); len(got) != 2 {
			t.Errorf("%v, want only A and HTTPS", got)
		}
	}
}
