package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// crew simulates a cluster of three nodes that accepts all commands.
type crew struct {
	err     error
	last    api.ClusterChange
	token   api.TokenRequest
	saved   string
	state   string // what Save writes, if it is set
	breaks  bool   // Save fails in the middle
	problem bool   // Verify finds one

	withoutAgents bool // RotateCA was told so
}

func (c *crew) members() []cluster.Member {
	return []cluster.Member{
		{ID: "1a", Name: "ams1", Site: "ams", Address: "192.0.2.1:7400", Voter: true, Self: true, Leader: true},
		{ID: "2b", Name: "fra1", Site: "fra", Address: "192.0.2.2:7400", Voter: true, LastContact: 14 * time.Millisecond, Trailing: 1},
		{ID: "3c", Address: "192.0.2.3:7400", LastContact: -1},
	}
}

func (c *crew) Change(_ context.Context, x api.ClusterChange) (api.ClusterChanged, error) {
	c.last = x
	return api.ClusterChanged{Op: x.Op, Node: x.Node, Leader: "fra1", Members: c.members(), Notes: []string{"note\x1b[2J"}}, c.err
}

func (c *crew) Token(_ context.Context, r api.TokenRequest) (api.TokenReply, error) {
	c.token = r
	return api.TokenReply{Token: "rota1-" + r.Role, ID: "4kq2", Expires: t0.Add(time.Hour), Notes: []string{"on the new node: rota cluster join TOKEN"}}, c.err
}

func (c *crew) Tokens(context.Context) ([]api.TokenView, error) {
	return []api.TokenView{
		{ID: "4kq2", Role: "node", Created: t0, Expires: t0.Add(time.Hour), Uses: 2, Used: []api.TokenUse{{By: "node fra1", At: t0}}, Node: "ams1"},
		{ID: "7xz9", Role: "agent", Name: "berlin", Created: t0.Add(-time.Hour), Expires: t0, Uses: 1},
	}, c.err
}

func (c *crew) Revoke(context.Context, string, string) error { return c.err }

func (c *crew) RotateCA(_ context.Context, r api.AuthorityRequest) (api.AuthorityView, error) {
	c.withoutAgents = r.WithoutAgents
	return api.AuthorityView{Step: api.AuthorityTrust, Waits: []api.AuthorityWait{{Name: "fra1", Why: "it does not answer", Do: "start it"}}}, c.err
}

func (c *crew) Authority(context.Context) (api.AuthorityView, error) {
	return api.AuthorityView{Step: api.AuthorityDone}, c.err
}

func (c *crew) Verify(context.Context) (api.ClusterVerification, error) {
	v := api.ClusterVerification{OK: true, Members: []api.MemberVerification{
		{Name: "ams1", Voter: true, Answers: true, Index: 9, Compared: 9, Same: true, Expires: t0.Add(90 * 24 * time.Hour), Version: "v1"},
	}}
	if c.problem {
		v.OK, v.Problems = false, []string{"fra1 does not answer", "nyc1 holds another state"}
		v.Members = append(v.Members, api.MemberVerification{Name: "fra1", Voter: true, Error: "dial: refused"},
			api.MemberVerification{Name: "nyc1", Answers: true, Index: 9, Compared: 9, Behind: 3, Offset: -1500 * time.Millisecond})
	}
	return v, c.err
}

func (c *crew) Save(_ context.Context, w io.Writer) error {
	if c.err != nil {
		return c.err
	}
	_, err := io.WriteString(w, cmp.Or(c.state, "a state"))
	if c.breaks {
		err = errors.New("disk")
	}
	return err
}

func (c *crew) Restore(_ context.Context, r io.Reader, foreign bool, _ string) (uint64, error) {
	b, err := io.ReadAll(r)
	c.saved = fmt.Sprintf("%s, foreign %v", b, foreign)
	return 12, errors.Join(err, c.err)
}

// status is the status of a leader.
func (c *crew) status() status.ClusterStatus {
	return status.ClusterStatus{NodeStatus: rota.NodeStatus{Cluster: "c1", Node: "ams1", Leader: "ams1", Leading: true, Raft: "leader", Term: 4, Applied: 3}, ClusterHealth: status.ClusterHealth{Healthy: true, Members: c.members()}}
}

