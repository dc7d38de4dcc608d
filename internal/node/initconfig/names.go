package initconfig

import (
	"context"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// wantedName is a name for which `rota init` sets up a service.
type wantedName struct {
	name  rota.Name
	asked rota.Name // what the user has typed: name, or an alias of it
	found *direct.NameInDNS

	proxied bool // the name, or an alias on the way to it, leads through the proxy of Cloudflare
}

// wantedNames looks up the arguments. Names that lead to the same records become one service.
func (r *run) wantedNames(ctx context.Context) ([]wantedName, error) {
	var out []wantedName
	for _, arg := range r.Names {
		name, err := rota.ParseName(arg)
		if err != nil {
			return nil, exitcode.Usagef("%w", err)
		}
		w := wantedName{name: name, asked: name}
		if r.delegates(name) || r.existing.has(name) { // rota's own records replace the alias
			w.found, err = r.find(ctx, name)
		} else {
			w, err = r.followAliases(ctx, name)
		}
		if err != nil {
			return nil, err
		}
		if w.name != name {
			r.tell(name, "%s is an alias (CNAME) of %s, so rota manages that name, and the alias follows it", name.Short(), w.name.Short())
		}
		if r.existing.has(w.name) {
			return nil, exitcode.Usagef("%s has the service %s already: leave out %s, or edit the service in the file", r.Output, w.name.Short(), arg)
		}
		i := slices.IndexFunc(out, func(earlier wantedName) bool { return earlier.name == w.name })
		if i < 0 {
			out = append(out, w)
			continue
		}
		if out[i].asked.Label() == "*" { // an ordinary name is checked under its own name, in any order of the arguments
			out[i], w = w, out[i]
		}
		if out[i].asked != w.asked {
			r.tell(name, "%s and %s fail over together. The check starts from %[1]s.", out[i].asked.Short(), w.asked.Short())
		}
	}
	return out, nil
}

// wildcards returns the wildcards among the arguments.
func (r *run) wildcards() (names []rota.Name) {
	for _, arg := range r.Names {
		if name, err := rota.ParseName(arg); err == nil && name.Label() == "*" {
			names = append(names, name)
		}
	}
	return names
}

// followAliases returns the name at which the CNAME records of a name end.
func (r *run) followAliases(ctx context.Context, name rota.Name) (wantedName, error) {
	w := wantedName{name: name, asked: name}
	for range firststeps.MaxAliases + 1 {
		var err error
		if w.found, err = r.find(ctx, w.name); err != nil {
			return w, w.explain(err)
		}
		w.proxied = w.proxied || w.found.Proxied
		if w.found.Alias == "" || r.existing.has(w.name) {
			return w, nil
		}
		w.name = w.found.Alias
	}
	return w, fmt.Errorf("the aliases (CNAME) of %s form a loop, or are more than %d: correct the records", name.Short(), firststeps.MaxAliases)
}

// aliasAdvice is for an alias whose target cannot be managed, such as a name of a CDN.
func (w wantedName) aliasAdvice() string {
	const advice = "If %s is not your name, replace the alias %s with address records first, or use --delegate"
	return fmt.Sprintf(advice, w.name.Short(), w.asked.Short())
}

// explain adds aliasAdvice to an error about the target of an alias.
func (w wantedName) explain(err error) error {
	if w.name == w.asked {
		return err
	}
	return fmt.Errorf("%w. %s", err, w.aliasAdvice())
}

// find returns what the DNS has for a name.
func (r *run) find(ctx context.Context, name rota.Name) (*direct.NameInDNS, error) {
	if r.Provider == "" {
		resolver, err := direct.NewResolverClient(ctx, r.Resolver)
		if err != nil {
			return nil, err
		}
		return resolver.Find(ctx, name)
	}
	if r.hosted == nil {
		s := firststeps.Service{Name: name}
		r.setProvider(&s)
		var err error
		if r.hosted, err = r.openPublisher(s); err != nil {
			return nil, err
		}
	}
	return r.hosted.Find(ctx, name)
}

// openPublisher connects to the DNS of a service.
func (r *run) openPublisher(s firststeps.Service) (*direct.Provider, error) {
	if s.Key != "" { // a credential exists only under systemd
		s.Key = "file:" + absolutePath(r.Key)
	}
	return direct.OpenPublisher(s)
}
