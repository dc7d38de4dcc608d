package kube

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const webName rota.Name = "web.default.kubernetes."

// newTestStatuses returns the Statuses of a source that does not run.
func newTestStatuses(t *testing.T, o Options) *Statuses {
	t.Helper()
	o.Source.Name = "kubernetes"
	o.Before = func() []rota.Service { return nil }
	o.Apply = func(context.Context, rota.Discovered) error { return nil }
	o.ParseCheck = func(string) (*rota.Check, error) { return nil, errors.New("not in this test") }
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return NewStatuses(s, "")
}

// responses is a RoundTripper that gives the same answer to each request, and keeps the last one.
type responses struct {
	code   int
	answer any
	failed error

	asked  string // method and path
	body   string
	dryRun bool
}

func (a *responses) RoundTrip(r *http.Request) (*http.Response, error) {
	a.asked, a.dryRun = r.Method+" "+r.URL.Path, r.URL.Query().Has("dryRun")
	if r.Body != nil {
		text, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		a.body = string(text)
	}
	if a.failed != nil {
		return nil, a.failed
	}
	text, err := json.Marshal(a.answer)
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: a.code, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(string(text))), Request: r}, nil
}

func (a *responses) statuses(t *testing.T, source rota.KubernetesSource) *Statuses {
	t.Helper()
	client, err := newServer(&rest.Config{Host: "https://cluster.test", ContentConfig: rest.ContentConfig{ContentType: "application/json"}}, &http.Client{Transport: a})
	if err != nil {
		t.Fatal(err)
	}
	return newTestStatuses(t, Options{Source: source, Client: client})
}

func TestStatusPatch(t *testing.T) {
	old := provider.KubernetesStatus{Service: webName, Version: "7", Addresses: []string{"192.0.2.1"}, Writer: "a"}
	for name, c := range map[string]struct {
		mode   rota.IPMode
		change func(old, next *provider.KubernetesStatus)
		want   string
	}{
		"addresses": {change: func(_, next *provider.KubernetesStatus) {
			next.Addresses, next.Writer = []string{"192.0.2.1", "2001:db8::1"}, "b"
		}, want: `{
			"metadata": {"resourceVersion": "7", "annotations": {"rota-dns.org/status-by": "b"}},
			"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}, {"ip": "2001:db8::1"}]}}}`},
		"Proxy": {mode: rota.IPModeProxy, change: func(_, next *provider.KubernetesStatus) { next.Writer = "b" }, want: `{
			"metadata": {"resourceVersion": "7", "annotations": {"rota-dns.org/status-by": "b"}},
			"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1", "ipMode": "Proxy"}]}}}`},
		"none": {change: func(_, next *provider.KubernetesStatus) { next.Addresses = nil }, want: `{
			"metadata": {"resourceVersion": "7", "annotations": {"rota-dns.org/status-by": "a"}}, "status": {"loadBalancer": {"ingress": []}}}`},
		"irregular": {change: func(old, _ *provider.KubernetesStatus) { old.Irregular = true }, want: `{
			"metadata": {"resourceVersion": "7", "annotations": {"rota-dns.org/status-by": "a"}},
			"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}`},
		"nothing new": {change: func(_, _ *provider.KubernetesStatus) {}},
	} {
		a := &responses{code: 200, answer: corev1.Service{}}
		from, to := old, old
		c.change(&from, &to)
		if err := a.statuses(t, rota.KubernetesSource{IPMode: c.mode}).Write(t.Context(), from, to); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if c.want == "" {
			if a.asked != "" {
				t.Errorf("%s: sent %s %s", name, a.asked, a.body)
			}
			continue
		}
		var got, want any
		if json.Unmarshal([]byte(a.body), &got) != nil || json.Unmarshal([]byte(c.want), &want) != nil || a.asked != "PATCH /api/v1/namespaces/default/services/web/status" {
			t.Errorf("%s: sent %s %s", name, a.asked, a.body)
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s:\n%s", name, d)
		}
	}
}

