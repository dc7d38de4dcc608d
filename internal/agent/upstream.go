package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits between agents and nodes.
const (
	maxTable      = 256 << 20 // bytes of targets
	maxRefusal    = 4 << 10   // bytes read of a refusal
	maxNodes      = 64        // addresses of nodes that an agent gets
	waitForChange = 10 * time.Second
)

// targetsResponse is the answer to GET /v1/targets.
type targetsResponse struct {
	Fingerprint     string        `json:"fingerprint"`
	LazyFingerprint string        `json:"pace,omitempty"` // of the lazy targets
	Leader          string        `json:"lead"`
	TrustVersion    string        `json:"trust,omitempty"` // an id of the certificates that the node trusts
	Nodes           []string      `json:"nodes,omitempty"`
	Targets         []rota.Target `json:"targets,omitempty"`

	// Variables has the values that each text of a target got from variables with a secret's name, so that the
	// agent's log hides them too.
	Variables text.SecretTexts `json:"variables,omitempty"`
}

// HTTPUpstream is the Upstream for a node.
type HTTPUpstream struct {
	Client  *http.Client         // has the agent's certificate, and the trusted ones
	Base    string               // such as https://10.0.0.1:3648
	Site    string               // of the agent; empty: the site in the configuration
	OnNodes func(nodes []string) // called with the addresses of the nodes in each answer, 1 to 64; may be nil
	Kinds   []rota.CheckKind     // of checks that this version knows; targets of others are left out

	// TrustVersion returns an id of the certificates that the agent trusts. If the node has another one, UpdateTrust is
	// called to get the node's certificates. Both or none must be set.
	TrustVersion func() string
	UpdateTrust  func(ctx context.Context, base string)
}

func (u *HTTPUpstream) String() string { return u.Base }

// Targets gets the targets from the node. If they are known, the node waits for a change before it answers.
func (u *HTTPUpstream) Targets(ctx context.Context, known TargetList) (TargetList, error) {
	if known.Fingerprint != "" { // a node that hangs should be noticed soon, but a whole table may take longer
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, waitForChange+5*time.Second)
		defer cancel()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.Base+TargetsPath, nil)
	if err != nil {
		return TargetList{}, err
	}
	q := req.URL.Query()
	if u.TrustVersion != nil {
		q.Set("trust", u.TrustVersion())
	}
	if known.Fingerprint != "" {
		q.Set("known", known.Fingerprint)
		q.Set("pace", known.LazyFingerprint)
		q.Set("lead", known.Leader)
		if known.Leader != "" {
			q.Set("wait", strconv.Itoa(int(waitForChange/time.Second)))
		}
	}
	req.URL.RawQuery = q.Encode()
	resp, err := u.Client.Do(req)
	if err != nil {
		return TargetList{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return TargetList{}, ReadRefusal(resp)
	}
	var b targetsResponse
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxTable)).Decode(&b); err != nil {
		return TargetList{}, fmt.Errorf("targets of %s: %w", u.Base, err)
	}
	if len(b.Nodes) > 0 && u.OnNodes != nil {
		u.OnNodes(b.Nodes[:min(len(b.Nodes), maxNodes)])
	}
	if b.TrustVersion != "" && u.TrustVersion != nil && b.TrustVersion != u.TrustVersion() {
		u.UpdateTrust(ctx, u.Base)
	}
	for _, target := range b.Targets { // The texts that b.Variables lacks stay visible.
		if target.Check == nil {
			continue
		}
		for _, checkText := range target.Check.Texts() {
			text.RememberText(*checkText)
		}
	}
	t := TargetList{Fingerprint: b.Fingerprint, LazyFingerprint: b.LazyFingerprint, Leader: b.Leader}
	if b.Fingerprint == known.Fingerprint && b.Targets == nil {
		return t, nil
	}
	t.ReportTable = reportwire.TableOf(b.Targets) // includes the unsupported targets, since a packed report has an entry for each target
	if got := t.ReportTable.Fingerprint().String(); got != b.Fingerprint {
		return TargetList{}, fmt.Errorf("targets of %s: their fingerprint is %s, but the answer says %s", u.Base, got, text.CleanReason("%.64s", b.Fingerprint))
	}
	var shared rota.CheckSet
	t.Targets = slices.DeleteFunc(b.Targets, func(t rota.Target) bool { return !u.supports(t) })
	for i := range t.Targets {
		t.Targets[i].Check = shared.Share(*t.Targets[i].Check)
	}
	return t, nil
}

// supports reports whether this version can check exactly what the target's name says. A check of a later version
// may have more options.
func (u *HTTPUpstream) supports(t rota.Target) bool {
	return t.Check != nil && slices.ContainsFunc(u.Kinds, func(k rota.CheckKind) bool { return k.Kind == t.Check.Kind }) && t.Address.IsValid() && rota.NewTarget(t.Address, *t.Check).ID == t.ID
}

// Report packs a report and sends it.
func (u *HTTPUpstream) Report(ctx context.Context, t *reportwire.Table, r *rota.Report) error {
	h := http.Header{}
	if u.Site != "" {
		h.Set(SiteHeader, u.Site)
	}
	return PostReport(ctx, u.Client, u.Base, h, t.Pack(r))
}
