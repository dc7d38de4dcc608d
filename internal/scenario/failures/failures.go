package failures

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// settleTime is how long a failure is watched after the slowest check and the slowest publisher could have acted.
const settleTime = 2 * time.Minute

// Options say what to try.
type Options struct {
	Nodes  []scenario.Node // nil: they are guessed
	Pairs  int             // at most; negative: as many as suit the size of the installation
	Ignore []string        // accepted findings: KIND, or KIND:NAME
}

// survey is what all trials share. It never changes.
type survey struct {
	*inventory
	in           scenario.Installation
	positions    *config.Positions
	nodesGuessed bool
	whole        *scenario.Outage // before any failure
	services     map[rota.Name]*rota.Service
	limit        time.Duration // of a trial
	splitter     *pairSplitter // nil: each pair is tried in the whole installation
}

// Try tries the failures. c must have its Positions. The report depends neither on the clock nor on the number of processors.
func Try(ctx context.Context, c *config.Config, o Options) (*Report, error) {
	if c.Services.Len() == 0 {
		return nil, errors.New("the configuration has no services to test; for those that `discover` finds, use `rota explain NAME --if`")
	}
	s, err := newSurvey(c, o.Nodes)
	if err != nil {
		return nil, err
	}
	if o.Pairs < 0 {
		o.Pairs = s.defaultPairs()
	}
	s.splitter = s.newPairSplitter()
	pairs := s.pairs(o.Pairs)
	batches := s.batches(pairs)
	results := make([][]result, len(batches))
	g, within := errgroup.WithContext(ctx)
	g.SetLimit(parallelTrials())
	for i, b := range batches {
		g.Go(func() (err error) {
			results[i], err = s.tryBatch(within, b)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	r := newReport(slices.Concat(results...), slices.Concat(s.disabled(), s.unsupported(c)), o.Ignore, s.accepts)
	if err := s.tryCures(ctx, r.Findings); err != nil {
		return nil, err
	}
	r.PairsLeftOut, r.Assumed = s.countPairs()-int64(len(pairs)), append(r.Assumed, s.in.Assumed...)
	r.Assumed = append(r.Assumed, s.assumedOfNetwork())
	return r, nil
}

// parallelTrials is limited, because each trial may need the memory of a whole state.
func parallelTrials() int { return min(runtime.GOMAXPROCS(0), 8) }

func newSurvey(c *config.Config, nodes []scenario.Node) (_ *survey, err error) {
	s := &survey{
		in: scenario.FromConfig(c, scenario.Facts{Nodes: nodes}), positions: c.Positions,
		nodesGuessed: len(nodes) == 0 && c.Cluster.Election == config.Raft,
	}
	for i, p := range s.in.Publishers {
		if p.DryRun {
			s.in.Publishers[i].DryRun = false
			s.assume("Publishers write in spite of `dry_run`.")
		}
	}
	if err = s.begin(); err != nil {
		return nil, err
	}
	if have, need := s.whole.Votes(); have < need {
		return nil, fmt.Errorf("%s: a verdict needs %d votes, and there are only %d: lower the quorum, or name all nodes with --nodes", c.Positions.Of("vantage"), need, have)
	}
	if slices.ContainsFunc(s.in.Spec.Services, func(v rota.Service) bool { return v.IsPlaced() }) {
		s.assume("A site's own clients are in proportion to the weights of its endpoints.")
	}
	if slices.ContainsFunc(s.parts, (*part).leftOut) {
		s.assume(fmt.Sprintf("Of a name with more than %d endpoints, only the first ones are tried.", manyEndpoints))
	}
	s.assumeSwitchedOff()
	s.in.Assumed = append(s.in.Assumed, slices.Concat(s.in.NodesElsewhere(), s.in.SharedMachines())...)
	if unsited := slices.DeleteFunc(slices.Clone(s.parts), func(p *part) bool { return p.class != Endpoint || len(p.sites) > 0 }); len(unsited) > 2 {
		s.assume("Endpoints without a `site` do not fail together.")
	}
	hasSites := slices.ContainsFunc(s.parts, func(p *part) bool { return p.class == Site })
	nodeInSite := slices.ContainsFunc(s.parts, func(p *part) bool { return p.class == Node && len(p.sites) > 0 })
	if hasSites && !nodeInSite {
		s.assume("rota runs in none of the sites; otherwise use --nodes.")
	} else if s.nodesGuessed {
		s.assume("--nodes says how many nodes there are, and where.")
	}
	for _, n := range nodes {
		if s.in.Addresses[n.Name] == nil && !slices.ContainsFunc(s.parts, func(p *part) bool { return p.target == "site:"+n.Site }) {
			s.assume(fmt.Sprintf("Node %s is alone at site %q.", n.Name, n.Site))
		}
	}
	return s, nil
}

// begin starts the installation, and finds its parts.
func (s *survey) begin() (err error) {
	if s.whole, err = scenario.Begin(s.in, scenario.Latest); err != nil {
		return err
	}
	st := s.whole.State()
	s.inventory, s.limit, s.services = newInventory(st, s.in.Nodes), slowestFailover(s.in, st)+settleTime, map[rota.Name]*rota.Service{}
	for v := range st.ServiceList().All() {
		s.services[v.Name] = v
	}
	return nil
}

func (s *survey) assume(sentence string) { s.in.Assumed = appendNew(s.in.Assumed, sentence) }

// assumeSwitchedOff names the endpoints with the key `state`, because the results would differ without that key.
func (s *survey) assumeSwitchedOff() {
	var keys []string
	for _, v := range s.in.Spec.Services {
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			if rota.HasState(e) {
				keys = append(keys, v.Name.Short()+"/"+e.Key())
			}
		}
	}
	if len(keys) > 0 {
		s.assume("The key `state` keeps " + humanize.Names(humanize.Distinct(keys), 3) + " switched off.")
	}
}

// slowestFailover returns a time that no failover exceeds unless something prevents it.
func slowestFailover(in scenario.Installation, st *state.State) time.Duration {
	var check, write time.Duration
	for _, t := range st.Targets() {
		c := t.Check
		check = max(check, c.MaxAge, c.SlowInterval+time.Duration(max(c.Fall, c.Rise))*(c.Interval+c.Timeout))
	}
	for _, p := range in.Publishers {
		write = max(write, p.MinGap)
	}
	return check + write + in.Lease + in.Spec.Quorum.MaxAge
}

func doAll(o *scenario.Outage, steps []scenario.Step) error {
	for _, step := range steps {
		if err := o.Do(step); err != nil {
			return fmt.Errorf("%s: %w", step, err)
		}
	}
	return nil
}
