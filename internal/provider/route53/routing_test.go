package route53

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

type r53Geo struct {
	ContinentCode   string `xml:",omitempty"`
	CountryCode     string `xml:",omitempty"`
	SubdivisionCode string `xml:",omitempty"`
}

// route returns the weight, or the location as CONTINENT/COUNTRY/SUBDIVISION.
func (s r53Set) route() string {
	if g := s.Geo; g != nil {
		return s.Weight + g.ContinentCode + "/" + g.CountryCode + "/" + g.SubdivisionCode
	}
	return s.Weight
}

var r53Locations = regexp.MustCompile(`^((AF|AN|AS|EU|OC|NA|SA)//|/(\*|[A-Z]{2})/|/US/[A-Z]{2})$`)

// breaksRouting returns which rule of the API reference (ResourceRecordSet, GeoLocation) or quota forbids a new set in a zone.
func (s r53Set) breaksRouting(zone map[string]r53Set) string {
	switch _, err := strconv.ParseUint(s.Weight, 10, 8); {
	case (s.SetID == "") != (s.route() == ""), len(s.SetID) > 128:
		return "wrong SetIdentifier"
	case s.Weight != "" && err != nil, s.Geo != nil && !r53Locations.MatchString(s.route()):
		return "wrong Weight or GeoLocation"
	case len(s.Values) > 1 && (s.Weight != "" || s.Type == "CNAME"):
		return "more than one ResourceRecord"
	}
	group := 1
	for _, o := range zone {
		if o.Name != s.Name || o.Type != s.Type {
			continue
		}
		switch group++; {
		case (o.Geo == nil) != (s.Geo == nil), (o.Weight == "") != (s.Weight == ""), (o.Failover == "") != (s.Failover == ""):
			return "a set has another routing policy"
		case s.Geo != nil && *o.Geo == *s.Geo:
			return "a set has the same location"
		case s.Weight != "" && o.TTL != s.TTL:
			return "weighted sets have different TTLs"
		case group > 100:
			return "more than 100 sets"
		}
	}
	return ""
}

// routes returns the sets of the name app, each as TYPE[ROUTE] and its values.
func (f *fakeRoute53) routes() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, s := range f.sets {
		if s.Name == string(publishtest.AppName) || s.Name == "_sip._tcp."+string(publishtest.AppName) {
			line := fmt.Sprintf("%s[%s]", s.Type, s.route())
			for _, v := range s.Values {
				line += " " + v.Value
			}
			out = append(out, publishtest.Shortened.Replace(line))
		}
	}
	slices.Sort(out)
	return strings.Join(out, "; ")
}

func runRouting(t *testing.T, w *publishtest.Source, f *fakeRoute53, routing bool) *providertest.Running {
	b := f.Backend(t)
	b.(*rest.Backend).Driver.(*driver).o.Routing = routing
	return providertest.Run(t, providertest.DefaultOptions(w, b), 1)
}

