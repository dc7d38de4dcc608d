package publish

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

type acceptanceCase struct {
	name string
	run  func(*acceptance)
}

// acceptanceCases are what every backend has to do.
//
// Cases 5 and 9 apply only to external-dns' protocol, and are in the package externaldns. 5: no other API leaves it to
// the provider how an RRset is listed and deleted. 9: every other one lists a single zone (TestRequests).
var acceptanceCases = []acceptanceCase{
	{"1 one of three is removed", acceptRemoval},
	{"2 addresses are added and replaced", acceptAddition},
	{"3 the fence is replaced", acceptFence},
	{"4 a lower TTL", func(x *acceptance) { acceptTTL(x, false) }},
	{"4 a raised TTL", func(x *acceptance) { acceptTTL(x, true) }},
	{"6 a write empties the name", func(x *acceptance) { acceptRepair(x) }},
	{"6 a write leaves one address", func(x *acceptance) { acceptRepair(x, addr3) }},
	{"7 the zone stays as it is", acceptIgnoredZone},
	{"7 the name stays as it is", acceptIgnoredName},
	{"7 the name keeps one address", acceptOneAddress},
	{"8 a large zone", acceptLargeZone},
}

// accept has the tests that every backend has to pass. They look at the zone after each single request.
func accept(t *testing.T, target acceptanceTarget) {
	t.Parallel()
	for name, why := range target.without {
		if why == "" || !slices.ContainsFunc(acceptanceCases, func(c acceptanceCase) bool { return c.name == name }) {
			t.Errorf("the target leaves out %q, which is no case, or does not say why", name)
		}
	}
	runCase := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			if why, ok := target.without[name]; ok {
				t.Skip(why)
			}
			if !target.real {
				synctest.Test(t, test)
				return
			}
			t.Parallel()
			test(t)
		})
	}
	for _, c := range acceptanceCases {
		runCase(c.name, func(t *testing.T) { c.run(newAcceptance(t, target)) })
	}
	runCase("SRV and HTTPS", target.writeSRVAndHTTPS)
}

const addr1, addr2, addr3, addr4 = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"

// acceptance is one case with one backend. rota writes the addresses of one name.
type acceptance struct {
	*watchedDNS
	t       *testing.T
	virtual bool
	name    string
	ttl     uint32 // that the service wants
	options Options
	w       *testState
	p       *running
	log     testhelp.Buffer

	mu     sync.Mutex // guards what follows
	others []string   // records that are not rota's
	stay   []string   // addresses that must not leave
	fenced bool       // the zone had a fence
	// fault makes the DNS a faulty one: it changes the zone after each request. Then the name may lose its addresses.
	fault  func(now []string)
	writes []time.Time // ends of the calls of Backend.Write that sent a request
	sent   bool        // a request was sent since the last of these
}

func newAcceptance(t *testing.T, target acceptanceTarget) *acceptance {
	x := &acceptance{watchedDNS: target.start(t), t: t, virtual: !target.real, name: "www.example.test."}
	x.watch(x.look)
	b := afterWrite{x.backend(), x.countWrite}
	x.ttl = max(300, b.Capabilities().MinTTL)
	if x.options = fastOptions(nil, b); x.virtual {
		x.options = defaultOptions(nil, b)
	}
	x.options.Log = slog.New(slog.NewTextHandler(&x.log, nil))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log:\n%s", x.log.String())
		}
	})
	return x
}

// lines returns address records of the name.
func (x *acceptance) lines(ttl uint32, addrs ...string) (out []string) {
	for _, a := range addrs {
		out = append(out, fmt.Sprintf("%s %d IN A %s", x.name, ttl, a))
	}
	return out
}

// split divides a zone into the name's address records, rota's own records, and all others.
func (x *acceptance) split(zone []string) (name, own, others []string) {
	for _, line := range zone {
		switch f := strings.Fields(line); {
		case f[0] == x.name && f[3] == "A":
			name = append(name, line)
		case strings.HasSuffix(f[0], "_rota.example.test."):
			own = append(own, line)
		default:
			others = append(others, line)
		}
	}
	return name, own, others
}

