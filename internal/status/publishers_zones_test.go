package status

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Each zone is shown with its own serial, which `dig SOA` shows, too.
func TestZoneSerialsAreShown(t *testing.T) {
	address, at := netip.MustParseAddr("192.0.2.1"), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	spec := &rota.Spec{}
	for _, n := range []rota.Name{"a.test.", "b.test."} {
		spec.Services = append(spec.Services, rota.Service{
			Name: "www." + n, Zone: n, TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(),
			Endpoints: []rota.Endpoint{{Address: address, Weight: 1}, {Address: address.Next(), Weight: 1}},
		})
	}
	st := &state.State{}
	for i, e := range []state.Event{
		{Kind: state.EventLead, Lead: &state.Lead{Node: "x", Term: 1, Format: rota.NewestFormat}},
		{Kind: state.EventSpec, Spec: spec},
		{Kind: state.EventOverride, Overrides: []rota.Override{{Endpoint: rota.EndpointID{Service: "www.a.test.", Address: address}, Action: rota.ActionForceDown, Set: at, Expires: at.Add(time.Hour)}}},
	} {
		var err error
		e.Index, e.At = uint64(i+1), at.Add(time.Duration(i)*time.Minute)
		if st, err = st.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	s := Sources{
		Now: func() time.Time { return at }, State: func() *state.State { return st },
		NameServer: func() NameServer { return NameServer{Zones: []rota.Name{"a.test.", "b.test."}} },
	}
	got := s.View().Zones()
	if len(got) != 2 || got[0].Serial != got[1].Serial+60 {
		t.Errorf("%+v", got)
	}
}
