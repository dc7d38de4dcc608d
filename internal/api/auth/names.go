package auth

import (
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// NameLimit has the services that a token may read and change. *.DOMAIN stands for all names below the domain. nil allows all.
type NameLimit []rota.Name

// Allows reports whether a name is among them.
func (l NameLimit) Allows(n rota.Name) bool {
	return l == nil || slices.ContainsFunc(l, func(p rota.Name) bool { return n == p || p.Label() == "*" && n.Parent().In(p.Parent()) })
}

// AllowsService reports whether all names of a service are among them. An override counts for all these names.
func (l NameLimit) AllowsService(st *state.State, service rota.Name) bool {
	return !slices.ContainsFunc(st.Catalog().NamesOf(service), func(n rota.Name) bool { return !l.Allows(n) })
}

// LimitText says that the caller has a NameLimit, for the beginning of an error.
func (c Caller) LimitText() string {
	return c.Actor + " is limited to some names, which /api/v1/whoami lists"
}

// CheckName refuses a name that the caller may not use.
func (c Caller) CheckName(n rota.Name) error {
	if c.Names.Allows(n) {
		return nil
	}
	return httpError(http.StatusForbidden, "%s: %s is not among them", c.LimitText(), n.Short())
}

// CheckMatch refuses a pattern of state.Matcher that may name a service of others. To use only the caller's part of it would be wrong: who has drained an
// address believes that no client gets it. The errors name no other service.
func (c Caller) CheckMatch(st *state.State, pattern string) error {
	if c.Names == nil {
		return nil
	}
	if pattern == "" { // `rota status NAME` sends this, too
		return httpError(http.StatusForbidden, "%s, and this request is about all: use `rota explain NAME`, or the parameter match", c.LimitText())
	}
	service, _, _ := strings.Cut(pattern, "/")
	n, err := rota.ParseName(service)
	if err != nil || strings.Contains(service, ":") || !c.Names.Allows(n) {
		return httpError(http.StatusForbidden, "%s: name one of them, as SERVICE or SERVICE/ADDRESS", c.LimitText())
	}
	matched := st.Matcher().MatchServices(pattern)
	if len(matched) == 0 {
		return httpError(http.StatusNotFound, "%q names no endpoint", pattern)
	}
	for _, m := range matched { // the pattern may be a host
		if !c.Names.AllowsService(st, m) {
			return httpError(http.StatusForbidden, "%s: %q also stands for other names", c.LimitText(), pattern)
		}
	}
	return nil
}

// CheckService is CheckMatch for the name of one service.
func (c Caller) CheckService(st *state.State, name string) error {
	if c.Names == nil {
		return nil
	}
	n, err := rota.ParseName(name)
	if err != nil {
		return httpError(http.StatusUnprocessableEntity, "%v", err)
	}
	if c.Names.Allows(n) && !st.ServiceList().Has(n) {
		return httpError(http.StatusNotFound, "no service %s", n.Short())
	}
	return c.CheckName(n)
}
