package witness

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// ShortNegativeTTL is the longest time that resolvers may keep the answer that a name does not exist without a warning.
const ShortNegativeTTL = time.Minute

// Summary says whether the name servers have the wanted records of a name, and how certain that is.
func Summary(p Propagation) string {
	switch {
	case p.Hidden:
		return "not tried, because this node cannot query the name servers"
	case p.Everywhere && p.Publisher == rota.Embedded && len(p.Notes)+len(p.Blind) > 0:
		return "rota's name server has the wanted records; it is not certain that resolvers find this name server"
	case p.Everywhere:
		return "all name servers have the wanted records"
	case Differs(p):
		return "NOT all name servers have the wanted records"
	case p.Publisher == rota.Embedded:
		return "this node has the wanted records; run the command on the other nodes to check those"
	}
	return "the name servers that answered have the wanted records, but not all were found: list them in `proof: servers`"
}

// Differs reports whether a name server was seen without the wanted records.
func Differs(p Propagation) bool {
	if p.Hidden {
		return false
	}
	agree := len(p.Views) > 0 && !slices.ContainsFunc(p.Views, func(v ServerView) bool { return !v.Agrees })
	return !p.Everywhere && (!agree || slices.ContainsFunc(p.Findings, func(f ProofFinding) bool { return misleadsClients(f, p) }))
}

// misleadsClients reports whether clients get a wrong answer because of a finding, although all servers have the wanted records.
func misleadsClients(f ProofFinding, p Propagation) bool {
	return p.Publisher == rota.Embedded || f.Code == CodeMissingZone || f.Code == CodeWildcard && f.Name == p.Name
}
