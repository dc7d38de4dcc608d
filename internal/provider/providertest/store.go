package providertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/process"
)

// Store has the records of a backend under test, so that tests can read and change them directly.
type Store struct {
	Backend func() provider.Backend    // another writer each time
	Records func() []string            // all but the SOA, as "www.example.test. 30 IN A 192.0.2.1", sorted
	Edit    func(remove, add []string) // by hand
	before  []string                   // what is there that is not ours
	after   func()                     // called after each request that may have changed records; may be nil

	OnlyKnownTypes bool
	Front          *Front                             // as in DNS
	Refuse         func(text string, others []string) // as in DNS
	AddWithoutTTL  func(name, address string)         // as in DNS
}

// Changed tells the test that a request may have changed records.
func (s *Store) Changed() {
	if s.after != nil {
		s.after()
	}
}

// Run runs the script of a store.
func (s *Store) Run(ctx context.Context, c process.Command) (process.Output, error) {
	if !slices.Contains(c.Env, "ROTA_ACTION=read") && !slices.Contains(c.Env, "ROTA_ACTION=zones") {
		defer s.Changed()
	}
	return RunCommand(ctx, c)
}

// StoreForeign are in every store; others keep them.
var StoreForeign = []string{
	`example.test. 300 IN TXT "v=spf1 -all"`, "example.test. 300 IN MX 10 mail.example.test.", "mail.example.test. 300 IN A 198.51.100.25",
	"old.example.test. 300 IN CNAME mail.example.test.", "sub.example.test. 300 IN NS ns.elsewhere.test.",
	`www.example.test. 300 IN TXT "beside our addresses"`,
}

func (s *Store) has(want ...string) func() bool {
	slices.Sort(want)
	return func() bool {
		now := slices.DeleteFunc(s.Records(), func(r string) bool {
			return strings.HasPrefix(r, "_rota.") || slices.Contains(s.before, r)
		})
		return slices.Equal(now, want)
	}
}

func (s *Store) fence(t testing.TB) provider.Fence {
	t.Helper()
	set := rota.RRset{Name: "_rota.example.test."}
	for _, r := range s.Records() {
		if data, ok := strings.CutPrefix(r, "_rota.example.test. 60 IN TXT "); ok {
			set.Data = append(set.Data, data)
		}
	}
	f, err := provider.ParseFence(set)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// StoreConformance has the tests for backends that write to files or run scripts.
func StoreConformance(t *testing.T, open func(*testing.T) *Store) {
	t.Parallel()
	scenarios := map[string]func(*testing.T, *Store){
		"removal, return, TTL, AAAA, fallback": localLife, "moved": localMoved, "hand edit": localEdit, "stale writer": localStale,
		"lost answer": localLost, "other owner": localOther, "late message": localLate,
	}
	for what, scenario := range scenarios {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			s.before = s.Records()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("the store holds %q", s.Records())
				}
			})
			for _, r := range StoreForeign {
				if !slices.Contains(s.before, r) {
					t.Fatalf("the store does not begin with %q: %q", r, s.before)
				}
			}
			scenario(t, s)
			for _, r := range s.before {
				if !slices.Contains(s.Records(), r) {
					t.Errorf("lost %q", r)
				}
			}
		})
	}
}

// local is Run, and says why when the test fails.
func local(t *testing.T, o publish.Options, term uint64) *Running {
	t.Helper()
	r := Run(t, o, term)
	t.Cleanup(func() {
		for _, z := range r.Status().Zones {
			for _, why := range z.Reasons {
				t.Logf("term %d: %s: %v", term, why.Code, why)
			}
		}
	})
	return r
}

