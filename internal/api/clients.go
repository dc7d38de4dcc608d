package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// blockedOrder has the values of ServiceView.Blocked, the most important first.
var blockedOrder = []string{"failing", "held", "frozen", "released", "dry-run", "unread", "pending", "standby"}

// setClients sets what clients of a service get, and what prevents that they get the answer. With several publishers it names the worst obstacle.
func (v *view) setClients(svc *rota.Service, out *ServiceView) {
	added := make(map[string]bool, len(out.Answer))
	add := func(data string) {
		if !added[data] {
			added[data] = true
			out.Clients = append(out.Clients, data)
		}
	}
	wants := v.state.WantsOf(svc)
	for _, publisher := range svc.Publish {
		if publisher == rota.Embedded {
			own := out.Answer
			if v.nodeFreeze != nil {
				own = answerOf(v.answered.Records(svc.Name))
			}
			if !slices.Equal(own, out.Answer) {
				out.Blocked, out.Obstacle = "frozen", "this node is frozen, so its name server keeps its answers"
			}
			for _, a := range own {
				add(a)
			}
			continue
		}
		z := v.publishers.zoneOf(publisher, svc)
		have := z.recordsOf(svc.Name)
		state, why := v.obstacle(publisher, z, svc, wants, have)
		if state != "" && (out.Blocked == "" || slices.Index(blockedOrder, state) < slices.Index(blockedOrder, out.Blocked)) {
			out.Blocked, out.Obstacle = state, why
		}
		for _, s := range have {
			for _, d := range s.Data {
				add(strings.TrimSuffix(d, "."))
			}
		}
	}
}

// answerOf returns the addresses of a name, or its fallback.
func answerOf(records rota.Records) []string {
	if alias := records.Alias(); alias != "" {
		return []string{alias.Short()}
	}
	return stringsOf(records.Addresses())
}

// recordsOf returns the addresses and aliases of a name that the publisher read last. It searches, because a zone may have 100,000 names.
func (z *PublishedZone) recordsOf(n rota.Name) []rota.RRset {
	if z == nil {
		return nil
	}
	from, _ := slices.BinarySearchFunc(z.Records, n, func(s rota.RRset, n rota.Name) int { return cmp.Compare(s.Name, n) })
	to := from
	for to < len(z.Records) && z.Records[to].Name == n {
		to++
	}
	return z.Records[from:to]
}

// obstacle returns why the DNS of a publisher has other records of a service than wanted: a state of the publisher's zone, and a text. Both are empty if
// it has the wanted ones. z is the zone of the service, or nil, and have is what it has of the service's name.
func (v *view) obstacle(publisher string, z *PublishedZone, svc *rota.Service, wants []rota.Want, have []rota.RRset) (state, why string) {
	switch {
	case !v.hasAllReports && v.leader != "":
		return "standby", fmt.Sprintf("only the leader %s knows what %s has", v.leader, publisher)
	case !v.hasAllReports:
		return "standby", "no node leads, so none writes to " + publisher
	case z == nil:
		return v.publishers.withoutZone(publisher)
	case z.Read.IsZero() && len(z.Records) == 0 && z.State == "failing":
		return z.State, cannotWrite(publisher, z)
	case z.State == "unread":
		return z.State, publisher + " has not been read yet"
	case !slices.ContainsFunc(wants, func(w rota.Want) bool { return differs(w, have) }):
		return "", ""
	case slices.ContainsFunc(z.Held, func(h rota.HeldChange) bool { return h.Change.Key().Name == svc.Name }):
		return "held", fmt.Sprintf("a safety limit of %s delays the change", publisher)
	case z.State == "failing" && (len(z.Names) == 0 || slices.Contains(z.Names, svc.Name)):
		return z.State, cannotWrite(publisher, z)
	case z.State == "frozen":
		return z.State, fmt.Sprintf("rota is frozen, so it does not write to %s", publisher)
	case z.State == "dry-run":
		return z.State, fmt.Sprintf("%s has dry_run, so rota does not write there", publisher)
	case z.State == "released":
		return z.State, fmt.Sprintf("somebody released %s in %s, so rota does not write there", shortName(z.Zone), publisher)
	}
	return "pending", fmt.Sprintf("%s does not have the change yet", publisher)
}

// cannotWrite says in a few words why a publisher fails. The list of problems has the whole text.
func cannotWrite(publisher string, z *PublishedZone) string {
	why, _, _ := strings.Cut(strings.TrimPrefix(z.Error, shortName(z.Zone)+": "), "; ")
	return rota.CleanText(fmt.Sprintf("rota cannot write to %s: %s", publisher, why))
}

// differs reports whether the DNS has other records than wanted. sets has all of the name.
func differs(w rota.Want, sets []rota.RRset) bool {
	var have []string
	for _, s := range sets {
		if s.Type == w.Set.Type {
			have = s.Data
		}
	}
	switch {
	case w.Drop != nil:
		return slices.ContainsFunc(w.Drop, func(d string) bool { return slices.Contains(have, d) })
	case w.Unproven:
		return false // it replaces nothing
	case len(have) != len(w.Set.Data):
		return true
	}
	return slices.ContainsFunc(w.Set.Data, func(d string) bool { return !slices.Contains(have, d) })
}
