package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// LeaderReportsDead reports whether the leader has told this node that another DNS keeps a dead address of a name. It is
// true for every name if the leader's list was too long.
func (v *View) LeaderReportsDead(name rota.Name) bool {
	t := v.deadInDNS
	return t != nil && (!t.Facts.NamesAll || slices.Contains(strings.Fields(t.Subject), name.Short()))
}

// DeadAtLeaderSince returns the names in this and an earlier list of dead addresses, if the leader has changed that list.
func (v *View) DeadAtLeaderSince(before *View) (names []rota.Name) {
	is, was := cmp.Or(v.deadInDNS, &rota.Trouble{}), cmp.Or(before.deadInDNS, &rota.Trouble{})
	if is.Subject == was.Subject {
		return nil
	}
	for name := range strings.FieldsSeq(is.Subject + " " + was.Subject) {
		names = append(names, rota.Name(name+"."))
	}
	return names
}

// LeaderMayNotWrite reports whether this node knows a reason why the leader may not have written the answer of a name.
func (v *View) LeaderMayNotWrite(publisher string, name rota.Name) bool {
	fails := slices.ContainsFunc(v.failedWrites, func(t rota.Trouble) bool { return t.Facts.Publisher == publisher })
	writesNothing := v.leader == "" || v.undecided != "" || slices.Contains(v.frozenNodes, v.leader)
	return fails || writesNothing || v.LeaderReportsDead(name)
}
