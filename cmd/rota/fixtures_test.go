package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

var t0 = time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)

// fold is a node without raft that keeps its state in memory.
type fold struct {
	mu      sync.Mutex
	state   *state.State
	changed chan struct{}
	records []explain.Record
}

func (f *fold) State() *state.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fold) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fold) Append(_ context.Context, e state.Event) (state.Event, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e.Index = f.state.Index() + 1
	next, err := f.state.Apply(e)
	f.records = append(f.records, explain.Record{Event: e, Transitions: explain.Transitions(f.state, next)})
	f.state = next
	close(f.changed)
	f.changed = make(chan struct{})
	return e, err
}

func (f *fold) Records(after uint64, limit int) []explain.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := slices.DeleteFunc(slices.Clone(f.records), func(r explain.Record) bool { return r.Event.Index <= after })
	if limit > 0 {
		out = out[max(0, len(out)-limit):]
	}
	return out
}

var vantages = []rota.Vantage{{Name: "ams", Site: "ams"}, {Name: "fra", Site: "fra"}, {Name: "nyc", Site: "nyc"}}

// night returns a state in which one endpoint of www.example.org is down, by two of three votes.
func night() (*fold, []*rota.Report) {
	check := rota.Check{Name: "web", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	svc := func(name string, addrs ...string) rota.Service {
		v := rota.Service{
			Name: rota.MustParseName(name), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"cf"},
			Labels: map[string]string{"team": strings.Split(name, ".")[0]},
		}
		for _, a := range addrs {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{{Check: &check}}})
		}
		return v
	}
	f := &fold{state: &state.State{}, changed: make(chan struct{})}
	must := func(e state.Event) {
		if _, err := f.Append(context.Background(), e); err != nil {
			panic(err)
		}
	}
	spec := rota.Spec{Vantages: vantages, Services: []rota.Service{
		svc("www.example.org", "192.0.2.10", "192.0.2.11", "192.0.2.12"), svc("one.example.org", "198.51.100.1"),
	}, Registers: []rota.RegisterTemplate{{
		Name: "vms", HostName: "{id}-{service}-{env}", ServiceName: "{service}.sky.example.org", HostRecord: "{host}.sky.example.org", ExpireAfter: time.Hour,
		Service:     rota.Service{TTL: 7200, Safety: rota.DefaultSafety(), Publish: []string{"cf"}, Zone: "sky.example.org."},
		HostPublish: []string{"cf"}, Reverse: []rota.Reverse{{Publish: []string{"cf"}}}, Endpoint: rota.Endpoint{Weight: 1},
	}}}
	must(state.Event{At: t0, Kind: state.EventSpec, Actor: "ams1", Spec: &spec})
	var up []rota.Verdict
	reports := make([]*rota.Report, len(vantages))
	for i, v := range vantages {
		reports[i] = &rota.Report{Vantage: v.Name, Seq: 3, At: t0.Add(time.Minute)}
	}
	var down rota.Verdict
	for _, t := range f.State().Targets() {
		v := rota.Verdict{Target: t.ID, Status: rota.Up, Since: t0.Add(time.Second), Need: 2}
		bad := t.Address == netip.MustParseAddr("192.0.2.11")
		for i, w := range vantages {
			v.Votes = append(v.Votes, rota.Vote{Vantage: w.Name, Site: w.Site, Status: rota.Up})
			o := &rota.Opinion{Target: t.ID, Status: rota.Up, Since: t0.Add(time.Second)}
			if bad && w.Name != "fra" {
				o.Status, o.Since, o.Class, o.Reason = rota.Down, t0.Add(19*time.Second), rota.ClassTimeout, "connect timeout\x1b[2J"
			}
			reports[i].Opinions = append(reports[i].Opinions, o)
		}
		up = append(up, v)
		if bad {
			down = v
			down.Status, down.Since, down.Votes = rota.Down, t0.Add(19*time.Second), slices.Clone(v.Votes)
			for _, i := range []int{0, 2} {
				down.Votes[i].Status, down.Votes[i].Reason = rota.Down, "connect timeout"
			}
		}
	}
	must(state.Event{At: t0.Add(time.Second), Kind: state.EventVerdicts, Actor: "ams1", Verdicts: up})
	must(state.Event{At: t0.Add(19 * time.Second), Kind: state.EventVerdicts, Actor: "ams1", Verdicts: []rota.Verdict{down}})
	return f, reports
}