func localLife(t *testing.T, s *Store) {
	w := publishtest.NewSource(t, publishtest.Service("WWW.Example.TEST", "192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"))
	w.Up("192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2")
	p := local(t, FastOptions(w, s.Backend()), 7)
	const a, aaaa = "www.example.test. 30 IN A ", "www.example.test. 30 IN AAAA "
	testhelp.Until(t, "all addresses", s.has(a+"192.0.2.1", a+"192.0.2.2", aaaa+"2001:db8::1", aaaa+"2001:db8::2"))
	if f := s.fence(t); f.Owner != "test" || f.Epoch != 7 {
		t.Errorf("fence is %v", f)
	}
	w.Down("192.0.2.1", "2001:db8::2")
	testhelp.Until(t, "removal", s.has(a+"192.0.2.2", aaaa+"2001:db8::1"))
	w.Up("192.0.2.1")
	testhelp.Until(t, "return", s.has(a+"192.0.2.1", a+"192.0.2.2", aaaa+"2001:db8::1"))
	w.ChangeSpec(func(s *rota.Spec) { s.Services[0].TTL = 60 })
	const la, laaaa = "www.example.test. 60 IN A ", "www.example.test. 60 IN AAAA "
	testhelp.Until(t, "TTL", s.has(la+"192.0.2.1", la+"192.0.2.2", laaaa+"2001:db8::1"))
	www := []string{la + "192.0.2.1", la + "192.0.2.2", laaaa + "2001:db8::1", laaaa + "2001:db8::2"}
	w.Up("2001:db8::2")
	testhelp.Until(t, "return of IPv6", s.has(www...))
	w.Down("192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2") // the name must keep its records
	app := publishtest.Service("app.example.test", "192.0.2.3", "2001:db8::3")
	app.Safety.OnAllDown, app.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.test."
	w.ChangeSpec(func(s *rota.Spec) { s.Services = append(s.Services[:1:1], app) })
	w.Up("192.0.2.3", "2001:db8::3")
	testhelp.Until(t, "app", s.has(slices.Concat(www, []string{"app.example.test. 30 IN A 192.0.2.3", "app.example.test. 30 IN AAAA 2001:db8::3"})...))
	w.Down("192.0.2.3", "2001:db8::3")
	testhelp.Until(t, "fallback", s.has(slices.Concat(www, []string{"app.example.test. 30 IN CNAME sorry.example.test."})...))
	w.Up("192.0.2.3", "2001:db8::3")
	testhelp.Until(t, "back", s.has(slices.Concat(www, []string{"app.example.test. 30 IN A 192.0.2.3", "app.example.test. 30 IN AAAA 2001:db8::3"})...))
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, w.State().At()) })
	before := s.fence(t)
	for range 3 {
		w.Apply(state.Event{Kind: state.EventTick})
	}
	w.Order(state.Instruction{Verb: state.VerbApply})
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, w.State().At()) })
	if now := s.fence(t); now != before {
		t.Errorf("the fence went from %v to %v while nothing changed", before, now)
	}
}

// localMoved writes a plan for records that the store does not have.
func localMoved(t *testing.T, s *Store) {
	b := s.Backend()
	none := rota.RRset{Name: "_rota.example.test.", Type: rota.TypeTXT}
	fence := rota.Change{Old: none, New: provider.Fence{Owner: "test", Epoch: 1, By: "00"}.RRset("example.test.")}
	mail := rota.RRset{Name: "mail.example.test.", Type: rota.TypeA, TTL: 300, Data: []string{"198.51.100.25"}}
	other, absent := mail, mail
	other.Data, absent.Data = []string{"192.0.2.1"}, nil
	for name, c := range map[string]rota.Change{"other data": {Old: other, New: mail}, "none": {Old: absent, New: other}} {
		n, err := b.Write(t.Context(), provider.Batch{Zone: "example.test.", Fence: fence, Changes: []rota.Change{c}})
		if n != 1 || err != provider.ErrChanged {
			t.Errorf("planned on %s: %d, %v, want ErrChanged", name, n, err)
		}
	}
	cname := rota.Change{
		Old: rota.RRset{Name: "mail.example.test.", Type: rota.TypeCNAME},
		New: rota.RRset{Name: "mail.example.test.", Type: rota.TypeCNAME, TTL: 30, Data: []string{"x.example.test."}},
	}
	if _, err := b.Write(t.Context(), provider.Batch{Zone: "example.test.", Fence: fence, Changes: []rota.Change{cname}}); err == nil || provider.ReasonOf(err).Code != provider.CodeOther {
		t.Errorf("a CNAME beside an address is %v", err)
	}
	if diff := cmp.Diff(s.before, s.Records()); diff != "" {
		t.Errorf("the store changed:\n%s", diff)
	}
}

func localEdit(t *testing.T, s *Store) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	o := FastOptions(w, s.Backend())
	o.ReadEvery = 50 * time.Millisecond
	p := local(t, o, 1)
	const a = "www.example.test. 30 IN A "
	testhelp.Until(t, "first write", s.has(a+"192.0.2.1", a+"192.0.2.2"))
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, w.State().At()) })
	s.Edit([]string{a + "192.0.2.1"}, []string{a + "203.0.113.66", "mine.example.test. 30 IN A 203.0.113.66"})
	testhelp.Until(t, "repair", s.has(a+"192.0.2.1", a+"192.0.2.2", "mine.example.test. 30 IN A 203.0.113.66"))
	testhelp.Until(t, "the repair is counted", func() bool { return p.Status().Zones[0].Repairs >= 1 })
}

