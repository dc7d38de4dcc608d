package statustest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// Names of the first service, and of its endpoints in WithSites.
const (
	API                 = "api.example.org"
	AtLon, AtFra, AtNYC = "192.0.2.20", "192.0.2.21", "192.0.2.22"
)

// Refused is the reason of the votes in FailAll.
const Refused = "connect: refused"

// ProblemsAt is the present time of a Cluster, after Start.
const ProblemsAt = 10 * time.Minute

// Cluster is a cluster of ams, fra and nyc with three services, to which a test does something.
type Cluster struct {
	*testing.T
	*Log
	Sources status.Sources
	Down    map[string]map[string]string // reasons by address and vantage
}

// NewCluster returns a cluster in which all is up, as its leader ams knows it.
func NewCluster(t *testing.T) *Cluster {
	x := &Cluster{T: t, Log: NewLog(), Down: map[string]map[string]string{}}
	x.Must(t, state.Event{At: Start, Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1}})
	x.Must(t, state.Event{At: Start, Kind: state.EventSpec, Actor: "ams", Spec: x.Spec()})
	var up []rota.Verdict
	for _, s := range x.State().ServiceList().Services() {
		for _, e := range s.Endpoints {
			up = append(up, Verdict(e.Address.String(), rota.Up, ""))
		}
	}
	x.Must(t, state.Event{At: Start, Kind: state.EventVerdicts, Verdicts: up})
	now := Start.Add(ProblemsAt)
	x.Sources = status.Sources{
		Node: "ams", Now: func() time.Time { return now }, State: x.State, Records: func() []explain.Record { return x.Records(0, 0) },
		NameServer: func() status.NameServer {
			return status.NameServer{Addresses: []string{"127.0.0.1:53"}, Zones: []rota.Name{"lb.example.org."}}
		},
	}
	x.Sources.Cluster = func() status.ClusterStatus {
		return status.ClusterStatus{
			NodeStatus:    rota.NodeStatus{Node: "ams", Leader: "ams", Leading: true},
			ClusterHealth: status.ClusterHealth{Healthy: true, Decides: true, Members: []cluster.Member{{Name: "ams", Self: true}, {Name: "fra"}, {Name: "nyc"}}},
		}
	}
	x.Sources.Reports = func() []*rota.Report { return x.reports(now) }
	return x
}

