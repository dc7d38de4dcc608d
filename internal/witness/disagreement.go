package witness

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Holding is the data that one publisher's DNS has for one service, as last read.
type Holding struct {
	Service   rota.Name
	Publisher string
	View      string       // only publishers with the same view are to have the same data
	Sets      []rota.RRset // without the absent ones
	Unread    bool         // never read, so it is not compared
}

// PublisherComparison compares the data of several publishers. Its methods are safe for concurrent use; the zero value is ready.
type PublisherComparison struct {
	mu    sync.Mutex // guards what follows
	since map[rota.Name]time.Time
}

// Compare returns the disagreements that have lasted for at least patience, sorted by service. TTLs are not compared,
// since some DNS providers change them.
func (e *PublisherComparison) Compare(all []Holding, now time.Time, patience time.Duration) []Disagreement {
	e.mu.Lock()
	defer e.mu.Unlock()
	byService := map[rota.Name][]Holding{}
	for _, h := range all {
		if !h.Unread {
			byService[h.Service] = append(byService[h.Service], h)
		}
	}
	was := e.since
	e.since = map[rota.Name]time.Time{}
	var out []Disagreement
	for _, service := range slices.Sorted(maps.Keys(byService)) {
		d, ok := disagreement(service, byService[service])
		if !ok {
			continue
		}
		since, ok := was[service]
		if !ok {
			since = now
		}
		e.since[service] = since
		if d.Since = since; now.Sub(since) >= patience {
			out = append(out, d)
		}
	}
	return out
}

func disagreement(service rota.Name, all []Holding) (Disagreement, bool) {
	slices.SortFunc(all, func(a, b Holding) int { return cmp.Compare(a.Publisher, b.Publisher) })
	out := Disagreement{Service: service.Short()}
	var texts []string
	differ := false
	for _, h := range all {
		out.Publishers = append(out.Publishers, h.Publisher)
		texts = append(texts, fmt.Sprintf("%s has %s", h.Publisher, h.data()))
		differ = differ || slices.ContainsFunc(all, func(o Holding) bool { return o.View == h.View && o.data() != h.data() })
	}
	out.Text = text.CleanReason("%s", strings.Join(texts, ", "))
	return out, differ
}

// data returns everything as one text, to compare it.
func (h Holding) data() string {
	var out []string
	for _, s := range h.Sets {
		if s.Type == rota.TypeHTTPS {
			continue // it follows the addresses, and not each DNS has the type
		}
		for _, d := range s.Data {
			out = append(out, s.Key().String()+" "+d)
		}
	}
	slices.Sort(out)
	if len(out) == 0 {
		return "nothing"
	}
	return strings.Join(out, ", ")
}
