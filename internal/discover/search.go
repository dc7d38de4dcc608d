package discover

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// askedAs returns how a host name is written in its first lookup. With its last dot, the search domains of this machine do not count. A name of one label, as that of a
// container, is only found with them or in /etc/hosts.
func askedAs(n rota.Name) string {
	if strings.Count(string(n), ".") == 1 {
		return n.Short()
	}
	return string(n)
}

// failureEndsSearch reports whether a name is not looked for in the next search domain after a failure. There it may be another host, or be missing, which
// would hide a wildcard. A name of one label is looked up as other programs do.
func failureEndsSearch(name string) bool { return strings.Contains(name, ".") }

// noHost is a label that only a wildcard answers for.
const noHost = "rota-wildcard-test."

// search looks up a name for each network. Only if it has nothing as it is written, it is looked for in the search domains, whatever ndots says. A wildcard
// there does not count: it would give clients its address for each host that is mistyped or deleted.
func search(ctx context.Context, lookup Lookup, st *state.State, name rota.Name, networks ...string) ([]Answer, []error) {
	ask := func(name string) ([]Answer, []error) {
		answers, errs := make([]Answer, len(networks)), make([]error, len(networks))
		var all sync.WaitGroup
		for i, network := range networks {
			all.Go(func() { answers[i], errs[i] = lookup(ctx, network, name) })
		}
		all.Wait()
		return answers, errs
	}
	answers, errs := ask(askedAs(name))
	if !allNotFound(errs) || askedAs(name) == name.Short() {
		return answers, errs
	}
	// Clients look up an alias themselves, and do not have the search domains of this machine.
	if found, foundErrs := ask(name.Short()); slices.Contains(foundErrs, nil) && !st.Catalog().IsAliasHost(name) {
		if _, wildcard := ask(noHost + name.Parent().Short()); allNotFound(wildcard) {
			return found, foundErrs
		}
		errs[0] = errors.New("it is only found in a search domain, where a wildcard may have answered: write the full name")
	}
	return answers, errs
}

func allNotFound(errs []error) bool {
	return !slices.ContainsFunc(errs, func(err error) bool { return !notFound(err) })
}
