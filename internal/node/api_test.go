package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/apiservices"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const requested rota.Name = "new.example.test."

// beginWithAddedService begins a cluster that has an added service with the named check own, which sends no probes. file sets the rest of the configuration.
func beginWithAddedService(c *nodetest.Cluster, size int) (file *atomic.Value) {
	t := c.T
	file = new(atomic.Value)
	file.Store("checks: {own: {type: agent}}")
	zones := filepath.Join(t.TempDir(), "zones")
	if err := os.WriteFile(zones, []byte("- Name: example.test\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Begin(size, func(int) string {
		return fmt.Sprint("publish: {m: {type: mock, zones: ", zones, "}}\nservices: {www.example.test: {endpoints: [192.0.2.1], publish: m}}\ndiscover: [{type: api, publish: m}]\n", file.Load())
	})
	out, err := inside(c.AwaitLeader()).own.Load().requests.Change(t.Context(), state.ServiceRequest{Service: requested, Body: []byte("{endpoints: [192.0.2.1], check: own, publish: m}"), Author: "deploy"})
	if err != nil || !out.Created || out.Added.Stamp != addedService(c.AwaitLeader()).Stamp {
		t.Fatalf("%+v, %v", out, err)
	}
	return file
}

func addedService(m *nodetest.Node) *state.Added { return m.State().Catalog().Added().Named(requested) }

func TestRequestsOnAllNodesAtOnce(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginWithAddedService(c, 3)
		var done atomic.Int32
		onAll := func(request func(i int) state.ServiceRequest) {
			var all sync.WaitGroup
			for i, m := range c.Nodes {
				all.Go(func() {
					if _, err := inside(m).own.Load().requests.Change(t.Context(), request(i)); err == nil {
						done.Add(1)
					} else if !errors.Is(err, state.ErrPrecondition) {
						t.Error(err)
					}
				})
			}
			all.Wait()
		}
		first := addedService(c.AwaitLeader()).Version
		onAll(func(i int) state.ServiceRequest {
			return state.ServiceRequest{Service: requested, Body: fmt.Append(nil, "publish: m\nttl: ", 10+i), If: func(v uint64) bool { return v == first }}
		})
		if done.Load() != 1 {
			t.Errorf("%d requests replaced the same version", done.Load())
		}
		onAll(func(i int) state.ServiceRequest {
			return state.ServiceRequest{Service: requested, Endpoint: fmt.Sprint("192.0.2.", 10+i)}
		})
		c.AwaitLeader().End()
		c.Await("the next leader has all endpoints", func() bool { return len(addedService(c.AwaitLeader()).Endpoints) == 4 })
	})
}

// SRV records have their own names, where records of somebody else may be.
func TestLimitedRequestWithSRVRecords(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, cl *nodetest.Cluster) {
		beginWithAddedService(cl, 1)
		const plain, withSRV = "{publish: m}", "{publish: m, records: {srv: {name: _sip._tcp, port: 5060}}}"
		own, alsoBelow := auth.NameLimit{requested, "_sip._tcp." + requested}, auth.NameLimit{requested, "*." + requested}
		for _, c := range []struct {
			what  string
			names auth.NameLimit
			q     state.ServiceRequest
			want  error
		}{
			{"an edit without SRV records", own, state.ServiceRequest{Body: []byte(plain)}, nil},
			{"adding them", own, state.ServiceRequest{Body: []byte(withSRV)}, state.ErrOtherNames},
			{"adding them with the names below", alsoBelow, state.ServiceRequest{Body: []byte(withSRV)}, nil},
			{"adding a target", own, state.ServiceRequest{Endpoint: "192.0.2.9"}, state.ErrOtherNames},
			{"removing them", own, state.ServiceRequest{Body: []byte(plain)}, state.ErrOtherNames},
			{"deleting the service", own, state.ServiceRequest{Delete: true}, state.ErrOtherNames},
			{"deleting it without a limit", nil, state.ServiceRequest{Delete: true}, nil},
		} {
			c.q.Service, c.q.Allows = requested, c.names.Allows
			if out, err := inside(cl.AwaitLeader()).own.Load().requests.Change(t.Context(), c.q); !errors.Is(err, c.want) || out.Changed != (c.want == nil) {
				t.Errorf("%s: changed %v, %v; want %v", c.what, out.Changed, err, c.want)
			}
		}
	})
}

func TestAddedServiceFollowsTheFile(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		file := beginWithAddedService(c, 1)
		m := c.AwaitLeader()
		stamp := addedService(m).Stamp
		file.Store("checks: {own: {type: agent}}\ndefaults: {ttl: 7}")
		if err := inside(m).reload(t.Context(), "test"); err != nil {
			t.Fatal(err)
		}
		c.Await("the new default counts", func() bool { return m.State().Service(requested).TTL == 7 })
		file.Store("")
		if err := inside(m).reload(t.Context(), "test"); err == nil || !strings.Contains(err.Error(), `unknown check "own"`) {
			t.Errorf("a reload without the check: %v", err)
		}
		m.End()
		m.Start()
		c.Await("the status names it", func() bool { return strings.Contains(allTrouble(m), "new.example.test stays as it was") })
		if addedService(m).Stamp != stamp || m.State().Service(requested).TTL != 7 {
			t.Errorf("%+v", addedService(m))
		}
	})
}

