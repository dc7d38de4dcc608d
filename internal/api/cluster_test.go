package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/status/statustest"
)

// crew is an Operator that records its calls and returns what the test sets.
type crew struct {
	err     error
	changes []ClusterChange
	tokens  []TokenRequest
	kept    []TokenView
	revoked string
	rotated []AuthorityRequest
	saved   string // written by Save before it fails
	taken   string // read by Restore
	foreign bool
}

func (c *crew) Change(_ context.Context, x ClusterChange) (ClusterChanged, error) {
	c.changes = append(c.changes, x)
	return ClusterChanged{Op: x.Op, Node: x.Node, Leader: "ams1"}, c.err
}

func (c *crew) Token(_ context.Context, r TokenRequest) (TokenReply, error) {
	c.tokens = append(c.tokens, r)
	return TokenReply{Token: "rota-join-secret", ID: "abc", Expires: statustest.Start.Add(time.Hour)}, c.err
}

func (c *crew) Tokens(context.Context) ([]TokenView, error) { return c.kept, c.err }

func (c *crew) Revoke(_ context.Context, id, _ string) error {
	c.revoked = id
	return c.err
}

func (c *crew) RotateCA(_ context.Context, r AuthorityRequest) (AuthorityView, error) {
	c.rotated = append(c.rotated, r)
	return AuthorityView{Step: AuthorityTrust}, c.err
}

func (c *crew) Authority(context.Context) (AuthorityView, error) {
	return AuthorityView{Step: AuthorityDone}, c.err
}

func (c *crew) Verify(context.Context) (ClusterVerification, error) {
	return ClusterVerification{Problems: []string{"fra1 does not answer"}, Members: []MemberVerification{{Name: "fra1"}}}, c.err
}

func (c *crew) Save(_ context.Context, w io.Writer) error {
	_, _ = io.WriteString(w, c.saved)
	return c.err
}

func (c *crew) Restore(_ context.Context, r io.Reader, foreign bool, _ string) (uint64, error) {
	b, err := io.ReadAll(r)
	c.taken, c.foreign = string(b), foreign
	return 12, errors.Join(err, c.err)
}

func send(s *Server, method, path, contentType, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	if body != "" {
		r.Header.Set("Content-Type", contentType)
	}
	return call(s, asUnix(r))
}

func TestClusterChanges(t *testing.T) {
	var log bytes.Buffer
	c := &crew{}
	o := options(t, statustest.Night(t))
	o.Operator, o.Log = c, slog.New(slog.NewTextHandler(&log, nil))
	s := server(t, o)
	const base = "/api/v1/cluster/"
	for _, x := range []struct {
		method, path, body string
		want               ClusterChange
	}{
		{
			"POST", "members", `{"node":"fra1","address":"192.0.2.7:7400","author":"alice"}`,
			ClusterChange{Op: OpAdd, Node: "fra1", Address: "192.0.2.7:7400", Voter: true, Author: "alice"},
		},
		{
			"POST", "members", `{"node":"0f3c","address":"192.0.2.7:7400","nonvoter":true}`,
			ClusterChange{Op: OpAdd, Node: "0f3c", Address: "192.0.2.7:7400", Author: "unix:1000"},
		},
		{"POST", "members/fra1/promote?author=bob", "", ClusterChange{Op: OpPromote, Node: "fra1", Author: "bob"}},
		{"POST", "members/fra1/demote", "", ClusterChange{Op: OpDemote, Node: "fra1", Author: "unix:1000"}},
		{"DELETE", "members/fra1", "", ClusterChange{Op: OpRemove, Node: "fra1", Author: "unix:1000"}},
		{"POST", "transfer?to=fra1", "", ClusterChange{Op: OpTransfer, Node: "fra1", Author: "unix:1000"}},
		{"POST", "transfer", "", ClusterChange{Op: OpTransfer, Author: "unix:1000"}},
		{"POST", "leave", "", ClusterChange{Op: OpLeave, Author: "unix:1000"}},
	} {
		log.Reset()
		r := decode[ClusterChanged](t, send(s, x.method, base+x.path, "application/json", x.body))
		if r.Op != x.want.Op || r.Members == nil {
			t.Errorf("%s: %+v", x.path, r)
		}
		if diff := cmp.Diff(x.want, c.changes[len(c.changes)-1]); diff != "" {
			t.Errorf("%s: %s", x.path, diff)
		}
		if want := fmt.Sprintf("what=%s author=%s actor=unix:1000", x.want.Op, x.want.Author); !strings.Contains(log.String(), want) {
			t.Errorf("%s: the log has no %s: %s", x.path, want, &log)
		}
	}
	for _, bad := range []string{`{"address":"x:1"}`, `{"node":"fra1"}`, `{"node":"","address":"x:1"}`, `{"node":"a","address":"` + strings.Repeat("x", 400) + `"}`} {
		if w := post(s, base+"members", bad); w.Code != 422 {
			t.Errorf("%.60s: %d", bad, w.Code)
		}
	}
	token := httptest.NewRequest("POST", base+"leave?author=mallory", nil)
	token.Header.Set("Authorization", "Bearer "+adminToken)
	if w := call(s, token); w.Code != 200 || c.changes[len(c.changes)-1].Author != "root" {
		t.Errorf("a claimed author over TCP: %d %+v", w.Code, c.changes[len(c.changes)-1])
	}
}