// localStale lets a second leader take the zone. The first one then writes no more.
func localStale(t *testing.T, s *Store) {
	old := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	o := FastOptions(old, s.Backend())
	var leads sync.Map
	o.Confirm = func(context.Context, uint64) error {
		if _, gone := leads.Load("gone"); gone {
			return fmt.Errorf("another node leads")
		}
		return nil
	}
	const a = "www.example.test. 30 IN A "
	p := local(t, o, 1)
	testhelp.Until(t, "first write", s.has(a+"192.0.2.1", a+"192.0.2.2"))
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, old.State().At()) })
	leads.Store("gone", true)
	now := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2").Down("192.0.2.2")
	q := local(t, FastOptions(now, s.Backend()), 2)
	testhelp.Until(t, "the second leader", s.has(a+"192.0.2.1"))
	testhelp.Until(t, "settled", func() bool { return Settled(q.Publisher, now.State().At()) })
	fence := s.fence(t)
	old.Down("192.0.2.1")
	<-p.Done
	if p.Err == nil || !strings.Contains(p.Err.Error(), "lead") {
		t.Errorf("the first leader ended with %v", p.Err)
	}
	if f := s.fence(t); f != fence || !s.has(a+"192.0.2.1")() {
		t.Errorf("the deposed leader wrote: %v, %v", f, s.Records())
	}
}

// lossyStore is a Backend that can lose the answers to writes, or delay writes.
type lossyStore struct {
	provider.Backend
	mu   sync.Mutex // guards what follows
	lose int
	late int
	held []provider.Batch
}

func (d *lossyStore) Write(ctx context.Context, b provider.Batch) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.late > 0 && len(b.Changes) > 0 {
		d.late--
		d.held = append(d.held, b)
		return len(b.Changes), publishtest.Silence(true)
	}
	n, err := d.Backend.Write(ctx, b)
	if d.lose > 0 && err == nil && len(b.Changes) > 0 {
		d.lose--
		return n, publishtest.Silence(true)
	}
	return n, err
}

func localLost(t *testing.T, s *Store) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	d := &lossyStore{Backend: s.Backend(), lose: 1}
	p := local(t, FastOptions(w, d), 1)
	const a = "www.example.test. 30 IN A "
	testhelp.Until(t, "the change", s.has(a+"192.0.2.1", a+"192.0.2.2"))
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, w.State().At()) })
	if f := s.fence(t); f.Seq != 1 || len(w.Recorded()) != 1 {
		t.Errorf("fence %v, %d events: written more than once", f, len(w.Recorded()))
	}
}

// localLate delays a write until the decision behind it has been reversed. It is refused, because the fence has
// changed.
func localLate(t *testing.T, s *Store) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	d := &lossyStore{Backend: s.Backend()}
	p := local(t, FastOptions(w, d), 1)
	const a = "www.example.test. 30 IN A "
	testhelp.Until(t, "first write", s.has(a+"192.0.2.1", a+"192.0.2.2"))
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, w.State().At()) })
	d.mu.Lock()
	d.late = 1
	d.mu.Unlock()
	w.Down("192.0.2.2")
	testhelp.Until(t, "the second try", s.has(a+"192.0.2.1"))
	w.Up("192.0.2.2")
	testhelp.Until(t, "back", s.has(a+"192.0.2.1", a+"192.0.2.2"))
	testhelp.Until(t, "settled", func() bool { return Settled(p.Publisher, w.State().At()) })
	d.mu.Lock()
	held := d.held
	d.mu.Unlock()
	if len(held) != 1 {
		t.Fatalf("%d writes were held", len(held))
	}
	if _, err := s.Backend().Write(t.Context(), held[0]); err != provider.ErrChanged {
		t.Errorf("a late write is %v, want ErrChanged", err)
	}
	if !s.has(a+"192.0.2.1", a+"192.0.2.2")() {
		t.Errorf("a late write was carried out: %v", s.Records())
	}
}

func localOther(t *testing.T, s *Store) {
	s.Edit(nil, []string{`_rota.example.test. 60 IN TXT "owner=somebody epoch=3 seq=4 by=00"`})
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
	p := local(t, FastOptions(w, s.Backend()), 9)
	testhelp.Until(t, "the conflict", func() bool { return ReasonCode(p.Publisher) == provider.CodeConflict })
	if f := s.fence(t); f.Owner != "somebody" || !s.has()() {
		t.Errorf("the zone of another owner was written: %v", s.Records())
	}
}
