package failures

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
)

// Report is the result of Try.
type Report struct {
	Findings     []Finding `json:"findings"` // the worst first
	Ignored      int       `json:"ignored"`  // further findings, by --ignore or accept_risks
	PairsLeftOut int64     `json:"pairs_left_out"`
	Assumed      []string  `json:"assumed"`
	Cases        []Case    `json:"cases"` // one for each failure that was tried
}

// Case is a failure, with what it does to the clients for whom it is worst.
type Case struct {
	Class Class    `json:"class"`
	Steps []string `json:"steps"` // as in a test file

	Name      rota.Name `json:"name,omitempty"` // empty: no client is lost; a pair leaves out the names for which nothing is left
	Publisher string    `json:"publisher,omitempty"`
	Clients   string    `json:"clients,omitempty"` // their site, with policy.place
	Working   []string  `json:"working,omitempty"` // of the answer in the end
	Dead      []string  `json:"dead,omitempty"`    // likewise
	Lost      float64   `json:"lost,omitempty"`    // share of the clients that get nothing, or a dead address first, until the failover
	Seconds   int       `json:"seconds,omitempty"` // until the failover; 0: there is none
	TTL       uint32    `json:"ttl,omitempty"`     // of the answer before, in seconds
	Cause     Kind      `json:"cause,omitempty"`   // what prevents or delays the failover
}

// worseThan compares how long clients are lost, and then how many.
func (c Case) worseThan(o Case) bool {
	return cmp.Or(cmp.Compare(c.outage(), o.outage()), cmp.Compare(c.Lost, o.Lost)) > 0
}

// outage returns the seconds until the last resolver has a working answer.
func (c Case) outage() int64 {
	if c.Name != "" && c.Seconds == 0 {
		return 1 << 62
	}
	return int64(c.Seconds) + int64(c.TTL)
}

// Finding is something to change in the configuration.
type Finding struct {
	Kind Kind `json:"kind"`
	Note bool `json:"note,omitempty"` // a sound configuration can have it, for example because it takes two failures
	config.Position
	Name  rota.Name `json:"name,omitempty"` // empty: it concerns all
	Steps []string  `json:"steps"`          // of the first failure that shows it; none: it needs no failure
	Text  string    `json:"text"`
	Cure  string    `json:"cure"` // each of its changes was tried

	cures []*cure // that may help
	shown circumstances
}

// findingKey is the same for findings that one edit ends.
type findingKey struct {
	kind Kind
	name rota.Name
	at   config.Position
}

func (f *Finding) key() findingKey { return findingKey{f.Kind, f.Name, f.Position} }

func (f *Finding) rank() int {
	if f.Note {
		return len(Kinds) + slices.Index(Kinds, f.Kind)
	}
	return slices.Index(Kinds, f.Kind)
}

func (f *Finding) matches(ignore string) bool {
	kind, name, named := strings.Cut(ignore, ":")
	return Kind(kind) == f.Kind && (!named || strings.EqualFold(strings.TrimSuffix(name, "."), f.Name.Short()))
}

// CheckIgnore returns an error if a text cannot be in Options.Ignore.
func CheckIgnore(text string) error {
	if kind, _, _ := strings.Cut(text, ":"); !slices.Contains(Kinds, Kind(kind)) {
		return fmt.Errorf("%q: want KIND or KIND:NAME, with one of the kinds %v", text, Kinds)
	}
	return nil
}

// newReport joins the results of the trials with the notes that need no failure. If both have the same finding, the
// report keeps that of the trial, because it names the steps.
func newReport(results []result, notes []Finding, ignore []string, accepts func(*Finding) bool) *Report {
	r := &Report{Findings: []Finding{}, Assumed: []string{}}
	var all []Finding
	for _, x := range results {
		r.Cases, all = append(r.Cases, x.worst), append(all, x.findings...)
	}
	all = append(all, notes...)
	// A finding without a name can be shown by several services. It counts unless all of them accept it.
	all = slices.Concat(
		slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return accepts(&f) }),
		slices.DeleteFunc(all, func(f Finding) bool { return !accepts(&f) }),
	)
	slices.SortStableFunc(all, func(a, b Finding) int { return a.rank() - b.rank() })
	seen := map[findingKey]bool{}
	for _, f := range all {
		anywhere := findingKey{kind: f.Kind, name: f.Name}
		switch {
		case seen[f.key()], f.Note && seen[anywhere]:
		case slices.ContainsFunc(ignore, f.matches), accepts(&f):
			r.Ignored++
		default:
			r.Findings = append(r.Findings, f)
		}
		seen[f.key()], seen[anywhere] = true, true
	}
	return r
}

// Faults returns the number of findings that are not notes.
func (r *Report) Faults() (n int) {
	for _, f := range r.Findings {
		if !f.Note {
			n++
		}
	}
	return n
}
