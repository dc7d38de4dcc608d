package page

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// balancing is the table that says which endpoint gets how many of the answers.
type balancing struct {
	Rows     []balancingRow
	HasSites bool
	By       string // the load that the weights follow; empty: none
	Notes    []string
}

// balancingRow is an address, or an alias with all its addresses.
type balancingRow struct {
	Look                         look
	Name                         string
	Site, Priority, Weight, Load string // empty if it is no endpoint
	Counts                       string // how much of the weight counts now, if not all
	Shares                       []shareLine
	Why                          string

	Host          string // empty if it is no endpoint
	Checks        []checkLine
	Absence       string          // whether clients get it, if it has no share
	Overrides     []rota.Override // all that people have set, the strictest first
	IsSwitchedOff bool            // by the configuration, which no button changes
}

// changeable returns the override that the buttons of a row are about, or nil: the reader's own, or else the first.
// A failover has its own button.
func (r *balancingRow) changeable(reader string) (found *rota.Override) {
	for i := range r.Overrides {
		o := &r.Overrides[i]
		isBetter := found == nil || o.Author == reader && found.Author != reader
		if o.Kind != rota.OverrideForFailover && isBetter {
			found = o
		}
	}
	return found
}

// shareLine is the share that an endpoint has of some clients.
type shareLine struct {
	Text, Width string // the width of its bar is in percent
	Of          string // empty: all clients
}

// columns returns the number of columns before that of the shares.
func (b balancing) columns() int { return 4 + rota.OneIf(b.HasSites) + rota.OneIf(b.By != "") }

// mostGroupsNamed limits the groups of clients in one shareLine.
const mostGroupsNamed = 4

func newBalancing(d *status.ServiceDetail, checks map[netip.Addr][]checkLine, overrides []rota.Override) balancing {
	out := balancing{By: d.Balancing.By, Notes: slices.Concat(shareNotes(d), d.Balancing.Notes)}
	shares, names := shareLines(d.Balancing.Answers)
	rowOf, overridesOf := map[string]int{}, map[netip.Addr][]rota.Override{}
	for _, o := range overrides {
		if o.Endpoint.Service.Short() == d.Service.Service && !o.IsConfigured() {
			overridesOf[o.Endpoint.Address] = append(overridesOf[o.Endpoint.Address], o)
		}
	}
	for _, i := range balancingOrder(d.Members) {
		e, b := &d.Members[i], d.Balancing.Endpoints[i]
		row := balancingRow{
			Look: endpointLook(e), Name: e.AnsweredAs(), Site: e.Site, Priority: fmt.Sprint(e.Priority), Weight: fmt.Sprint(e.Weight),
			Load: cmp.Or(b.LoadText, "unknown"), Shares: shares[e.AnsweredAs()], Why: b.Why,
			Host: cmp.Or(e.Name, e.Endpoint.String()), Checks: checks[e.Endpoint],
			Absence: capitalized(e.InDNSText()), Overrides: overridesOf[e.Endpoint], IsSwitchedOff: e.Override.IsConfigured(),
		}
		isStrictest := func(o rota.Override) int { return rota.OneIf(e.Override != nil && o.Action == e.Override.Action) }
		slices.SortStableFunc(row.Overrides, func(a, b rota.Override) int { return isStrictest(b) - isStrictest(a) })
		if e.Share != 0 {
			row.Counts = fmt.Sprintf("× %d %%", e.Share)
		}
		out.HasSites = out.HasSites || e.Site != ""
		if at, listed := rowOf[row.Name]; !listed {
			rowOf[row.Name], out.Rows = len(out.Rows), append(out.Rows, row)
		} else if e.Verdict == rota.Up && out.Rows[at].Look != lookUp { // an alias is shown by an address that works
			out.Rows[at] = row
		}
	}
	for _, name := range names {
		if _, listed := rowOf[name]; !listed {
			out.Rows = append(out.Rows, balancingRow{Look: lookUnknown.as("no endpoint"), Name: name, Shares: shares[name]})
		}
	}
	return out
}

// balancingOrder returns the positions of endpoints by address family, site and priority. Health is no part of it, so that rows stay where they are.
func balancingOrder(es []status.EndpointView) []int {
	order := make([]int, len(es))
	for i := range order {
		order[i] = i
	}
	bestOf := map[string]uint16{}
	for _, e := range es {
		if best, known := bestOf[e.Site]; !known || e.Priority < best {
			bestOf[e.Site] = e.Priority
		}
	}
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := &es[i], &es[j]
		return cmp.Or(cmp.Compare(a.Endpoint.BitLen(), b.Endpoint.BitLen()), cmp.Compare(bestOf[a.Site], bestOf[b.Site]), cmp.Compare(a.Site, b.Site), cmp.Compare(a.Priority, b.Priority))
	})
	return order
}

