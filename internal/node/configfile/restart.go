package configfile

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
)

// CheckReload returns an error if a node that runs with old would refuse next until it is restarted.
func CheckReload(old, next *config.Config) error {
	if _, held, err := UntilRestart(old, next); held {
		return err
	}
	return nil
}

// Diff returns what an edit changes, with the keys that need a restart.
func Diff(old, next *config.Config) *config.Diff {
	d := old.Diff(next)
	changed, held := fixedKeys(old, next)
	for _, k := range changed {
		d.Restart = append(d.Restart, k.key)
	}
	d.Held = held
	return d
}

// fixedKey is a changed key that is read only at the start.
type fixedKey struct{ key, old, next string }

// fixedKeys returns the changed keys that need a restart. held is as in UntilRestart.
func fixedKeys(old, next *config.Config) (changed []fixedKey, held bool) {
	shown := func(v any) string {
		if s := fmt.Sprint(v); strings.Trim(s, "{[ ]}") != "" {
			return s
		}
		return "nothing"
	}
	fixed := func(key string, a, b any) {
		if !reflect.DeepEqual(a, b) {
			changed = append(changed, fixedKey{key, shown(a), shown(b)})
		}
	}
	listen := func(c *config.Config) []string {
		if c.DNS == nil {
			return nil
		}
		return c.DNS.Listen
	}
	encrypted := func(c *config.Config) (dot, doh config.Encrypted) {
		d, none := cmp.Or(c.DNS, new(config.DNS)), new(config.Encrypted)
		return *cmp.Or(d.DoT, none), *cmp.Or(d.DoH, none)
	}
	fixed("node.name", old.Node.Name, next.Node.Name)
	if old.Node.Site != old.Node.Name || next.Node.Site != next.Node.Name { // otherwise it has its default, the name
		fixed("node.site", old.Node.Site, next.Node.Site)
	}
	fixed("node.data_dir", old.Node.DataDir, next.Node.DataDir)
	a, b := old.Cluster, next.Cluster
	fixed("cluster.election", a.Election, b.Election)
	fixed("cluster.lease", a.Lease, b.Lease)
	fixed("cluster.listen", a.Listen, b.Listen)
	fixed("cluster.advertise", a.Advertise, b.Advertise)
	fixed("cluster.join", a.Join, b.Join)
	fixed("cluster.tls", []string{a.CertFile, a.KeyFile, a.CAFile}, []string{b.CertFile, b.KeyFile, b.CAFile})
	if slices.ContainsFunc(a.Nodes, func(name string) bool { return !slices.Contains(b.Nodes, name) }) || len(a.Nodes) == 0 { // open connections would stay
		fixed("cluster.nodes", a.Nodes, b.Nodes)
	}
	fixed("cluster.id", a.ID, b.ID)
	fixed("cluster.raftadmin", a.RaftAdmin, b.RaftAdmin)
	fixed("dns.listen", listen(old), listen(next))
	held = len(changed) > 0
	fixed("node.sandbox", old.Node.Sandbox, next.Node.Sandbox)
	fixed("log.level", old.Log.Level, next.Log.Level)
	fixed("log.format", old.Log.Format, next.Log.Format)
	fixed("log.file", old.Log.File, next.Log.File)
	fixed("metrics.prometheus.path", old.Metrics.Path, next.Metrics.Path)
	fixed("metrics.statsd", old.Metrics.StatsD, next.Metrics.StatsD)
	fixed("api.listen", old.API.Listen, next.API.Listen)
	fixed("vantage.agents.healthagent.listen", healthagents(old), healthagents(next))
	oldDoT, oldDoH := encrypted(old)
	dot, doh := encrypted(next)
	fixed("dns.dot", oldDoT, dot)
	fixed("dns.doh", oldDoH, doh)
	return changed, held
}

// healthagents returns the address on which healthagents are accepted, or "".
func healthagents(c *config.Config) string {
	if c.Healthagent == nil {
		return ""
	}
	return c.Healthagent.Listen
}

// UntilRestart returns the configuration that can be in force before a restart, and an error that names the settings that need one. If other settings
// depend on these, held is true, and only changes of access are in force.
func UntilRestart(old, next *config.Config) (now *config.Config, held bool, err error) {
	changed, held := fixedKeys(old, next)
	rest, mixed := "all other changes are in force", *next
	if held {
		rest, mixed = "until the restart, other changes are in force only in api and vantage.agents.healthagent", *old
		mixed.API, mixed.Healthagent = next.API, next.Healthagent
	}
	if old.Cluster.Election == config.Kubernetes && next.Cluster.Election != config.Kubernetes { // a replica cannot make its own certificate
		mixed.API = WithTLSOf(mixed.API, old.API)
	}
	mixed.Node.Sandbox, mixed.Log, mixed.Metrics = old.Node.Sandbox, old.Log, old.Metrics
	if mixed.API.Listen != old.API.Listen {
		mixed.API.Listen = old.API.Listen
		// Who may read without a token depends on the address, so only what both allow counts.
		mixed.API.Anonymous = min(old.API.Anonymous, next.API.Anonymous)
	}
	if old.DNS != nil && mixed.DNS != nil {
		mixed.DNS = new(*mixed.DNS)
		mixed.DNS.DoT, mixed.DNS.DoH = old.DNS.DoT, old.DNS.DoH
	}
	if healthagents(old) != healthagents(next) {
		mixed.Healthagent = old.Healthagent
	}
	var errs []error
	for _, k := range changed {
		errs = append(errs, fmt.Errorf("%s changed from %s to %s: restart rota to apply this, or undo the change; %s", k.key, k.old, k.next, rest))
	}
	return &mixed, held, errors.Join(errs...)
}

// WithTLSOf returns a configuration of the API with the certificate of another.
func WithTLSOf(c, other config.API) config.API {
	c.CertFile, c.KeyFile, c.AutoTLS, c.ACME = other.CertFile, other.KeyFile, other.AutoTLS, other.ACME
	return c
}
