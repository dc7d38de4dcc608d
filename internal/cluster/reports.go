package cluster

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// maxVantages limits the number of vantages whose reports are kept.
const maxVantages = 1024

// addReport replaces the report of a vantage. r must not be changed afterwards.
func (n *Node) addReport(r *rota.Report) {
	n.reportsMu.Lock()
	defer n.reportsMu.Unlock()
	old, _ := n.reports.load()
	next := slices.Clone(old)
	if i, held := findReport(next, r.Vantage); held {
		next[i] = r
		n.reports.store(next)
		return
	}
	if len(next) >= maxVantages {
		gone := n.removableReport(next)
		if gone < 0 {
			n.log.Warn("too many vantages report; this one is ignored", "vantage", r.Vantage, "limit", maxVantages)
			return
		}
		next = slices.Delete(next, gone, gone+1)
	}
	i, _ := findReport(next, r.Vantage)
	n.reports.store(slices.Insert(next, i, r))
}

// removableReport returns the oldest report of a vantage that is no longer configured; -1: none.
func (n *Node) removableReport(rs []*rota.Report) int {
	gone := -1
	for i, r := range rs {
		if r.Vantage != rota.OwnAgent && !n.isVantage(r.Vantage) && (gone < 0 || r.At.Before(rs[gone].At)) {
			gone = i
		}
	}
	return gone
}

// Reports returns the newest report of each vantage since this node started, sorted. The caller must not change them.
func (n *Node) Reports() []*rota.Report {
	rs, _ := n.reports.load()
	return slices.Clone(rs)
}

// ReportsChanged returns a channel that is closed when Reports changes after this call.
func (n *Node) ReportsChanged() <-chan struct{} {
	_, changed := n.reports.load()
	return changed
}

func findReport(rs []*rota.Report, vantage string) (int, bool) {
	return slices.BinarySearchFunc(rs, vantage, func(r *rota.Report, v string) int { return cmp.Compare(r.Vantage, v) })
}