// nightOptions returns the options of an API with the state of night.
func nightOptions() (api.Options, *fold) {
	f, reports := night()
	www := rota.MustParseName("www.example.org")
	old := rota.RRset{Name: www, Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.10", "192.0.2.11", "192.0.2.12"}}
	want := old
	want.Data = []string{"192.0.2.10", "192.0.2.12"}
	return api.Options{
		Source: f, Append: f.Append, Records: f.Records, Reports: func() []*rota.Report { return reports },
		Publishers: func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "cf", Type: "rfc2136", Zones: []status.PublishedZone{{
				Zone: "example.org.", State: "pending", Read: t0.Add(50 * time.Second), Records: []rota.RRset{old},
			}}}}
		},
		Plan: func(context.Context, string) ([]api.Plan, error) {
			return []api.Plan{{
				Publisher: "cf", Zone: "example.org.", Changes: []rota.Change{{Old: old, New: want, Why: "down by 2 of 3 (web: connect timeout)"}},
			}}, nil
		},
		Cluster: func() status.ClusterStatus {
			s := new(crew).status()
			s.Applied = f.State().Index()
			return s
		},
		Operator:     new(crew),
		Backups:      new(crew),
		ConfigDigest: func() string { return config.TextDigest("rota.yaml", []byte("version: 1\n")) },
		Config:       func() iter.Seq[[]byte] { return slices.Values([][]byte{[]byte("version: 1\n")}) },
		Reload:       func(context.Context, bool) error { return nil },
		WhatIf:       func(context.Context, api.Question) (*api.Forecast, error) { return &api.Forecast{}, nil },
		Now:          func() time.Time { return t0.Add(time.Minute) },
	}, f
}

// remembered returns the last probes of 192.0.2.10 and 192.0.2.11; other targets have none.
func remembered(id rota.TargetID) (status.TargetProbes, bool) {
	up := status.Probe{
		Observation: rota.Observation{Status: rota.Up, At: t0.Add(55 * time.Second), Took: 12 * time.Millisecond}, Started: t0.Add(55 * time.Second),
		Steps: []rota.ProbeStep{{Name: "connect", Took: 3 * time.Millisecond, Note: "192.0.2.1:5 to 192.0.2.10:443"}, {Name: "first byte", At: 3 * time.Millisecond, Took: 9 * time.Millisecond}},
		Sent:  "GET / HTTP/1.1\nAuthorization: ***\n", Received: "HTTP/1.1 200 OK\n", ReceivedSize: 7,
		TLS: &rota.ProbeTLS{Version: "TLS 1.3", Cipher: "TLS_AES_128_GCM_SHA256", ServerName: "www.example.org", Chain: []rota.ProbeCertificate{
			{Subject: "CN=www.example.org", Issuer: "CN=ca", Names: []string{"www.example.org", "example.org"}, NotBefore: t0, NotAfter: t0.AddDate(0, 3, 0)},
		}},
	}
	lost := status.Probe{
		Observation: rota.Observation{Status: rota.Down, Class: rota.ClassTimeout, Reason: "connect: timeout", At: t0.Add(50 * time.Second), Took: 3 * time.Second},
		Steps:       []rota.ProbeStep{{Name: "connect", Took: 3 * time.Second, Note: "failed"}},
	}
	switch {
	case strings.Contains(string(id), "192.0.2.10"):
		return status.TargetProbes{Streak: rota.Streak{Successes: 2, Last: up.Observation}, Recent: []status.Probe{lost, up}}, true
	case strings.Contains(string(id), "192.0.2.11"):
		return status.TargetProbes{Streak: rota.Streak{Failures: 4, Last: lost.Observation}, Recent: []status.Probe{lost}}, true
	}
	return status.TargetProbes{}, false
}