// Newest returns a cluster of this version, whose own name server answers api.example.org.
func Newest(t *testing.T) *Cluster {
	x := NewCluster(t)
	x.Must(t, state.Event{At: Start, Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	x.Edit(0, func(*rota.Service, *rota.Spec) {})
	return x
}

// WithSites returns a cluster whose first service has an endpoint at each of lon, fra and nyc. All are up.
func WithSites(t *testing.T, change func(*rota.Spec, *rota.Service)) *Cluster {
	x := NewCluster(t)
	x.Sources.NameServer = nil // so it needs no GeoIP database
	svc := Service(API, AtLon, AtFra, AtNYC)
	svc.Policy.Place, svc.Safety.MinHold, svc.Publish, svc.Zone = rota.PlaceNearest, 0, []string{rota.Embedded}, "example.org."
	for i, site := range []string{"lon", "fra", "nyc"} {
		svc.Endpoints[i].Site = site
	}
	spec := &rota.Spec{Vantages: Vantages, Services: append([]rota.Service{svc}, x.Spec().Services[1:]...), Sites: []rota.Site{
		{Name: "fra", Areas: []rota.Area{"europe", rota.AreaDefault}},
		{Name: "lon", Areas: []rota.Area{"GB", "IE"}, Next: []string{"fra"}, Vantages: []string{"ams", "fra"}, Publishers: []string{"bind"}},
		{Name: "nyc", Areas: []rota.Area{"CA", "MX", "BR", "AR", "oceania"}, Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}},
	}}
	if change != nil {
		change(spec, &spec.Services[0])
	}
	x.Must(t, state.Event{At: Start, Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	x.Must(t, state.Event{At: Start, Kind: state.EventSpec, Spec: spec})
	return x
}

// WithPolicy returns a cluster in which api.example.org has a policy and three endpoints, which are up. The last one has priority 2.
func WithPolicy(t *testing.T, p rota.Policy) *Cluster {
	x := NewCluster(t)
	svc := Service("api.example.org", "192.0.2.20", "192.0.2.21", "192.0.2.22")
	svc.Policy, svc.Safety.MinHold = p, 0
	for i := range svc.Endpoints {
		svc.Endpoints[i].Priority = uint16(1 + i/2)
	}
	x.Must(t, state.Event{At: Start, Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	spec := x.Spec()
	spec.Services[0] = svc
	x.Must(t, state.Event{At: Start, Kind: state.EventSpec, Spec: spec})
	return x
}

// Spec returns the first configuration.
func (x *Cluster) Spec() *rota.Spec {
	return &rota.Spec{Vantages: Vantages, Services: []rota.Service{
		Service("api.example.org", "192.0.2.20", "192.0.2.21", "192.0.2.22", "192.0.2.23"),
		Service("cdn.example.net", "203.0.113.24"),
		Service("www.example.org", "198.51.100.10", "198.51.100.11", "198.51.100.12", "198.51.100.13", "198.51.100.14"),
	}}
}

// Edit changes the configuration, in which rota's own name server answers api.example.org.
func (x *Cluster) Edit(after time.Duration, change func(api *rota.Service, all *rota.Spec)) {
	x.Helper()
	spec := x.Spec()
	spec.Services[0].Publish = []string{rota.Embedded}
	change(&spec.Services[0], spec)
	x.Must(x.T, state.Event{At: Start.Add(after), Kind: state.EventSpec, Actor: "tom", Spec: spec})
}

// Remembers lets all nodes have this version, and every service a publisher.
func (x *Cluster) Remembers() {
	x.Helper()
	x.Must(x.T, state.Event{At: Start, Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	x.RemoveServices()
}

// RemoveServices removes services from the configuration after a minute.
func (x *Cluster) RemoveServices(names ...string) {
	x.Helper()
	spec := x.Spec()
	spec.Services = slices.DeleteFunc(spec.Services, func(s rota.Service) bool { return slices.Contains(names, s.Name.Short()) })
	for i := range spec.Services {
		spec.Services[i].Publish = []string{"bind"}
	}
	x.Must(x.T, state.Event{At: Start.Add(time.Minute), Kind: state.EventSpec, Actor: "tom", Spec: spec})
}

// Fail makes an endpoint down for some vantages, and if these are a majority, its verdict too.
func (x *Cluster) Fail(after time.Duration, address, reason string, by ...string) {
	x.Helper()
	x.Down[address] = map[string]string{}
	for _, v := range by {
		x.Down[address][v] = reason
	}
	if len(by) < 2 {
		return
	}
	v := Verdict(address, rota.Down, reason)
	v.Since = Start.Add(after)
	for i := range v.Votes {
		if !slices.Contains(by, v.Votes[i].Vantage) {
			v.Votes[i].Status, v.Votes[i].Reason = rota.Up, ""
		}
	}
	x.Must(x.T, state.Event{At: Start.Add(after), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
}

// FailAll makes endpoints down for all vantages.
func (x *Cluster) FailAll(after time.Duration, addresses ...string) {
	for _, a := range addresses {
		x.Fail(after, a, Refused, "ams", "fra", "nyc")
	}
}

// Recover makes an endpoint up again.
func (x *Cluster) Recover(after time.Duration, address string) {
	delete(x.Down, address)
	v := Verdict(address, rota.Up, "")
	v.Since = Start.Add(after)
	x.Must(x.T, state.Event{At: v.Since, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
}

func (x *Cluster) reports(now time.Time) []*rota.Report {
	var out []*rota.Report
	for _, v := range Vantages {
		r := &rota.Report{Vantage: v.Name, Seq: 7, At: now}
		for _, s := range x.State().ServiceList().Services() {
			for _, e := range s.Endpoints {
				o := &rota.Opinion{Target: rota.NewTarget(e.Address, Check()).ID, Status: rota.Up, Since: Start, Class: rota.ClassOK}
				if why, ok := x.Down[e.Address.String()][v.Name]; ok {
					o.Status, o.Reason, o.Class = rota.Down, why, rota.ClassStatus
				}
				r.Opinions = append(r.Opinions, o)
			}
		}
		slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
		out = append(out, r)
	}
	return out
}

// Silence makes reports of vantages old.
func (x *Cluster) Silence(after time.Duration, names ...string) {
	before := x.Sources.Reports
	x.Sources.Reports = func() []*rota.Report {
		out := before()
		for _, r := range out {
			if slices.Contains(names, r.Vantage) {
				r.At = Start.Add(after)
			}
		}
		return out
	}
}

// Override sets an override of endpoints for an hour.
func (x *Cluster) Override(after time.Duration, author, reason string, action rota.Action, service string, addresses ...string) {
	x.Helper()
	e := state.Event{At: Start.Add(after), Kind: state.EventOverride, Author: author}
	for _, a := range addresses {
		e.Overrides = append(e.Overrides, rota.Override{
			Endpoint: rota.EndpointID{Service: rota.MustParseName(service), Address: netip.MustParseAddr(a)}, Action: action,
			Author: author, Kind: rota.OverrideKindOf(author), Reason: reason, Set: e.At, Expires: e.At.Add(time.Hour),
		})
	}
	x.Must(x.T, e)
}

// Publisher makes the node know a zone of a publisher.
func (x *Cluster) Publisher(name string, zones ...status.PublishedZone) {
	before := x.Sources.Publishers
	x.Sources.Publishers = func() []status.PublisherStatus {
		out := []status.PublisherStatus{{Publisher: name, Type: "rfc2136", Zones: zones}}
		if before != nil {
			out = append(before(), out...)
		}
		return out
	}
}

// InBind publishes api.example.org in a zone that still has all its addresses.
func (x *Cluster) InBind(z status.PublishedZone) {
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Publish = []string{"bind"} })
	z.Zone, z.Read, z.Records = "example.org.", Start, []rota.RRset{Addresses(API, "192.0.2.20", "192.0.2.21", "192.0.2.22", "192.0.2.23")}
	x.Publisher("bind", z)
}

// InStep gives a publisher the zones example.org and example.net, which always have the answers of its services.
func (x *Cluster) InStep(publisher string) {
	x.Sources.Publishers = func() []status.PublisherStatus {
		st := x.State()
		p := status.PublisherStatus{Publisher: publisher, Type: "rfc2136"}
		for _, name := range []rota.Name{"example.net.", "example.org."} {
			z := status.PublishedZone{Zone: name, State: status.ZoneInStep, Read: Start}
			for svc := range st.ServiceList().All() {
				for _, want := range st.WantsOf(svc, rota.DefaultPlace) {
					if svc.Name.In(name) && len(want.Set.Data) > 0 {
						z.Records = append(z.Records, want.Set)
					}
				}
			}
			p.Zones = append(p.Zones, z)
		}
		return []status.PublisherStatus{p}
	}
}

// ChangeStatus changes what this node knows of its cluster.
func (x *Cluster) ChangeStatus(do func(*status.ClusterStatus)) {
	before := x.Sources.Cluster
	x.Sources.Cluster = func() status.ClusterStatus {
		c := before()
		do(&c)
		return c
	}
}

// List returns the problems as text, one a line.
func (x *Cluster) List() string {
	var b strings.Builder
	for _, p := range x.Sources.View().Problems() {
		fmt.Fprintf(&b, "%s %s", p.Kind, p.Subject)
		if !p.Since.IsZero() {
			fmt.Fprintf(&b, ", for %v", Start.Add(ProblemsAt).Sub(p.Since))
		}
		if p.By != "" {
			fmt.Fprintf(&b, ", by %s", p.By)
		}
		fmt.Fprintf(&b, ": %s [%s]\n", p.Text, p.Next)
	}
	return b.String()
}

// Addresses returns the A records of a name.
func Addresses(name string, data ...string) rota.RRset {
	return rota.RRset{Name: rota.MustParseName(name), Type: rota.TypeA, TTL: 30, Data: data}
}

// Mentions checks that a value, when printed, has each text, and none of those that begin with "!".
func Mentions(t testing.TB, value any, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if rest, not := strings.CutPrefix(text, "!"); strings.Contains(fmt.Sprint(value), rest) == not {
			t.Errorf("want %q in: %v", text, value)
		}
	}
}
