package providertest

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

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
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
	{"6 a write leaves one address", func(x *acceptance) { acceptRepair(x, Addr3) }},
	{"7 the zone stays as it is", acceptIgnoredZone},
	{"7 the name stays as it is", acceptIgnoredName},
	{"7 the name keeps one address", acceptOneAddress},
	{"8 a large zone", acceptLargeZone},
	{RefusedName, acceptRefusedName},
	{RefusedName + staysRefused, acceptRefusedForGood},
	{RefusedOwner, acceptRefusedOwner},
	{RefusedDeletion, func(x *acceptance) { acceptDeletions(x, true) }},
	{"10 deletions beside a fallback", func(x *acceptance) { acceptDeletions(x, false) }},
	{"11 dead addresses first", acceptDeadFirst},
	{"11 a failover during a round", acceptFailoverInRound},
	{"11 many names fail over", acceptManyNames},
	{ReportedTTL, acceptReportedTTL},
	{DefaultTTL, func(x *acceptance) { x.addWithoutTTL(); x.reportsFormerTTL() }},
	{ReplacedTTL, func(x *acceptance) { x.addWithoutTTL(); x.replacesTTL() }},
	{"12 unmanaged addresses are reported", acceptUnmanaged},
	{"13 a fallback beside other records", acceptFallbackBeside},
	{FallbackAtApex, acceptFallbackAtApex},
}

// Names of cases, for Target.Without.
const (
	RefusedName     = "10 a refused name"
	RefusedOwner    = "10 a refused record of ownership"
	RefusedDeletion = "10 refused deletions beside a fallback"
	ReportedTTL     = "12 a TTL is reported"
	DefaultTTL      = "12 a default TTL is reported"
	ReplacedTTL     = "12 a default TTL is replaced"
	FallbackAtApex  = "13 a fallback at the apex"
)

// staysRefused ends the name of a case that is left out together with RefusedName.
const staysRefused = " stays refused"

