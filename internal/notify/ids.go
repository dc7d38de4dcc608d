package notify

import (
	"strings"

	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// IDs returns an id for each thing that the problem is about. All problems of one service have the same id.
func (p *Notice) IDs() []string {
	out := make([]string, len(p.About))
	for i, name := range p.About {
		switch {
		case isOfService(p.Kind):
			out[i] = "service " + name
		case p.Kind != problem.KindNode:
			out[i] = string(p.Kind) + " " + name
		case p.TroubleKind == "": // the text may have numbers that change
			cause, _ := humanize.CauseOf(strings.TrimPrefix(name, p.Subject), true)
			out[i] = "node " + p.Subject + cause
		default:
			out[i] = strings.TrimSpace("node " + p.Subject + " " + string(p.TroubleKind) + " " + p.TroubleSubject)
		}
		out[i] = cut(out[i], maxName)
	}
	return out
}

func isOfService(kind problem.Kind) bool {
	return kind == problem.KindWarmup || problem.TraitsOf(kind).Rank > 0
}

// shareIDs gives the problem that a node cannot decide the same id and kind on all nodes. Its texts still name the node.
func shareIDs(found []Notice) {
	for i := range found {
		if p := &found[i]; p.StopsVerdicts() {
			p.Finding = new(*p.Finding) // other receivers have the same one
			p.Kind, p.About = problem.KindUndecided, []string{"the cluster"}
		}
	}
}
