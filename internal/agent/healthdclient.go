package agent

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits and times of HealthdClient; the times are those of a healthagent.
const (
	SyncInterval  = 30 * time.Second // time between two requests for monitors
	clientTimeout = 3 * time.Second  // of a request
	maxList       = 16 << 20         // bytes of a list of monitors
	maxListed     = 100_000          // monitors in it
)

// HealthdClient lets rota's agent report to a healthd like a healthagent. It gets the monitors every SyncInterval and
// posts their statuses in the same order. If a target is unknown, or rota cannot check a monitor, it posts the empty
// status of a monitor that was not checked yet; healthd counts that as not healthy. Only one agent may use a
// HealthdClient.
type HealthdClient struct {
	Client *http.Client // with the agent's certificate; see ClientTLS
	URL    string       // such as https://10.0.0.1
	Name   string       // as in the certificate
	Timing rota.Timing  // of the checks; the zero value is that of a healthagent: every second, down after one failure
	Log    *slog.Logger // nil: nothing is logged

	mu          sync.Mutex // guards what follows
	listed      []listedMonitor
	healthy     []bool // last accepted statuses, in the order of listed
	warned      string // fingerprint of the last list with a warning in the log
	asked       time.Time
	fingerprint string // fingerprint of listed
}

type listedMonitor struct {
	addr   netip.AddrPort
	target rota.TargetID // empty: there is nothing to probe
	always bool          // protocol "none": healthy without a check
}

func (c *HealthdClient) String() string { return c.URL }

// Targets gets the monitors. If the list is known, it first waits until SyncInterval has passed since the last request.
func (c *HealthdClient) Targets(ctx context.Context, known TargetList) (TargetList, error) {
	c.mu.Lock()
	due := c.asked.Add(SyncInterval)
	if known.Fingerprint == "" || known.Fingerprint != c.fingerprint {
		due = time.Time{}
	}
	c.mu.Unlock()
	_ = clock.Pause(ctx, time.Until(due), nil)
	body, err := c.do(ctx, http.MethodGet, nil)
	if err != nil {
		return TargetList{}, err
	}
	var monitors []string
	if err := json.Unmarshal(body, &monitors); err != nil {
		return TargetList{}, fmt.Errorf("monitors of %s: want an array of strings: %w", c.URL, err)
	}
	if monitors == nil || len(monitors) > maxListed {
		return TargetList{}, fmt.Errorf("monitors of %s: want an array of at most %d", c.URL, maxListed)
	}
	sum := sha256.Sum256(body)
	t := TargetList{Fingerprint: hex.EncodeToString(sum[:16])}
	list := make([]listedMonitor, len(monitors))
	targets := map[rota.TargetID]bool{}
	var unsupported []string
	for i, w := range monitors {
		target, l, err := c.parse(w)
		if err != nil {
			unsupported = append(unsupported, text.CleanReason("%s: %v", w, err))
		}
		list[i] = l
		if l.target != "" && !targets[l.target] {
			targets[l.target] = true
			t.Targets = append(t.Targets, target)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = time.Now()
	if len(unsupported) > 0 && c.warned != t.Fingerprint && c.Log != nil {
		c.warned = t.Fingerprint
		c.Log.Warn("monitors of healthd that cannot be checked", "healthd", c.URL, "monitors", len(unsupported), "first", unsupported[0])
	}
	if c.fingerprint != t.Fingerprint {
		c.listed, c.healthy, c.fingerprint = list, make([]bool, len(list)), t.Fingerprint
	}
	return t, nil
}

// parse parses a monitor, such as tcp://10.0.0.1:80. The protocol is none, tcp or http.
func (c *HealthdClient) parse(monitor string) (rota.Target, listedMonitor, error) {
	proto, rest, ok := strings.Cut(monitor, "://")
	if !ok {
		return rota.Target{}, listedMonitor{}, fmt.Errorf("want proto://ip:port")
	}
	at, err := netip.ParseAddrPort(rest)
	if err != nil {
		return rota.Target{}, listedMonitor{}, err
	}
	check := rota.Check{Name: monitor, Port: at.Port(), Timing: c.Timing}
	if check.Timing == (rota.Timing{}) {
		check.Timing = rota.Timing{Interval: time.Second, FastInterval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1, OK: 1}
	}
	switch proto {
	case "none":
		return rota.Target{}, listedMonitor{addr: at, always: true}, nil
	case "tcp":
		check.Kind = rota.KindTCP
	case "http":
		check.Kind, check.Path, check.Status = rota.KindHTTP, "/healthz", []rota.StatusRange{{From: 200, To: 299}}
	default:
		return rota.Target{}, listedMonitor{}, fmt.Errorf("want none, tcp or http")
	}
	t := rota.NewTarget(at.Addr().Unmap(), check)
	return t, listedMonitor{addr: at, target: t.ID}, nil
}

// Report posts the statuses. If they would be too large for healthd, it leaves out their messages.
func (c *HealthdClient) Report(ctx context.Context, _ *reportwire.Table, r *rota.Report) error {
	c.mu.Lock()
	list, lastHealthy, fingerprint := c.listed, c.healthy, c.fingerprint
	c.mu.Unlock()
	if fingerprint == "" { // the agent has the monitors of another healthd, which may have others
		t, err := c.Targets(ctx, TargetList{})
		if err != nil {
			return err
		}
		c.mu.Lock()
		list, lastHealthy, fingerprint = c.listed, c.healthy, t.Fingerprint
		c.mu.Unlock()
	}
	statuses := make([]status, len(list))
	healthy := make([]bool, len(list))
	for i, l := range list {
		s := status{IP: l.addr.Addr().String(), Port: int(l.addr.Port()), Message: "success"}
		switch {
		case l.always:
			s.Healthy = true
		case l.target == "":
			continue
		default:
			o := r.Opinion(l.target)
			if o == nil || o.Status == rota.Unknown {
				continue
			}
			if s.Healthy = o.Status == rota.Up; !s.Healthy {
				s.Message = o.Reason
			}
		}
		healthy[i] = s.Healthy
		s.DidChange = s.Healthy != lastHealthy[i]
		statuses[i] = s
	}
	body, err := json.Marshal(statuses)
	if err == nil && len(body) > maxPost {
		for i := range statuses {
			statuses[i].Message = ""
		}
		body, err = json.Marshal(statuses)
	}
	if err != nil {
		return err
	}
	if len(body) > maxPost {
		return fmt.Errorf("the statuses of %d monitors take %d bytes, and healthd accepts %d: give it fewer monitors", len(list), len(body), maxPost)
	}
	if _, err := c.do(ctx, http.MethodPost, body); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fingerprint == fingerprint {
		c.healthy = healthy
	}
	return nil
}

// do sends a request and returns the body of the answer.
func (c *HealthdClient) do(ctx context.Context, method string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(c.URL, "/")+"/", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set(agentHeader, c.Name)
	resp, err := c.Client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, ReadRefusal(resp)
	}
	out, err := io.ReadAll(io.LimitReader(resp.Body, maxList+1))
	if err == nil && len(out) > maxList {
		err = fmt.Errorf("healthd %s: its answer has more than %d bytes", c.URL, maxList)
	}
	return out, err
}
