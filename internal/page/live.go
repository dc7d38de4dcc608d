package page

import (
	"encoding/json"
	"hash/fnv"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// live tells a browser when there is something new to show. It sends no data of its own: the browser loads the page again.
func (s *Site) live(w http.ResponseWriter, r *http.Request) {
	s.api.Streams.Follow(w, r, func(r *http.Request) string {
		s.api.Reader.AskLeader(r.Context()) // the stream outlasts the copy for its request
		return s.changed.get(r)
	})
}

// heartbeat sends the message of live once, for a browser whose stream is refused or buffered. It has a path of its own,
// because a proxy may refuse the stream by its path. The reply is JSON, so that no proxy's own page is mistaken for it.
func (s *Site) heartbeat(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"fingerprint": s.changed.get(r)})
}

// fingerprint is another text whenever a page may have changed in more than its times.
func (s *Site) fingerprint(r *http.Request) string {
	h := fnv.New64a()
	enc := json.NewEncoder(h)
	ctx := r.Context()
	_ = enc.Encode(s.api.Reader.IncidentsEdition())
	if c, err := s.api.Reader.Cluster(ctx, nil); err == nil {
		_ = enc.Encode([]any{c.Leader, c.Term, c.Decides, c.Trouble, c.Others, c.StaleSince.IsZero(), c.AloneSince, s.api.Reader.StateTime()})
	}
	if list, err := s.api.Reader.Publishers(ctx, nil); err == nil {
		for _, x := range list.Items {
			for _, z := range x.Zones {
				_ = enc.Encode([]any{x.Publisher, z.Zone, z.State, z.Errors(), len(z.Held), z.Written})
			}
		}
	}
	for _, v := range s.api.Reader.Voters().Items {
		_ = enc.Encode([]any{v.Vantage, v.State})
	}
	if x, err := s.api.Reader.Proof(ctx, nil); err == nil {
		for _, z := range x.Zones {
			for _, server := range z.Servers {
				_ = enc.Encode([]any{z.Publisher, z.Zone, server.Server, server.State})
			}
			for _, f := range z.Findings {
				_ = enc.Encode([]any{f.Code, f.Server, f.Name})
			}
			_ = enc.Encode(z.Pending)
		}
		for _, d := range x.Disagreements {
			_ = enc.Encode([]any{d.Service, d.Publishers})
		}
	}
	if x, err := s.api.Reader.Readiness(ctx, nil); err == nil {
		_ = enc.Encode(x.Changed)
	}
	if x, err := s.api.Reader.FreezeState(ctx, nil); err == nil {
		_ = enc.Encode([]any{x.Node, x.Cluster})
	}
	return strconv.FormatUint(s.api.Reader.StateIndex(), 10) + "-" + strconv.FormatUint(h.Sum64(), 36)
}

// watcher shares one fingerprint between all open pages, so that a hundred of them cost no more than one.
type watcher struct {
	read func(*http.Request) string

	mu   sync.Mutex // guards the fields below
	at   time.Time
	last string
}

// fingerprintLasts is how long a fingerprint is used for all pages.
const fingerprintLasts = 250 * time.Millisecond

func (w *watcher) get(r *http.Request) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); now.Sub(w.at) > fingerprintLasts {
		w.last, w.at = w.read(r), now
	}
	return w.last
}

// isUpdate reports whether the script of an open page has sent a request, and not the page's reader.
func isUpdate(r *http.Request) bool { return r.Header.Get("Rota-Update") != "" }

// isSearch reports whether an update follows the reader's typing in the filter.
func isSearch(r *http.Request) bool { return r.Header.Get("Rota-Update") == "search" }
