package randomstate

import (
	"net/netip"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// WalkSteered is Walk with sites, verdicts by region, aliases, sticky answers, and SRV and HTTPS records. The sites name the networks 203.0.113.0/24 and
// 10.0.0.0/8. Some configurations are such that only a source of services could make them.
func WalkSteered(t *rapid.T, visit func(*state.State)) {
	walk(t, visit, func(e *state.Event) { Steer(t, e) })
}

// Steer makes an Event one of WalkSteered.
func Steer(t *rapid.T, e *state.Event) {
	if e.Spec != nil {
		steer(t, e.Spec)
	}
	for i := range e.Verdicts {
		if v := &e.Verdicts[i]; v.Status == rota.Up {
			v.UnreachableFrom = rapid.SampledFrom([][]string{nil, nil, nil, {"ams"}}).Draw(t, "unreachable from")
		}
	}
}

func steer(t *rapid.T, s *rota.Spec) {
	public, private := netip.MustParsePrefix("203.0.113.0/24"), netip.MustParsePrefix("10.0.0.0/8")
	s.Sites = []rota.Site{
		{Name: "ams", Areas: []rota.Area{"NL"}, Networks: []netip.Prefix{public}, Next: rapid.SampledFrom([][]string{nil, {"fra"}, {"office"}}).Draw(t, "next")},
		{Name: "fra", Areas: rapid.SampledFrom([][]rota.Area{{rota.AreaDefault}, {"NL"}, {"DE"}}).Draw(t, "areas")},
		{Name: "office", Networks: []netip.Prefix{private}, Publishers: rapid.SampledFrom([][]string{nil, {Publisher}}).Draw(t, "publishers")},
	}
	site := rapid.SampledFrom([]string{"ams", "fra", "office", ""})
	for i := range s.Services {
		v := &s.Services[i]
		v.Policy.ExpectUp = 0
		v.Policy.Pick = rapid.SampledFrom([]rota.Pick{"", "", rota.PickSticky}).Draw(t, "pick")
		if rapid.IntRange(0, 3).Draw(t, "place") < 3 {
			v.Policy.Place, v.Policy.Stay = rota.PlaceNearest, rapid.IntRange(0, 3).Draw(t, "stay") == 3
		}
		for j := range v.Endpoints {
			v.Endpoints[j].Site = site.Draw(t, "site")
		}
		https := &rota.HTTPSRecord{ALPN: []string{"h2"}, Hints: true}
		switch rapid.IntRange(0, 3).Draw(t, "records or aliases") {
		case 1:
			v.Records = &rota.DerivedRecords{HTTPS: https, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
		case 2, 3:
			v.Endpoints, v.ByName = v.Endpoints[:rapid.IntRange(0, len(v.Endpoints)).Draw(t, "addresses")], nil
			v.Records = &rota.DerivedRecords{HTTPS: https}
			for _, n := range hostNames[:rapid.IntRange(1, 2).Draw(t, "aliases")] {
				v.ByName = append(v.ByName, rota.Endpoint{
					Name: n, Alias: true, Weight: 1, Priority: rapid.Uint16Range(0, 2).Draw(t, "priority"), Site: site.Draw(t, "site"), Checks: []rota.Use{{Check: &testCheck}},
				})
			}
		}
	}
}
