package leaderfacts

import (
	"errors"
	"fmt"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
)

// Both nodes have the same table of targets, and most opinions of a report differ only in their target. The format of
// package reportwire would do, except that it drops the times at which opinions began, which the status needs.

// opinionList has the opinions of a report, in the order of the table.
type opinionList struct {
	Values []rota.Opinion // each once, without a target
	Runs   []opinionRun   // they cover the whole table
}

// opinionRun is a number of consecutive targets with the same opinion.
type opinionRun struct {
	Value   int // position in Values, or noOpinion
	Targets int
}

const noOpinion = -1

// packedOpinions is the opinionList of a report on the leader.
type packedOpinions struct {
	from  []*rota.Opinion
	table *reportwire.Table

	list   opinionList
	digest digest
	hasAll bool // the table has the target of each opinion
}

// packOpinions returns last, which may be nil, if it was made from the same opinions and table.
func packOpinions(opinions []*rota.Opinion, table *reportwire.Table, last *packedOpinions) *packedOpinions {
	if last != nil && last.table == table && isSameSlice(last.from, opinions) {
		return last
	}
	out := &packedOpinions{from: opinions, table: table}
	positions := map[rota.Opinion]int{}
	found, rest := 0, opinions
	for _, target := range table.Targets() {
		for len(rest) > 0 && rest[0].Target < target {
			rest = rest[1:]
		}
		value := noOpinion
		if len(rest) > 0 && rest[0].Target == target {
			value = out.list.positionOf(*rest[0], positions)
			found++
		}
		out.list.add(value)
	}
	out.hasAll = found == len(opinions)
	out.digest = digestOf(fmt.Appendf(nil, "%v %#v", table.Fingerprint(), out.list))
	return out
}

// positionOf returns the position of an opinion in Values, and adds the opinion if it is new.
func (l *opinionList) positionOf(o rota.Opinion, positions map[rota.Opinion]int) int {
	o.Target = ""
	i, has := positions[o]
	if !has {
		i = len(l.Values)
		positions[o] = i
		l.Values = append(l.Values, o)
	}
	return i
}

func (l *opinionList) add(value int) {
	if last := len(l.Runs) - 1; last >= 0 && l.Runs[last].Value == value {
		l.Runs[last].Targets++
		return
	}
	l.Runs = append(l.Runs, opinionRun{Value: value, Targets: 1})
}

var errDamagedOpinions = errors.New("the opinions in the reply of the leader do not fit its checks")

func (l opinionList) unpack(targets []rota.TargetID) ([]*rota.Opinion, error) {
	opinions := make([]rota.Opinion, 0, len(targets))
	for _, run := range l.Runs {
		hasValue := run.Value >= noOpinion && run.Value < len(l.Values)
		if !hasValue || run.Targets < 0 || run.Targets > len(targets) {
			return nil, errDamagedOpinions
		}
		if run.Value != noOpinion {
			for _, target := range targets[:run.Targets] {
				o := l.Values[run.Value]
				o.Target = target
				opinions = append(opinions, o)
			}
		}
		targets = targets[run.Targets:]
	}
	if len(targets) > 0 {
		return nil, errDamagedOpinions
	}
	out := make([]*rota.Opinion, len(opinions))
	for i := range opinions {
		out[i] = &opinions[i]
	}
	return out, nil
}