func TestAddedServiceIsInBackupAndLease(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginWithAddedService(c, 1)
		m, path := c.AwaitLeader(), filepath.Join(t.TempDir(), "backup")
		var backup, least bytes.Buffer
		if err := errors.Join(inside(m).own.Load().raft.WriteBackup(&backup), os.WriteFile(path, backup.Bytes(), 0o600), inside(m).own.Load().raft.WriteState(&least, cluster.DetailOrders)); err != nil {
			t.Fatal(err)
		}
		if _, err := inside(m).own.Load().requests.Change(t.Context(), state.ServiceRequest{Service: requested, Delete: true}); err != nil || addedService(m) != nil {
			t.Fatal("not deleted: ", err)
		}
		if _, err := inside(m).own.Load().raft.RestoreBackup(t.Context(), path, false, "admin", inside(m).own.Load().raft.Append); err != nil || m.State().Selection(requested) == nil || addedService(m).Author != "deploy" {
			t.Error("not restored: ", err)
		}
		st, _, err := cluster.ReadState(&least, state.ServiceList{})
		if err == nil {
			st, err = st.Try(state.Event{Kind: state.EventSpec, Spec: new(m.State().Spec())})
		}
		if err != nil || st.Selection(requested) == nil {
			t.Error("the next holder of the Lease has no answer: ", err)
		}
		if err := (&leaseStorage{size: kube.MaxStateObject * 3 / 4}).checkRoom(1); !errors.Is(err, state.ErrAddedLimit) {
			t.Error("a full ConfigMap: ", err)
		}
	})
}

func TestRequestsThatMustBeRepeated(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginWithAddedService(c, 1)
		own, q := inside(c.AwaitLeader()).own.Load(), state.ServiceRequest{Service: requested, Delete: true}
		if _, err := own.requests.Change(t.Context(), q); err != nil {
			t.Fatal(err)
		}
		lost, end := context.WithCancel(t.Context())
		end()
		store := &leaseStorage{Leadership: &kube.Leadership{Context: lost}}
		r := apiservices.New(apiservices.Options{
			Raft: own.raft, Timeout: orderTimeout, Config: own.node.current.config, AwaitStored: store.awaitStored,
		})
		if _, err := r.Change(t.Context(), q); !errors.Is(err, api.ErrNotStored) {
			t.Error("a deletion that the next holder of the Lease does not know: ", err)
		}
	})
}

// A node that is cut off may lack confirmed changes.
func TestBackupNeedsALeader(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(int) string { return nodetest.OneService })
		saves := func(i int) bool {
			m, saved := c.Nodes[i], new(bytes.Buffer)
			return backups{inside(m).mode, m.Dir}.Save(t.Context(), saved) == nil || saved.Len() > 0
		}
		c.Await("both nodes save", func() bool { return saves(0) && saves(1) })
		c.Nodes[0].End()
		if saves(1) {
			t.Error("a node without a majority has made a backup")
		}
	})
}

func TestServiceMovesBetweenFileAndAPI(t *testing.T) {
	testhelp.Long(t)
	nodetest.UnderRaftAndLease(t, func(t *testing.T, c *nodetest.Cluster, logs *testhelp.Buffer) {
		const name, path = "www.example.test", " config/services/www.example.test"
		c.SetDialError(syscall.ECONNREFUSED, "192.0.2.3")
		c.Order(1, "POST overrides", api.OverrideRequest{Match: name + "/192.0.2.2", Action: "drain", Reason: "disks"})
		time.Sleep(time.Minute)
		leader := inside(c.Leader())
		begin := leader.State().Index()

		c.Nodes[1].WantRefusal("PUT"+path, nodetest.MovingKeys, "409 Conflict")
		c.Nodes[1].WantRefusal("PUT"+path+"/endpoints/192.0.2.1?take_over=true", "{}", "422")
		for _, step := range []struct {
			do     func()
			hidden bool
		}{
			{func() { c.Order(1, "PUT"+path+"?take_over=true", json.RawMessage(nodetest.MovingKeys)) }, true},
			{func() { c.Edit(nodetest.MovingInFile, "# moved") }, false},
			{func() { c.Edit("# moved", nodetest.MovingInFile) }, true},
			{func() { c.Order(2, "DELETE"+path, nil) }, false},
		} {
			step.do()
			for i := range 30 {
				if got, err := c.Nodes[i%3].Resolve(name); fmt.Sprint(got) != "[192.0.2.1]" {
					t.Fatalf("%s answers %v, %v", c.Nodes[i%3].Name, got, err)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if got := fmt.Sprint(c.Leader().Problems()); strings.Contains(got, "has this service, too") != step.hidden {
				t.Errorf("hidden is %v, and the problems are %s", step.hidden, got)
			}
		}
		for _, r := range leader.mode.Records(begin, 0) {
			if len(r.Transitions) > 0 || r.Event.Published != nil {
				t.Errorf("an answer has changed: %+v", r)
			}
		}
		if strings.Contains(logs.String(), "a service was removed") {
			t.Error("the log calls the service removed")
		}
	})
}