func TestRoute53Routing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := newFakeRoute53(t).(*fakeRoute53), publishtest.TwoSites(t)
		w.Edit(func(v *rota.Service) { v.Policy.Place = "" })
		p := runRouting(t, w, f, true)
		time.Sleep(time.Minute)
		byHand := func(id string, change func(*r53Set)) {
			f.mu.Lock()
			defer f.mu.Unlock()
			s := f.sets[string(publishtest.AppName)+" A "+id+":A:"+publishtest.AppName.Short()]
			change(&s)
			f.sets[s.key()] = s
		}
		const near = "A[/*/] .1; A[/NA/] .1; A[/US/CA] .2; A[NA//] .2"
		for _, step := range []struct {
			name    string
			do      func()
			batches int
			want    string
		}{
			{"equal weights", func() {}, 0, "A[] .1 .2"},
			{"weights", w.Editing(func(v *rota.Service) { v.Endpoints[0].Weight = 3 }), 1, "A[1] .2; A[3] .1"},
			{"large weights", w.Editing(func(v *rota.Service) { v.Endpoints[0].Weight = 1000 }), 1, "A[1] .2; A[255] .1"},
			{"another TTL", w.Editing(func(v *rota.Service) { v.TTL = 60 }), 1, "A[1] .2; A[255] .1"},
			{"a weight by hand", func() { byHand("rota:"+publishtest.IP2, func(s *r53Set) { s.Weight = "0" }) }, 1, "A[1] .2; A[255] .1"},
			{"place", w.Editing(func(v *rota.Service) { v.Policy.Place, v.Endpoints[0].Weight = rota.PlaceNearest, 1 }), 1, near},
			{"an address by hand", func() { byHand("rota:NA", func(s *r53Set) { s.Values = []r53Value{{publishtest.IP2}} }) }, 1, near},
			{"a TTL by hand", func() { byHand("rota:NA", func(s *r53Set) { s.TTL = "3600" }) }, 1, near},
			{"a removal is held", func() { w.Edit(publishtest.NoRemovals); w.Down(publishtest.IP2) }, 1, "A[/*/] .1; A[/NA/] .1; A[/US/CA] .1 .2; A[NA//] .1 .2"},
			{"it is released", w.Editing(func(v *rota.Service) { v.Safety.MaxChange.Share = 1 }), 1, strings.ReplaceAll(near, ".2", ".1")},
			{"the site returns", func() { w.Up(publishtest.IP2) }, 1, near},
			{"fewer areas", func() {
				w.ChangeSpec(func(s *rota.Spec) { s.Sites = []rota.Site{{Name: "a"}, {Name: "b", Areas: []rota.Area{"GB"}}} })
			}, 1, "A[/*/] .1 .2; A[/GB/] .2"},
			{"derived records", w.Editing(publishtest.WithDerived), 1, `A[/*/] .1 .2; A[/GB/] .2; HTTPS[/*/] 1 . ipv4hint=".1,.2"; HTTPS[/GB/] 1 . ipv4hint=".2"; ` +
				"SRV[/*/] 1 1 5060 t1. 1 1 5060 t2.; SRV[/GB/] 1 1 5060 t2. 2 1 5060 t1."},
			{"none", w.Editing(func(v *rota.Service) { v.Records = nil }), 1, "A[/*/] .1 .2; A[/GB/] .2"},
			{"aliases", func() { w.Edit(func(v *rota.Service) { v.Endpoints = nil; publishtest.WithAliases(v) }); w.AliasesUp() }, 1, "CNAME[/*/] x.test.; CNAME[/GB/] y.test."},
			{"aliases by weight", w.Editing(func(v *rota.Service) {
				publishtest.WithAliases(v)
				v.Policy.Place, v.ByName[1].Priority = "", 1
			}), 1, "CNAME[1] x.test.; CNAME[1] y.test."},
			{"addresses again", func() {
				w.Edit(func(v *rota.Service) {
					*v = publishtest.Service(string(publishtest.AppName), publishtest.IP1, publishtest.IP2)
					v.Policy.Pick = rota.PickWeighted
				})
				w.Up(publishtest.IP1, publishtest.IP2)
			}, 1, "A[1] .1; A[1] .2"},
			{"without the key", func() { p.Stop(); p = runRouting(t, w, f, false) }, 2, "A[] .1 .2"}, // the first takes the fence
		} {
			before := f.batches()
			step.do()
			time.Sleep(3 * time.Minute)
			if got := f.routes(); got != step.want || f.batches()-before != step.batches {
				t.Fatalf("%s: %d batches made\n%s, want\n%s\n%v", step.name, f.batches()-before, got, step.want, p.Status().Zones[0].Reasons)
			}
		}
	})
}

func (f *fakeRoute53) batches() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changes
}

