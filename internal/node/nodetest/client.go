package nodetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Request calls an operation below /api/v1, such as "GET problems". in and out may be nil.
func (m *Node) Request(operation string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	method, path, _ := strings.Cut(operation, " ")
	if body, err = m.Send(method, "/api/v1/"+path, "application/json", body); err != nil || out == nil {
		return err
	}
	return json.Unmarshal(body, out)
}

// Send is Do, and returns the body of a successful reply.
func (m *Node) Send(method, path, accept string, body []byte) ([]byte, error) {
	header := http.Header{"Content-Type": {"application/json"}, "Accept": {accept}}
	resp, body, err := m.Do(method, path, header, bytes.NewReader(body))
	if resp != nil && resp.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s %s at node %s: %s: %s", method, path, m.Name, resp.Status, body)
	}
	return body, err
}

// Reply is Do for a request that must get a reply, with any status.
func (m *Node) Reply(method, path, contentType, body string) (status int, answer []byte) {
	m.Cluster.T.Helper()
	resp, answer, err := m.Do(method, path, http.Header{"Content-Type": {contentType}}, strings.NewReader(body))
	m.Cluster.Must(err)
	return resp.StatusCode, answer
}

// Do sends a request to the unix socket of the API, and returns the reply with its body.
func (m *Node) Do(method, path string, header http.Header, body io.Reader) (*http.Response, []byte, error) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return sockets.Dial(ctx, m.Network(), "unix", filepath.Join(m.Dir, api.SocketName))
		},
	}}
	req, err := http.NewRequestWithContext(m.Cluster.T.Context(), method, "http://rota"+path, body)
	if err != nil {
		return nil, nil, err
	}
	req.Header = header
	resp, err := client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return resp, answer, err
}

// Reload does `rota reload`.
func (m *Node) Reload() error { return m.Request("POST reload", nil, nil) }

// NewToken does `rota cluster token`.
func (m *Node) NewToken(r api.TokenRequest) (made api.TokenReply) {
	m.Cluster.T.Helper()
	m.Cluster.Must(m.Request("POST cluster/tokens", r, &made))
	return made
}

// Verify does `rota cluster verify`.
func (m *Node) Verify() (v api.ClusterVerification, err error) {
	err = m.Request("GET cluster/verify", nil, &v)
	return v, err
}

// Status returns what the node says about the cluster.
func (m *Node) Status() (s status.ClusterStatus) {
	m.Cluster.T.Helper()
	m.Cluster.Must(m.Request("GET cluster", nil, &s))
	return s
}

// Problems returns the problems that the node lists.
func (m *Node) Problems() []problem.Problem {
	m.Cluster.T.Helper()
	var list struct{ Items []problem.Problem }
	m.Cluster.Must(m.Request("GET problems", nil, &list))
	return list.Items
}

// Incidents returns the texts of the incidents that a query selects.
func (m *Node) Incidents(query string) (all string) {
	m.Cluster.T.Helper()
	var list api.List[incident.Incident]
	m.Cluster.Must(m.Request("GET incidents"+query, nil, &list))
	for _, x := range list.Items {
		all += x.Text()
	}
	return all
}

// Gather reads /metrics.
func (m *Node) Gather() (out []*dto.MetricFamily, _ error) {
	format := expfmt.NewFormat(expfmt.TypeProtoDelim)
	body, err := m.Send(http.MethodGet, "/metrics", string(format), nil)
	for d := expfmt.NewDecoder(bytes.NewReader(body), format); err == nil; {
		f := new(dto.MetricFamily)
		if err = d.Decode(f); errors.Is(err, io.EOF) {
			return out, nil
		}
		out = append(out, f)
	}
	return nil, err
}

// Metric returns the sum of the series with a name.
func (m *Node) Metric(name string) float64 {
	m.Cluster.T.Helper()
	all, err := m.Gather()
	m.Cluster.Must(err)
	sum, found := 0.0, false
	for _, f := range all {
		for _, x := range f.GetMetric() {
			if f.GetName() == name {
				sum, found = sum+x.GetGauge().GetValue()+x.GetCounter().GetValue(), true
			}
		}
	}
	if !found {
		m.Cluster.T.Errorf("%s has no %s", m.Name, name)
	}
	return sum
}

// Resolve returns the sorted IPv4 addresses that the node's name server answers.
func (m *Node) Resolve(name string) (out []string, _ error) {
	a, err := m.Query(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA))
	if err != nil {
		return nil, err
	}
	for _, rr := range a.Answer {
		out = append(out, rr.(*dns.A).A.String())
	}
	slices.Sort(out)
	return out, nil
}

// Query asks the node's name server from its own machine, so faults of the network do not affect it.
func (m *Node) Query(q *dns.Msg) (*dns.Msg, error) {
	return m.QueryAt(m.Cluster.layout.nameServer(m), q)
}

// QueryAt asks any name server from the node's machine.
func (m *Node) QueryAt(server netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
	if m.Cluster.Net == nil {
		in, _, err := (&dns.Client{Timeout: queryTimeout}).Exchange(q, server.String())
		return in, err
	}
	return exchangeOver(context.Background(), m.Network(), server, q)
}

// queryTimeout is longer than a name server lets a query wait for a new service; see newServiceWait in node.
const queryTimeout = 11 * time.Second

// exchangeOver sends a query by TCP, because a simulated network has no UDP.
func exchangeOver(ctx context.Context, network sockets.Network, server netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
	c, err := network.DialContext(ctx, "tcp", server.String())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	in, _, err := (&dns.Client{Timeout: queryTimeout}).ExchangeWithConnContext(ctx, q, &dns.Conn{Conn: c})
	return in, err
}
