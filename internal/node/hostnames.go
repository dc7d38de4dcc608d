package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// newHostNames returns what looks up the host names of endpoints, while this node leads.
func (n *Node) newHostNames() *discover.Names {
	return &discover.Names{
		State: n.raft.State, Changed: n.raft.Changed, Lookup: n.environment.lookup, Log: n.log.With("component", "discover"),
		Apply: func(ctx context.Context, found []rota.ResolvedName) error {
			_, err := n.raft.Append(ctx, rota.Event{Kind: rota.EventResolve, Actor: n.name, Resolved: found})
			return err
		},
	}
}

// maxTroubles is how many host names or files a message lists.
const maxTroubles = 3

// hostNameTrouble says which host names of endpoints the leader cannot look up.
func (n *Node) hostNameTrouble() []string {
	var failed, refused []string
	for _, t := range n.hostNames.Troubles() {
		text := t.Name.Short() + ": " + t.Text
		if t.Failed {
			failed = append(failed, text)
		} else {
			refused = append(refused, text)
		}
	}
	var out []string
	if len(failed) > 0 {
		out = append(out, fmt.Sprintf("%s cannot be looked up, so the known addresses stay: %s", humanize.Count(len(failed), "host name"), listed(failed)))
	}
	if len(refused) > 0 {
		out = append(out, fmt.Sprintf("%s with addresses that cannot be used: %s", humanize.Count(len(refused), "host name"), listed(refused)))
	}
	return out
}

// listed joins the first texts and the number of the others.
func listed(texts []string) string {
	out := strings.Join(texts[:min(len(texts), maxTroubles)], "; ")
	if more := len(texts) - maxTroubles; more > 0 {
		out += fmt.Sprintf("; and %d more", more)
	}
	return out
}

func (n *Node) hostNameMetrics(m api.MetricWriter) {
	failed := 0
	for _, t := range n.hostNames.Troubles() {
		if t.Failed {
			failed++
		}
	}
	m.Gauge("rota_host_names_failing", "Host names of endpoints that the leader cannot look up, so that their known addresses stay.", float64(failed))
}

// WithAddresses returns the state that a configuration makes with its files with targets and the addresses that its host names have now, and the findings about
// those that cannot be used. It is for commands that work without a node.
func WithAddresses(ctx context.Context, cfg *config.Config) (*rota.State, []firststeps.Finding, error) {
	return withAddresses(ctx, cfg, realEnvironment.lookup)
}

func withAddresses(ctx context.Context, cfg *config.Config, lookup discover.Lookup) (*rota.State, []firststeps.Finding, error) {
	st, err := new(rota.State).Apply(rota.Event{Index: 1, At: time.Now(), Kind: rota.EventSpec, Spec: &cfg.Unpack().Spec})
	if err != nil {
		return nil, nil, err
	}
	st, missing, troubles, err := WithTargetFiles(cfg, st)
	if err != nil {
		return nil, nil, err
	}
	var out []firststeps.Finding
	for _, text := range append(missing, troubles...) {
		out = append(out, firststeps.Finding{Fault: true, About: "files with targets", Text: text})
	}
	if len(st.HostNames()) == 0 {
		return st, out, nil
	}
	found, errs := discover.Once(ctx, lookup, st)
	for _, n := range st.HostNames() {
		if errs[n] != nil {
			out = append(out, firststeps.Finding{
				Fault: true, About: n.Short(), Text: "endpoints have this host name, and its lookup fails: " + rota.CleanReason("%v", errs[n]),
				Cure: "add the name to your DNS, or write an address",
			})
		}
	}
	if len(found) == 0 {
		return st, out, nil
	}
	st, err = st.Apply(rota.Event{Index: st.Index() + 1, At: time.Now(), Kind: rota.EventResolve, Resolved: found})
	return st, out, err
}
