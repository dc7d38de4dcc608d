package script

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
	"github.com/rota-dns/rota/internal/util/process"
)

// example returns the absolute path of an example of the documents.
func example(t testing.TB, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../../docs/examples/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// jsonZone is the file of docs/examples/publish-json, and what the webhook's server under test holds.
type jsonZone struct {
	Zones  []string      `json:"zones"`
	RRsets []scriptRRset `json:"rrsets"`
}

func newJSONZone(t testing.TB) jsonZone {
	z := jsonZone{Zones: []string{"example.test.", "other.test.", providertest.UnicodeZone, providertest.UnreadableZone}, RRsets: []scriptRRset{}}
	z.change(t, nil, providertest.StoreForeign)
	return z
}

func (z *jsonZone) records() []string {
	out := []string{}
	for _, s := range z.RRsets {
		for _, d := range s.Data {
			out = append(out, fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, d))
		}
	}
	slices.Sort(out)
	return out
}

func (z *jsonZone) change(t testing.TB, remove, add []string) {
	t.Helper()
	part := func(text string) (scriptRRset, string) {
		if !strings.Contains(text, " IN TXT ") { // a text may be unreadable
			text = providertest.CanonicalLine(t, text)
		}
		f := strings.SplitN(text, " ", 5)
		var ttl uint32
		fmt.Sscan(f[1], &ttl)
		return scriptRRset{Name: f[0], Type: f[3], TTL: ttl}, f[4]
	}
	at := func(s scriptRRset) *scriptRRset {
		for i := range z.RRsets {
			if z.RRsets[i].Name == s.Name && z.RRsets[i].Type == s.Type {
				return &z.RRsets[i]
			}
		}
		z.RRsets = append(z.RRsets, s)
		return &z.RRsets[len(z.RRsets)-1]
	}
	for _, r := range remove {
		s, data := part(r)
		set := at(s)
		set.Data = slices.DeleteFunc(slices.Clone(set.Data), func(d string) bool { return d == data })
	}
	for _, r := range add {
		s, data := part(r)
		set := at(s)
		set.TTL, set.Data = s.TTL, append(slices.Clone(set.Data), data)
	}
	z.RRsets = slices.DeleteFunc(z.RRsets, func(s scriptRRset) bool { return len(s.Data) == 0 })
}

func execStore(t *testing.T) (s *providertest.Store) {
	peers.Program(t, "jq", "jq")
	file := filepath.Join(t.TempDir(), "zone.json")
	load := func() (z jsonZone) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(text, &z); err != nil {
			t.Fatal(err)
		}
		return z
	}
	save := func(z jsonZone) {
		text, err := json.Marshal(z)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file+".hand", text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".hand", file); err != nil {
			t.Fatal(err)
		}
	}
	save(newJSONZone(t))
	var refused atomic.Pointer[string]
	run := func(ctx context.Context, c process.Command) (process.Output, error) {
		if text := refused.Load(); text != nil && *text != "" && slices.Contains(c.Env, "ROTA_ACTION=write") && bytes.Contains(c.Stdin, []byte(*text)) {
			c.Argv = []string{"/bin/sh", "-c", "echo this name is protected >&2; exit 1"} // as a script that has no reply for errors
		}
		return s.Run(ctx, c)
	}
	return &providertest.Store{
		Refuse: func(text string, _ []string) { refused.Store(&text) },
		Backend: func() provider.Backend {
			b, err := NewExec(ExecOptions{Name: "script", Command: []string{example(t, "publish-json"), file}, Run: run})
			if err != nil {
				t.Fatal(err)
			}
			return b
		},
		Records: func() []string { z := load(); return z.records() },
		Edit: func(remove, add []string) {
			lock, err := os.Create(file + ".lock")
			if err != nil {
				t.Fatal(err)
			}
			defer lock.Close()
			if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
				t.Fatal(err)
			}
			z := load()
			z.change(t, remove, add)
			save(z)
		},
	}
}

