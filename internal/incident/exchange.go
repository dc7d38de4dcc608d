package incident

import (
	"encoding/json"
	"errors"
	"slices"
	"sync"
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

// Reply says how the leader's incidents differ from Request.Have. If many differ, it has the newest, and the next
// replies have the others.
type Reply struct {
	Entries Entries  `json:"entries,omitempty"` // new or different
	Differ  []string `json:"differ,omitempty"`  // ids in Have of which the leader has another version, or none
}

func (all Entries) decode() (out []*entry, _ error) {
	for _, b := range all {
		var stored struct {
			entry
			Parts struct { // the releases up to a33e1a64 have stored an entry for each of up to 40 services
				ByName map[string]*entry `json:"by_name"`
			} `json:"parts"`
		}
		if err := json.Unmarshal(b, &stored); err != nil {
			return nil, err
		}
		e := &stored.entry
		if e.ID == "" || len(e.Episodes) == 0 {
			return nil, errors.New("an incident has no id or no time")
		}
		for name, part := range stored.Parts.ByName {
			if part == nil || len(part.Episodes) == 0 {
				return nil, errors.New("incident " + e.ID + " has a damaged record of a service")
			}
			e.Rows = append(e.Rows, part.asRow(name))
		}
		e.Rows.sort()
		e.encoded = b // a copy must have the digest of its original, whichever release has written that
		out = append(out, e)
	}
	return out, nil
}

// maxBatch is how many bytes of entries a request or a reply has, unless it has only one. A slow line can carry
// that in time.
const maxBatch = 512 << 10

// fits reports whether there is room for a further entry in a request or a reply.
func (all Entries) fits(e *entry) bool {
	size := len(e.json())
	for _, b := range all {
		size += len(b)
	}
	return len(all) == 0 || size <= maxBatch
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
	for _, o := range slices.DeleteFunc(all, j.isOverruled) {
		i := slices.IndexFunc(own, o.hasSameID)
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

// isOverruled reports whether another node has recorded an entry while it was cut off from this leader. That node may have
// lost its whole network, and this journal has what the majority saw in that time. After a time without any leader, a
// node needs a moment to notice the new leader.
func (j *Journal) isOverruled(o *entry) bool {
	wasLeading := j.leads && !j.since.IsZero()
	return wasLeading && o.SeenAlone.Sub(j.since) > passingFor
}

// Serve answers Follow on the leader.
func (j *Journal) Serve(q Request, now time.Time) (out Reply, _ error) {
	if err := j.Add(q.Offer, now); err != nil {
		return out, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	settled := map[string]bool{} // the follower keeps its version for now
	for _, e := range slices.Backward(j.entries) {
		settled[e.ID] = q.Have[e.ID] == e.edition() || !out.Entries.fits(e)
		if !settled[e.ID] {
			out.Entries = append(out.Entries, e.json())
		}
	}
	for id := range q.Have {
		if !settled[id] {
			out.Differ = append(out.Differ, id)
		}
	}
	return out, nil
}

// Follow makes the journal a copy of the leader's. Before it drops or replaces an entry, it gives that to the leader. Call it in place of Observe.
func (j *Journal) Follow(ask func(Request) (Reply, error), now time.Time) error {
	q, offered := j.request(nil)
	r, err := ask(q)
	if err == nil && r.Differ != nil {
		q, offered = j.request(r.Differ)
		r, err = ask(q)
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
	j.entries = slices.DeleteFunc(slices.Clone(j.entries), func(e *entry) bool { return offered[e.ID] && slices.Contains(r.Differ, e.ID) })
	for _, e := range news {
		if !slices.ContainsFunc(j.entries, e.hasSameID) {
			j.entries = append(j.entries, e)
		}
	}
	j.started, j.since, j.waiting = earlier(j.started, now), time.Time{}, nil
	j.leads, j.releases, j.previous = false, nil, pastLook{}
	j.trim(now)
	return nil
}

// AddFirstProbes adds a follower's first failed probe to the new rows that have none. The leader's own probes may pass,
// as in a site without its uplink. The next Follow tells the leader.
func (j *Journal) AddFirstProbes(view func() status.OwnView, now time.Time) {
	view = sync.OnceValue(view)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.entries {
		if e.isOpen() {
			e.addFirstProbes(view, now)
		}
	}
}

func (e *entry) addFirstProbes(view func() status.OwnView, now time.Time) {
	probed := map[*result]*result{}
	for i := range e.Rows {
		r := &e.Rows[i]
		isNew := r.isOpen() && now.Sub(r.Episode.Down) < settling
		if !isNew || !r.Episode.FirstProbe.IsZero() || len(r.failed) == 0 {
			continue
		}
		if probed[r.result] == nil {
			x, v := *r.result, view()
			if at := v.FirstFailedProbe(r.endpoint(r.failed[0]), x.Episode.Down); at.After(e.previousEnd()) {
				x.Began, x.Episode.FirstProbe, x.Episode.ProbedBy = earlier(x.Began, at), stamp(at), v.Node()
				if p := e.last(); p.FirstProbe.IsZero() || stamp(at).Before(p.FirstProbe) {
					p.FirstProbe, p.ProbedBy = stamp(at), v.Node()
				}
				e.changed()
			}
			probed[r.result] = &x
		}
		r.result = probed[r.result]
	}
}

// request returns a request with as many of the entries with these ids as fit, the newest first.
func (j *Journal) request(offer []string) (q Request, offered map[string]bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	q.Have, offered = map[string]string{}, map[string]bool{}
	for _, e := range slices.Backward(j.entries) {
		q.Have[e.ID] = e.edition()
		if slices.Contains(offer, e.ID) && q.Offer.fits(e) {
			q.Offer, offered[e.ID] = append(q.Offer, e.json()), true
		}
	}
	return q, offered
}