// withPublishers simulates publishers: bind has changes to write and changes that are held back, and follows instructions; another installation owns the zone
// of r53.
func withPublishers(o *api.Options, f *fold, dir string) {
	www, one := rota.MustParseName("www.example.org"), rota.MustParseName("one.example.org")
	a := func(n rota.Name, data ...string) rota.RRset {
		return rota.RRset{Name: n, Type: rota.TypeA, TTL: 30, Data: data}
	}
	verbs := func(publisher string, zone rota.Name) map[state.Verb]state.Instructed {
		out := map[state.Verb]state.Instructed{}
		for _, x := range f.State().Publishing().Instructions(publisher, zone) {
			if x.Verb == state.VerbApply && len(x.Names) > 0 {
				out["force"] = x
				continue
			}
			out[x.Verb] = x
		}
		return out
	}
	o.Plan = func(_ context.Context, publisher string) ([]api.Plan, error) {
		bind := api.Plan{Publisher: "bind", Zone: "example.org.", Owner: "us"}
		told := verbs("bind", "example.org.")
		gone := a(www, "192.0.2.10", "192.0.2.12")
		if _, ok := told[state.VerbApply]; ok {
			bind.Unchanged = append(bind.Unchanged, gone)
		} else {
			bind.Changes = append(bind.Changes, rota.Change{Old: a(www, "192.0.2.10", "192.0.2.11", "192.0.2.12"), New: gone, Why: "down by 2 of 3"})
		}
		if x, ok := told["force"]; ok && slices.Contains(x.Names, one) {
			bind.Unchanged = []rota.RRset{a(one, "198.51.100.1"), gone}
			bind.Changes = nil
		} else {
			bind.Held = append(bind.Held, rota.HeldChange{
				Change: rota.Change{Old: a(one, "198.51.100.1", "198.51.100.2"), New: a(one, "198.51.100.1")}, Why: "3 of 12 records already left in the last 10m",
			})
		}
		if x, ok := told[state.VerbRelease]; ok {
			bind.Reasons = append(bind.Reasons, api.PlanReason{Code: "released", Text: "released by " + x.Actor})
			if bind.Offer = x.To; x.To == "" {
				bind.Owner = ""
			}
		}
		r53 := api.Plan{Publisher: "r53", Zone: "example.net.", Owner: "them", Changes: []rota.Change{{New: a("www.example.net.", "192.0.2.10")}}}
		if x, ok := verbs("r53", "example.net.")[state.VerbImport]; ok && x.From == "them" {
			r53.Owner, r53.Changes, r53.Unchanged = "us", nil, []rota.RRset{a("www.example.net.", "192.0.2.10")}
		} else {
			r53.Error = `the zone is written by rota "them"`
			r53.Reasons = []api.PlanReason{{Code: "conflict", Text: r53.Error}}
		}
		if publisher == "cf" { // offered, after somebody had asked for it
			cf := api.Plan{Publisher: "cf", Zone: "example.edu.", Owner: "them", Offer: "us", Changes: []rota.Change{{New: a("www.example.edu.", "192.0.2.10")}}}
			if _, ok := verbs("cf", "example.edu.")[state.VerbImport]; ok {
				cf.Owner, cf.Offer, cf.Changes = "us", "", nil
			}
			return []api.Plan{cf}, nil
		}
		return slices.DeleteFunc([]api.Plan{bind, r53}, func(p api.Plan) bool { return publisher != "" && p.Publisher != publisher }), nil
	}
	o.Publishers = func() []status.PublisherStatus {
		bind := status.PublishedZone{Zone: "example.org.", State: "held", Error: "1 record is held", Held: []rota.HeldChange{{Why: "x"}}}
		return []status.PublisherStatus{
			{Publisher: "bind", Zones: []status.PublishedZone{bind}},
			{Publisher: "r53", Zones: []status.PublishedZone{{Zone: "example.net.", State: "failing"}}},
			{Publisher: "cf", Zones: []status.PublishedZone{{Zone: "example.edu.", State: "failing"}}},
		}
	}
	o.Frozen = func() *rota.Freeze {
		if own := node.ReadFreeze(dir); own != nil {
			return &own.Freeze
		}
		return nil
	}
	o.Freeze = func(x rota.Freeze, here bool) error {
		return node.WriteFreeze(dir, node.NodeFreeze{Freeze: x, Here: here})
	}
	o.Thaw = func(string) error { return node.RemoveFreeze(dir) }
}