func TestStatusErrors(t *testing.T) {
	refusal := func(code int, reason, message string) *responses {
		return &responses{code: code, answer: map[string]any{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason, "message": message}}
	}
	for name, c := range map[string]struct {
		server *responses
		want   *RequestError // without its text; nil: ErrChanged
		advice string
	}{
		"conflict": {server: refusal(409, "Conflict", "the object has been modified")},
		"deleted":  {server: refusal(404, "NotFound", `services "web" not found`)},
		"right": {
			server: refusal(403, "Forbidden", `services "web" is forbidden: User "rota" cannot patch resource "services/status" in API group "" in the namespace "default"`),
			want:   &RequestError{Status: 403, Denied: true, Transient: true}, advice: "`patch` for `services/status`",
		},
		"admission": {
			server: refusal(403, "Forbidden", `admission webhook "x" denied the request: no`), want: &RequestError{Status: 403}, advice: "admission controller",
		},
		"account":    {server: refusal(401, "Unauthorized", "Unauthorized"), want: &RequestError{Status: 401, Denied: true, Transient: true}, advice: "token"},
		"invalid":    {server: refusal(422, "Invalid", "ingress[0].ip: Invalid value"), want: &RequestError{Status: 422}, advice: "API server"},
		"fault":      {server: refusal(500, "InternalError", "etcd"), want: &RequestError{Status: 500, Transient: true, InDoubt: true}, advice: "log of the API server"},
		"no answer":  {server: &responses{failed: io.ErrUnexpectedEOF}, want: &RequestError{Transient: true, InDoubt: true}, advice: "can be reached"},
		"time is up": {server: &responses{failed: context.DeadlineExceeded}, want: &RequestError{Transient: true, InDoubt: true}, advice: "can be reached"},
	} {
		err := c.server.statuses(t, rota.KubernetesSource{}).Write(t.Context(), provider.KubernetesStatus{Service: webName, Version: "7"}, provider.KubernetesStatus{Writer: "b"})
		if c.want == nil {
			if !errors.Is(err, ErrChanged) {
				t.Errorf("%s: %v, want ErrChanged", name, err)
			}
			continue
		}
		got, ok := errors.AsType[*RequestError](err)
		if !ok || got.Text == "" || !strings.Contains(got.Advice, c.advice) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		bare := *got
		bare.Text, bare.Advice = "", ""
		if bare != *c.want {
			t.Errorf("%s: %+v, want %+v", name, bare, *c.want)
		}
	}
}

// leastRights is all that a Source and its Statuses need.
var leastRights = []peers.KubernetesRule{
	{Groups: []string{""}, Resources: []string{"services/status"}, Verbs: []string{"patch"}},
	{Groups: []string{""}, Resources: []string{"services", "nodes"}, Verbs: []string{"list", "watch"}},
	{Groups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, Verbs: []string{"list", "watch"}},
	{Groups: []string{"coordination.k8s.io"}, Resources: []string{"leases"}, Verbs: []string{"get", "create", "update"}},
}

const twoServices = `
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, ports: [{port: 8000}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: foreign}, spec: {type: LoadBalancer, ports: [{port: 8001}]}}
`

