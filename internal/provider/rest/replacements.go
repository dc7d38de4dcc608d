package rest

import (
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// mostReplacing is how many names of a batch may have their new records beside all old ones. Both count for the quota of the account.
const mostReplacing = 25

// replacements are the names of a batch that keep none of their records. Their old records stay until a list has shown a new one (see
// dropReplaced). After mostReplacing names, the old records of an earlier name are removed before each further one is added.
type replacements struct {
	s     *steps
	fence rota.Change

	begun  int             // names that were given to add
	added  [][]rota.Change // no list has shown their new records yet
	shown  [][]rota.Change
	failed [][]rota.Change // the removal of their old records
	late   bool            // a list has shown none of added; then all wait together for dropReplaced
}

// add adds the new records of a name. It may be called for several names at the same time.
func (r *replacements) add(changes []rota.Change) error {
	earlier, err := r.nextToDrop()
	if err != nil {
		return err
	}
	if err := DoEach(earlier, r.s.drop); err != nil {
		if !provider.ReasonOf(err).RefusesName() {
			return err
		}
		r.note(&r.failed, earlier) // it must not stop this name; dropReplaced tries again, and reports it
	}
	if err := DoEach(changes, r.s.add); err != nil {
		return err
	}
	r.note(&r.added, changes)
	return nil
}

func (r *replacements) note(list *[][]rota.Change, changes []rota.Change) {
	r.s.lock <- struct{}{}
	*list = append(*list, changes)
	<-r.s.lock
}

// nextToDrop returns the name whose old records have to be removed before another name is added, or nil.
func (r *replacements) nextToDrop() (changes []rota.Change, _ error) {
	r.s.lock <- struct{}{}
	defer func() { <-r.s.lock }()
	if r.begun++; r.begun <= mostReplacing {
		return nil, nil
	}
	if len(r.shown) == 0 && len(r.added) > 0 && !r.late {
		now, err := r.s.listIfOurs(r.fence, namesOf(r.added))
		if err != nil {
			return nil, err
		}
		r.shown, r.added = splitShown(now, r.added)
		r.late = len(r.shown) == 0
	}
	if len(r.shown) > 0 {
		changes, r.shown = r.shown[0], r.shown[1:]
	}
	return changes, nil
}

// waiting returns the names that still have their old records, after the last add has ended.
func (r *replacements) waiting() [][]rota.Change { return slices.Concat(r.shown, r.added, r.failed) }