// Acceptance has the tests that every backend has to pass. They look at the zone after each single request.
func Acceptance(t *testing.T, target Target) {
	testhelp.Long(t) // The quick run has the tests of Conformance.
	t.Parallel()
	for name, why := range target.Without {
		if why == "" || !slices.ContainsFunc(slices.Concat(acceptanceCases, apiCases), func(c acceptanceCase) bool { return c.name == name }) {
			t.Errorf("the target leaves out %q, which is no case, or does not say why", name)
		}
	}
	runCase := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			if why, ok := target.Without[strings.TrimSuffix(name, staysRefused)]; ok {
				t.Skip(why)
			}
			if !target.Real {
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
	runCase("a write trial", target.writeTrial)
	if target.Real { // the other cases measure times
		return
	}
	for _, c := range apiCases {
		runCase(c.name, func(t *testing.T) {
			x := newAcceptance(t, target)
			if x.Front == nil {
				t.Skip("the fake does not use HTTP")
			}
			c.run(x)
		})
	}
}

// Addresses of endpoints.
const Addr1, Addr2, Addr3, addr4 = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"

// acceptance is one case with one backend. rota writes the addresses of one name, or the names that end in manySuffix.
type acceptance struct {
	*DNS
	t       *testing.T
	kind    settings.PublisherKind
	virtual bool
	name    string
	ttl     uint32 // that the service wants
	options publish.Options
	w       *publishtest.Source
	p       *Running
	log     testhelp.Buffer
	writing sync.RWMutex // each Backend.Write holds it for reading

	mu     sync.Mutex // guards what follows
	others []string   // records that are not rota's
	stay   []string   // addresses that must not leave
	fenced bool       // the zone had a fence
	// fault makes the DNS a faulty one: it changes the zone after each request. Then the name may lose its addresses.
	fault  func(now []string)
	writes []time.Time // ends of the calls of Backend.Write that sent a request
	sent   bool        // a request was sent since the last of these

	requests int // that may have changed records
}

func newAcceptance(t *testing.T, target Target) *acceptance {
	x := &acceptance{DNS: target.Start(t), t: t, kind: target.Kind, virtual: !target.Real, name: "www.example.test."}
	x.Watch(x.look)
	b := afterWrite{lockedWrites{x.Backend(), x.writing.RLocker()}, x.countWrite}
	x.ttl = max(300, b.Capabilities().MinTTL)
	if x.options = FastOptions(nil, b); x.virtual {
		x.options = DefaultOptions(nil, b)
	}
	x.options.Log = slog.New(slog.NewTextHandler(&x.log, nil))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log:\n%s", x.log.String())
		}
		if t.Failed() && x.p != nil {
			t.Logf("reasons: %v; notes: %q", x.status().Reasons, x.status().Notes)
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

// split divides a zone into the name's addresses or CNAME, rota's other records, and all others.
func (x *acceptance) split(zone []string) (name, own, others []string) {
	for _, line := range zone {
		switch f := strings.Fields(line); {
		case f[0] == x.name && (f[3] == "A" || f[3] == "CNAME"):
			name = append(name, line)
		case strings.HasSuffix(f[0], "_rota.example.test."), strings.HasSuffix(f[0], manySuffix):
			own = append(own, line)
		default:
			others = append(others, line)
		}
	}
	return name, own, others
}

// AddressesIn returns the data of these lines of a zone, sorted.
func AddressesIn(lines []string) (out []string) {
	for _, line := range lines {
		out = append(out, strings.Fields(line)[4])
	}
	slices.Sort(out)
	return out
}

func (x *acceptance) addresses() []string {
	name, _, _ := x.split(x.Records())
	return AddressesIn(name)
}

// start gives the name these addresses with a TTL, and then starts rota with them as endpoints.
func (x *acceptance) start(ttl uint32, addrs ...string) {
	x.t.Helper()
	x.Edit([]string{"www2.example.test. 3600 IN A " + Addr1, "www2.example.test. 3600 IN A " + Addr2}, nil)
	x.Edit(x.lines(ttl, addrs...), nil)
	x.publish(x.service(addrs...))
	x.becomes(addrs...)
}

// service returns the service of the name.
func (x *acceptance) service(addrs ...string) rota.Service {
	v := publishtest.Service(x.name, addrs...)
	v.TTL = x.ttl
	return v
}

// publish starts rota with a service whose endpoints are the present addresses of the name.
func (x *acceptance) publish(v rota.Service) {
	addrs := x.addresses()
	x.set(func() { _, _, x.others = x.split(x.Records()); x.stay = addrs })
	x.w = publishtest.NewSource(x.t, v).Up(addrs...)
	x.options.Source, x.options.Record = x.w, x.w.Record
	x.lead(1)
}

func (x *acceptance) lead(term uint64) {
	x.p = Run(x.t, x.options, term)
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
	x.requests++
	now := x.Records()
	name, own, others := x.split(now)
	if !slices.Equal(x.others, others) {
		x.t.Errorf("a request has changed other records:\n%s", cmp.Diff(x.others, others))
	}
	fenced := len(LinesOf(own, "_rota.example.test.")) > 0
	if x.fenced && !fenced {
		x.t.Error("a request has left the zone without a fence")
	}
	x.fenced = fenced
	if has := AddressesIn(name); x.stay != nil && (len(has) == 0 || len(immutable.Except(x.stay, has)) > 0) {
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
	if add, remove := immutable.Except(want, now), immutable.Except(now, want); len(add)+len(remove) > 0 {
		x.Edit(add, remove)
	}
}

func (x *acceptance) status() publish.ZoneStatus {
	for _, z := range x.p.Status().Zones {
		return z
	}
	return publish.ZoneStatus{}
}

// read returns the addresses in the status.
func (x *acceptance) read() []string {
	return provider.FindRRset(x.status().Records, rota.Key{Name: rota.Name(x.name), Type: rota.TypeA}).Data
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
	x.w.ChangeSpec(func(s *rota.Spec) { s.Services[0].Endpoints = publishtest.Service(x.name, addrs...).Endpoints })
	x.w.Up(addrs...)
}

func acceptRemoval(x *acceptance) {
	all := []string{Addr1, Addr2, Addr3}
	x.start(x.ttl, all...)
	for _, a := range all {
		rest := immutable.Except(all, []string{a})
		x.keep(rest...)
		x.w.Down(a)
		x.becomes(rest...)
		x.w.Up(a)
		x.becomes(all...)
	}
	if d := x.status().Damage; d != nil {
		x.t.Errorf("a false alarm: %v", d)
	}
}

func acceptAddition(x *acceptance) {
	x.start(x.ttl, Addr1)
	x.endpoints(Addr1, Addr2, Addr3)
	x.becomes(Addr1, Addr2, Addr3)
	x.endpoints(Addr1)
	x.becomes(Addr1)
	x.keep()
	for _, others := range [][]string{{addr4}, {Addr1, Addr2}, {Addr3}} {
		x.endpoints(others...)
		x.becomes(others...)
	}
}

func acceptFence(x *acceptance) {
	var seen []string
	one := func(when string) {
		fences := LinesOf(x.Records(), "_rota.example.test.")
		if len(fences) != 1 || slices.Contains(seen, fences[0]) {
			x.t.Fatalf("%s the zone has the fences %q, after %q", when, fences, seen)
		}
		seen = append(seen, fences[0])
	}
	x.start(x.ttl, Addr1, Addr2)
	one("at first")
	x.keep(Addr2)
	x.w.Down(Addr1)
	x.becomes(Addr2)
	one("after a change")
	x.p.Stop()
	x.lead(2)
	x.becomes(Addr2)
	one("with a new leader")
}

// acceptTTL starts with a long TTL. If raises is set, the DNS takes no TTL as short as the wanted one.
func acceptTTL(x *acceptance, raises bool) {
	all, ttl := []string{Addr1, Addr2, Addr3}, x.ttl
	if raises {
		ttl *= 2
		x.fault = func(now []string) {
			name, _, _ := x.split(now)
			if short := immutable.Except(name, immutable.Except(name, x.lines(x.ttl, all...))); len(short) > 0 {
				x.Edit(x.lines(ttl, AddressesIn(short)...), short)
			}
		}
	}
	x.start(12*x.ttl, all...)
	if name, _, _ := x.split(x.Records()); !slices.Equal(name, x.lines(ttl, all...)) {
		x.t.Errorf("the name has %q, want the TTL %d", name, ttl)
	}
	x.reportsTTL()
	if x.virtual {
		time.Sleep(3 * time.Minute)
	}
	asked := time.Now()
	x.w.Order(state.Instruction{Verb: state.VerbApply})
	testhelp.Until(x.t, "another round", func() bool { return Settled(x.p.Publisher, asked) })
	if n := len(x.written()); n != 2 {
		x.t.Errorf("%d writes, want one of the fence and one of the TTL", n)
	}
}

// acceptRepair lets the removal of one address leave only these.
func acceptRepair(x *acceptance, left ...string) {
	x.options.MaxBackoff = time.Hour // so that a repair after a pause is too late on any machine
	x.start(x.ttl, Addr1, Addr2, Addr3)
	var damaged time.Time
	x.breakDNS(func(now []string) {
		if name, _, _ := x.split(now); !slices.Contains(AddressesIn(name), Addr1) {
			x.Edit(nil, slices.DeleteFunc(name, func(line string) bool { return slices.Contains(left, strings.Fields(line)[4]) }))
			x.fault, damaged = nil, time.Now()
		}
	})
	x.w.Down(Addr1)
	x.becomes(Addr2, Addr3)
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
	x.start(x.ttl, Addr1, Addr2, Addr3)
	zone := x.Records()
	x.breakDNS(func(now []string) { x.replace(now, zone) })
	x.w.Down(Addr1)
	if !x.virtual { // each try would wait fenceWithin
		testhelp.Until(x.t, "a failure", func() bool { return !x.status().FailingSince.IsZero() })
		if !slices.Equal(x.read(), []string{Addr1, Addr2, Addr3}) {
			x.t.Errorf("the status has %q", x.read())
		}
		return
	}
	x.fails(0, Addr1, Addr2, Addr3)
	x.p.Stop()
	x.set(func() { x.writes = nil })
	x.lead(2) // which cannot even take the fence
	x.fails(0)
	x.recovers(Addr2, Addr3)
}

func acceptIgnoredName(x *acceptance) {
	x.start(x.ttl, Addr1, Addr2, Addr3)
	was, _, _ := x.split(x.Records())
	x.breakDNS(func(now []string) {
		name, _, _ := x.split(now)
		x.replace(name, was)
	})
	x.w.Down(Addr1)
	x.fails(0, Addr1, Addr2, Addr3)
	x.recovers(Addr2, Addr3)
}

// acceptOneAddress has a DNS that keeps only the newest address, so that each write leaves neither the old nor the new ones.
func acceptOneAddress(x *acceptance) {
	x.start(x.ttl, Addr1)
	last := Addr1
	x.breakDNS(func(now []string) {
		if name, _, _ := x.split(now); len(name) > 1 {
			last = immutable.Except(AddressesIn(name), []string{last})[0]
			x.Edit(nil, slices.DeleteFunc(name, func(line string) bool { return strings.HasSuffix(line, " "+last) }))
		}
	})
	x.endpoints(Addr1, Addr2)
	x.fails(1)
	if r := x.status().Reasons; len(r) != 1 || !regexp.MustCompile(`records \["192.0.2.[12]"\] instead`).MatchString(r[0].Text) {
		x.t.Errorf("the status says %v", r)
	}
	x.recovers(Addr1, Addr2)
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
		x.Edit(part, nil)
	}
	if x.AddUnknown != nil {
		x.AddUnknown()
	}
	x.start(x.ttl, Addr1, Addr2, Addr3)
	if n := len(x.written()); n != 1 {
		x.t.Errorf("%d writes although the name was right, want only that of the fence", n)
	}
	x.keep(Addr1, Addr3)
	x.w.Down(Addr2)
	x.becomes(Addr1, Addr3)
}
