package node

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/sockets"
)

const ownAgents = "vantage: {agents: {accept: [web1]}}\nservices:\n" +
	"  www.example.test: {check: {type: agent, max_age: 1h}, endpoints: [{address: 192.0.2.1, agent: web1}, {address: 192.0.2.2, agent: web2}, {address: 192.0.2.3, agent: web2}]}\n" +
	"  api.example.test: {check: {type: agent, max_age: 1h}, endpoints: [{address: 192.0.2.3, agent: web2}]}\n"

// ask sends a request to the API of a member over its socket.
func (m *member) ask(method, path string, body any) (int, string) {
	m.fleet.t.Helper()
	b, err := json.Marshal(body)
	if err != nil {
		m.fleet.t.Fatal(err)
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return sockets.Dial(ctx, m.fleet.network, "unix", m.Socket())
	}}
	defer transport.CloseIdleConnections()
	r, err := http.NewRequestWithContext(m.fleet.t.Context(), method, "http://rota"+path, bytes.NewReader(b))
	if err != nil {
		m.fleet.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

// A self-report counts at once, whichever node gets it. The next leader does not have it until it is repeated, and
// changes nothing meanwhile.
func TestSelfReports(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.begin(3, func(int) string { return ownAgents })
		say := func(m *member, x api.SayRequest) api.SayReply {
			t.Helper()
			code, text := m.ask(http.MethodPost, "/api/v1/opinions", x)
			var out api.SayReply
			if err := json.Unmarshal([]byte(text), &out); code != http.StatusOK || err != nil || len(out.Said) != 1 {
				t.Fatalf("%+v: %d %s", x, code, text)
			}
			return out
		}
		address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }
		verdicts := func() string {
			var out []string
			for _, x := range f.members[0].State().Targets() {
				if f.members[0].stop != nil {
					out = append(out, f.members[0].State().Verdict(x.ID).Status.String())
				}
			}
			return strings.Join(out, " ")
		}
		for i, m := range f.members {
			said := say(m, api.SayRequest{Service: "www.example.test", Address: address(i + 1), Status: "up", Weight: 40}).Said[0]
			if said.Status != rota.Up || said.Before != rota.Unknown || said.Within != time.Hour {
				t.Errorf("n%d says %+v", i, said)
			}
			if also := slices.Equal(said.Also, []string{"api.example.test/192.0.2.3"}); also != (i == 2) {
				t.Errorf("n%d says for whom else it counts: %q", i, said.Also)
			}
		}
		f.await("all are up", func() bool { return verdicts() == "up up up" })
		say(f.follower(), api.SayRequest{Service: "www.example.test", Address: address(2), Status: "drain", Reason: "an update"})
		f.await("one drains", func() bool { return verdicts() == "up draining up" })
		if _, out := f.leader().ask(http.MethodGet, "/api/v1/explain?name=www.example.test", nil); !strings.Contains(out, "an update") || !strings.Contains(out, rota.OwnAgent) {
			t.Errorf("explain does not say who said it:\n%s", out)
		}
		// Nodes forward self-reports, and agents cannot send them.
		l := f.leader()
		agent := issueCertificate(t, l, link.Agent, "web1", "web1")
		if code, text := rawCall(t, agent, l, http.MethodPost, membership.SelfReportPath, http.Header{"Content-Type": {"application/json"}}, []byte(`{}`)); code != http.StatusForbidden {
			t.Errorf("an agent speaks as a node: %d %s", code, text)
		}
		index := l.State().Index()
		if err := l.own.Load().raft.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		f.await("another leads", func() bool { return f.leader() != l })
		next := f.leader()
		f.await("it has not heard anything", func() bool {
			for _, v := range leader.NewBallot(next.State(), next.own.Load().raft.Reports(), next.mode.Now()).Votes(next.State().Targets()[0].ID) {
				if v.Status != rota.Unknown || v.Vantage != rota.OwnAgent {
					return false
				}
			}
			return true
		})
		for _, r := range next.mode.Records(index, 0) {
			if len(r.Event.Verdicts) > 0 {
				t.Errorf("silence after the change of leader changed %+v", r.Event.Verdicts)
			}
		}
		say(f.follower(), api.SayRequest{Service: "www.example.test", Address: address(2), Status: "up"})
		f.await("it is said again", func() bool { return verdicts() == "up up up" })
	})
}
