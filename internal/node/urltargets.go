package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// placeholder is the name of the service in the configuration that URLTargets makes. No output may contain it.
const placeholder = "www.check.invalid"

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
	check, err := checkOfURL(pattern)
	if err != nil {
		return nil, exitcode.Usagef("%q: %s", arg, strings.NewReplacer(placeholder, "the check", "{}", u.Hostname()).Replace(err.Error()))
	}
	addrs, name, err := lookup(u.Hostname())
	if err != nil {
		return nil, err
	}
	for _, field := range []*string{&check.Host, &check.ServerName} {
		if *field == placeholder {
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

// checkOfURL returns the check that a URL with {} for the address means in a configuration. Its Host and ServerName may be placeholder.
func checkOfURL(pattern string) (*rota.Check, error) {
	text := fmt.Sprintf("dns: {zones: {check.invalid: {ns: [ns.check.invalid]}}}\nservices:\n  %s: {endpoints: [192.0.2.1], check: %s}\n",
		placeholder, strconv.Quote(pattern))
	c, err := config.Parse("check", []byte(text), WithKinds(config.Options{NoSecrets: true}))
	if err != nil {
		var all *config.Errors
		if errors.As(err, &all) && len(all.Problems) > 0 {
			return nil, errors.New(strings.TrimPrefix(all.Problems[0].Message, fmt.Sprintf("service %q: check: ", placeholder)))
		}
		return nil, err
	}
	check := *c.Spec.Services[0].Endpoints[0].Checks[0].Check
	return &check, nil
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
