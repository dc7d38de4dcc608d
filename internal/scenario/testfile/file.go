package testfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// Options say how a file is run. Only Load is needed.
type Options struct {
	Load     func(path string) (*config.Config, error)
	Config   string         // instead of the configuration that the file names
	Only     *regexp.Regexp // for the names of tests
	Timeline bool           // fill Test.Timeline

	CheckReload func(old, next *config.Config) error // why a node would refuse a valid configuration
}

// maxProblems limits the errors that are reported for one file.
const maxProblems = 50

var phaseTexts = [...]string{
	scenario.Latest:   "if the first probe comes a whole interval later",
	scenario.Spread:   "if the probes are spread over the interval",
	scenario.Earliest: "if the first probe comes at once",
}

// file has what the tests of one file share.
type file struct {
	Options
	facts    scenario.Facts
	first    *configuration
	reloaded map[string]*configuration // by path
	hosts    map[string][]netip.Addr   // of all configurations, because a DNS may keep what a reload removes; the names have no last dot
	problems []syntax.Problem
	assumed  []string
}

// Run runs the tests of a file. A test that fails is no error. A wrong configuration is, and so is a name that it does not have.
func Run(ctx context.Context, tests *config.TestFile, o Options) (*Result, error) {
	f := &file{Options: o, facts: factsOf(tests), reloaded: map[string]*configuration{}, hosts: map[string][]netip.Addr{}}
	if f.Config == "" {
		if tests.Config.Text == "" {
			return nil, fmt.Errorf("%s names no configuration: add config: FILE", tests.Name)
		}
		f.Config = tests.Config.Path(tests.Config.Text)
	}
	if f.first = f.load(f.Config); f.first.err != nil {
		if o.Config == "" && f.isMissing(tests.Config, f.Config) {
			return nil, f.failed()
		}
		return nil, f.first.err
	}
	if len(tests.Nodes) > 1 && f.first.config.Cluster.Election != config.Raft {
		f.report(tests.NodesAt.Problem("several nodes need `cluster: {election: raft}` in " + f.Config))
	}
	f.facts.Nodes, f.facts.Addresses = f.first.Nodes, f.first.Addresses // a reload does not change them
	f.assume(f.first.NodesElsewhere()...)
	var plans []*plan
	for _, t := range tests.Tests {
		if p := f.plan(t); o.Only == nil || o.Only.MatchString(t.Name.Text) {
			plans = append(plans, p)
		}
	}
	f.noteUnusedHosts()
	if err := f.failed(); err != nil {
		return nil, err
	}
	results, err := f.runAll(ctx, plans)
	if err := cmp.Or(err, f.failed()); err != nil {
		return nil, err
	}
	return &Result{File: tests.Name, Config: f.Config, Assumed: f.assumed, Tests: results}, nil
}

func factsOf(tests *config.TestFile) scenario.Facts {
	facts := scenario.Facts{Start: tests.Start, Hosts: tests.Hosts}
	for _, n := range tests.Nodes {
		facts.Nodes = append(facts.Nodes, scenario.Node(n))
	}
	return facts
}

func (f *file) runAll(ctx context.Context, plans []*plan) (out []Test, err error) {
	starts, err := scenario.Variants(f.first.Installation) // the slowest is first, and is shown if all have the same result
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Config, err)
	}
	for _, p := range plans {
		var runs []*run
		for i, start := range starts {
			if i > 0 && start.Phase() == starts[i-1].Phase() && slices.ContainsFunc(runs, func(r *run) bool { return len(r.failures) > 0 }) {
				continue // more seeds only serve to find a failure
			}
			r := newRun(f, p, start.Fork())
			if err := r.all(ctx); err != nil {
				return nil, err
			}
			runs = append(runs, r)
		}
		out = append(out, resultOf(p, runs))
	}
	return out, nil
}

// resultOf joins the runs of all phases. Of the failures of one step it takes the one that lasts longest.
func resultOf(p *plan, runs []*run) Test {
	worst, count := map[*step]*failure{}, map[*step]int{}
	for _, r := range runs {
		for s, f := range r.failures {
			if count[s]++; worst[s] == nil || f.until > worst[s].until {
				worst[s] = f
			}
		}
	}
	t := Test{Name: p.name.Text, Line: p.name.Line(), Passed: len(worst) == 0, Warning: p.warning(), Timeline: runs[0].timeline}
	byTime := func(a, b *step) int { return cmp.Or(cmp.Compare(worst[a].At, worst[b].At), a.number-b.number) }
	for i, s := range slices.SortedFunc(maps.Keys(worst), byTime) {
		f := worst[s]
		if count[s] < len(runs) {
			f.Timing = "it fails " + phaseTexts[f.run.outage.Phase()] + ", but not always"
		}
		if i == 0 {
			t.Timeline = f.run.timeline
		}
		t.Failures = append(t.Failures, f.Failure)
	}
	return t
}

func (f *file) report(p syntax.Problem) {
	if !f.isFull() && !slices.Contains(f.problems, p) {
		f.problems = append(f.problems, p)
	}
}

// reportError reports the problems of a configuration in their own file, and any other error at a value.
func (f *file) reportError(at config.Written, err error) {
	all, ok := errors.AsType[*syntax.Errors](err)
	if !ok {
		f.report(at.Problem(err.Error()))
		return
	}
	for _, p := range all.Problems {
		f.report(p)
	}
}

func (f *file) isFull() bool { return len(f.problems) == maxProblems }

func (f *file) failed() error {
	if len(f.problems) == 0 {
		return nil
	}
	slices.SortStableFunc(f.problems, func(a, b syntax.Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column)
	})
	return &syntax.Errors{Problems: f.problems}
}

func (f *file) assume(sentences ...string) {
	for _, s := range sentences {
		if !slices.Contains(f.assumed, s) {
			f.assumed = append(f.assumed, s)
		}
	}
}

// noteUnusedHosts reports no error, because the file may be meant for several configurations.
func (f *file) noteUnusedHosts() {
	used := map[rota.Name]bool{}
	for _, c := range append(slices.Collect(maps.Values(f.reloaded)), f.first) {
		for _, v := range c.services {
			for _, n := range v.HostNames() {
				used[n] = true
			}
		}
	}
	for _, h := range f.facts.Hosts {
		if !used[h.Name] {
			f.assumed = append(f.assumed, "No endpoint has the host name "+h.Name.Short()+".")
		}
	}
}
