package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// unmanagedNote names the records of some services that no failover changes, such as an old AAAA record. It is empty if there are none.
func (pubs publishers) unmanagedNote(services ...string) string {
	var found []string
	for _, p := range pubs {
		if !slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return len(z.Unmanaged) > 0 }) {
			continue
		}
		for _, service := range services {
			name := rota.Name(service + ".")
			if z := pubs.zoneOfName(p.Publisher, name); z != nil {
				for _, s := range withName(z.Unmanaged, name, func(s rota.RRset) rota.Name { return s.Name }) {
					found = append(found, text.CleanReason("%s %v %s in %s", service, s.Type, humanize.Few(s.Data, " "), p.Publisher))
				}
			}
		}
	}
	if len(found) == 0 {
		return ""
	}
	return "clients also get " + humanize.Names(found, maxNamed) + ", which rota does not manage, even if that server is down"
}

// unmanagedText is unmanagedNote as a further sentence about a problem.
func (in *situation) unmanagedText(p *Problem) string {
	if note := in.publishers.unmanagedNote(p.Named()...); note != "" {
		return " " + sentence(note)
	}
	return ""
}
