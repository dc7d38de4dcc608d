package replay

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

// The names of the files. They belong into one directory.
const (
	TestFile   = "outage_test.yaml"
	ConfigFile = "rota.yaml"
)

// Limits of one replay.
const (
	maxServices = 2000
	maxLength   = 7 * 24 * time.Hour
	maxLines    = 100_000 // one verdict on a shared address is a step for each service, all in the memory of a node
)

// Past is what a node knows.
type Past struct {
	Config   *config.Config
	State    *state.State     // of now
	Records  []explain.Record // oldest first
	Local    []explain.Record // changes of answers that the node has made alone
	Nodes    []scenario.Node
	Contacts []Contact

	// WasDown reports whether an endpoint is known to have been down at a time.
	WasDown func(rota.EndpointID, time.Time) bool
}

// Options say what is written.
type Options struct {
	Since, Until time.Time
	Services     []rota.Name // none: all
	Anonymize    bool
}

// Files are a test and its configuration.
type Files struct {
	Test, Config string
	Notes        []string // what is missing, beyond what always is; the test has them as comments
}

// replay collects the lines of a test.
type replay struct {
	Past
	Options
	names    *names
	spec     rota.Spec  // of that time, without services
	services []*service // sorted by name
	byName   map[rota.Name]*service
	freezes  []time.Time
	lines    []line
	notes    []string
}

// Write returns the files for a time.
func Write(p Past, o Options) (Files, error) {
	p.Records = slices.DeleteFunc(slices.Clone(p.Records), func(x explain.Record) bool { return x.Refused != "" || x.Event.Index > p.State.Index() })
	r := &replay{Past: p, Options: o, names: newNames(o.Anonymize), byName: map[rota.Name]*service{}}
	if err := r.limitTime(); err != nil {
		return Files{}, err
	}
	r.noteOmitted()
	if i := slices.IndexFunc(p.Local, func(x explain.Record) bool { return r.covers(x.Event.At) }); i >= 0 {
		r.note("At %s the node changed answers alone, because nothing could be committed. The test has only what the cluster decided.", stamp(p.Local[i].Event.At))
	}
	if err := r.chooseServices(); err != nil {
		return Files{}, err
	}
	configText := r.configText() // first, so that names are numbered in its order
	if err := r.addFailures(); err != nil {
		return Files{}, err
	}
	r.addSilences()
	if err := r.addOrders(); err != nil {
		return Files{}, err
	}
	r.addShifts()
	r.dropOldSteps()
	r.addExpectations()
	if err := r.checkSize(); err != nil {
		return Files{}, err
	}
	if !slices.ContainsFunc(r.lines, func(l line) bool { return l.expect != "" }) {
		return Files{}, errors.New("the history has no answer that a test could expect in this time: choose a longer time, or other names")
	}
	return Files{Test: r.testText(), Config: configText, Notes: r.notes}, nil
}

// limitTime moves Since to the oldest event, if it is earlier.
func (r *replay) limitTime() error {
	switch {
	case !r.Since.Before(r.Until):
		return fmt.Errorf("since (%s) must be before until (%s)", stamp(r.Since), stamp(r.Until))
	case r.Until.Sub(r.Since) > maxLength:
		return errors.New("a replay has at most 7 days: choose a shorter time")
	case len(r.Records) == 0:
		return errors.New("this node remembers no events: ask another one")
	}
	oldest := r.Records[0].Event.At
	if r.Until.Before(oldest) {
		return fmt.Errorf("this node remembers no events before %s: choose a later time, or ask another node", stamp(oldest))
	}
	if r.Since.Before(oldest) {
		r.Since = oldest
		r.note("The node remembers no events before %s.", stamp(oldest))
	}
	return nil
}

// noteOmitted also counts events after Until: what no event changes is taken to have been as it is now.
func (r *replay) noteOmitted() {
	if slices.ContainsFunc(r.Records, func(x explain.Record) bool { return !x.Event.At.Before(r.Since) && x.Omitted != (explain.Omitted{}) }) {
		r.note("The node has kept only a part of very large events, so steps may be missing, and expected answers may be those of another time.")
	}
}

func (r *replay) checkSize() error {
	if len(r.lines) > maxLines {
		return fmt.Errorf("the history of these %d services has more than %d steps: name fewer services", len(r.services), maxLines)
	}
	return nil
}

func (r *replay) covers(t time.Time) bool { return !t.Before(r.Since) && !t.After(r.Until) }

// longAgo is the time for what was already true at the oldest event.
func (r *replay) longAgo() time.Time { return r.Records[0].Event.At.Add(-settled - time.Second) }

func (r *replay) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
