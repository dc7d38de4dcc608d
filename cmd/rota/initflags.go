package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// tokenProviders are the types of publishers that need nothing but a token.
var tokenProviders = []string{"cloudflare", "desec", "digitalocean", "dynu", "hetzner"}

// checkFlags refuses flags that do not fit together.
func (o *initOptions) checkFlags() error {
	_, serverErr := netip.ParseAddr(o.names[len(o.names)-1])
	_, keyErr := os.Stat(o.key)
	switch {
	case serverErr == nil:
		return exitcode.Usagef("%s is not a name: write --endpoint or --standby before each address", o.names[len(o.names)-1])
	case strings.ContainsAny(o.check, "\r\n"):
		return exitcode.Usagef("write --check on a single line")
	case o.delegate && o.key+o.server+o.provider != "":
		return exitcode.Usagef("--delegate needs no --key, --server or --provider: rota then does not update any other name server")
	case o.delegate && o.dryRun:
		return exitcode.Usagef("--delegate needs no --dry-run: clients see no change until you delegate the names")
	case o.provider == "":
		return nil
	case !slices.Contains(tokenProviders, o.provider):
		return exitcode.Usagef("--provider %s: want one of %s; docs/guides/providers.md has the configuration for others, and --delegate works with any DNS host", o.provider, strings.Join(tokenProviders, ", "))
	case o.server+o.resolver != "":
		return exitcode.Usagef("--provider needs no --server and no --resolver: rota asks the provider's API")
	case errors.Is(keyErr, fs.ErrNotExist): // the value is not repeated: it may be the token itself
		return exitcode.Usagef("--provider needs --key with a file that contains the token. `rota secret add provider.token` creates /etc/rota/provider.token")
	}
	return nil
}

// addressList is a flag that may be repeated, and takes addresses with commas between them.
type addressList []netip.Addr

func (l *addressList) Type() string   { return "addresses" }
func (l *addressList) String() string { return strings.Join(humanize.Addresses(*l), ",") }

func (l *addressList) Set(list string) error {
	for word := range strings.SplitSeq(list, ",") {
		a, err := netip.ParseAddr(strings.Trim(word, " []"))
		if err != nil || a.IsUnspecified() || a.IsMulticast() || a.Zone() != "" {
			return fmt.Errorf("%q is not the IP address of a server; specify a port in --check", word)
		}
		*l = append(*l, a.Unmap())
	}
	return nil
}
