package providertest

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The cases of Acceptance in which many names change at once.

const (
	mainHost, standbyHost = Addr1, Addr2
	manySuffix            = "-many.example.test." // of all names in these cases, also of their records of ownership
	locked                = "-locked"             // in the names that the DNS refuses
	removed               = "-removed"            // in the names that lose all their records
)

// withStandby returns services that move from mainHost to standbyHost. format makes the first label from a number.
func withStandby(format string, n int) (out []rota.Service) {
	for i := range n {
		v := Service(fmt.Sprintf(format, i)+manySuffix, mainHost, standbyHost)
		v.Endpoints[1].Priority = v.Endpoints[0].Priority + 1
		out = append(out, v)
	}
	return out
}

// onHosts returns services that have these addresses.
func onHosts(format string, n int, addrs ...string) (out []rota.Service) {
	for i := range n {
		out = append(out, Service(fmt.Sprintf(format, i)+manySuffix, addrs...))
	}
	return out
}

// namesWith returns the names of these cases whose records have this type and data, such as "A 192.0.2.1".
func namesWith(zone []string, record string) (out []string) {
	for _, line := range zone {
		if name, _, _ := strings.Cut(line, " "); strings.HasSuffix(name, manySuffix) && strings.HasSuffix(line, " IN "+record) {
			out = append(out, name)
		}
	}
	return out
}

func namesOf(services []rota.Service) (out []string) {
	for _, v := range services {
		out = append(out, string(v.Name))
	}
	slices.Sort(out)
	return out
}

// prepare gives each service its first address in the DNS, and makes the source, in which all endpoints are up.
func (x *acceptance) prepare(services ...[]rota.Service) {
	all := slices.Concat(services...)
	var lines []string
	for _, v := range all {
		lines = append(lines, fmt.Sprintf("%s %d IN A %s", v.Name, v.TTL, v.Endpoints[0].Address))
	}
	x.Edit(lines, nil)
	x.useSource(all)
}

func (x *acceptance) useSource(services []rota.Service) {
	x.set(func() { _, _, x.others = x.split(x.Records()) })
	x.w = publishtest.NewestState(x.t, services...)
	var addrs []string
	for _, v := range services {
		for _, e := range v.Endpoints {
			addrs = append(addrs, e.Address.String())
		}
	}
	x.w.Up(slices.Compact(slices.Sorted(slices.Values(addrs)))...)
	x.options.Source = x.w
	x.options.Record = func(_ context.Context, p state.Published) error {
		x.w.Apply(state.Event{Kind: state.EventPublished, Published: &p})
		return nil
	}
	// A name that has to wait for another try is then too late on any machine.
	x.options.MinBackoff, x.options.MaxBackoff = time.Hour, time.Hour
}

// leadUntilSettled starts rota, and waits until it finds nothing to change.
func (x *acceptance) leadUntilSettled() {
	x.t.Helper()
	start := time.Now()
	x.lead(1)
	testhelp.Until(x.t, "the first round", func() bool { return Settled(x.p.Publisher, start) })
}

// refuse makes the DNS refuse the names that have a text. The empty text ends that.
func (x *acceptance) refuse(text string) {
	x.t.Helper()
	if x.Refuse == nil {
		x.t.Fatal("the DNS of the target needs Refuse; if it cannot refuse a single name, say why in Target.Without")
	}
	var others []string
	for _, name := range namesOf(x.w.Spec.Services) {
		others = append(others, name, "_rota.a-"+name)
	}
	others = slices.DeleteFunc(others, func(name string) bool { return text != "" && strings.Contains(name, text) })
	if !x.virtual { // a real server restarts with a copy of its zone, which would lack a write that is under way
		x.writing.Lock()
		defer x.writing.Unlock()
	}
	x.set(func() { x.Refuse(text, append(others, "_rota.example.test.")) })
}

// blames waits until the status has reasons for exactly these names, and none for the whole zone.
func (x *acceptance) blames(names []string) {
	x.t.Helper()
	testhelp.Until(x.t, fmt.Sprint("the reasons are those of ", names), func() bool {
		var have []string
		for _, r := range x.status().Reasons {
			have = append(have, string(r.Name))
		}
		return slices.Equal(slices.Sorted(slices.Values(have)), names)
	})
	if d := x.status().Damage; d != nil {
		x.t.Errorf("a false alarm: %v", d)
	}
}

// has waits until exactly these names have a record.
func (x *acceptance) has(record string, names []string) {
	x.t.Helper()
	testhelp.Until(x.t, fmt.Sprint(record, " is at ", names), func() bool { return slices.Equal(namesWith(x.Records(), record), names) })
}

