package page

import (
	"cmp"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// manyServices is the number of services above which the pages of hosts and sites do not update by themselves. The
// state has no index of hosts, so these pages look at all services.
const manyServices = 2000

func hostPath(host string) string { return "/hosts/" + url.PathEscape(host) }

func sitePath(site string) string { return "/sites/" + url.PathEscape(site) }

// hostOf returns the name by which an endpoint is configured, or else its address.
func hostOf(e *rota.Endpoint) string {
	if e.Name != "" {
		return e.Name.Short()
	}
	return e.Address.String()
}

// tally counts the states of some endpoints. Each endpoint is in at most one of the counts after all.
type tally struct{ all, up, down, out, unknown int }

// add counts an endpoint of a service. sel is the selection of the service, or nil.
func (t *tally) add(st *state.State, svc *rota.Service, sel *selection.Selection, e *rota.Endpoint, now time.Time) {
	t.all++
	if sel == nil || sel.Candidate(e.Address) == nil {
		t.unknown++
		return
	}
	candidate := *sel.Candidate(e.Address)
	if st.IsLocal() || st.Frozen() != nil || svc.Disabled { // the selection does not follow the verdicts then
		if verdict, onTrial, checked := st.DecidingVerdict(svc.Name, e); checked && !onTrial {
			candidate.Health = verdict.Status
		}
	}
	override := st.Override(rota.EndpointID{Service: svc.Name, Address: e.Address})
	takenOut := st.IsActive(override, now) && override.Action != rota.ActionForceUp
	switch {
	case takenOut || candidate.Health == rota.Draining:
		t.out++
	case selection.ExpectationOf(svc, sel).Down(&candidate):
	case candidate.Health == rota.Down:
		t.down++
	case candidate.Health == rota.Unknown || candidate.Cause == selection.CauseDisputed:
		t.unknown++
	default:
		t.up++
	}
}

func (t *tally) include(o tally) {
	t.all += o.all
	t.up += o.up
	t.down += o.down
	t.out += o.out
	t.unknown += o.unknown
}

func (t tally) look() look {
	switch {
	case t.down == t.all:
		return lookDown
	case t.down > 0:
		return lookPart
	case t.out == t.all:
		return lookDraining.as("taken out")
	case t.out > 0:
		return lookDraining.as("partly taken out")
	case t.unknown > 0:
		return lookUnknown.as("not confirmed")
	case t.up == 0:
		return lookUnknown.as("down, as expected")
	}
	return lookUp
}

// groupRow is a host or a site in a list.
type groupRow struct {
	tally
	Name, Site string
	Names      int       // that depend on it
	last       rota.Name // of these
	address    netip.Addr
}

// groupRows collects hosts or sites by their names.
type groupRows map[string]*groupRow

// add counts an endpoint. The endpoints of a service must follow each other.
func (g groupRows) add(name string, svc *rota.Service, e *rota.Endpoint, t tally) {
	row := g[name]
	if row == nil {
		row = &groupRow{Name: name}
		row.address, _ = netip.ParseAddr(name) // names have none, and are sorted as text
		g[name] = row
	}
	row.include(t)
	row.Site = cmp.Or(row.Site, e.Site)
	if row.last != svc.Name {
		row.last = svc.Name
		row.Names++
	}
}

// sorted returns the rows with trouble first.
func (g groupRows) sorted() []*groupRow {
	return slices.SortedFunc(maps.Values(g), func(a, b *groupRow) int {
		return cmp.Or(a.compare(b.tally), a.address.Compare(b.address), cmp.Compare(a.Name, b.Name))
	})
}

// compare puts failed endpoints first, and then those that are taken out.
func (t tally) compare(o tally) int {
	return cmp.Or(min(o.down, 1)-min(t.down, 1), min(o.out, 1)-min(t.out, 1))
}

// hostList is the page with all sites and hosts.
type hostList struct {
	Query        string
	Sites, Hosts []*groupRow
	More         pageLink
}

func (s *Site) hosts(w http.ResponseWriter, r *http.Request) {
	f, st := s.frame(r, "/hosts"), s.api.Reader.View().State
	p := &hostList{Query: r.FormValue("q")}
	wanted := strings.ToLower(strings.TrimSpace(p.Query))
	hosts, sites := groupRows{}, groupRows{}
	for svc := range st.ServiceList().All() {
		sel := st.Selection(svc.Name)
		for i := range svc.Endpoints {
			e := &svc.Endpoints[i]
			var t tally
			t.add(st, svc, sel, e, f.Now)
			siteMatches := strings.Contains(strings.ToLower(e.Site), wanted)
			if host := hostOf(e); siteMatches || strings.Contains(host, wanted) {
				hosts.add(host, svc, e, t)
			}
			if siteMatches && e.Site != "" {
				sites.add(e.Site, svc, e, t)
			}
		}
	}
	p.Sites = sites.sorted()
	p.Hosts, p.More = onePage(r, hosts.sorted(), "more host")
	f.Title, f.Static = "Hosts and sites", st.ServiceList().Len() > manyServices
	s.render(w, r, f, hostsPage(f, p))
}

// onePage returns the rows that a request asks for, and the link to the following rows if there are any.
func onePage[T any](r *http.Request, all []T, what string) (rows []T, next pageLink) {
	after, _ := strconv.Atoi(r.FormValue("after"))
	if after < 0 || after >= len(all) {
		after = 0
	}
	end := min(after+rowsOnPage, len(all))
	if end < len(all) {
		query := r.URL.Query()
		query.Set("after", strconv.Itoa(end))
		next = pageLink{Path: r.URL.EscapedPath() + "?" + query.Encode(), Text: humanize.Count(len(all)-end, what)}
	}
	return all[after:end], next
}
