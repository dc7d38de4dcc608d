package publish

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

// whyLimit limits how many records of a change are explained one by one.
const whyLimit = 3

// why explains a change in one line, with the values that led to the decision.
func (d desire) why(c rota.Change) string {
	if d.alone != nil {
		return d.whyAlone(c)
	}
	st, name, t := d.state, c.Key().Name, c.Key().Type
	if t == rota.TypeCNAME {
		t = rota.TypeA
	}
	summary, ok := explain.Summary(st, name, t)
	switch {
	case st.Hosts().Claim(c.Key()) != nil:
		return summary
	case !ok:
		for _, l := range st.Publishing().Leftovers() {
			if l.Key == c.Key() && l.Host == "" {
				return "of a service that does not exist any more"
			} else if l.Key == c.Key() {
				return "of host " + l.Host + ", which left or has other addresses now"
			}
		}
		return ""
	}
	mode := selection.ModeNormal
	if sel := d.selection(name); sel != nil {
		mode = sel.Family(t).Mode
		if mode == selection.ModeAbsent && c.Key().Type == rota.TypeCNAME {
			mode = sel.Family(rota.TypeAAAA).Mode
			t = rota.TypeAAAA
			summary, _ = explain.Summary(st, name, t)
		}
	}
	var ofPlace []explain.EndpointExplanation
	if v := st.Service(name); v != nil && (v.Policy.Place != "" || v.HasAliases()) {
		x, _ := explain.AnswerFor(st, name, t, d.place)
		if d.caps.Routes {
			x, _ = explain.Answer(st, name, t)
		}
		summary, ofPlace = x.Summary, x.Endpoints
	}
	moved := slices.Concat(c.Removed(), c.Added())
	var parts []string
	for _, d := range moved[:min(len(moved), whyLimit)] {
		if text := whyRecord(st, ofPlace, c.Key(), d); text != "" {
			parts = append(parts, d+" "+text)
		}
	}
	if len(moved) == 0 && c.Old.TTL == c.New.TTL {
		parts = append(parts, "areas or weights are not as decided")
	} else if len(moved) == 0 {
		parts = append(parts, fmt.Sprintf("ttl is configured as %d", c.New.TTL))
	}
	if len(moved) > whyLimit || len(parts) == 0 || mode.Panic() {
		parts = append(parts, summary)
	}
	return strings.Join(parts, "; ")
}

func whyRecord(st *state.State, ofPlace []explain.EndpointExplanation, k rota.Key, data string) string {
	for _, e := range ofPlace {
		if e.Address.String() == data || string(e.Name) == data {
			return e.Why
		}
	}
	if a, err := netip.ParseAddr(data); err == nil {
		if text := explain.Why(st, rota.EndpointID{Service: k.Name, Address: a}); text != "" {
			return text
		}
	}
	if k.Type == rota.TypeCNAME {
		return ""
	}
	return "is not an endpoint of the service"
}
