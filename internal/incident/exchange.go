package incident

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
)

// Entries are incidents as they are stored and sent. They stay JSON, so that a node accepts the fields of a later release.
type Entries []json.RawMessage

// Request asks the leader for its incidents.
type Request struct {
	Have  map[string]string `json:"have"`            // digests by id
	Offer Entries           `json:"offer,omitempty"` // for the leader to add
}

// Reply says how the leader's incidents differ from Request.Have.
type Reply struct {
	Entries Entries  `json:"entries,omitempty"` // new or different
	Differ  []string `json:"differ,omitempty"`  // ids in Have of which the leader has another version, or none
}

func (all Entries) decode() (out []*entry, _ error) {
	for _, b := range all {
		e := new(entry)
		if err := json.Unmarshal(b, e); err != nil {
			return nil, err
		}
		if e.ID == "" || len(e.Episodes) == 0 {
			return nil, errors.New("an incident has no id or no time")
		}
		for _, part := range e.Parts.all() {
			if part == nil || len(part.Episodes) == 0 || part.Parts != nil {
				return nil, errors.New("incident " + e.ID + " has a damaged record of a service")
			}
		}
		out = append(out, e)
	}
	return out, nil
}

// Entries returns all incidents, for Add.
func (j *Journal) Entries() (out Entries) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.entries {
		out = append(out, e.json())
	}
	return out
}

// Add adds what the last process or another node has recorded.
func (j *Journal) Add(more Entries, now time.Time) error {
	all, err := more.decode()
	if len(all) == 0 {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	own := j.entries // those of one journal are different incidents
	for _, o := range all {
		i := slices.IndexFunc(own, func(e *entry) bool { return e.ID == o.ID })
		if i < 0 {
			i = slices.IndexFunc(own, o.isSame)
		}
		if i < 0 {
			j.entries = append(j.entries, o)
		} else {
			own[i].merge(o)
		}
	}
	j.trim(now)
	return nil
}

// Serve answers Follow on the leader.
func (j *Journal) Serve(q Request, now time.Time) (out Reply, _ error) {
	if err := j.Add(q.Offer, now); err != nil {
		return out, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	same := map[string]bool{}
	for _, e := range j.entries {
		if same[e.ID] = q.Have[e.ID] == digest(e.json()); !same[e.ID] {
			out.Entries = append(out.Entries, e.json())
		}
	}
	for id := range q.Have {
		if !same[id] {
			out.Differ = append(out.Differ, id)
		}
	}
	return out, nil
}

// Follow makes the journal a copy of the leader's. Before it drops or replaces an entry, it gives that to the leader. Call it in place of Observe.
func (j *Journal) Follow(ask func(Request) (Reply, error), now time.Time) error {
	r, err := ask(j.request(nil))
	offered := r.Differ
	if err == nil && offered != nil {
		r, err = ask(j.request(offered))
	}
	if err != nil {
		return err
	}
	news, err := r.Entries.decode()
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(slices.DeleteFunc(j.entries, func(e *entry) bool {
		return slices.Contains(r.Differ, e.ID) && slices.Contains(offered, e.ID) || slices.ContainsFunc(news, func(o *entry) bool { return o.ID == e.ID })
	}), news...)
	j.started, j.since, j.waiting = earlier(j.started, now), time.Time{}, nil
	j.trim(now)
	return nil
}

// AddFirstProbes adds a follower's first failed probe to new incidents that have none: the leader's own probes may pass, as in a site without its uplink.
// The next Follow tells the leader.
func (j *Journal) AddFirstProbes(view func() *status.View, now time.Time) {
	lacksProbe := func(e *entry) bool {
		return e.isOpen() && e.ofEndpoints() && e.last().FirstProbe.IsZero() && now.Sub(e.last().Down) < settling
	}
	j.mu.Lock()
	needed := slices.ContainsFunc(j.entries, func(e *entry) bool {
		return lacksProbe(e) || slices.ContainsFunc(e.Parts.all(), lacksProbe)
	})
	j.mu.Unlock()
	if !needed {
		return
	}
	v := view()
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.entries {
		for _, record := range append(e.Parts.all(), e) {
			if lacksProbe(record) {
				record.addFirstProbe(v)
				e.encoded = nil
			}
		}
	}
}

func (e *entry) addFirstProbe(v *status.View) {
	p, lastEnd := e.last(), e.Episodes[max(0, len(e.Episodes)-2)].Ended
	for _, m := range e.Members {
		if at := v.FirstFailedProbe(m.Endpoint, p.Down); at.After(lastEnd) {
			p.FirstProbe, p.ProbedBy = earlier(p.FirstProbe, at), v.Node()
		}
	}
}

func (j *Journal) request(offer []string) Request {
	j.mu.Lock()
	defer j.mu.Unlock()
	q := Request{Have: map[string]string{}}
	for _, e := range j.entries {
		if q.Have[e.ID] = digest(e.json()); slices.Contains(offer, e.ID) {
			q.Offer = append(q.Offer, e.json())
		}
	}
	return q
}