// apiFor starts an API, and returns a function that runs commands with a token of this role.
func apiFor(t *testing.T, o api.Options, role auth.Role) (http.Handler, *app) {
	t.Helper()
	const secret = "0123456789abcdef"
	token, err := auth.NewToken("somebody", role, secret)
	if err != nil {
		t.Fatal(err)
	}
	o.Tokens = []auth.Token{token}
	s, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s.Handler(), &app{now: func() time.Time { return t0.Add(time.Minute) }, getenv: func(k string) string { return map[string]string{"ROTA_TOKEN": secret}[k] }}
}

// answering starts an API with the state of night and the options o on a socket, and returns a function that runs commands with it.
func answering(t *testing.T, o api.Options) func(in io.Reader, args ...string) (code int, out, err string) {
	t.Helper()
	f, _ := night()
	dir := t.TempDir()
	if o.Source == nil {
		o.Source = f
	}
	o.Append, o.Records, o.Socket = f.Append, f.Records, filepath.Join(dir, api.SocketName)
	if o.Now == nil {
		o.Now = func() time.Time { return t0.Add(time.Minute) }
	}
	s, err := api.New(o)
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
	return func(in io.Reader, args ...string) (int, string, string) {
		var out, errs bytes.Buffer
		a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, version: "v1", now: o.Now, in: in}
		code := a.main(t.Context(), append(args, "--data-dir="+dir))
		return code, out.String(), errs.String()
	}
}