// acceptAgain ends the refusal, and waits until rota has no reason left.
func (x *acceptance) acceptAgain() {
	x.t.Helper()
	if x.refuse(""); x.virtual {
		time.Sleep(2 * x.options.MaxBackoff)
	} else {
		x.w.Order(state.Instruction{Verb: state.VerbApply})
	}
	x.blames(nil)
}

// acceptRefusedName has refused names before, between and after the others.
func acceptRefusedName(x *acceptance) {
	n, more := 1, 0
	if x.virtual {
		n, more = 30, 1 // more than one write has
	}
	free := slices.Concat(withStandby("b%02d", n), withStandby("n%02d", n))
	refused := slices.Concat(withStandby("a%d"+locked, 1+more), withStandby("m%d"+locked, 1), withStandby("z%d"+locked, more))
	x.prepare(free, refused)
	x.refuse(locked)
	x.leadUntilSettled()
	x.w.Down(mainHost)
	x.has("A "+mainHost, namesOf(refused))
	x.has("A "+standbyHost, namesOf(free))
	x.blames(namesOf(refused))
	x.acceptAgain()
	x.has("A "+mainHost, nil)
}

// acceptRefusedForGood has a name whose failover has been refused for a long time. Then the host of other names fails.
// Their failover must take no longer than a failover before the refusal.
func acceptRefusedForGood(x *acceptance) {
	onHost := func(format, host string) []rota.Service {
		services := withStandby(format, 2)
		for _, v := range services {
			v.Endpoints[0].Address = netip.MustParseAddr(host)
		}
		return services
	}
	early, refused, late := onHost("e%d", Addr3), withStandby("m%d"+locked, 1), onHost("z%d", addr4)
	x.prepare(early, refused, late)
	if x.virtual { // The refused name is then tried again and again.
		x.options.MinBackoff, x.options.MaxBackoff = publish.DefaultMinBackoff, publish.DefaultMaxBackoff
	}
	x.refuse(locked)
	x.leadUntilSettled()
	failOver := func(host string) time.Duration {
		if x.virtual {
			time.Sleep(20 * time.Minute)
		}
		start := time.Now()
		x.w.Down(host)
		x.has("A "+host, nil)
		return time.Since(start)
	}
	usual := failOver(Addr3)
	x.w.Down(mainHost)
	x.blames(namesOf(refused))
	if took := failOver(addr4); x.virtual && took > usual+2*time.Second {
		x.t.Errorf("the failover took %v beside a refused name, and %v before", took, usual)
	}
	x.has("A "+standbyHost, namesOf(slices.Concat(early, late)))
	x.blames(namesOf(refused))
}

// acceptRefusedOwner has a name whose record of ownership is refused. It gets no address, because rota could not change that later.
func acceptRefusedOwner(x *acceptance) {
	all := withStandby("s%d", 3)
	names := namesOf(all)
	x.useSource(all)
	x.options.Registry = &publish.Registry{}
	x.refuse("a-s0")
	x.lead(1)
	x.blames(names[:1])
	x.has("A "+mainHost, names[1:])
	x.w.Down(mainHost)
	x.has("A "+mainHost, nil)
	x.blames(names[:1])
	x.has("A "+standbyHost, names[1:])
	x.acceptAgain()
	x.has("A "+standbyHost, names)
}

// acceptDeletions removes most services of the zone, more than max_change allows. Then a host fails. If refuses is set, the DNS refuses to delete
// one of the services, and the address of one name that needs its fallback.
func acceptDeletions(x *acceptance, refuses bool) {
	deleted, kept := onHosts("d%d"+removed, 4, Addr3), onHosts("a%d"+locked+removed, 1, Addr3)
	standby := withStandby("s%d", 1)
	var fallback, stuck []rota.Service
	if x.options.Backend.Capabilities().Takes(rota.TypeCNAME) {
		fallback = []rota.Service{publishtest.WithFallback(onHosts("w%d", 1, mainHost)[0])}
		stuck = []rota.Service{publishtest.WithFallback(onHosts("f%d"+locked, 1, mainHost)[0])}
	}
	stay := slices.Concat(standby, fallback, stuck)
	for i := range stay {
		stay[i].Safety.MaxChange = rota.MaxChange{Share: 0.5, Per: time.Hour}
	}
	x.prepare(stay, kept, deleted)
	if refuses {
		x.refuse(locked)
	} else {
		deleted, fallback, kept, stuck = slices.Concat(deleted, kept), slices.Concat(fallback, stuck), nil, nil
	}
	x.leadUntilSettled()
	x.w.ChangeSpec(func(s *rota.Spec) { s.Services = stay })
	remove := state.Instruction{Verb: state.VerbRemove}
	for _, v := range slices.Concat(kept, deleted) {
		remove.Names = append(remove.Names, v.Name)
	}
	x.w.Apply(state.Event{Kind: state.EventInstruct, Actor: "ann", Reason: "test", Instruction: &remove})
	x.has("A "+Addr3, namesOf(kept))
	x.blames(namesOf(kept))
	x.w.Down(mainHost)
	x.has("CNAME sorry.example.net.", namesOf(fallback))
	x.has("A "+mainHost, namesOf(stuck))
	x.has("A "+standbyHost, namesOf(standby))
	x.blames(namesOf(slices.Concat(kept, stuck)))
}