// A real API server refuses what it should, and has what was written.
func TestStatusesWithAPIServer(t *testing.T) {
	t.Parallel()
	k := peers.StartKubernetesAPI(t, peers.Place{})
	config := k.User("rota", leastRights...)
	t.Run("fence", func(t *testing.T) { fenceWithAPIServer(t, k, config) }) // an API server takes long to start, so there is one for all
	t.Run("fake", func(t *testing.T) { fakeWithAPIServer(t, k) })
	t.Run("gateways", func(t *testing.T) { gatewaysWithAPIServer(t, k) })
	t.Run("source", func(t *testing.T) { sourceWithAPIServer(t, k, config) })
	k.Kubectl(twoServices, "apply", "-f", "-")
	st := newTestStatuses(t, Options{Source: rota.KubernetesSource{Kubeconfig: config}})
	read := func(n rota.Name) provider.KubernetesStatus {
		t.Helper()
		all, err := st.Read(t.Context(), []rota.Name{n})
		if err != nil {
			t.Fatal(err)
		}
		if len(all) == 0 {
			return provider.KubernetesStatus{}
		}
		return all[0]
	}
	write := func(old provider.KubernetesStatus, writer string, addresses ...string) error {
		next := old
		next.Writer, next.Addresses = writer, addresses
		return st.Write(t.Context(), old, next)
	}
	patch := func(name, sub, text string) {
		t.Helper()
		k.Kubectl("", "patch", "service", name, "--type=merge", "--subresource="+sub, "-p", text)
	}
	web := read(webName) // without the informers

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); st.source.Run(ctx, slog.New(slog.DiscardHandler)) }()
	defer func() { cancel(); <-ended }()
	testhelp.Until(t, "connected", func() bool { return st.source.Status().Connected })

	if err := write(web, "first", "192.0.2.1", "2001:db8::1"); err != nil {
		t.Fatal(err)
	}
	now := read(webName)
	if now.Writer != "first" || !slices.Equal(now.Addresses, []string{"192.0.2.1", "2001:db8::1"}) || now.Irregular || now.Foreign != "" {
		t.Errorf("after a write: %+v", now)
	}
	if got := k.Kubectl("", "get", "service", "web", "-o", "jsonpath={.status.loadBalancer.ingress}"); got != `[{"ip":"192.0.2.1","ipMode":"VIP"},{"ip":"2001:db8::1","ipMode":"VIP"}]` {
		t.Errorf("the status is %s", got)
	}
	if err := write(web, "late", "192.0.2.9"); !errors.Is(err, ErrChanged) {
		t.Errorf("a late write: %v, want ErrChanged", err)
	}
	if err := write(now, "second", "192.0.2.1", "2001:db8::1"); err != nil { // only the writer is new
		t.Fatal(err)
	}
	if err := write(now, "late", "192.0.2.9"); !errors.Is(err, ErrChanged) {
		t.Errorf("a late write after one that changed only the writer: %v, want ErrChanged", err)
	}

	patch("web", "status", `{"status": {"loadBalancer": {"ingress": [{"hostname": "x.example.org"}, {"ip": "192.0.2.1"}]}}}`)
	testhelp.Until(t, "an edit by hand", func() bool { now = read(webName); return now.Irregular && len(now.Addresses) == 1 })
	if now.Foreign == "" {
		t.Error("rota would replace what another controller wrote after it")
	}
	k.Kubectl("", "annotate", "service", "web", "--overwrite", AnnotationStatusBy+"=again")
	testhelp.Until(t, "a person has given the status back", func() bool { now = read(webName); return now.Foreign == "" })
	if err := write(now, "third", "192.0.2.1"); err != nil || read(webName).Irregular {
		t.Errorf("after a host name: %v, %+v", err, read(webName))
	}

	patch("foreign", "status", `{"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}}}`)
	testhelp.Until(t, "the address of another controller", func() bool {
		return strings.Contains(read("foreign.default.kubernetes.").Foreign, "another controller wrote")
	})

	now = read(webName)
	k.Kill()
	err := write(now, "fourth", "192.0.2.2")
	if e, ok := errors.AsType[*RequestError](err); !ok || !e.Transient || e.Status != 0 {
		t.Errorf("without an API server: %v", err)
	}
	k.Restart()
	testhelp.Until(t, "a write after the restart", func() bool {
		all, err := st.Read(t.Context(), []rota.Name{webName})
		return err == nil && len(all) == 1 && write(all[0], "fifth", "192.0.2.2") == nil
	})

	now = read(webName)
	patch("web", "", `{"spec": {"type": "ClusterIP"}}`)
	if err := write(now, "late", "192.0.2.9"); !errors.Is(err, ErrChanged) {
		t.Errorf("a write to a Service that is no LoadBalancer any more: %v, want ErrChanged", err)
	}
	if now = read(webName); now.Foreign == "" || len(now.Addresses) > 0 {
		t.Errorf("a Service that is no LoadBalancer any more: %+v", now)
	}
	patch("web", "", `{"spec": {"type": "LoadBalancer", "loadBalancerClass": "example.org/other"}}`)
	testhelp.Until(t, "another class", func() bool { return read(webName).Foreign != "" && read(webName).Version != now.Version })

	k.Kubectl("", "delete", "service", "web")
	if err := write(now, "late", "192.0.2.9"); !errors.Is(err, ErrChanged) {
		t.Errorf("a write to a deleted Service: %v, want ErrChanged", err)
	}
	if now = read(webName); now.Service != "" {
		t.Errorf("a deleted Service: %+v", now)
	}

	// The informer may be behind, also for new Services.
	k.Kubectl(twoServices, "apply", "-f", "-")
	if now = read(webName); now.Service == "" || now.Writer != "" {
		t.Errorf("a Service that was created again: %+v", now)
	}
}