func addressesIn(lines []string) (out []string) {
	for _, line := range lines {
		out = append(out, strings.Fields(line)[4])
	}
	slices.Sort(out)
	return out
}

func (x *acceptance) addresses() []string {
	name, _, _ := x.split(x.records())
	return addressesIn(name)
}

// start gives the name these addresses with a TTL, and then starts rota with them as endpoints.
func (x *acceptance) start(ttl uint32, addrs ...string) {
	x.t.Helper()
	x.edit([]string{"www2.example.test. 3600 IN A " + addr1, "www2.example.test. 3600 IN A " + addr2}, nil)
	x.edit(x.lines(ttl, addrs...), nil)
	x.set(func() { _, _, x.others = x.split(x.records()); x.stay = addrs })
	v := service(x.name, addrs...)
	v.TTL = x.ttl
	x.w = newTestState(x.t, v).up(addrs...)
	x.options.Source, x.options.Record = x.w, x.w.record
	x.lead(1)
	x.becomes(addrs...)
}

func (x *acceptance) lead(term uint64) {
	x.p = run(x.t, x.options, term)
}

func (x *acceptance) set(f func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f()
}

// look checks the zone after a request.
func (x *acceptance) look() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sent = true
	now := x.records()
	name, own, others := x.split(now)
	if !slices.Equal(x.others, others) {
		x.t.Errorf("a request has changed other records:\n%s", cmp.Diff(x.others, others))
	}
	fenced := len(linesOf(own, "_rota.example.test.")) > 0
	if x.fenced && !fenced {
		x.t.Error("a request has left the zone without a fence")
	}
	x.fenced = fenced
	if has := addressesIn(name); x.stay != nil && (len(has) == 0 || len(except(x.stay, has)) > 0) {
		x.t.Errorf("a request has left the name with %q; %q had to stay", has, x.stay)
	}
	if x.fault != nil {
		x.fault(now)
	}
}

func (x *acceptance) countWrite() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.sent {
		x.writes, x.sent = append(x.writes, time.Now()), false
	}
}

func (x *acceptance) written() (out []time.Time) {
	x.set(func() { out = slices.Clone(x.writes) })
	return out
}

// keep says which addresses must not leave from now on. The name must never be empty.
func (x *acceptance) keep(addrs ...string) { x.set(func() { x.stay = append([]string{}, addrs...) }) }

// breakDNS sets the fault, and forgets the writes so far.
func (x *acceptance) breakDNS(fault func(now []string)) {
	x.set(func() { x.fault, x.stay, x.writes = fault, nil, nil })
}

// replace changes the records now into want.
func (x *acceptance) replace(now, want []string) {
	if add, remove := except(want, now), except(now, want); len(add)+len(remove) > 0 {
		x.edit(add, remove)
	}
}

func (x *acceptance) status() ZoneStatus {
	for _, z := range x.p.Status().Zones {
		return z
	}
	return ZoneStatus{}
}

// read returns the addresses in the status.
func (x *acceptance) read() []string {
	return find(x.status().Records, rota.Key{Name: rota.Name(x.name), Type: rota.TypeA}).Data
}

// becomes waits until the name has these addresses, and rota has read them and finds nothing wrong.
func (x *acceptance) becomes(addrs ...string) {
	x.t.Helper()
	testhelp.Until(x.t, fmt.Sprint("the name has ", addrs), func() bool {
		s := x.status()
		return slices.Equal(x.read(), addrs) && len(s.Reasons) == 0 && s.Drift == 0 && !s.LastSuccess.IsZero() && !s.LastSuccess.Before(s.LastWrite)
	})
	if has := x.addresses(); !slices.Equal(has, addrs) {
		x.t.Fatalf("rota has read %q, but the name has %q", addrs, has)
	}
}

func (x *acceptance) endpoints(addrs ...string) {
	x.w.changeSpec(func(s *rota.Spec) { s.Services[0].Endpoints = service(x.name, addrs...).Endpoints })
	x.w.up(addrs...)
}

func acceptRemoval(x *acceptance) {
	all := []string{addr1, addr2, addr3}
	x.start(x.ttl, all...)
	for _, a := range all {
		rest := except(all, []string{a})
		x.keep(rest...)
		x.w.down(a)
		x.becomes(rest...)
		x.w.up(a)
		x.becomes(all...)
	}
	if d := x.status().Damage; d != nil {
		x.t.Errorf("a false alarm: %v", d)
	}
}

