package failures

import (
	"cmp"
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// Each trial costs some time for each service of its installation, so all trials together would cost the square of its size. But the failure of an endpoint
// depends on other services only through the change limit. So it is first tried in a small installation whose limit is stricter than the real one. If nothing is
// held there, the result is that of the whole installation. Otherwise it is tried again in that.

// batchServices is the number of services at which a small installation is full.
const batchServices = 32

// isSmallEndpoint reports whether a part is an endpoint with so few names that a small installation saves time.
func (p *part) isSmallEndpoint() bool { return p.class == Endpoint && len(p.names) <= batchServices/4 }

// batch has failures that are tried in the same installation.
type batch struct {
	failures []failure
	names    []rota.Name // its services; nil: all
}

// batches returns all single failures, and then the pairs.
func (s *survey) batches(pairs []failure) (out []batch) {
	for _, p := range s.parts {
		if p.leftOut() {
			continue
		}
		if !p.isSmallEndpoint() || len(s.services) <= batchServices {
			out = append(out, batch{failures: []failure{{p}}})
			continue
		}
		if n := len(out); n == 0 || out[n-1].names == nil || len(out[n-1].names) >= batchServices {
			out = append(out, batch{})
		}
		b := &out[len(out)-1]
		b.failures = append(b.failures, failure{p})
		for _, n := range p.names {
			b.names = appendNew(b.names, n)
		}
	}
	for _, f := range pairs {
		out = append(out, batch{failures: []failure{f}})
	}
	return out
}

func (s *survey) tryBatch(ctx context.Context, b batch) (out []result, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if f := b.failures[0]; f.class() == Pair && s.splitter != nil {
		if r, ok, err := s.splitter.try(ctx, f); ok || err != nil {
			return []result{r}, err
		}
	}
	start := s.whole
	if b.names != nil {
		if start, err = scenario.Begin(s.smallInstallation(b.names, stricterLimit), scenario.Latest); err != nil {
			return nil, err
		}
	}
	for _, f := range b.failures {
		var all result
		for i, fault := range f.faults() {
			if fault == scenario.LoseUplink && slices.ContainsFunc(all.findings, func(f Finding) bool { return f.Kind == NoMajority }) {
				continue // it would say the same
			}
			t, err := s.try(ctx, start, f, fault)
			if err == nil && start != s.whole && slices.ContainsFunc(t.effects, func(e scenario.Effect) bool { return e.Held }) {
				t, err = s.try(ctx, s.whole, f, fault)
			}
			if err != nil {
				return nil, err
			}
			r := t.result()
			if all.findings = append(all.findings, r.findings...); i == 0 || r.worst.worseThan(all.worst) {
				all.worst = r.worst
			}
		}
		out = append(out, all)
	}
	return out, nil
}

// stricterLimit is needed because a small zone would have no limit.
func stricterLimit(c *rota.MaxChange) { c.MinRecords = 0 }

func (s *survey) smallInstallation(names []rota.Name, limit func(*rota.MaxChange)) scenario.Installation {
	in, all, hosts := s.in, s.in.Spec.Services, map[rota.Name]bool{}
	in.Spec.Services, in.Hosts = nil, nil
	for _, n := range names {
		v := *serviceIn(all, n)
		limit(&v.Safety.MaxChange)
		in.Spec.Services = append(in.Spec.Services, v)
		for _, host := range v.HostNames() {
			hosts[host] = true
		}
	}
	for _, h := range s.in.Hosts {
		if hosts[h.Name] {
			in.Hosts = append(in.Hosts, h)
		}
	}
	return in
}

// serviceIn returns a service of a sorted list that has it.
func serviceIn(all []rota.Service, n rota.Name) *rota.Service {
	i, _ := slices.BinarySearchFunc(all, n, func(v rota.Service, n rota.Name) int { return cmp.Compare(v.Name, n) })
	return &all[i]
}