func simpleStore(t *testing.T) (st *providertest.Store) {
	text := ""
	for _, r := range providertest.StoreForeign {
		text += r + "\n"
	}
	s := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.test.", Text: text}}})
	k := peers.DefaultKey()
	keyfile := filepath.Join(t.TempDir(), "ddns.key")
	if err := os.WriteFile(keyfile, fmt.Appendf(nil, "key %q { algorithm %s; secret %q; };\n", k.Name, k.Algorithm, k.Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	host, port, _ := strings.Cut(s.Addr(), ":")
	return &providertest.Store{
		Backend: func() provider.Backend {
			b, err := NewExec(ExecOptions{
				Name: "script", Command: []string{example(t, "publish-simple"), host, port, keyfile}, Run: st.Run,
				Mode: ExecSimple, Servers: rfc2136.Options{Servers: []string{s.Addr()}, Timeout: timeouts.Patient},
			})
			if err != nil {
				t.Fatal(err)
			}
			return b
		},
		Records: func() []string {
			return slices.DeleteFunc(s.Dump("example.test."), func(r string) bool { return strings.Contains(r, " SOA ") })
		},
		Edit:   func(remove, add []string) { s.Update("example.test.", remove, add) },
		Refuse: providertest.RefuseByPolicy(s),
	}
}

// A primary may show a change only after the script has ended, as BIND does with inline-signing.
func TestSimpleScriptWithLateServer(t *testing.T) {
	t.Parallel()
	s := simpleStore(t)
	b := s.Backend().(*simpleExec)
	var late sync.WaitGroup
	t.Cleanup(late.Wait)
	b.o.Run = func(ctx context.Context, c process.Command) (process.Output, error) {
		late.Wait()
		late.Go(func() {
			time.Sleep(100 * time.Millisecond)
			providertest.RunCommand(context.WithoutCancel(ctx), c)
		})
		return process.Output{}, nil
	}
	providertest.Run(t, providertest.FastOptions(publishtest.NewSource(t, publishtest.Service("late.example.test", providertest.Addr1)).Up(providertest.Addr1), b), 1)
	testhelp.Until(t, "the name has its address", func() bool { return slices.Contains(s.Records(), "late.example.test. 30 IN A "+providertest.Addr1) })
}

// receiver is a correct webhook server: it checks signatures, compares records before it writes, and applies each
// write once.
type receiver struct {
	t      testing.TB
	secret string
	signs  bool

	mu      sync.Mutex // guards what follows
	zone    jsonZone
	done    map[string]bool
	refused string // text in the names that it does not change
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := &webhook{secret: []byte(r.secret)}
	var q scriptRequest
	body, err := io.ReadAll(req.Body)
	if err != nil {
		r.t.Error(err)
	}
	if err := h.verify(req.Header.Get("Rota-Signature"), body, time.Now()); err != nil {
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	if err := json.Unmarshal(body, &q); err != nil || q.Version != 1 || q.ID == "" || q.ID != req.Header.Get("Rota-Delivery") || req.Method != http.MethodPost {
		r.t.Errorf("request %s: %v", body, err)
	}
	reply := scriptReply{ID: q.ID}
	status := http.StatusOK
	switch q.Action {
	case "zones":
		reply.Zones = &r.zone.Zones
	case "read":
		sets := []scriptRRset{}
		for _, s := range r.zone.RRsets {
			if slices.Contains(q.Names, rota.Name(s.Name)) {
				sets = append(sets, s)
			}
		}
		reply.RRsets = &sets
	case "write":
		changes := append([]scriptChange{*q.Fence}, q.Changes...)
		for _, c := range changes {
			if r.refused != "" && strings.Contains(c.Old.Name, r.refused) {
				reply.Error, status = &scriptError{Code: provider.CodeDenied, Text: "this name is protected"}, http.StatusForbidden
			}
			now := []string{}
			for _, s := range r.zone.RRsets {
				if s.Name == c.Old.Name && s.Type == c.Old.Type {
					now = append(now, s.Data...)
				}
			}
			slices.Sort(now)
			if !slices.Equal(now, c.Old.Data) {
				reply.Error, status = &scriptError{Code: "moved", Text: "moved", Untouched: true}, http.StatusConflict
			}
		}
		if reply.Error == nil && !r.done[q.ID] {
			r.done[q.ID] = true
			for _, c := range changes {
				r.zone.RRsets = slices.DeleteFunc(r.zone.RRsets, func(s scriptRRset) bool { return s.Name == c.New.Name && s.Type == c.New.Type })
				if len(c.New.Data) > 0 {
					r.zone.RRsets = append(r.zone.RRsets, c.New)
				}
			}
		}
	}
	text, err := json.Marshal(reply)
	if err != nil {
		r.t.Error(err)
	}
	if r.signs {
		w.Header().Set("Rota-Signature", h.sign(time.Now(), text))
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(text)
}

const webhookSecret = "0123456789abcdef0123456789abcdef"

func webhookStore(t *testing.T) *providertest.Store {
	return webhookStoreBehind(t, func(r *receiver, _ *providertest.Store) (string, http.RoundTripper) {
		server := httptest.NewServer(r)
		t.Cleanup(server.Close)
		return server.URL, server.Client().Transport
	})
}

// webhookStoreInProcess needs no network, so it works with virtual time.
func webhookStoreInProcess(t *testing.T) *providertest.Store {
	return webhookStoreBehind(t, func(r *receiver, s *providertest.Store) (string, http.RoundTripper) {
		writes := func(_ *http.Request, body []byte) bool { return strings.Contains(string(body), `"action":"write"`) }
		s.Front = &providertest.Front{Handler: r, Changes: writes, After: s.Changed}
		s.Front.ServeTLS(t)
		return "https://hook.test", s.Front
	})
}

func webhookStoreBehind(t *testing.T, serve func(*receiver, *providertest.Store) (url string, client http.RoundTripper)) (s *providertest.Store) {
	r := &receiver{t: t, secret: webhookSecret, signs: true, zone: newJSONZone(t), done: map[string]bool{}}
	s = new(providertest.Store)
	url, client := serve(r, s)
	*s = providertest.Store{
		Front: s.Front,
		Refuse: func(text string, _ []string) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.refused = text
		},
		Backend: func() provider.Backend {
			b, err := NewWebhook(WebhookOptions{Name: "hook", URL: url + "/dns", Secret: providertest.Secret(webhookSecret), Signed: true, Client: client})
			if err != nil {
				t.Fatal(err)
			}
			return b
		},
		Records: func() []string {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.zone.records()
		},
		Edit: func(remove, add []string) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.zone.change(t, remove, add)
		},
	}
	return s
}
