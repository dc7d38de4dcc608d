package libdns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libdns/libdns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// faultyDNS is a memDNS with a fault in one method. The faults are those of published modules.
type faultyDNS struct {
	*memDNS
	append, set, delete func(ctx context.Context, m *memDNS, recs []libdns.Record) error
}

func (f faultyDNS) AppendRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	if f.append == nil {
		return f.memDNS.AppendRecords(ctx, zone, recs)
	}
	return recs, f.append(ctx, f.memDNS, recs)
}

func (f faultyDNS) SetRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	if f.set == nil {
		return f.memDNS.SetRecords(ctx, zone, recs)
	}
	return recs, f.set(ctx, f.memDNS, recs)
}

func (f faultyDNS) DeleteRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	if f.delete == nil {
		return f.memDNS.DeleteRecords(ctx, zone, recs)
	}
	return recs, f.delete(ctx, f.memDNS, recs)
}

// removeRows is one request that removes the rows for which match is true, given the row of rec.
func (m *memDNS) removeRows(ctx context.Context, rec libdns.Record, match func(asked, r providertest.Record) bool) error {
	return m.mutate(ctx, func() error {
		m.Rows = slices.DeleteFunc(m.Rows, func(r providertest.Record) bool { return match(m.row(rec), r) })
		return nil
	})
}

func sameRRset(a, b providertest.Record) bool { return a.Name == b.Name && a.Type == b.Type }

func errorOf(_ []libdns.Record, err error) error { return err }

// startModule publishes three addresses with a lower TTL through a module, and then removes one. It fails the test if
// one of the others ever leaves.
func startModule(t *testing.T, f faultyDNS, dryRun bool) (*memDNS, *providertest.Running) {
	f.memDNS = newMemDNS(t, "www.example.test. 3600 IN A "+providertest.Addr1, "www.example.test. 3600 IN A "+providertest.Addr2, "www.example.test. 3600 IN A "+providertest.Addr3)
	f.Foreign = nil
	f.Watch(func() {
		if has := providertest.AddressesIn(providertest.LinesOf(f.Records(""), "www.example.test.")); len(immutable.Except([]string{providertest.Addr1, providertest.Addr3}, has)) > 0 {
			t.Errorf("a request has left the name with %q", has)
		}
	})
	b, err := New(Options{Name: "faulty", Provider: f})
	if err != nil {
		t.Fatal(err)
	}
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", providertest.Addr1, providertest.Addr2, providertest.Addr3)).Up(providertest.Addr1, providertest.Addr2, providertest.Addr3)
	o := providertest.DefaultOptions(w, b)
	o.DryRun = dryRun
	p := providertest.Run(t, o, 1)
	time.Sleep(time.Minute)
	w.Down(providertest.Addr2)
	time.Sleep(time.Minute)
	synctest.Wait()
	return f.memDNS, p
}

func scratchRecords(m *memDNS) []string {
	return slices.DeleteFunc(m.Records(""), func(line string) bool { return !strings.Contains(line, "._rota.") })
}

func TestLibDNSModuleIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		module faultyDNS
		says   string
	}{
		"removes all": {faultyDNS{delete: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			return m.removeRows(ctx, recs[0], sameRRset)
		}}, "asked to remove 192.0.2.3, DeleteRecords left the scratch names without 192.0.2.1, 192.0.2.2, 192.0.2.4, 192.0.2.5"},
		"removes the first": {faultyDNS{delete: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			found := false
			return m.removeRows(ctx, recs[0], func(asked, r providertest.Record) bool {
				first := !found && sameRRset(asked, r)
				found = found || first
				return first
			})
		}}, "DeleteRecords left the scratch names without 192.0.2.1"},
		"searches for a part of the name": {faultyDNS{delete: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			return m.removeRows(ctx, recs[0], func(asked, r providertest.Record) bool {
				return r.Name != asked.Name && strings.Contains(r.Name, asked.Name) || sameRRset(asked, r) && r.Data == asked.Data
			})
		}}, "DeleteRecords left the scratch names without 192.0.2.9"},
		"removes all texts": {faultyDNS{delete: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			return m.removeRows(ctx, recs[0], func(asked, r providertest.Record) bool {
				return sameRRset(asked, r) && (r.Type == "TXT" || r.Data == asked.Data)
			})
		}}, `DeleteRecords left the scratch names without "test=7 by=rota"`},
		"removes all and adds the others again": {faultyDNS{delete: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			var others []libdns.Record
			err := m.removeRows(ctx, recs[0], func(asked, r providertest.Record) bool {
				if sameRRset(asked, r) && r.Data != asked.Data {
					others = append(others, m.own(r))
				}
				return sameRRset(asked, r)
			})
			return errors.Join(err, errorOf(m.AppendRecords(ctx, m.Name, others)))
		}}, "DeleteRecords removed 192.0.2.1, 192.0.2.2, 192.0.2.4, 192.0.2.5 before it added them again"},
		"replaces the set": {faultyDNS{append: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			return errorOf(m.SetRecords(ctx, m.Name, recs))
		}}, "asked to add 192.0.2.2, AppendRecords left the scratch names without 192.0.2.1"},
		"does nothing": {faultyDNS{append: func(ctx context.Context, m *memDNS, _ []libdns.Record) error {
			return m.mutate(ctx, func() error { return nil })
		}}, "AppendRecords reported success and changed nothing"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, p := startModule(t, c.module, false)
				if r := p.Status().Zones[0].Reasons; len(r) != 1 || r[0].Code != provider.CodeUnsupported || !strings.Contains(r[0].Text, c.says) {
					t.Errorf("the status says %v", r)
				}
				if got := m.Records(""); len(got) != 3 {
					t.Errorf("the zone has %q", got)
				}
				writes := m.Writes()
				if time.Sleep(trialAgain - 3*time.Minute); m.Writes() != writes {
					t.Error("the module was tested again too early")
				}
				if time.Sleep(3 * time.Minute); m.Writes() == writes {
					t.Error("the module is never tested again")
				}
			})
		})
	}
}

