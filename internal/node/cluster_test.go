package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestThreeNodes uses one cluster for many checks, which build on each other.
func TestThreeNodes(t *testing.T) {
	t.Parallel()
	var files sync.Mutex // guards services, which the nodes read again by themselves
	services := []string{oneService, oneService, oneService}
	writes := func(i int, text string) {
		files.Lock()
		defer files.Unlock()
		services = append(services, "")[:max(len(services), i+1)]
		services[i] = text
	}
	wrote := func(i int) string {
		files.Lock()
		defer files.Unlock()
		return services[i]
	}
	f := newFleet(t, 3, func(i int) string {
		return "vantage: {agents: {accept: [berlin, {name: rome, site: south}]}}\n" + wrote(i)
	})
	step := func(name string, do func(t *testing.T)) {
		t.Helper()
		if !t.Run(name, do) {
			t.FailNow()
		}
	}

	step("who votes", func(*testing.T) {
		f.await("everyone's state knows who votes", func() bool {
			for _, m := range f.members {
				if vantagesIn(m.Node) != "berlin@berlin! n0@s0 n1@s1 n2@s2 rome@south!" {
					return false
				}
			}
			return true
		})
		for _, m := range f.members {
			if membership.IsAcceptedAgent(m.State(), "n1") || !membership.IsAcceptedAgent(m.State(), "berlin") {
				t.Error("an agent with the name of a node has a vote")
			}
		}
		f.await("reports of all nodes are heard by the leader", func() bool { return len(f.leader().raft.Reports()) == 3 })
	})

	step("an agent says where it is", func(t *testing.T) {
		leader := f.leader()
		creds := issueCertificate(t, leader, link.Agent, "berlin", "berlin")
		r := rota.Report{Vantage: "berlin", Incarnation: 7}
		for i, m := range f.members { // where it reports to does not matter
			r.Seq = uint64(i + 1)
			code, text := rawCall(t, creds, m, http.MethodPost, "/v1/report", http.Header{
				"Content-Type": {"application/octet-stream"}, "Rota-Site": {fmt.Sprint("site", i)},
			}, m.raft.Table().Pack(&r, reportwire.Compact))
			if code != http.StatusNoContent {
				t.Fatal(code, text)
			}
			f.await("its site counts", func() bool { return strings.HasPrefix(vantagesIn(m.Node), fmt.Sprintf("berlin@site%d! ", i)) })
		}
		if spec := leader.raft.State().Spec(); spec.Vantages[4].Site != "south" || spec.Vantages[4].OwnSite || !spec.Vantages[0].OwnSite {
			t.Errorf("%+v", spec.Vantages)
		}
	})

	step("an agent learns the format of reports", func(t *testing.T) {
		creds := issueCertificate(t, f.leader(), link.Agent, "berlin", "berlin")
		for _, m := range f.members {
			f.await("the node knows that all nodes read compact reports", func() bool { return reportwire.FormatFor(m.raft.State()) == reportwire.Compact })
			if code, text := rawCall(t, creds, m, http.MethodGet, "/v1/targets", nil, nil); !strings.Contains(text, `"report_format":2`) {
				t.Errorf("%s: %d %s", m.name, code, text)
			}
		}
	})

	step("paths for nodes", func(t *testing.T) {
		leader := f.leader()
		agent, stranger := issueCertificate(t, leader, link.Agent, "berlin", "berlin"), issueCertificate(t, leader, link.Node, "stranger", "stranger")
		unknown := issueCertificate(t, leader, link.Agent, "paris", "paris")
		before := leader.raft.Status()
		for _, c := range []struct {
			files        link.Files
			method, path string
			body         string
			want         int
			text         string
		}{
			{agent, "POST", appendPath, "{}", 403, "only nodes"},
			{agent, "POST", commandPath, `{"op":"remove","id":"n1"}`, 403, "only nodes"},
			{agent, "POST", joinPath, `{"id":"berlin","name":"berlin","address":"127.0.0.1:1"}`, 403, "only nodes"},
			{agent, "GET", nodePath, "", 403, "only nodes"},
			{agent, "GET", membership.DNSReachPath, "", 403, "only nodes"},
			{agent, "POST", membership.DNSReachPath, "", 405, ""},
			{agent, "GET", "/v1/targets", "", 200, "targets"},
			{stranger, "POST", appendPath, `{"kind":"lift"}`, 403, "not a member of the cluster"},
			{stranger, "POST", commandPath, `{"op":"remove","id":"n1"}`, 403, "not a member of the cluster"},
			{stranger, "GET", membership.DNSReachPath, "", 403, "not a member of the cluster"},
			{stranger, "POST", "/v1/report", "x", 403, "not a member of the cluster"},
			{stranger, "POST", joinPath, `{"id":"n9","name":"n9","address":"127.0.0.1:1"}`, 422, "may not add another"},
			{stranger, "POST", joinPath, `{"id":"stranger"}`, 422, "has no id, name or address"},
			{stranger, "POST", joinPath, strings.Repeat(" ", membership.MaxRequest) + "{}", 413, "more than"},
			{stranger, "POST", joinPath, `{"id":"stranger","sudo":true}`, 400, "cannot read the request"},
			{stranger, "POST", joinPath, `{} {}`, 400, "cannot read the request"},
			{stranger, "GET", nodePath, "", 200, "digest"},
			{unknown, "GET", "/v1/targets", "", 0, "vantage.agents.accept"},
		} {
			code, text := rawCall(t, c.files, leader, c.method, c.path, nil, []byte(c.body))
			if code != c.want || !strings.Contains(text, c.text) {
				t.Errorf("%s %s %.80s: %d %s, want %d %s", c.method, c.path, c.body, code, text, c.want, c.text)
			}
		}
		// A node that is not yet a member cannot send reports of agents.
		code, text := rawCall(t, stranger, leader, "POST", "/v1/report", http.Header{"Rota-Vantage": {"berlin"}}, []byte("x"))
		if code != 403 || !strings.Contains(text, "not a member of the cluster") {
			t.Error(code, text)
		}
		if after := leader.raft.Status(); after.Term == before.Term && after.Applied != before.Applied {
			t.Errorf("index %d after %d", after.Applied, before.Applied)
		}
	})

	step("forwarded events", func(t *testing.T) {
		m, leader := f.follower(), f.leader()
		e, err := m.raft.Append(t.Context(), drainOf(1))
		if err != nil || e.Index == 0 {
			t.Fatal(e.Index, err)
		}
		f.await("the override is there", func() bool { return m.raft.State().Override(e.Overrides[0].Endpoint) != nil })
		// If an answer was lost, the same event comes again, here also after another event.
		to, _ := m.raft.Leader()
		twice := drainOf(2)
		twice.ID = "once"
		first, err := m.net.Options().Forward(t.Context(), to, twice)
		if err != nil {
			t.Fatal(err)
		}
		last, term := leader.raft.State().Index(), leader.raft.Status().Term
		still := func() bool { return leader.raft.State().Index() == last || leader.raft.Status().Term != term }
		again, err := m.net.Options().Forward(t.Context(), to, twice)
		if err != nil || again.Index != first.Index || !still() {
			t.Errorf("counted twice: %d, then %d, %v", first.Index, again.Index, err)
		}
		for _, k := range []state.EventKind{state.EventVerdicts, state.EventTick, state.EventLead, state.EventPublished, state.EventVantages, "nonsense"} {
			if _, err := m.net.Options().Forward(t.Context(), to, state.Event{Kind: k, At: time.Now()}); err == nil || errors.Is(err, cluster.ErrNoAnswer) {
				t.Errorf("%s: %v", k, err)
			}
		}
		if !still() {
			t.Errorf("what was refused is event %d", leader.raft.State().Index())
		}
		// A request with unknown keys is refused before anything is ordered.
		err = m.net.Call(t.Context(), to.ID, http.MethodPost, appendPath, map[string]any{"kind": "lift", "at": time.Now(), "unless": "monday"}, nil)
		if err == nil || !strings.Contains(err.Error(), "upgrade this node") {
			t.Error(err)
		}
		if _, err := leader.net.Options().Forward(t.Context(), cluster.Member{ID: m.raft.Status().NodeID}, drainOf(1)); !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("a follower orders: %v", err)
		}
		if _, err := m.net.Options().Forward(t.Context(), cluster.Member{ID: "127.0.0.1:1"}, drainOf(1)); !errors.Is(err, cluster.ErrNoAnswer) {
			t.Errorf("nobody answers: %v", err)
		}
	})

	step("a large event", func(t *testing.T) {
		m := f.follower()
		var spec rota.Spec
		base := m.raft.State().Spec()
		spec.Quorum, spec.Vantages = base.Quorum, base.Vantages
		for i := range 3 { // 3 MiB: large enough to be compressed
			v := base.Services[0]
			v.Name = rota.MustParseName(fmt.Sprintf("s%02d.example.test", i))
			v.Labels = map[string]string{"note": strings.Repeat("y", 1<<20)}
			spec.Services = append(spec.Services, v)
		}
		for _, s := range []*rota.Spec{&spec, &base} {
			f.await("it is ordered", func() bool { // the leader may change: compressing takes long on a busy machine
				_, err := m.raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: s})
				if err != nil && !errors.Is(err, cluster.ErrNotLeader) && !errors.Is(err, cluster.ErrNoLeader) && !errors.Is(err, cluster.ErrNoAnswer) {
					t.Fatal(err)
				}
				return err == nil
			})
		}
		f.await("all is as before", func() bool {
			return !slices.ContainsFunc(f.members, func(m *member) bool { return len(m.raft.State().ServiceList().Services()) != 1 })
		})
	})

	step("commands from any node", func(t *testing.T) {
		leader := f.leader()
		for _, m := range f.members {
			o := m.members
			victim := f.members[(leader.index+1)%3].name
			for _, op := range []api.ClusterOp{api.OpDemote, api.OpPromote} {
				var done api.ClusterChanged
				var err error
				f.await("it is done", func() bool { // a new leader first needs an answer of the node
					done, err = o.Change(t.Context(), api.ClusterChange{Op: op, Node: victim, Author: "me"})
					return !errors.Is(err, api.ErrBusy) && !errors.Is(err, api.ErrNoLeader)
				})
				if err != nil || done.Node != victim || done.Leader == "" {
					t.Fatalf("%s of %s by %s: %+v, %v", op, victim, m.name, done, err)
				}
			}
			if _, err := o.Change(t.Context(), api.ClusterChange{Op: api.OpPromote, Node: "nobody"}); !errors.Is(err, api.ErrNoSuch) {
				t.Errorf("%s: %v", m.name, err)
			}
			// A wrong address adds no node, and the error says so.
			_, err := o.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Address: "127.0.0.1:1", Voter: true})
			if !errors.Is(err, api.ErrBusy) || errors.Is(err, context.DeadlineExceeded) || len(m.raft.Members()) != 3 {
				t.Errorf("%s: %v", m.name, err)
			}
			_, err = o.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Node: "stranger", Address: f.members[(leader.index+1)%3].net.Address})
			if !errors.Is(err, api.ErrConflict) {
				t.Errorf("%s: %v", m.name, err)
			}
		}
	})

	step("verify", func(t *testing.T) {
		var v api.ClusterVerification
		f.await("all are well and the same", func() bool {
			var err error
			v, err = f.follower().members.Verify(t.Context())
			return err == nil && v.OK && !slices.ContainsFunc(v.Members, func(m api.MemberVerification) bool { return !m.Same })
		})
		for _, m := range v.Members {
			if !m.Answers || m.Compared == 0 || m.Version == "" || m.Offset.Abs() > 2*time.Second || time.Until(m.Expires) < 300*24*time.Hour {
				t.Errorf("%+v", m)
			}
		}
	})

	step("clocks are held against one another", func(t *testing.T) {
		f.await("every node knows that all clocks are alike", func() bool {
			return !slices.ContainsFunc(f.members, func(m *member) bool {
				all := m.raft.Clocks()
				return len(all) != 3 || slices.ContainsFunc(all, func(x cluster.NodeClock) bool { return x.Wrong || x.Name == "" })
			})
		})
	})

	// endpoints returns what is in force on each node.
	endpoints := func() (out []int) {
		for _, m := range f.members {
			if m.stop != nil {
				out = append(out, endpointsOf(m.Node))
			}
		}
		return out
	}
	agreed := func(count int) {
		t.Helper()
		f.await(fmt.Sprintf("%d endpoints everywhere", count), func() bool {
			return !slices.ContainsFunc(endpoints(), func(n int) bool { return n != count })
		})
	}
	of := func(count int) string {
		var list []string
		for i := range count {
			list = append(list, fmt.Sprintf("192.0.2.%d", i+1))
		}
		return fmt.Sprintf("services: {www.example.test: {endpoints: [%s]}}\n", strings.Join(list, ", "))
	}

	step("a file speaks when it is read again", func(t *testing.T) {
		m, leader := f.follower(), f.leader()
		writes(m.index, of(3))
		if err := m.reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
		agreed(3)
		// A node that reads an unchanged file again changes nothing.
		for _, other := range f.members {
			if err := other.reload(t.Context(), "a test"); err != nil {
				t.Fatal(err)
			}
		}
		agreed(3)
		if m.file.whyDiffers() != "" || !strings.Contains(leader.file.whyDiffers(), "differs") {
			t.Errorf("%q, %q", m.file.whyDiffers(), leader.file.whyDiffers())
		}
		if vs := vantagesIn(leader.Node); vs != "berlin@site2! n0@s0 n1@s1 n2@s2 rome@south!" {
			t.Error(vs)
		}
		// A new leader does not bring an older file back.
		for range 2 {
			was := f.leader()
			term := was.leadingTerm.Load()
			if _, err := was.members.Change(t.Context(), api.ClusterChange{Op: api.OpTransfer}); err != nil {
				t.Fatal(err)
			}
			f.await("a new term begins", func() bool { return f.leader().leadingTerm.Load() > term }) // the old leader may be elected again
			agreed(3)
		}
		if vs := vantagesIn(f.leader().Node); vs != "berlin@site2! n0@s0 n1@s1 n2@s2 rome@south!" {
			t.Error(vs)
		}
	})

	step("a file speaks when it was edited while the node was down", func(t *testing.T) {
		m := f.follower()
		i := slices.IndexFunc(f.members, func(x *member) bool { return wrote(x.index) == oneService && x != f.leader() })
		if i >= 0 {
			m = f.members[i]
		}
		m.end()
		m.start() // with its older file
		f.await("it follows", func() bool { _, ok := m.raft.Leader(); return ok })
		agreed(3)
		m.end()
		writes(m.index, of(4))
		m.start()
		agreed(4)
		if had, err := m.file.recorded(); err != nil || had == (fileMark{}) {
			t.Error(had, err)
		}
	})

	step("a torn note speaks for nobody", func(t *testing.T) {
		m := f.follower()
		m.end()
		writes(m.index, of(1))
		if err := os.WriteFile(filepath.Join(m.dir, membership.ConfigMarkFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		m.start()
		f.await("the note is whole again", func() bool { _, err := m.file.recorded(); return err == nil })
		agreed(4)
	})

	step("a newcomer's file does not speak", func(t *testing.T) {
		writes(len(f.members), of(2))
		m := f.grow()
		agreed(4)
		f.await("it votes", func() bool { return strings.Contains(vantagesIn(f.leader().Node), "n3@s3") })
		if m.file.whyDiffers() == "" {
			t.Error("it does not say that its file is another one")
		}
	})

	step("who was removed stays out", func(t *testing.T) {
		gone, leader := f.members[3], f.leader()
		for ; gone == leader; leader = f.leader() { // it may be elected again
			if _, err := gone.members.Change(t.Context(), api.ClusterChange{Op: api.OpTransfer}); err != nil {
				t.Fatal(err)
			}
		}
		who := gone.net.Credentials.Identity()
		if err := leader.net.Allowed(who); err != nil {
			t.Error(err)
		}
		if _, err := f.members[1].members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: "n3"}); err != nil {
			t.Fatal(err)
		}
		f.await("everybody knows, and its vote is gone", func() bool {
			return !slices.ContainsFunc(f.members[:3], func(m *member) bool {
				return m.net.Allowed(who) == nil || strings.Contains(vantagesIn(m.Node), "n3")
			})
		})
		if code, text := rawCall(t, gone.net.Files, leader, "GET", nodePath, nil, nil); code != 0 || !strings.Contains(text, "was removed") {
			t.Error(code, text)
		}
		newcomer := func(role link.Role, id, name, at string) error {
			return leader.net.Admit(t.Context(), link.Newcomer{
				Identity: link.Identity{Cluster: who.Cluster, Role: role, ID: id, Name: name}, Address: at,
			})
		}
		n1 := f.members[1]
		for _, c := range []struct {
			err  error
			want string // empty: it may join
		}{
			{newcomer(link.Node, who.ID, "n3", "127.0.0.1:1"), "was removed"},
			{newcomer(link.Node, "new", "n3", "127.0.0.1:1"), ""},
			{newcomer(link.Node, "new", "n1", "127.0.0.1:1"), "the cluster already has a node named n1"},
			{newcomer(link.Node, "new", "other", n1.net.Address), "the address of node n1 is also " + n1.net.Address},
			{newcomer(link.Node, n1.raft.Status().NodeID, "n1", n1.net.Address), ""},
			{newcomer(link.Agent, "berlin", "berlin", ""), ""},
			{newcomer(link.Agent, "n1", "n1", ""), "not accepted"},
			{newcomer(link.Agent, "paris", "paris", ""), "not accepted"},
			{leader.net.Allowed(link.Identity{Role: link.Node, ID: "waits", Name: "waits"}), ""},
			{leader.net.Allowed(link.Identity{Role: link.Agent, ID: "paris", Name: "paris"}), "not accepted"},
			{leader.net.Allowed(link.Identity{Role: link.Agent, ID: "rome", Name: "rome"}), ""},
		} {
			if (c.err == nil) != (c.want == "") || c.err != nil && !strings.Contains(c.err.Error(), c.want) {
				t.Errorf("%v, want %q", c.err, c.want)
			}
		}
		gone.end()
		gone.fleet.members = gone.fleet.members[:3]
	})

	step("verify finds who is silent", func(t *testing.T) {
		leader := f.leader()
		for _, m := range f.members {
			if m != leader {
				m.end()
				break
			}
		}
		v, err := leader.members.Verify(t.Context())
		if err != nil || v.OK || !slices.ContainsFunc(v.Problems, func(p string) bool { return strings.Contains(p, "does not answer") }) {
			t.Errorf("%+v, %v", v, err)
		}
		// Their files counted before.
		if leader.members.IsAlone() {
			t.Error("it counts as alone")
		}
	})
}

