package state_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// site adds or replaces a site.
func (w *scenario) site(args []string) {
	s := rota.Site{Name: args[0]}
	for _, arg := range args[1:] {
		key, value, _ := strings.Cut(arg, "=")
		list := map[string]*[]string{"next": &s.Next, "vantages": &s.Vantages, "publishers": &s.Publishers}[key]
		switch network, err := netip.ParsePrefix(arg); {
		case list != nil:
			*list = strings.Split(value, ",")
		case err == nil:
			s.Networks = append(s.Networks, network)
		default:
			s.Areas = append(s.Areas, rota.Area(arg))
		}
	}
	w.spec.Sites = append(slices.DeleteFunc(slices.Clone(w.spec.Sites), func(o rota.Site) bool { return o.Name == s.Name }), s)
}

func (w *scenario) resolve(args []string) error {
	r := rota.ResolvedName{Name: rota.MustParseName(args[0])}
	for _, a := range args[1:] {
		if a == "failing" {
			r.Failing = true
			continue
		}
		r.Addresses = append(r.Addresses, netip.MustParseAddr(a))
	}
	return w.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{r}})
}

// expectOfPlace checks what the clients of a place get from the first service.
func (w *scenario) expectOfPlace(args []string, line string) error {
	i, ok := w.state.Catalog().SiteMap().Named(args[0])
	if !ok {
		return fmt.Errorf("there is no place %s", args[0])
	}
	n, p := w.service(""), i
	var got []string
	switch records := w.state.RecordsFor(n, p); args[1] {
	case "get":
		for _, set := range records {
			got = append(got, set.Data()...)
		}
	case "sides":
		got = []string{sidesText(records)}
	case "standby":
		got = w.state.Routes(n)[p].Standby
	case "why":
		x, _ := explain.AnswerFor(w.state, n, rota.TypeA, p)
		return holds(fmt.Sprint(x.Summary, x.Steps), line)
	default:
		for _, set := range selection.DerivedRecords(w.state.Service(n), records, w.state.SelectionFor(n, p)) {
			if set.Type.String() == args[1] {
				got = append(got, strings.Join(set.Data, " | "))
			}
		}
	}
	if got, want := strings.Join(got, " "), strings.Join(args[2:], " "); got != want {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}