func acceptAddition(x *acceptance) {
	x.start(x.ttl, addr1)
	x.endpoints(addr1, addr2, addr3)
	x.becomes(addr1, addr2, addr3)
	x.endpoints(addr1)
	x.becomes(addr1)
	x.keep()
	x.endpoints(addr4)
	x.becomes(addr4)
}

func acceptFence(x *acceptance) {
	var seen []string
	one := func(when string) {
		fences := linesOf(x.records(), "_rota.example.test.")
		if len(fences) != 1 || slices.Contains(seen, fences[0]) {
			x.t.Fatalf("%s the zone has the fences %q, after %q", when, fences, seen)
		}
		seen = append(seen, fences[0])
	}
	x.start(x.ttl, addr1, addr2)
	one("at first")
	x.keep(addr2)
	x.w.down(addr1)
	x.becomes(addr2)
	one("after a change")
	x.p.stop()
	x.lead(2)
	x.becomes(addr2)
	one("with a new leader")
}

// acceptTTL starts with a long TTL. If raises is set, the DNS takes no TTL as short as the wanted one.
func acceptTTL(x *acceptance, raises bool) {
	all, ttl := []string{addr1, addr2, addr3}, x.ttl
	if raises {
		ttl *= 2
		x.fault = func(now []string) {
			name, _, _ := x.split(now)
			if short := except(name, except(name, x.lines(x.ttl, all...))); len(short) > 0 {
				x.edit(x.lines(ttl, addressesIn(short)...), short)
			}
		}
	}
	x.start(12*x.ttl, all...)
	if name, _, _ := x.split(x.records()); !slices.Equal(name, x.lines(ttl, all...)) {
		x.t.Errorf("the name has %q, want the TTL %d", name, ttl)
	}
	if x.virtual {
		time.Sleep(3 * time.Minute)
	}
	asked := time.Now()
	x.w.order(state.Instruction{Verb: state.VerbApply})
	testhelp.Until(x.t, "another round", func() bool { return settled(x.p.Publisher, asked) })
	if n := len(x.written()); n != 2 {
		x.t.Errorf("%d writes, want one of the fence and one of the TTL", n)
	}
}

// acceptRepair lets the removal of one address leave only these.
func acceptRepair(x *acceptance, left ...string) {
	x.options.MaxBackoff = time.Hour // so that a repair after a pause is too late on any machine
	x.start(x.ttl, addr1, addr2, addr3)
	var damaged time.Time
	x.breakDNS(func(now []string) {
		if name, _, _ := x.split(now); !slices.Contains(addressesIn(name), addr1) {
			x.edit(nil, slices.DeleteFunc(name, func(line string) bool { return slices.Contains(left, strings.Fields(line)[4]) }))
			x.fault, damaged = nil, time.Now()
		}
	})
	x.w.down(addr1)
	x.becomes(addr2, addr3)
	x.set(func() {
		if took := time.Since(damaged); damaged.IsZero() || x.virtual && took > 3*time.Second {
			x.t.Errorf("the repair took %v", took)
		}
	})
	if d := x.status().Damage; d == nil || d.Name != rota.Name(x.name) || !strings.Contains(d.Text, fmt.Sprintf("%q instead", left)) {
		x.t.Errorf("the status says %v", d)
	}
	if log := x.log.String(); !strings.Contains(log, "level=ERROR") || !strings.Contains(log, "code=damaged") {
		x.t.Error("the log has no error")
	}
	if x.virtual {
		if time.Sleep(10*time.Minute + time.Second); x.status().Damage != nil {
			x.t.Error("the damage is shown for ever")
		}
	}
}