// A module that adds and removes records correctly is used, and its SetRecords only if that is correct, too.
func TestLibDNSModuleIsUsed(t *testing.T) {
	for name, c := range map[string]struct {
		module faultyDNS
		note   string
	}{
		"correct": {},
		"no address at a name with an underscore": {module: faultyDNS{append: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			if r := recs[0].RR(); r.Type == "A" && strings.Contains(r.Name, "_") {
				return errors.New("bad owner name")
			}
			return errorOf(m.AppendRecords(ctx, m.Name, recs))
		}}},
		"sets only the last": {faultyDNS{set: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			return errorOf(m.SetRecords(ctx, m.Name, recs[len(recs)-1:]))
		}}, "SetRecords left the scratch names without 192.0.2.2"},
		"deletes before it sets": {faultyDNS{set: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
			return errors.Join(m.removeRows(ctx, recs[0], sameRRset), errorOf(m.AppendRecords(ctx, m.Name, recs)))
		}}, "SetRecords removed 192.0.2.2, 192.0.2.4 before it added them again"},
		"hides its requests": {faultyDNS{set: func(_ context.Context, m *memDNS, recs []libdns.Record) error {
			return errorOf(m.SetRecords(context.Background(), m.Name, recs))
		}}, "cannot see the zone between the requests of SetRecords"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, p := startModule(t, c.module, false)
				ttl, z := 30, p.Status().Zones[0]
				if c.note != "" {
					ttl = 3600
				}
				want := []string{fmt.Sprintf("www.example.test. %d IN A %s", ttl, providertest.Addr1), fmt.Sprintf("www.example.test. %d IN A %s", ttl, providertest.Addr3)}
				if got := providertest.LinesOf(m.Records(""), "www.example.test."); !slices.Equal(got, want) || len(z.Reasons) > 0 {
					t.Errorf("the name has %q; %v", got, z.Reasons)
				}
				if notes := strings.Join(z.Notes, " "); !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
					t.Errorf("the notes are %q", notes)
				}
				if left := scratchRecords(m); len(left) > 0 {
					t.Errorf("the test has left %q", left)
				}
				writes := m.Writes()
				if time.Sleep(time.Hour); m.Writes() != writes {
					t.Errorf("%d requests while nothing changed", m.Writes()-writes)
				}
			})
		})
	}
}

// A name keeps its only address if the provider says that it has added the next one, and has not.
func TestStepwiseKeepsTheLastRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemDNS(t, "www.example.test. 30 IN A "+providertest.Addr1) // which fails the test if this record goes
		b, err := New(Options{Name: "silent", Provider: faultyDNS{
			memDNS: m,
			append: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
				if recs[0].RR().Name == "www" {
					return nil
				}
				return errorOf(m.AppendRecords(ctx, m.Name, recs))
			},
		}})
		if err != nil {
			t.Fatal(err)
		}
		p := providertest.Run(t, providertest.DefaultOptions(publishtest.NewSource(t, publishtest.Service("www.example.test", providertest.Addr2)).Up(providertest.Addr2), b), 1)
		if time.Sleep(3 * time.Minute); providertest.ReasonCode(p.Publisher) != provider.CodeNotApplied {
			t.Errorf("the status is %+v", p.Status().Zones)
		}
	})
}

func TestLibDNSDryRunTestsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if m, p := startModule(t, faultyDNS{}, true); m.Writes() > 0 || providertest.ReasonCode(p.Publisher) != provider.CodeDryRun {
			t.Errorf("%d requests changed something; %q", m.Writes(), providertest.ReasonCode(p.Publisher))
		}
	})
}

// A test that is stopped removes its records, and those of a process that was killed long ago.
func TestLibDNSScratchRecordsAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scratch := func(age time.Duration) string {
			return fmt.Sprintf("test-%d-other._rota.example.test. 3600 IN A 192.0.2.1", time.Now().Add(-age).Unix())
		}
		inUse := scratch(time.Minute)
		m := newMemDNS(t, inUse)
		m.Edit("", []string{scratch(2 * time.Hour)}, nil)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		b, err := New(Options{Name: "slow", Provider: faultyDNS{
			memDNS: m,
			append: func(ctx context.Context, m *memDNS, recs []libdns.Record) error {
				if len(scratchRecords(m)) == 4 {
					stop()
					return ctx.Err()
				}
				return errorOf(m.AppendRecords(ctx, m.Name, recs))
			},
		}})
		if err != nil {
			t.Fatal(err)
		}
		zone := rota.Name("example.test.")
		_, err = b.Write(ctx, provider.Batch{Zone: zone, Fence: rota.Change{Old: at(provider.FenceKey(zone)), New: provider.Fence{}.Take("test", 1).RRset(zone)}})
		if got := m.Records(""); err == nil || provider.ReasonOf(err).InDoubt || !slices.Equal(got, []string{inUse}) {
			t.Errorf("%v; the zone has %q", err, got)
		}
	})
}