func TestRoute53KeepsRoutesOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRoute53(t).(*fakeRoute53)
		s := r53Set{Name: string(publishtest.AppName), Type: "A", SetID: "japan", Geo: &r53Geo{CountryCode: "JP"}, TTL: "60", Values: []r53Value{{"192.0.2.9"}}}
		f.sets[s.key()] = s
		p := runRouting(t, publishtest.TwoSites(t), f, true)
		time.Sleep(time.Minute)
		if got := f.routes(); got != "A[/JP/] .9" || providertest.ReasonCode(p.Publisher) != provider.CodeOther {
			t.Errorf("%s, %q", got, providertest.ReasonCode(p.Publisher))
		}
	})
}

// A site with many areas and addresses fails over in one batch.
func TestRoute53RoutesFitIntoABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var addresses []string
		for i := range 20 {
			addresses = append(addresses, fmt.Sprint("192.0.2.", 100+i), fmt.Sprint("2001:db8:1111:2222:3333:4444:5555:", 1100+i))
		}
		v, site := publishtest.Service(string(publishtest.AppName), addresses...), rota.Site{Name: "a"}
		v.Policy.Place = rota.PlaceNearest
		for i := range 120 {
			v.Endpoints[i%20].Site, site.Areas = "a", append(site.Areas, rota.Area([]byte{byte('K' + i/26), byte('A' + i%26)}))
		}
		f, w := newFakeRoute53(t).(*fakeRoute53), publishtest.NewestState(t, v).Up(addresses...)
		w.ChangeSpec(func(s *rota.Spec) { s.Sites = []rota.Site{site} })
		runRouting(t, w, f, true)
		time.Sleep(10 * time.Second)
		before := f.batches()
		w.Down(addresses[:20]...)
		time.Sleep(10 * time.Second)
		if got := f.routes(); f.batches() != before+1 || strings.Count(got, "[") != 200 || strings.Contains(got, ".10") || !strings.Contains(got, ".119") {
			t.Errorf("%d batches made %s", f.batches()-before, got)
		}
	})
}

func TestRoute53Unroutable(t *testing.T) {
	var o settings.Routing = &Options{}
	got := o.Unroutable(rota.Site{Networks: make([]netip.Prefix, 3), Areas: []rota.Area{"south-america", "SA", "US-CA", "DE-BY", rota.AreaDefault}})
	if want := []string{"3 networks", "DE-BY"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRoute53SRVOfManyAreasFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var addresses []string
		for i := range 10 {
			addresses = append(addresses, fmt.Sprint("192.0.2.", 100+i))
		}
		v, site := publishtest.Service(string(publishtest.AppName), addresses...), rota.Site{Name: "a"}
		v.Policy.Place = rota.PlaceNearest
		for i := range 60 {
			v.Endpoints[i%10].Site, v.Endpoints[i%10].Priority = "a", uint16(i%10)
			site.Areas = append(site.Areas, rota.Area([]byte{byte('K' + i/26), byte('A' + i%26)}))
		}
		f, w := newFakeRoute53(t).(*fakeRoute53), publishtest.NewestState(t, v).Up(addresses...)
		w.ChangeSpec(func(s *rota.Spec) { s.Sites = []rota.Site{site} })
		w.Edit(publishtest.WithDerived)
		runRouting(t, w, f, true)
		time.Sleep(10 * time.Second)
		w.Down(addresses[0])
		time.Sleep(10 * time.Second)
		if dead, best := strings.Count(f.routes(), "t100."), strings.Count(f.routes(), "t101."); dead != 0 || best != 61 {
			t.Errorf("of 61 areas, %d have the dead target and %d the best one", dead, best)
		}
	})
}

// Route 53 would refuse the whole batch.
func TestCountryWithoutGeolocation(t *testing.T) {
	if got := new(Options).Unroutable(rota.Site{Areas: []rota.Area{"EH", "MA"}}); !slices.Equal(got, []string{"EH"}) {
		t.Error(got)
	}
}