// smallBatches is a Backend that takes few changes in one write, so that few names need several writes.
type smallBatches struct{ provider.Backend }

const smallBatch = 3

func (b smallBatches) Capabilities() provider.Capabilities {
	c := b.Backend.Capabilities()
	c.Batch = smallBatch
	return c
}

// acceptDeadFirst has one round with a failover, whose name is the last one, and with other changes. The first write has the failover.
func acceptDeadFirst(x *acceptance) {
	growing := onHosts("a%d", 2*smallBatch, Addr3, addr4)
	x.prepare(growing, withStandby("z%d", 1))
	x.w.Down(mainHost)
	x.options.Backend = smallBatches{x.options.Backend}
	before := -1 // other changes, up to the request that removes the dead address
	x.breakDNS(func(now []string) {
		if before < 0 && len(namesWith(now, "A "+mainHost)) == 0 {
			before = len(namesWith(now, "A "+addr4))
		}
	})
	x.leadUntilSettled()
	x.has("A "+addr4, namesOf(growing))
	x.set(func() {
		if before < 0 || before >= smallBatch {
			x.t.Errorf("the dead address was removed after %d other changes, with %d changes in a write", before, smallBatch)
		}
	})
}

// acceptManyNames moves many names to their standby without a pause. It counts requests, because times depend on the machine; RequestLimits has
// the times of the providers that limit requests.
func acceptManyNames(x *acceptance) {
	caps := x.options.Backend.Capabilities()
	names, most := 200, 4
	if !caps.Atomic && !x.virtual {
		names = 8 // these are scripts, which need processes for each record
	}
	if !caps.Atomic && !caps.Unordered {
		most = 2*names + 2*(names/caps.Batch+1) // one to add and one to remove, for each name and each fence
	}
	all := withStandby("s%03d", names)
	x.prepare(all)
	x.leadUntilSettled()
	x.set(func() { x.requests = 0 })
	start := time.Now()
	x.w.Down(mainHost)
	x.has("A "+mainHost, nil)
	took := time.Since(start)
	testhelp.Until(x.t, "the end of the round", func() bool { return Settled(x.p.Publisher, start) })
	x.has("A "+standbyHost, namesOf(all))
	x.set(func() {
		if x.t.Logf("%d names: %v and %d requests that write", names, took.Round(time.Millisecond), x.requests); x.requests > most {
			x.t.Errorf("want at most %d requests", most)
		}
	})
}

// failoverTime checks how long 200 names need to move to their standby, with the limits and the write time of the provider.
func (x Account) failoverTime(t *testing.T) {
	if x.WriteTime <= 0 || x.Failover <= 0 {
		t.Fatal("the account needs WriteTime and Failover")
	}
	api, connect := x.Start(t)
	front := api.(interface{ front() *Front }).front()
	strict := &strictAPI{counted: x.Limits, taken: map[string][]time.Time{}, by: map[int]int{}}
	b, err := connect(strict.transport(0, front))
	if err != nil {
		t.Fatal(err)
	}
	until := func(onMain int) time.Duration {
		start := time.Now()
		for len(namesWith(api.Records("example.test."), "A "+mainHost)) != onMain {
			if time.Sleep(500 * time.Millisecond); time.Since(start) > time.Hour {
				t.Fatalf("waited in vain until %d names have the main host", onMain)
			}
		}
		return time.Since(start)
	}
	w := publishtest.NewSource(t, withStandby("s%03d", 200)...).Up(mainHost, standbyHost)
	o := DefaultOptions(w, b)
	o.ReadEvery = time.Hour
	defer time.Sleep(max(x.Idle, 2*time.Hour)) // until the limits are free for the next test
	defer Run(t, o, 1).Stop()
	until(200)
	time.Sleep(90 * time.Minute) // until the limits are free again
	front.SlowWrites(x.WriteTime)
	before := api.Requests()
	w.Down(mainHost)
	took := until(0)
	t.Logf("200 names, %v for a write: %v and %d requests", x.WriteTime, took, api.Requests()-before)
	if _, _, refused := strict.seen(0); took > x.Failover || refused > 0 {
		t.Errorf("want at most %v; %d requests were refused", x.Failover, refused)
	}
}