// runNodeOf runs a node until the test ends.
func runNodeOf(t *testing.T, format string, args ...any) *node.Node {
	t.Helper()
	cfg, err := config.Parse("rota.yaml", fmt.Appendf(nil, format, args...), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return runNodeThatReloads(t, cfg, nil)
}

// runNodeThatReloads runs a node until the test ends. A reload uses what load returns; nil: it has no configuration to read again.
func runNodeThatReloads(t *testing.T, cfg *config.Config, load func() (*config.Config, error)) *node.Node {
	t.Helper()
	n, err := node.New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	n.Load = load
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return n
}

// home is a node at which hosts register, with a function that runs commands for it.
type home struct {
	t   *testing.T
	n   *node.Node
	dir string
}

func newHome(t *testing.T, format string, args ...any) *home {
	h := &home{t: t, dir: t.TempDir()}
	h.n = runNodeOf(t, "node: {name: a, data_dir: %q}\napi: {listen: \"\"}\n"+format, append([]any{h.dir}, args...)...)
	testhelp.Until(t, "the node leads", func() bool { return h.n.Leads() && len(h.n.State().Spec().Registers) > 0 })
	return h
}

func (h *home) rota(args ...string) (code int, out, errs string) {
	var o, e bytes.Buffer
	a := &app{out: &o, err: &e, getenv: func(string) string { return "" }, version: "v1.2.3", now: time.Now}
	code = a.main(h.t.Context(), append(args, "--data-dir", h.dir))
	return code, o.String(), e.String()
}

func (h *home) does(args ...string) string {
	h.t.Helper()
	code, out, errs := h.rota(args...)
	if code != exitcode.OK {
		h.t.Fatalf("rota %q: exit code %d\n%s%s", args, code, out, errs)
	}
	return out
}

// answers returns the sorted answers of rota's own name server.
func (h *home) answers(name string, t uint16) []string {
	h.t.Helper()
	in, _, err := (&dns.Client{Timeout: timeouts.Patient}).Exchange(new(dns.Msg).SetQuestion(name, t), h.n.NameServer().Addrs()[0].String())
	if err != nil {
		h.t.Fatal(err)
	}
	if len(in.Answer) == 0 {
		return []string{dns.RcodeToString[in.Rcode]}
	}
	var out []string
	for _, rr := range in.Answer {
		out = append(out, strings.TrimPrefix(rr.String(), rr.Header().String()))
	}
	slices.Sort(out)
	return out
}

func (h *home) says(name string, t uint16, want ...string) {
	h.t.Helper()
	if got := h.answers(name, t); !slices.Equal(got, want) {
		h.t.Errorf("%s %s: %q, want %q", name, dns.TypeToString[t], got, want)
	}
}

// commanded runs a command for the node of a data directory, and returns the output and the exit code.
func commanded(ctx context.Context, dir string, out *testhelp.Buffer, args ...string) int {
	a := &app{out: out, err: out, getenv: func(string) string { return "" }, now: time.Now, version: "test"}
	return a.main(ctx, append([]string{"--data-dir", dir}, args...))
}

// clientOf returns a client for the node of a data directory.
func clientOf(t *testing.T, dir string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{DataDir: dir, Now: time.Now, Warn: func(string) {}, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func alwaysUp(context.Context, *config.Config, rota.Target) status.Probe {
	return status.Probe{Observation: rota.Observation{Status: rota.Up}}
}

// runWith runs a command with replaced probes, and returns all its output. b is the resolver.
func runWith(t *testing.T, b *peers.NameServer, once onceFunc, args ...string) (string, int) {
	t.Helper()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: once, network: networkWith(b)}
	code := a.main(t.Context(), append(args, "--resolver="+b.Addr()))
	return out.String(), code
}

// doctorsMachine replaces the addresses of this machine, which may be among those of the tests' endpoints.
var doctorsMachine = []netip.Addr{netip.MustParseAddr("203.0.113.5")}

// networkWith returns a network in which all delegations lead to the port of a server.
func networkWith(s *peers.NameServer) doctorNetwork {
	return doctorNetwork{Port: netip.MustParseAddrPort(s.Addr()).Port(), Addresses: doctorsMachine}
}

// probeByAddress replaces the network: the tens in the last byte of an address choose its result.
func probeByAddress(_ context.Context, _ *config.Config, t rota.Target) status.Probe {
	selfSigned := readiness.Probe{Certificate: readiness.Certificate{Fault: readiness.CertificateSelfSigned}}
	expiring := readiness.Probe{Certificate: readiness.Certificate{NotBefore: time.Now().AddDate(0, 0, -88), NotAfter: time.Now().AddDate(0, 0, 2)}}
	return []status.Probe{
		{Observation: rota.Observation{Status: rota.Up}},
		{Observation: rota.Observation{Status: rota.Down, Class: rota.ClassRefused, Reason: "refused"}},
		{Observation: rota.Observation{Status: rota.Down, Class: rota.ClassCertificate, Reason: "self-signed"}, Evidence: selfSigned},
		{Observation: rota.Observation{Class: rota.ClassUnroutable, Reason: "no route"}},
		{Observation: rota.Observation{Status: rota.Up}, Evidence: readiness.Probe{Redirect: "https://a.test/"}},
		{Observation: rota.Observation{Status: rota.Down, Class: rota.ClassStatus, Reason: "status 502"}, Evidence: readiness.Probe{HTTPStatus: 502}},
		{Observation: rota.Observation{Status: rota.Down, Class: rota.ClassStatus, Reason: "status 404"}, Evidence: readiness.Probe{HTTPStatus: 404}},
		{Observation: rota.Observation{Status: rota.Up}, Evidence: expiring},
		{Observation: rota.Observation{Class: rota.ClassPermission, Reason: "this user may not run the check"}},
	}[t.Address.As16()[15]/10]
}