func acceptIgnoredZone(x *acceptance) {
	x.start(x.ttl, addr1, addr2, addr3)
	zone := x.records()
	x.breakDNS(func(now []string) { x.replace(now, zone) })
	x.w.down(addr1)
	if !x.virtual { // each try would wait fenceWithin
		testhelp.Until(x.t, "a failure", func() bool { return !x.status().FailingSince.IsZero() })
		if !slices.Equal(x.read(), []string{addr1, addr2, addr3}) {
			x.t.Errorf("the status has %q", x.read())
		}
		return
	}
	x.fails(0, addr1, addr2, addr3)
	x.p.stop()
	x.set(func() { x.writes = nil })
	x.lead(2) // which cannot even take the fence
	x.fails(0)
	x.recovers(addr2, addr3)
}

func acceptIgnoredName(x *acceptance) {
	x.start(x.ttl, addr1, addr2, addr3)
	was, _, _ := x.split(x.records())
	x.breakDNS(func(now []string) {
		name, _, _ := x.split(now)
		x.replace(name, was)
	})
	x.w.down(addr1)
	x.fails(0, addr1, addr2, addr3)
	x.recovers(addr2, addr3)
}

// acceptOneAddress has a DNS that keeps only the newest address, so that each write leaves neither the old nor the new ones.
func acceptOneAddress(x *acceptance) {
	x.start(x.ttl, addr1)
	last := addr1
	x.breakDNS(func(now []string) {
		if name, _, _ := x.split(now); len(name) > 1 {
			last = except(addressesIn(name), []string{last})[0]
			x.edit(nil, slices.DeleteFunc(name, func(line string) bool { return strings.HasSuffix(line, " "+last) }))
		}
	})
	x.endpoints(addr1, addr2)
	x.fails(1)
	if r := x.status().Reasons; len(r) != 1 || !regexp.MustCompile(`records \["192.0.2.[12]"\] instead`).MatchString(r[0].Text) {
		x.t.Errorf("the status says %v", r)
	}
	x.recovers(addr1, addr2)
}

// fails checks that the zone is failing all the time, and that it is written at most once a minute, except for so many
// repairs at the beginning. has is what the status has to show, if it is given.
func (x *acceptance) fails(repairs int, has ...string) {
	x.t.Helper()
	pause := time.Minute
	if !x.virtual {
		pause = 2 * x.options.MaxBackoff
	}
	testhelp.Until(x.t, "a failure", func() bool { return !x.status().FailingSince.IsZero() })
	since := x.status().FailingSince
	if x.virtual {
		time.Sleep(5 * time.Minute)
	}
	testhelp.Until(x.t, "another try", func() bool { return len(x.written()) > repairs+1 })
	if !strings.Contains(x.log.String(), "code=not-applied") {
		x.t.Error("the log does not say that a change was not applied")
	}
	if s := x.status(); !s.FailingSince.Equal(since) || has != nil && !slices.Equal(x.read(), has) {
		x.t.Errorf("failing since %v, then the status is %+v", since, s)
	}
	writes := x.written()[repairs:]
	for i := 1; i < len(writes); i++ {
		if gap := writes[i].Sub(writes[i-1]); gap < pause {
			x.t.Fatalf("%v between two writes, want at least %v", gap, pause)
		}
	}
}

// recovers ends the fault. rota then writes the name without help.
func (x *acceptance) recovers(addrs ...string) {
	x.t.Helper()
	x.set(func() { x.fault = nil })
	if x.virtual {
		time.Sleep(2 * time.Minute)
	}
	x.becomes(addrs...)
}

// acceptLargeZone has its name at the end of a list, by the alphabet and by age.
func acceptLargeZone(x *acceptance) {
	x.name = "zzz.example.test."
	var many []string
	for i := range 1000 {
		many = append(many, fmt.Sprintf("h%04d.example.test. 3600 IN A 198.51.100.%d", i, i%250+1))
	}
	for part := range slices.Chunk(many, 500) {
		x.edit(part, nil)
	}
	if x.addUnknown != nil {
		x.addUnknown()
	}
	x.start(x.ttl, addr1, addr2, addr3)
	if n := len(x.written()); n != 1 {
		x.t.Errorf("%d writes although the name was right, want only that of the fence", n)
	}
	x.keep(addr1, addr3)
	x.w.down(addr2)
	x.becomes(addr1, addr3)
}

// except returns the texts of a that are not in b.
func except(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
}

