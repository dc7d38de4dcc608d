package failures

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// Most pairs have an endpoint, and differ from their two single failures only at the names that both parts touch. For
// example, if a site fails together with a server of www, all other names fare as if only the site had failed. Such a
// pair is therefore tried in an installation with only these names, and each part is tried alone once for all its pairs.

// pairSplitter tries pairs in that way. Several goroutines may use it.
type pairSplitter struct {
	*survey
	alone memo[*part, partAlone]
	small memo[string, *scenario.Outage] // by the names of its services
}

// partAlone is the share of a part in the result of its pairs.
type partAlone struct {
	worst       []Case // of each name
	hasFindings bool
}

// memo computes the value of each key once.
type memo[K comparable, V any] struct{ values sync.Map }

func (m *memo[K, V]) get(key K, compute func() (V, error)) (V, error) {
	once, _ := m.values.LoadOrStore(key, sync.OnceValues(compute))
	return once.(func() (V, error))()
}

// newPairSplitter returns nil if a failure at one name can affect another name. That is so with a publisher, because of
// its change limit and its pauses, and with a node that runs on an endpoint.
func (s *survey) newPairSplitter() *pairSplitter {
	if len(s.in.Publishers) > 0 || len(s.in.Addresses) > 0 {
		return nil
	}
	for _, v := range s.services {
		if !s.standsAlone(v) {
			return nil
		}
	}
	return &pairSplitter{survey: s}
}

// standsAlone reports whether the answers of a service depend only on its own endpoints and on rota's vantages.
func (s *survey) standsAlone(v *rota.Service) bool {
	if v.Safety.Fallback != "" || v.Policy.ExpectUp > 0 {
		return false
	}
	return !slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool {
		hasMonitor := slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return e.Probed(u) != e.Address })
		isOtherSite := func(site *part) bool { return site.target != "site:"+e.Site } // another service has said so
		return hasMonitor || slices.ContainsFunc(s.byAddress[e.Address].sites, isOtherSite)
	})
}

// try returns false if the pair has to be tried in the whole installation.
func (s *pairSplitter) try(ctx context.Context, f failure) (r result, ok bool, err error) {
	i := slices.IndexFunc(f, (*part).isSmallEndpoint)
	if i < 0 {
		return r, false, nil
	}
	endpoint, other := f[i], f[1-i]
	shared := slices.DeleteFunc(slices.Clone(endpoint.names), func(n rota.Name) bool { return !s.touches(other, n) })
	if r, err = s.tryShared(ctx, f, shared); err != nil {
		return r, false, err
	}
	steps := stepTexts(f.steps(scenario.Down))
	for _, p := range f {
		if p.class == Endpoint && len(p.names) == len(shared) { // it has no other names
			continue
		}
		alone, err := s.alone.get(p, func() (partAlone, error) { return s.tryAlone(ctx, p) })
		if err != nil || alone.hasFindings { // A finding names the pair, and so do its cures.
			return r, false, err
		}
		for _, c := range alone.worst {
			isFirstOfEqual := !r.worst.worseThan(c) && c.Name < r.worst.Name
			if (c.worseThan(r.worst) || isFirstOfEqual) && !slices.Contains(shared, c.Name) {
				r.worst = c
			}
		}
	}
	r.worst.Steps = steps
	return r, true, nil
}

// touches reports whether the failure of a part can change the answers of a service.
func (s *pairSplitter) touches(p *part, n rota.Name) bool {
	failsWithPart := func(e rota.Endpoint) bool { return failure{p}.includes(s.byAddress[e.Address]) }
	return p.vantages > 0 || slices.ContainsFunc(s.services[n].Endpoints, failsWithPart)
}

// tryShared tries a pair at the names that both parts touch.
func (s *pairSplitter) tryShared(ctx context.Context, f failure, names []rota.Name) (result, error) {
	if len(names) == 0 {
		return result{worst: Case{Class: Pair}}, nil
	}
	start, err := s.small.get(fmt.Sprint(names), func() (*scenario.Outage, error) {
		return scenario.Begin(s.smallInstallation(names, stricterLimit), scenario.Latest)
	})
	if err != nil {
		return result{}, err
	}
	t, err := s.survey.try(ctx, start, f, scenario.Down)
	if err != nil {
		return result{}, err
	}
	return t.result(), nil
}

func (s *pairSplitter) tryAlone(ctx context.Context, p *part) (out partAlone, _ error) {
	t, err := s.survey.try(ctx, s.whole, failure{p}, scenario.Down)
	if err != nil {
		return out, err
	}
	t.failure = failure{p, p} // The effects are judged by the rules for pairs.
	for rest := t.effects; len(rest) > 0; {
		end := 1
		for end < len(rest) && rest[end].Name == rest[0].Name {
			end++
		}
		t.effects, rest = rest[:end], rest[end:]
		r := t.result()
		out.hasFindings = out.hasFindings || len(r.findings) > 0
		if r.worst.Name != "" {
			out.worst = append(out.worst, r.worst)
		}
	}
	return out, nil
}
