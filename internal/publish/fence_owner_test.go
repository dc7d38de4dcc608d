package publish

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// copies are two installations with the same configuration and separate data directories. They publish different
// addresses, so the zone shows which one has written.
type copies struct {
	f      *fake
	wa, wb *publishtest.Source
	oa, ob Options
}

func twoCopies(t *testing.T, f *fake) copies {
	c := copies{
		f: f, wa: publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1"),
		wb: publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.2")).Up("192.0.2.2"),
	}
	alone := func() bool { return true }
	c.oa, c.ob = defaultOptions(c.wa, f), defaultOptions(c.wb, f)
	c.oa.Owner, c.oa.ID, c.oa.OnlyWriter = named("lab"), named("id-a"), alone
	c.ob.Owner, c.ob.ID, c.ob.OnlyWriter = named("lab"), named("id-b"), alone
	return c
}

// writer is the address that the zone has: .1 of the first copy, .2 of the second.
func (c copies) writer() string { return strings.Join(c.f.data("www.example.test.", rota.TypeA), " ") }

func (c copies) fence(t *testing.T) provider.Fence {
	t.Helper()
	f, err := provider.ParseFence(rota.RRset{Name: "_rota.example.test.", Type: rota.TypeTXT, Data: c.f.data("_rota.example.test.", rota.TypeTXT)})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// stays looks at the zone for an hour.
func (c copies) stays(t *testing.T, writer string) {
	t.Helper()
	for range 360 {
		time.Sleep(10 * time.Second)
		if got := c.writer(); got != writer {
			t.Fatalf("www is %s, want %s; fence %+v", got, writer, c.fence(t))
		}
	}
}

func failing(t *testing.T, p *running, want ...string) {
	t.Helper()
	if reasonCode(p.Publisher) != provider.CodeConflict {
		t.Fatalf("no conflict: %+v", p.Status())
	}
	for _, w := range want {
		if r := p.Status().Zones[0].Reasons[0].Error(); !strings.Contains(r, w) {
			t.Errorf("it says %q, want %q", r, w)
		}
	}
}

// The first release with ids takes over zones that an old release owns by name. A second copy does not take them
// back, not even when the first one stops, because it knows that the first one is a separate installation. A new copy
// that starts after that takes the zones.
func TestCopiesOfOneConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t, provider.Fence{Owner: "lab", Epoch: 7, Seq: 3, By: "0011223344556677"}.RRset("example.test.")))
		a := run(t, c.oa, 1)
		time.Sleep(time.Minute)
		since := c.fence(t).Since
		b := run(t, c.ob, 1)
		c.stays(t, "192.0.2.1")
		if code := reasonCode(a.Publisher); code != "" || c.fence(t).ID != "id-a" || !c.fence(t).Since.Equal(since) || since.IsZero() {
			t.Errorf("the owner says %q, fence %+v", code, c.fence(t))
		}
		failing(t, b, "id-a", "id-b", since.Format("2006-01-02 15:04:05"), "rota import example.test --from id-a")
		a.stop()
		c.stays(t, "192.0.2.1")
		b.stop()
		run(t, c.ob, 1)
		for c.writer() == "192.0.2.1" && c.fence(t).ID == "id-a" {
			time.Sleep(time.Second) // the test ends by the deadline of the package if this never ends
		}
		c.stays(t, "192.0.2.2")
		a = run(t, c.oa, 1) // comes back with its data directory, and finds a living owner
		c.stays(t, "192.0.2.2")
		failing(t, a, "id-b")
	})
}

// While it is unknown whether the owner runs, no record changes. A frozen owner answers, too.
func TestFrozenOwnerKeepsTheZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		var frozen atomic.Bool
		c.oa.Frozen = func() string {
			if frozen.Load() {
				return "the network is being moved"
			}
			return ""
		}
		a := run(t, c.oa, 1)
		time.Sleep(time.Minute)
		frozen.Store(true)
		b := run(t, c.ob, 1)
		c.stays(t, "192.0.2.1")
		a.stop()
		run(t, c.oa, 1) // frozen from its start
		c.stays(t, "192.0.2.1")
		failing(t, b, "id-a")
	})
}