// Without a leader, `rota cluster status` shows since when the state may be outdated, and the exit code is 5.
func TestClusterWithoutALeader(t *testing.T) {
	c := &crew{}
	c.err = fmt.Errorf("%w: 1 of 3 voters reach each other", api.ErrNoLeader)
	rota := answering(t, api.Options{Operator: c, Backups: c, Node: "ams1", Cluster: func() status.ClusterStatus {
		s := c.status()
		s.Leader, s.Leading, s.Raft, s.StaleSince, s.Behind, s.Removed, s.Trouble = "", false, "follower", t0, 7, true, []string{"clock"}
		for i := range s.Members {
			s.Members[i].Leader, s.Members[i].LastContact = false, -1
		}
		return s
	}})
	code, out, errs := rota(nil, "cluster", "status")
	want := `cluster c1, leader NONE, term 4, event 3
answered by ams1, follower
STALE: this node may have missed changes in the cluster since 2026-11-21 02:14:00Z (60s)
REMOVED: this node is no longer a member of the cluster
BEHIND: this node is still missing 7 entries of the cluster's log
TROUBLE: clock

NODE  SITE  ADDRESS         ROLE      CONTACT  TRAILING
ams1  ams   192.0.2.1:7400  voter     self     –
fra1  fra   192.0.2.2:7400  voter     –        –
3c    –     192.0.2.3:7400  nonvoter  –        –
`
	if code != exitcode.NoLeader || out != want || errs != "" {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	code, out, _ = rota(nil, "cluster", "status", "-o", "json")
	var s status.ClusterStatus
	if err := json.Unmarshal([]byte(out), &s); err != nil || code != exitcode.NoLeader || len(s.Members) != 3 {
		t.Errorf("exit code %d, %v\n%s", code, err, out)
	}
	for _, args := range [][]string{{"promote", "fra1"}, {"transfer"}, {"token"}, {"snapshot", "save", "-"}} {
		if code, _, errs := rota(nil, append([]string{"cluster"}, args...)...); code != exitcode.NoLeader || !strings.Contains(errs, "1 of 3 voters") {
			t.Errorf("%v: exit code %d: %s", args, code, errs)
		}
	}
	if code, out, errs := rota(nil, "status"); code != 0 || !strings.Contains(out, "vantages: NO LEADER receives their reports") || !strings.Contains(errs, "since 2026-11-21 02:14:00Z") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	if _, out, _ := rota(nil, "explain", "www.example.org"); !strings.Contains(out, "votes of other nodes and agents are from the time of the verdict; this node does not know their current votes: there is no leader to ask") {
		t.Error(out)
	}
	if _, out, errs := rota(nil, "get", "vantages"); !strings.Contains(out, "there is no leader to ask") || strings.Count(errs, "may have missed changes") != 1 {
		t.Errorf("%s%s", out, errs)
	}
}

func TestClusterRefusals(t *testing.T) {
	c := &crew{}
	rota := answering(t, api.Options{Operator: c, Cluster: c.status})
	for _, x := range []struct {
		err  error
		code int
	}{{api.ErrNoSuch, exitcode.Failed}, {api.ErrConflict, exitcode.Held}, {api.ErrBusy, exitcode.NoLeader}, {errors.New("other"), exitcode.Failed}} {
		c.err = fmt.Errorf("%w: why", x.err)
		if code, out, errs := rota(nil, "cluster", "remove", "fra1"); code != x.code || out != "" || !strings.Contains(errs, "why") {
			t.Errorf("%v: exit code %d: %s%s", x.err, code, out, errs)
		}
	}
	if code, _, errs := answering(t, api.Options{})(nil, "cluster", "leave"); code != exitcode.Failed || !strings.Contains(errs, "this node runs alone") {
		t.Errorf("alone: exit code %d: %s", code, errs)
	}
	if code, _, errs := answering(t, api.Options{})(nil, "cluster", "status"); code != exitcode.Failed || !strings.Contains(errs, "in no cluster") {
		t.Errorf("alone: exit code %d: %s", code, errs)
	}
}

func TestVerifyFindsProblems(t *testing.T) {
	rota := answering(t, api.Options{Operator: &crew{problem: true}})
	code, out, _ := rota(nil, "cluster", "verify")
	want := `NODE  ROLE      ANSWERS  BEHIND  STATE         CLOCK  CERTIFICATE              VERSION
ams1  voter     yes      0       same at 9     0s     until 2027-02-19 02:14Z  v1
fra1  voter     NO       –       –             –      –                        –
  dial: refused
nyc1  nonvoter  yes      3       DIFFERS at 9  -1.5s  –                        –
PROBLEM: fra1 does not answer
PROBLEM: nyc1 holds another state
`
	if code != exitcode.Failed || out != want {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if code, out, _ := rota(nil, "cluster", "verify", "-o", "yaml"); code != exitcode.Failed || !strings.Contains(out, "ok: false") {
		t.Errorf("exit code %d\n%s", code, out)
	}
}

// Over TCP a token without the role admin cannot change the cluster: the exit code is 6.
func TestClusterIsForAdmins(t *testing.T) {
	secret := "viewer-0123456789abcdef"
	token, err := auth.NewToken("eve", auth.RoleViewer, secret)
	if err != nil {
		t.Fatal(err)
	}
	f, _ := night()
	c := &crew{}
	s, err := api.New(api.Options{
		Source: f, Append: f.Append, Operator: c, Cluster: c.status, Listen: "127.0.0.1:0", Admission: auth.Admission{Tokens: []auth.Token{token}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	for secret, may := range map[string]int{secret: exitcode.OK, "": exitcode.Denied} {
		for args, want := range map[string]int{"status": may, "leave": exitcode.Denied, "token": exitcode.Denied, "verify": exitcode.Denied, "snapshot save -": exitcode.Denied} {
			var out, errs bytes.Buffer
			a := &app{out: &out, err: &errs, now: time.Now, getenv: func(k string) string {
				return map[string]string{"ROTA_TOKEN": secret}[k]
			}}
			code := a.main(t.Context(), slices.Concat([]string{"cluster"}, strings.Fields(args), []string{"--addr=http://" + s.Addr().String()}))
			if code != want {
				t.Errorf("%s with %q: exit code %d, want %d: %s", args, secret, code, want, &errs)
			}
		}
	}
	if c.last.Op != "" {
		t.Errorf("the cluster was told to %s", c.last.Op)
	}
}

// `rota cluster rotate-ca` shows each step once, and the nodes and agents that delay it, with advice.
func TestRotateCACommand(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	c := &crew{}
	rota := answering(t, api.Options{Operator: c})
	const begins = "The cluster's CA is being replaced. Until this is done, anyone with the old CA's key can still issue valid certificates.\n" +
		"1. Nodes and agents trust the new CA.\n   fra1: it does not answer. To do: start it\n"
	code, out, _ := rota(nil, "cluster", "rotate-ca")
	if want := begins + "2. Nodes and agents get certificates from the new CA.\n3. Nodes and agents stop trusting the old CA.\n" +
		"Done: the cluster no longer accepts the old CA and its certificates.\n" +
		"API clients that have a copy of the old CA's certificate (ROTA_CA, --cacert, ca_file) still trust the old CA: replace the copy with the new link/ca.crt.\n"; code != exitcode.OK || out != want {
		t.Errorf("%d: %s", code, out)
	}
	if code, out, _ := rota(nil, "cluster", "rotate-ca", "--detach", "--without-agents"); code != exitcode.OK || out != begins || !c.withoutAgents {
		t.Errorf("%d: %s", code, out)
	}
	if code, out, _ := rota(nil, "cluster", "rotate-ca", "-o", "json"); code != exitcode.OK || !strings.Contains(out, `"step": "done"`) || strings.Contains(out, "All learn") {
		t.Errorf("%d: %s", code, out)
	}
	c.err = fmt.Errorf("%w: upgrade fra1 first", api.ErrConflict)
	if code, _, said := rota(nil, "cluster", "rotate-ca"); code == exitcode.OK || !strings.Contains(said, "upgrade fra1 first") {
		t.Errorf("%d: %s", code, said)
	}
}
