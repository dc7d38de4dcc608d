package incident

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// IDOf returns the id of the incident in which endpoints of a service were down during a period, or "". If there are
// several, the last failure wins, because a host that has been dead for a week does not explain last night's outage.
func (j *Journal) IDOf(name rota.Name, from, until time.Time) (id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var latest time.Time
	for _, e := range j.entries {
		isOfPeriod := e.ofEndpoints() && e.hits(name.Short(), from.Add(-time.Second), until.Add(time.Second)) // with its ends
		if !isOfPeriod {
			continue
		}
		if down := e.rowOf(name.Short()).Episode.Down; down.After(latest) {
			id, latest = e.ID, down
		}
	}
	return id
}