// writeSRVAndHTTPS takes over SRV and HTTPS records that a person has written, and changes and removes them. The backend
// has to read exactly what it has written.
func (target acceptanceTarget) writeSRVAndHTTPS(t *testing.T) {
	const zone, name, srvName = "example.test.", "app.example.test.", "_sip._tcp.app.example.test."
	const one, two = "0 1 5060 192-0-2-9." + name, "2 300 5060 2001-db8--1." + name
	d := target.start(t)
	b := d.backend()
	kind := target.kind
	for typ, byHand := range map[rota.Type]string{
		rota.TypeSRV:   srvName + " 3600 IN SRV 5 5 5060 Old.example.net.",
		rota.TypeHTTPS: name + " 3600 IN HTTPS 1 . alpn=h2 ipv4hint=192.0.2.2,192.0.2.1",
	} {
		switch takes := b.Capabilities().Takes(typ); {
		case takes == slices.Contains(kind.Lacks, typ):
			t.Fatalf("the backend takes %v, but its kind lacks %v", b.Capabilities().Types, kind.Lacks)
		case takes:
			d.edit([]string{byHand}, nil)
		}
	}
	if !b.Capabilities().Takes(rota.TypeSRV) {
		return
	}
	read := func(sets []rota.RRset) []rota.RRset {
		keys := []rota.Key{FenceKey(zone)}
		for _, s := range sets {
			keys = append(keys, s.Key())
		}
		have, err := b.Read(t.Context(), zone, keys)
		if err != nil || len(have.Blocked) > 0 {
			t.Fatalf("read: %v, blocked: %v", err, have.Blocked)
		}
		return have.Sets
	}
	fence := Fence{Owner: "test", Epoch: 1, By: "00"}
	all := []string{"1 . alpn=h3,http/1.1 port=8443 ipv4hint=192.0.2.9,192.0.2.10 ipv6hint=2001:db8::1"}
	for _, step := range []struct {
		what                 string
		ttl                  uint32
		a, cname, https, srv []string
	}{
		{what: "take over", ttl: 3600, a: []string{addr1}, https: all, srv: []string{one, two}},
		{what: "another TTL and one target less", ttl: 7200, a: []string{addr1}, https: all, srv: []string{one}},
		{what: "a CNAME", ttl: 7200, cname: []string{"sorry.example.net."}},
		{what: "no parameters and no target", ttl: 7200, a: []string{addr1}, https: []string{"1 ."}, srv: []string{"0 0 5060 ."}},
		{what: "other parameters and another TTL", ttl: 3600, a: []string{addr1}, https: []string{"1 . alpn=h2"}, srv: []string{"0 0 5060 ."}},
	} {
		want := slices.DeleteFunc([]rota.RRset{
			{Name: name, Type: rota.TypeA, TTL: step.ttl, Data: step.a},
			{Name: name, Type: rota.TypeCNAME, TTL: step.ttl, Data: step.cname},
			{Name: name, Type: rota.TypeHTTPS, TTL: step.ttl, Data: step.https},
			{Name: srvName, Type: rota.TypeSRV, TTL: step.ttl, Data: step.srv},
		}, func(s rota.RRset) bool { return slices.Contains(kind.Lacks, s.Type) })
		have := read(want)
		fence = fence.Next()
		batch := Batch{Zone: zone, Fence: rota.Diff(have, []rota.RRset{fence.RRset(zone)})[0], Changes: rota.Diff(have, want)}
		if n, err := b.Write(t.Context(), batch); err != nil || n != len(batch.Changes) {
			t.Fatalf("%s: wrote %d of %v: %v", step.what, n, batch.Changes, err)
		}
		if left := rota.Diff(read(want), want); len(left) > 0 {
			t.Fatalf("%s: rota would write again: %v", step.what, left)
		}
		var stored, lines []string
		for _, line := range d.records() {
			if strings.HasSuffix(strings.Fields(line)[0], name) {
				stored = append(stored, flat(t, line))
			}
		}
		for _, s := range want {
			for _, data := range s.Data {
				lines = append(lines, fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, data))
			}
		}
		if len(except(stored, lines))+len(except(lines, stored)) > 0 {
			t.Fatalf("%s: the zone has %q, want %q", step.what, stored, lines)
		}
	}
}