func fenceWithAPIServer(t *testing.T, k *peers.KubernetesAPI, config string) {
	a := newTestStatuses(t, Options{Source: rota.KubernetesSource{Kubeconfig: config}})
	b := newTestStatuses(t, Options{Source: rota.KubernetesSource{Kubeconfig: config}})
	expect := func(s *Statuses, want string) {
		t.Helper()
		if got, err := s.Fence(t.Context()); err != nil || got != want {
			t.Errorf("the text is %q, %v, want %q", got, err, want)
		}
	}
	expect(a, "")
	expect(b, "")
	if err := a.SetFence(t.Context(), "", "one\ntwo"); err != nil {
		t.Fatal(err)
	}
	if err := b.SetFence(t.Context(), "", "late"); !errors.Is(err, ErrChanged) {
		t.Errorf("a second Lease: %v, want ErrChanged", err)
	}
	expect(b, "one\ntwo")
	if err := b.SetFence(t.Context(), "one\ntwo", "three"); err != nil {
		t.Fatal(err)
	}
	if err := a.SetFence(t.Context(), "one\ntwo", "late"); !errors.Is(err, ErrChanged) {
		t.Errorf("a late text: %v, want ErrChanged", err)
	}
	expect(a, "three")

	reader := newTestStatuses(t, Options{Source: rota.KubernetesSource{Kubeconfig: k.User("reader", leastRights[1])}})
	_, err := reader.Fence(t.Context())
	if e, ok := errors.AsType[*RequestError](err); !ok || !e.Denied || !strings.Contains(e.Advice, "`leases`") || !strings.Contains(e.Advice, "namespace default") {
		t.Errorf("without the right: %v", err)
	}
	k.Signal(syscall.SIGSTOP)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	err = a.SetFence(ctx, "three", "four")
	if e, ok := errors.AsType[*RequestError](err); !ok || !e.InDoubt || !e.Transient {
		t.Errorf("an API server that hangs: %v", err)
	}
	k.Signal(syscall.SIGCONT)
}

// An API server before 1.30 drops ipMode. Only a dry run may find that out.
func TestDroppedIPMode(t *testing.T) {
	for _, mode := range []*corev1.LoadBalancerIPMode{nil, new(corev1.LoadBalancerIPModeProxy)} {
		var answer corev1.Service
		answer.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.1", IPMode: mode}}
		a := &responses{code: 200, answer: answer}
		err := a.statuses(t, rota.KubernetesSource{IPMode: rota.IPModeProxy}).Write(t.Context(),
			provider.KubernetesStatus{Service: webName}, provider.KubernetesStatus{Addresses: []string{"192.0.2.1"}})
		if kept := mode != nil; a.dryRun == kept || (err == nil) != kept {
			t.Errorf("ipMode is kept: %v; the last request was a dry run: %v; %v", kept, a.dryRun, err)
		}
	}
}