// Each error of an Operator gets its status code and keeps its text. Temporary ones have a Retry-After header.
func TestOperatorProblems(t *testing.T) {
	c := &crew{}
	o := options(t, statustest.Night(t))
	o.Operator, o.Backups = c, c
	s := server(t, o)
	for _, x := range []struct {
		err   error
		code  int
		want  string
		again bool
	}{
		{fmt.Errorf("%w: 1 of 3 voters reach each other", ErrNoLeader), 503, "1 of 3 voters reach each other; nothing was changed", true},
		{fmt.Errorf("%w: a change is under way", ErrBusy), 503, "a change is under way", true},
		{fmt.Errorf("remove: %w", context.DeadlineExceeded), 503, "it may still be done", true},
		{fmt.Errorf("%w: fra9", ErrNoSuch), 404, "fra9", false},
		{fmt.Errorf("%w: no majority would be left", ErrConflict), 409, "no majority would be left", false},
		{errors.New("an address has a port\x1b[2J"), 422, "an address has a port?[2J", false},
		{errors.New(strings.Repeat("ü", 5000)), 422, "…", false},
	} {
		c.err = x.err
		for _, p := range []string{"POST leave", "GET tokens", "DELETE tokens/x", "GET verify", "GET snapshot", "POST snapshot"} {
			method, path, _ := strings.Cut(p, " ")
			body := ""
			if p == "POST snapshot" {
				body = "x"
			}
			w := send(s, method, "/api/v1/cluster/"+path, octetStream, body)
			if w.Code != x.code || !strings.Contains(w.Body.String(), x.want) || w.Header().Get("Content-Type") != "application/problem+json" ||
				w.Body.Len() > 3*maxDetail || (w.Header().Get("Retry-After") != "") != x.again {
				t.Errorf("%s: %.100v gives %d %v %.300s", p, x.err, w.Code, w.Header(), w.Body)
			}
		}
	}
	o.Operator = nil
	s = server(t, o)
	for _, p := range []string{"POST leave", "POST transfer", "GET tokens", "GET verify", "DELETE members/x"} {
		method, path, _ := strings.Cut(p, " ")
		if w := send(s, method, "/api/v1/cluster/"+path, "", ""); w.Code != 501 || !strings.Contains(w.Body.String(), "this node runs alone") {
			t.Errorf("%s alone: %d %s", p, w.Code, w.Body)
		}
	}
}

// waits is an Operator that runs until its context ends.
type waits struct{ crew }

func (w *waits) Change(ctx context.Context, _ ClusterChange) (ClusterChanged, error) {
	<-ctx.Done()
	return ClusterChanged{}, ctx.Err()
}

func (w *waits) Restore(ctx context.Context, r io.Reader, _ bool, _ string) (uint64, error) {
	_, _ = io.Copy(io.Discard, r)
	<-ctx.Done()
	return 0, ctx.Err()
}

// An operation that does not end gets an answer in time, which says that it may still complete.
func TestOperationsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, statustest.Night(t))
		o.Operator, o.Backups = &waits{}, &waits{}
		s := server(t, o)
		for _, path := range []string{"leave", "snapshot"} {
			begun := time.Now()
			w := send(s, "POST", "/api/v1/cluster/"+path, octetStream, map[string]string{"snapshot": "x"}[path])
			if took := time.Since(begun); w.Code != 503 || took != operationTimeout || !strings.Contains(w.Body.String(), "it may still be done") {
				t.Errorf("%s: %d after %v: %s", path, w.Code, took, w.Body)
			}
		}
	})
}
