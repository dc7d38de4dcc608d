package discover

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// found is the result of the lookups of one name.
type found struct {
	addresses []netip.Addr // sorted; nil: nothing was found
	former    []netip.Addr // those of them that the last answer lacked
	trouble   string       // why the last lookup failed, or which addresses were refused; empty: nothing is wrong
	failed    bool         // the last lookup gave no address
	fromDNS   bool         // it gave addresses, and not from /etc/hosts, so the resolver worked

	// aliasFails means that the name is an alias, its last two lookups failed, and another name resolved between them. A success only before or only after
	// them also fits a resolver that has just failed or come back.
	aliasFails bool

	began, ended time.Time // of the last lookup
}

// saysTheSame reports whether two results are equal in everything that changedNames reads.
func (f *found) saysTheSame(other *found) bool {
	sameAddresses := slices.Equal(f.addresses, other.addresses) && slices.Equal(f.former, other.former)
	sameOutcome := f.failed == other.failed && f.fromDNS == other.fromDNS && f.aliasFails == other.aliasFails
	return sameAddresses && sameOutcome
}

// changedNames returns the host names that the state must change, after these lookups.
func changedNames(st *state.State, all map[rota.Name]*found) []rota.ResolvedName {
	names := st.Catalog().HostNames()
	noneResolves := !slices.ContainsFunc(names, func(n rota.Name) bool { return all[n] == nil || all[n].fromDNS })
	failed := sync.OnceValue(func() map[netip.Addr]bool { return st.FailedAddresses() })
	outdated := st.OutdatedAddresses(formerAddresses(st, all))
	var out []rota.ResolvedName
	for _, name := range names {
		f, was := all[name], st.Resolved().Of(name)
		if f == nil {
			continue
		}
		next := was
		next.Failing = f.failed && (f.aliasFails || was.Failing) && !noneResolves
		// A former address stays only as long as it works. Otherwise a host that has moved would count as one more that has died.
		gone := func(a netip.Addr) bool {
			return slices.Contains(f.former, a) && (!slices.Contains(was.Addresses, a) || failed()[a] || slices.Contains(outdated[name], a))
		}
		if left := slices.DeleteFunc(slices.Clone(f.addresses), gone); len(left) > 0 {
			next.Addresses = left
		}
		// The other family leaves even if the lookup fails. But State.Apply refuses a name that loses all its addresses.
		if left := st.Catalog().HostFamilies().Of(name).Filter(next.Addresses); len(left) > 0 {
			next.Addresses = left
		}
		if next.Failing != was.Failing || !slices.Equal(next.Addresses, was.Addresses) {
			out = append(out, next)
		}
	}
	return out
}

// formerAddresses returns the former addresses in the state, of the names whose present ones it has, too.
func formerAddresses(st *state.State, all map[rota.Name]*found) map[rota.Name][]netip.Addr {
	out := map[rota.Name][]netip.Addr{}
	for name, f := range all {
		known := st.Resolved().AddressesOf(name)
		if slices.ContainsFunc(f.addresses, func(a netip.Addr) bool { return !slices.Contains(known, a) && !slices.Contains(f.former, a) }) {
			continue
		}
		for _, a := range f.former {
			if slices.Contains(known, a) {
				out[name] = append(out[name], a)
			}
		}
	}
	return out
}