// A cluster of one node, and how it recognizes an edited file.
func TestOneNode(t *testing.T) {
	t.Parallel()
	text := oneService
	f := newFleet(t, 1, func(int) string { return text })
	m := f.members[0]
	if !m.members.IsAlone() {
		t.Error("it is not alone")
	}
	testhelp.Until(t, "its file is noted", func() bool { _, err := m.file.recorded(); return err == nil })
	same, err := m.file.wasEdited(m.config())
	if err != nil || same {
		t.Errorf("edited: %v, %v", same, err)
	}
	text += "# a remark\n"
	if e, err := m.file.wasEdited(m.config()); err != nil || e {
		t.Errorf("a remark is an edit: %v, %v", e, err)
	}
	text = "services: {www.example.test: {endpoints: [192.0.2.1]}}\n"
	if e, err := m.file.wasEdited(m.config()); err != nil || !e {
		t.Errorf("an edit is none: %v, %v", e, err)
	}
	// The same with the hash that an earlier version stored for the first text.
	mark, path := state.ConfigHashes{Meaning: "a8617335be9f336f5c5d6abcfe261d15263449028db622ebb24574416e66c418", Files: "before a comment was added"}, filepath.Join(m.dir, membership.ConfigMarkFile)
	present, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	earlier, _ := json.Marshal(mark)
	if err := os.WriteFile(path, earlier, 0o600); err != nil {
		t.Fatal(err)
	}
	if e, err := m.file.wasEdited(m.current.Load().cfg); err != nil || e {
		t.Errorf("an upgrade with a new comment is an edit: %v, %v", e, err)
	}
	if e, err := m.file.wasEdited(m.config()); err != nil || !e {
		t.Errorf("an edit during an upgrade is none: %v, %v", e, err)
	}
	if err := os.WriteFile(path, present, 0o600); err != nil {
		t.Fatal(err)
	}
	// Another version may understand the same file differently.
	cfg := *m.current.Load().cfg
	cfg.Spec.Static = "other"
	if e, err := m.file.wasEdited(&cfg); err != nil || e {
		t.Errorf("an upgrade is an edit: %v, %v", e, err)
	}
	m.end()
	m.start()
	f.await("its file is in force", func() bool { return endpointsOf(m.Node) == 1 })
	// A file that cannot be written is no reason to stop.
	testhelp.Until(t, "the note's place is taken", func() bool {
		path := filepath.Join(m.dir, membership.ConfigMarkFile)
		_ = os.Remove(path)
		return os.Mkdir(path, 0o700) == nil
	})
	text = oneService
	if err := m.reload(t.Context(), "a test"); err != nil || endpointsOf(m.Node) != 2 {
		t.Errorf("%d endpoints, %v", endpointsOf(m.Node), err)
	}
	m.end()
	m.start()
	f.await("it leads", func() bool { return m.leadingTerm.Load() != 0 })
	// The only voter cannot leave or be removed.
	for _, op := range []api.ClusterOp{api.OpLeave, api.OpRemove, api.OpDemote} {
		if _, err := m.members.Change(t.Context(), api.ClusterChange{Op: op, Node: "n0"}); !errors.Is(err, api.ErrConflict) {
			t.Errorf("%s: %v", op, err)
		}
	}
	if m.raft.State().Members().WasRemoved(m.raft.Status().NodeID) {
		t.Error("it counts as removed")
	}
	v, err := m.members.Verify(t.Context())
	if err != nil || !v.OK || v.Members[0].Same {
		t.Errorf("%+v, %v", v, err)
	}
}
