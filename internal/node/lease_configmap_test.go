package node

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The state of 1,000 services with 50 endpoints each fits into the object for the next leader.
func TestStoredState(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	raft, err := cluster.Open(cluster.Options{Dir: t.TempDir(), Node: "rota-7c9d8b6f5-x2x4z"})
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	random := testhelp.Rand(t)
	nodes := make([]netip.Addr, 50)
	for i := range nodes {
		nodes[i] = netip.AddrFrom4([4]byte{10, 0, byte(i), byte(random.IntN(250) + 1)})
	}
	spec := rota.Spec{Vantages: []rota.Vantage{{Name: "rota-7c9d8b6f5-x2x4z", Site: "rota-7c9d8b6f5-x2x4z"}}}
	for i := range 1000 {
		v := rota.Service{Name: rota.MustParseName(fmt.Sprintf("web-%d.team-%d.lb.example.org", i, i%17)), TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()}
		check := rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: uint16(30000 + i), Timing: rota.DefaultTiming()}
		for _, a := range nodes {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: &check}}})
		}
		spec.Services = append(spec.Services, v)
	}
	appendEvent := func(e state.Event) {
		t.Helper()
		if _, err := raft.Append(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	for raft.Status().Leader == "" {
		<-raft.LeaderChanged()
	}
	appendEvent(state.Event{Kind: state.EventSpec, Spec: &spec})
	var vs []rota.Verdict
	for i, x := range raft.State().Targets() {
		vs = append(vs, rota.Verdict{Target: x.ID, Status: rota.Up, Need: 1, Votes: []rota.Vote{{
			Vantage: spec.Vantages[0].Name, Site: spec.Vantages[0].Site, Status: rota.Up, Class: rota.ClassOK, Since: time.Now().Add(time.Duration(i) * 1234567),
		}}})
	}
	appendEvent(state.Event{Kind: state.EventVerdicts, Verdicts: vs})

	before := kube.MaxStateObject + 1
	for d := cluster.DetailAll; d <= cluster.DetailOrders; d++ {
		b, err := pack(func(w io.Writer) error { return raft.WriteState(w, d) })
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%v: %d bytes", d, len(b))
		if len(b) >= before && d != cluster.DetailAll {
			t.Errorf("%v: %d bytes, no less than with more detail", d, len(b))
		}
		before = len(b)
		if d != cluster.DetailHealth {
			continue
		}
		st, _, err := readStored(b, state.ServiceList{})
		if err != nil {
			t.Fatalf("%v: %v", d, err)
		}
		if sel := st.Selection(spec.Services[7].Name); len(b)+maxStoredWrites > kube.MaxStateObject || sel == nil || len(sel.V4.Serving()) == 0 {
			t.Errorf("%v: %d bytes, limit %d; answer %v", d, len(b), kube.MaxStateObject, sel)
		}
	}
}

// The newest writes are kept when there are too many.
func TestStoredWrites(t *testing.T) {
	testhelp.Long(t)
	random := testhelp.Rand(t)
	var events []state.Event
	for i := range 20_000 {
		old := netip.AddrFrom4([4]byte{byte(random.IntN(256)), byte(random.IntN(256)), byte(random.IntN(256)), byte(i)})
		events = append(events, state.Event{Index: uint64(i + 1), At: time.Unix(int64(i), 0).UTC(), Published: &state.Published{
			Publisher: "p", Zone: "example.org.", Changes: []rota.Change{{Old: rota.RRset{Name: "www.example.org.", Type: rota.TypeA, Data: []string{old.String()}}}},
		}})
	}
	b, err := packWrites(events)
	if err != nil || len(b) > maxStoredWrites {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	got, err := unpackWrites(b)
	if err != nil || len(got) == 0 || len(got) == len(events) || got[len(got)-1].Index != 20_000 || !slices.IsSortedFunc(got, func(a, b state.Event) int { return a.At.Compare(b.At) }) {
		t.Errorf("%d writes, %v", len(got), err)
	}
	if none, err := unpackWrites(nil); none != nil || err != nil {
		t.Errorf("nothing stored: %v, %v", none, err)
	}
	if _, err := unpackWrites(bytes.Repeat([]byte("x"), 100)); err == nil {
		t.Error("no error for data that is not compressed")
	}
}

// A failed write is not repeated at once, although somebody waits for it.
func TestPauseAfterFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &leaseStorage{urgent: make(chan struct{}, 1)}
		for _, c := range []struct {
			wait   time.Duration
			failed bool
			want   time.Duration
		}{{time.Second, true, time.Second}, {time.Minute, true, storeRetry}, {time.Minute, false, 0}} {
			select {
			case u.urgent <- struct{}{}:
			default:
			}
			begun := time.Now()
			if u.pause(t.Context(), c.wait, c.failed); time.Since(begun) != c.want {
				t.Errorf("%+v: %v", c, time.Since(begun))
			}
		}
	})
}

func TestHolderOfLeaseCannotStore(t *testing.T) {
	for name, fault := range map[string]func(*nodetest.Node){
		"ConfigMap":  func(m *nodetest.Node) { m.Process().Kubernetes.Intercept(kubetest.ForbidWrites("configmaps")) },
		"full disk":  func(m *nodetest.Node) { m.Room.Store(nodetest.DiskFull) },
		"disk hangs": func(m *nodetest.Node) { m.Room.Store(nodetest.DiskHangs) },
	} {
		nodetest.WithDefaultTiming(t, name, nodetest.Lease, 2, func(c *nodetest.Cluster) {
			holder := c.Nodes[0]
			defer holder.Kill()
			fault(holder)
			c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite+":80")
			c.Await("the holder votes for down", func() bool { return inside(holder).probing.ownReport().Opinions[0].Status == rota.Down })
			time.Sleep(8 * time.Second) // that vote takes up to 16.5 of the 25 seconds
			c.Nodes[1].WantAnswer("www0", nodetest.StandbySite, 15*time.Second)
			c.Nodes[1].WantAnswer("www1", nodetest.MainSite, 0)
		})
	}
}

func TestSlowWriteOfTheStateDelaysNoLaterOne(t *testing.T) {
	nodetest.WithDefaultTiming(t, "two seconds", nodetest.Lease, 2, func(c *nodetest.Cluster) {
		holder := c.Nodes[0]
		awaitVote := func(i int) {
			for inside(holder).probing.ownReport().Opinions[i].Status != rota.Down {
				time.Sleep(10 * time.Millisecond)
			}
		}
		c.SetStatus(rota.Down, nodetest.MainSite+":80")
		awaitVote(0)
		holder.SetAPIServer(kubetest.Silent)
		time.Sleep(2500 * time.Millisecond)
		holder.SetAPIServer(kubetest.Connected)
		c.SetStatus(rota.Down, nodetest.MainSite)
		awaitVote(1)
		time.Sleep(2 * time.Second)
		c.Nodes[1].WantAnswer("www1", nodetest.StandbySite, 0)
	})
}
