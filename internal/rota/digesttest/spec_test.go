package digesttest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const service rota.Name = "www.example.org."

var (
	timing = rota.Timing{
		Interval: 10 * time.Second, FastInterval: time.Second, SlowInterval: 30 * time.Second, Timeout: 3 * time.Second,
		Fall: 4, Rise: 2, OK: 3,
	}
	webCheck   = &rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: timing}
	otherCheck = &rota.Check{Name: "other", Kind: rota.KindHTTP, Port: 80, Path: "/other", Timing: timing}
	agentCheck = &rota.Check{Name: "agent", Kind: rota.KindAgent, Timing: timing}

	siteNames = []string{"ams", "fra", "lon"}
	hostNames = []rota.Name{"h0.example.net.", "h1.example.net."}
)

func address(n int, ipv6 bool) netip.Addr {
	if ipv6 {
		return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(n)})
	}
	return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)})
}

// edit changes q.spec, unless the result is invalid or needs a newer format. configure puts q.spec in force.
func (q *sequence) edit(change func(*rota.Spec, *rota.Service)) {
	spec := q.spec
	spec.Services = slices.Clone(spec.Services)
	v := &spec.Services[0]
	v.Endpoints, v.ByName = slices.Clone(v.Endpoints), slices.Clone(v.ByName)
	change(&spec, v)
	e := state.Event{Kind: state.EventSpec, Spec: &spec}
	if e.Format() <= q.format && !repeatsAddress(v) && state.ValidateSpec(spec) == nil {
		q.spec = spec
	}
}

func repeatsAddress(v *rota.Service) bool {
	addresses := map[netip.Addr]bool{}
	for _, e := range v.Endpoints {
		addresses[e.Address] = true
	}
	return len(addresses) < len(v.Endpoints)
}

func (q *sequence) configure() { q.apply(state.Event{Kind: state.EventSpec, Spec: new(q.spec)}) }

// drawPlainSpec makes a service with the given number of hosts, and with default settings.
func (q *sequence) drawPlainSpec(hosts int) {
	v := rota.Service{Name: service, TTL: 30, Publish: []string{"bind", rota.Embedded}, Safety: rota.DefaultSafety()}
	priorities, sites := pick(q, 1, 2, 2, 3), pick(q, 1, 2, 3, 3)
	families := pick(q, "IPv4", "both", "mixed", "mixed")
	for i := range hosts {
		e := rota.Endpoint{
			Weight: pick[uint32](q, 1, 1, 1, 3, 10, 0), Priority: uint16(1 + i*priorities/hosts),
			Site: siteNames[q.below(sites)], Checks: []rota.Use{{Check: webCheck}},
		}
		if families != "mixed" || !q.oneIn(5) {
			e.Address = address(i+1, false)
			v.Endpoints = append(v.Endpoints, e)
		}
		if families == "both" || families == "mixed" && q.oneIn(2) {
			e.Address = address(i+1, true)
			v.Endpoints = append(v.Endpoints, e)
		}
	}
	q.spec = rota.Spec{Services: []rota.Service{v}, Vantages: []rota.Vantage{{Name: "n0"}}}
}

// drawSpec makes a service with random settings.
func (q *sequence) drawSpec() {
	hosts := pick(q, 1, 2, 2, 2, 3, 3, 3, 4, 4, 6)
	if q.oneIn(300) {
		hosts = 150
	}
	q.drawPlainSpec(hosts)
	q.edit(q.changeFailback)
	if q.oneIn(4) {
		q.edit(q.changePlaces)
	}
	if q.oneIn(4) {
		q.edit(q.changeHostNames)
	}
	for range q.below(8) {
		q.edit(q.changeSetting)
	}
}

func (q *sequence) changeFailback(_ *rota.Spec, v *rota.Service) {
	v.Policy.Failback = pick(q, "", "", rota.FailbackManual, rota.FailbackManual, rota.FailbackStrict)
}

func (q *sequence) changePlaces(spec *rota.Spec, v *rota.Service) {
	v.Policy.Place, v.Policy.Stay = rota.PlaceNearest, q.oneIn(4)
	spec.Sites = []rota.Site{
		{Name: "ams", Areas: []rota.Area{"NL"}, Next: pick(q, nil, []string{"fra"}, []string{"lon", "fra"})},
		{Name: "fra", Areas: []rota.Area{pick(q, rota.AreaDefault, "NL", "DE")}},
		{Name: "lon", Areas: []rota.Area{pick[rota.Area](q, "GB", "NL")}},
	}
	if len(spec.Vantages) > 2 {
		spec.Sites[0].Vantages = []string{"n0", "n1"}
	}
}

