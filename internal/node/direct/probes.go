package direct

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// ProbeOnce runs one probe of a target from this process.
func ProbeOnce(ctx context.Context, cfg *config.Config, t rota.Target) status.Probe {
	if cfg == nil {
		return build.APIProbe(probe.New(probe.Options{}).Once(ctx, t))
	}
	return build.APIProbe(build.NewProber(probe.Options{}, func() *config.Config { return cfg }).Once(ctx, t))
}

// WithAddresses returns the state that a configuration makes with its files with targets and the addresses that its host names have now, and the findings about
// those that cannot be used. It is for commands that work without a node.
func WithAddresses(ctx context.Context, cfg *config.Config) (*state.State, []firststeps.Finding, error) {
	spec := cfg.Spec
	spec.Services = cfg.Services.Services()
	st, err := new(state.State).Apply(state.Event{Index: 1, At: time.Now(), Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		return nil, nil, err
	}
	lookup := new(discover.Resolver).Lookup
	st, missing, faults, err := build.WithTargetFiles(ctx, cfg, st, lookup)
	if err != nil {
		return nil, nil, err
	}
	var out []firststeps.Finding
	for _, text := range append(missing, faults.All()...) {
		out = append(out, firststeps.Finding{Fault: true, About: "discovered targets", Text: text})
	}
	if len(st.Catalog().HostNames()) == 0 {
		return st, out, nil
	}
	found, errs := discover.Once(ctx, lookup, st)
	for _, n := range st.Catalog().HostNames() {
		if errs[n] != nil {
			out = append(out, firststeps.Finding{
				Fault: true, About: n.Short(), Text: "an endpoint or a monitor has this host name, and its lookup fails: " + text.CleanReason("%v", errs[n]),
				Cure: "add the name to your DNS, or write an address",
			})
		}
	}
	if len(found) == 0 {
		return st, out, nil
	}
	st, err = st.Apply(state.Event{Index: st.Index() + 1, At: time.Now(), Kind: state.EventResolve, Resolved: found})
	return st, out, err
}

// URLTargets returns the targets of a URL. It reads the URL as the check of a service in a configuration, so both mean the same. If the URL has a host
// name, there is a target for each of its addresses, and the check uses the name for Host and SNI.
func URLTargets(arg string) ([]rota.Target, error) {
	scheme, rest, _ := strings.Cut(arg, "://")
	scheme = strings.ToLower(scheme)
	host, _, _ := strings.Cut(rest, "/")
	if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
		return nil, exitcode.Usagef("%q: write an IPv6 address in brackets: %s://[%s]%s", arg, scheme, host, strings.TrimPrefix(rest, host))
	}
	u, err := url.Parse("http://" + rest)
	if err != nil || u.Hostname() == "" {
		return nil, exitcode.Usagef("%q: want a URL such as https://192.0.2.10/health or tcp://192.0.2.10:443", arg)
	}
	pattern := scheme + "://{}"
	if p := u.Port(); p != "" {
		pattern += ":" + p
	}
	pattern += u.EscapedPath()
	if u.RawQuery != "" {
		pattern += "?" + u.RawQuery
	}
	check, err := build.CheckOfURL(pattern)
	if err != nil {
		return nil, exitcode.Usagef("%q: %s", arg, strings.NewReplacer(build.Placeholder, "the check", "{}", u.Hostname()).Replace(err.Error()))
	}
	addrs, name, err := lookup(u.Hostname())
	if err != nil {
		return nil, err
	}
	for _, field := range []*string{&check.Host, &check.ServerName} {
		if *field == build.Placeholder {
			*field = name
		}
	}
	if check.TLS && check.ServerName == "" { // empty means the endpoint's address
		check.ServerName = name
	}
	check.Name = check.Describe()
	out := make([]rota.Target, len(addrs))
	for i, a := range addrs {
		out[i] = rota.NewTarget(a, *check)
	}
	return out, nil
}

// lookup returns the addresses of a host. name is empty if host is an address.
func lookup(host string) (addrs []netip.Addr, name string, err error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a.Unmap()}, "", nil
	}
	if addrs, err = new(resolve.Hosts).Addresses(context.Background(), host); err != nil { // Addresses has its own time limit
		return nil, "", fmt.Errorf("%s: %s", host, humanize.NetworkError(err))
	}
	return addrs, strings.TrimSuffix(host, "."), nil
}