// The command in the text of the conflict takes over the zone, and the former owner does not take it back.
func TestTakeOverByID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		a := run(t, c.oa, 1)
		time.Sleep(time.Minute)
		run(t, c.ob, 1)
		time.Sleep(time.Minute)
		c.wb.Order(state.Instruction{Verb: state.VerbImport, From: "id-a"})
		time.Sleep(time.Minute)
		c.stays(t, "192.0.2.2")
		failing(t, a, "id-b")
	})
}

// After a change of the name, an installation keeps its zones, its registry records and its fence.
func TestRenamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		c.oa.Registry, c.ob.Registry = &Registry{}, &Registry{}
		a := run(t, c.oa, 1)
		time.Sleep(time.Minute)
		since := c.fence(t).Since
		a.stop()
		c.ob.Owner, c.ob.ID, c.ob.FormerOwners = named("new"), named("id-a"), func() []string { return []string{"lab"} }
		b := run(t, c.ob, 1)
		time.Sleep(10 * time.Second)
		if f := c.fence(t); reasonCode(b.Publisher) != "" || c.writer() != "192.0.2.2" || f.Owner != "new" || !f.Since.Equal(since) {
			t.Errorf("%q, www %s, fence %+v", reasonCode(b.Publisher), c.writer(), f)
		}
		if got := fmt.Sprint(c.f.data("_rota.a-www.example.test.", rota.TypeTXT)); !strings.Contains(got, "owner=new,") {
			t.Errorf("the registry says %s", got)
		}
	})
}

// A cloned machine has the same id. Only one of the two writes. The other one reports that, and takes over only if it
// is restarted after the first one has stopped.
func TestClonedDataDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		c.ob.ID = c.oa.ID
		a := run(t, c.oa, 1)
		time.Sleep(time.Minute)
		b := run(t, c.ob, 1)
		time.Sleep(2 * time.Minute)
		c.stays(t, "192.0.2.2")
		if code := reasonCode(b.Publisher); code != "" {
			t.Errorf("who writes says %q", code)
		}
		failing(t, a, "copy")
		b.stop()
		c.stays(t, "192.0.2.2")
		a.stop()
		c.oa.WrittenFences = new(WrittenFences)
		run(t, c.oa, 1)
		time.Sleep(20 * time.Minute)
		c.stays(t, "192.0.2.1")
	})
}

// An old release takes each zone that belongs to its name, whatever the id. This installation leaves the zone to it.
// It does not ask, because after a question an old release could not write any more.
func TestBesideAnOlderRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		a := run(t, c.oa, 1)
		time.Sleep(time.Minute)
		old := provider.Fence{Owner: "lab", Epoch: c.fence(t).Epoch + 1, By: "0011223344556677"}
		c.f.set(func() { c.f.zone[provider.FenceKey("example.test.")] = old.RRset("example.test.") })
		c.stays(t, "192.0.2.1")
		if f := c.fence(t); f != old {
			t.Errorf("the fence is %+v", f)
		}
		failing(t, a, "older release", "--from lab")
	})
}

// Two publishers of one process may write the same zone. Neither is a copy of the other.
func TestTwoPublishersOfOneProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		c.ob.ID, c.ob.WrittenFences = c.oa.ID, new(WrittenFences)
		c.oa.WrittenFences = c.ob.WrittenFences
		a, b := run(t, c.oa, 1), run(t, c.ob, 1)
		time.Sleep(5 * time.Minute)
		if codes := []provider.Code{reasonCode(a.Publisher), reasonCode(b.Publisher)}; slices.Contains(codes, provider.CodeConflict) {
			t.Errorf("they say %v", codes)
		}
	})
}

// If the cluster continued without this node, it keeps its zones, and no advice says to take them.
func TestSuccessorKeepsTheZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoCopies(t, newFake(t))
		run(t, c.oa, 1)
		time.Sleep(time.Minute)
		c.ob.Owner, c.ob.ID = named("other"), nil
		c.ob.Successor = func(owner string) string {
			if owner == "id-a" {
				return "join it"
			}
			return ""
		}
		b := run(t, c.ob, 1)
		c.stays(t, "192.0.2.1")
		failing(t, b, "continued without this node", "join it")
		if r := b.Status().Zones[0].Reasons[0].Error(); strings.Contains(r, "rota import") {
			t.Error(r)
		}
	})
}