func (q *sequence) changeHostNames(_ *rota.Spec, v *rota.Service) {
	kind := pick(q, "host", "alias", "flattened")
	v.ByName = nil
	for _, name := range hostNames[:pick(q, 0, 1, 2, 2, 2)] {
		v.ByName = append(v.ByName, rota.Endpoint{
			Name: name, Alias: kind == "alias", Flattened: kind == "flattened", Site: pick(q, siteNames...),
			Weight: pick[uint32](q, 1, 3), Priority: pick[uint16](q, 1, 1, 2, 3), Checks: q.drawChecks(),
		})
	}
	if q.oneIn(3) {
		v.Endpoints = nil
	}
}

func (q *sequence) drawChecks() []rota.Use {
	if !q.oneIn(3) {
		return []rota.Use{{Check: webCheck}}
	}
	both := []rota.Use{{Check: webCheck}, {Check: otherCheck, Observe: q.oneIn(3)}}
	return pick(q, nil, both, both, both[1:])
}

func (q *sequence) changeSetting(_ *rota.Spec, v *rota.Service) {
	switch q.below(19) {
	case 0, 1:
		v.Safety.OnAllDown = pick(q, rota.OnAllDownKeep, rota.OnAllDownAll, rota.OnAllDownNone, rota.OnAllDownNone)
	case 2:
		v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	case 3:
		v.Safety.FailOpenBelow = pick(q, 0, 0.34, 1)
	case 4:
		v.Safety.MinPublished = pick(q, 1, 2, 2, 3)
	case 5:
		v.Safety.MinHold = pick(q, 0, 0, 5*time.Second, 11*time.Minute)
	case 6:
		v.Safety.MaxSites = 1
	case 7, 8:
		v.Policy.Families = rota.FamiliesTogether
	case 9:
		v.Policy.Answers = pick(q, 1, 2)
	case 10:
		v.Policy.SlowStart = 100 * time.Second
	case 11:
		v.Policy.ExpectUp = pick(q, 0, 1, 2)
	case 12:
		v.Policy.Pick = pick(q, rota.PickRotate, rota.PickWeighted, rota.PickSticky, rota.PickSticky)
	case 13:
		v.Policy.WithoutLeader = rota.WithoutLeaderFailover
	case 14:
		v.Policy.Balance, v.Policy.Answers = "cpu", q.below(3)
	case 15:
		v.RemovalDelay = 20 * time.Second
	case 16:
		v.Records = &rota.DerivedRecords{
			HTTPS: &rota.HTTPSRecord{ALPN: []string{"h2"}, Hints: true},
			SRV:   pick(q, nil, []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}),
		}
	case 17:
		v.Shared = true
		for i, e := range v.Endpoints {
			v.Endpoints[i].Labels = map[string]string{rota.ClusterLabel: e.Site}
		}
	case 18:
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr("fe80::1%eth0"), Checks: q.drawChecks()})
	}
}

func (q *sequence) changeEndpoints(_ *rota.Spec, v *rota.Service) {
	if len(v.Endpoints) == 0 || q.oneIn(6) {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{
			Address: address(1+q.below(9), q.oneIn(3)), Weight: 1, Priority: pick[uint16](q, 1, 2, 3), Checks: q.drawChecks(),
		})
		return
	}
	e := &v.Endpoints[q.below(len(v.Endpoints))]
	switch q.below(7) {
	case 0:
		v.Endpoints = slices.DeleteFunc(v.Endpoints, q.drawGroup(v))
	case 1:
		e.Priority = pick[uint16](q, 1, 2, 3)
	case 2:
		e.Checks = q.drawChecks()
	case 3:
		moves := q.drawGroup(v)
		for i, old := range v.Endpoints {
			if moves(old) {
				v.Endpoints[i].Address = address(10+q.below(90), old.Address.Is6())
			}
		}
	default:
		e.Conditions = rota.Conditions{Unready: q.oneIn(5), Draining: q.oneIn(5), Lost: q.oneIn(5), Pending: q.oneIn(3)}
	}
}

// drawGroup returns a test for endpoints that fail or change together, such as those of one site.
func (q *sequence) drawGroup(v *rota.Service) func(rota.Endpoint) bool {
	if len(v.Endpoints) == 0 {
		return func(rota.Endpoint) bool { return false }
	}
	like := pick(q, v.Endpoints...)
	sameAddress := func(e rota.Endpoint) bool { return e.Address == like.Address }
	samePriority := func(e rota.Endpoint) bool { return e.Priority == like.Priority }
	sameSite := func(e rota.Endpoint) bool { return e.Site == like.Site }
	sameFamily := func(e rota.Endpoint) bool { return e.Address.Is4() == like.Address.Is4() }
	all := func(rota.Endpoint) bool { return true }
	return pick(q, sameAddress, sameAddress, sameAddress, samePriority, samePriority, sameSite, sameFamily, all)
}