// shareLines returns the lines of each address and alias, the largest share first, and their names. Clients with the same share are on one line.
func shareLines(answers []status.AnswerShares) (lines map[string][]shareLine, names []string) {
	type group struct {
		status.RecordShare
		clients []string
	}
	groups := map[string][]group{}
	severalDNS := slices.ContainsFunc(answers, func(a status.AnswerShares) bool { return a.Where() != answers[0].Where() })
	for _, a := range answers {
		var who string
		if a.Clients != "" {
			who = "for " + a.Clients
		}
		if severalDNS {
			who = strings.TrimSpace(who + " at " + a.Where())
		}
		for _, r := range a.Records {
			list := groups[r.Data]
			if list == nil {
				names = append(names, r.Data)
			}
			i := slices.IndexFunc(list, func(g group) bool { return api.ShareText(g.Share) == api.ShareText(r.Share) && g.Spill == r.Spill })
			if i < 0 {
				i, list = len(list), append(list, group{RecordShare: r})
			}
			list[i].clients, groups[r.Data] = append(list[i].clients, who), list
		}
	}
	lines = map[string][]shareLine{}
	for name, list := range groups {
		slices.SortStableFunc(list, func(a, b group) int { return cmp.Compare(b.Share, a.Share) })
		for _, g := range list {
			line := shareLine{Text: api.ShareText(g.Share), Width: strconv.Itoa(int(math.Round(100 * g.Share)))}
			switch more := len(g.clients) - mostGroupsNamed; {
			case len(answers) == 1:
			case len(g.clients) == len(answers):
				line.Of = "for all clients"
			case more > 1:
				line.Of = strings.Join(g.clients[:mostGroupsNamed], "; ") + "; " + humanize.Count(more, "more place")
			default:
				line.Of = strings.Join(g.clients, "; ")
			}
			if g.Spill {
				line.Of += " (spill)"
			}
			lines[name] = append(lines[name], line)
		}
	}
	return lines, names
}

// getsSpill reports whether an endpoint gets clients because of the load of another site.
func getsSpill(b *status.Balancing, e *status.EndpointView) bool {
	name := e.AnsweredAs()
	return slices.ContainsFunc(b.Answers, func(a status.AnswerShares) bool {
		return slices.ContainsFunc(a.Records, func(r status.RecordShare) bool { return r.Spill && r.Data == name })
	})
}

// shareNotes says what the shares of a service mean.
func shareNotes(d *status.ServiceDetail) (out []string) {
	types, spills, byOrder, equal := map[rota.Type]bool{}, false, false, false
	for _, a := range d.Balancing.Answers {
		count := map[rota.Type]int{}
		for _, r := range a.Records {
			types[r.Type], byOrder = true, byOrder || api.ShareText(r.Share) != api.ShareText(r.Shuffled)
			count[r.Type]++
			spills = spills || r.Spill
			equal = equal || count[r.Type] > 1 && (a.Publisher != rota.Embedded || a.Secondaries)
		}
	}
	add := func(applies bool, note string) {
		if applies {
			out = append(out, note)
		}
	}
	add(spills, "Spill means that clients are sent to another site. This happens when the load at their own site exceeds `spill_above`.")
	add(types[rota.TypeA] && types[rota.TypeAAAA], "The IPv4 shares add up to 100 %, and so do the IPv6 shares.")
	add(d.Service.Sticky, "Answers are sticky: rota's name server keeps each client network on the same address. A share is therefore a percentage of the client networks, not of the queries.")
	add(byOrder, "Each answer contains several addresses. An address's share shows how often it comes first. Some resolvers change the order, so traffic is spread more evenly than shown. `answers: 1` prevents that, but leaves clients without a second address to try.")
	weighted := slices.ContainsFunc(d.Members, func(e status.EndpointView) bool { return e.Weight != d.Members[0].Weight || e.Share != 0 })
	add(equal && weighted, "If a DNS server does not support weights, all addresses in its answer get the same share.")
	return out
}

// checkLine says what a check of an endpoint requests, and when the certificate that it got expires.
type checkLine struct {
	URL         string
	Certificate string // empty: this node has seen none
	Urgent      bool
}

func newCheckLine(t rota.Target, c readiness.Certificate, now time.Time) checkLine {
	host := t.Address.String()
	if t.Address.Is6() && len(t.Check.Command) == 0 {
		host = "[" + host + "]"
	}
	out := checkLine{URL: strings.ReplaceAll(t.Check.Shown().Describe(), "{}", host)}
	date := c.NotAfter.In(now.Location()).Format(time.DateOnly)
	switch {
	case c.NotAfter.IsZero():
	case c.NotAfter.Before(now):
		out.Certificate = "certificate expired on " + date
		out.Urgent = true
	default:
		out.Certificate = "certificate expires on " + date + ", in " + span(c.NotAfter.Sub(now))
		out.Urgent = c.AboutToExpire(now)
	}
	return out
}
