// Package forecast answers a question of the API by an outage that continues from what a node knows. It gets nothing with which it could change the node,
// or make it wait.
//
// # Files
//
//   - What is true now: present.go
//   - What happens then: forecast.go
//   - What clients get: answers.go
package forecast

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// How much time is simulated.
const (
	usualTime   = 5 * time.Minute
	longestTime = time.Hour
)

// maxVotes limits endpoints times vantages. A simulation has the probes of all vantages in the memory of one node.
const maxVotes = 50_000

// Edit is a configuration that a reload would put in force.
type Edit struct {
	Config *config.Config // nil: none, because the file is in force
	Spec   rota.Spec      // of its event, without services
	Diff   *config.Diff
	Notes  []string

	OlderTargets *api.OlderTargets
}

type simulation struct {
	outage   *scenario.Outage
	question api.Question
	facts    scenario.Facts
	notes    []string
	present  Present
}

// Make simulates a question.
func Make(ctx context.Context, q api.Question, p Present) (*api.Forecast, error) {
	steps, err := stepsOf(q)
	if err := cmp.Or(err, checkSize(q.State.Catalog().CountAllEndpoints(), len(q.State.SpecWithoutServices().Vantages))); err != nil {
		return nil, err
	}
	s := &simulation{question: q, present: p}
	if err := s.resume(p); err != nil {
		return nil, err
	}
	s.outage.Focus = scenario.Focus{Names: q.Names, Client: q.Client, ClientMap: q.ClientMap}
	out := &api.Forecast{Index: q.State.Index(), For: timeFor(q, steps)}
	effects, err := s.outage.Effects(ctx, out.For, func() error { return s.do(ctx, p, steps) })
	if err != nil {
		return nil, err
	}
	out.Answers = s.answers(effects)
	s.noteHeld(p.Publishers)
	out.More, out.Notes = len(effects)-len(out.Answers), s.notes
	return out, nil
}

// checkSize refuses a simulation that would take too much memory.
func checkSize(endpoints, vantages int) error {
	if endpoints*vantages > maxVotes {
		return fmt.Errorf("a node simulates at most %d endpoints × vantages, not %d × %d: use `rota test` on another machine", maxVotes, endpoints, vantages)
	}
	return nil
}

func stepsOf(q api.Question) (out []scenario.Step, err error) {
	for _, text := range q.Steps {
		step, err := scenario.ParseStep(text)
		if err != nil {
			return nil, err
		}
		for _, target := range slices.Concat(step.Targets, step.From) {
			if err := q.CheckTarget(target); err != nil {
				return nil, err
			}
		}
		out = append(out, step)
	}
	return out, nil
}

// timeFor returns how long to simulate: longer if checks are slow, but never to the end of a new override, after which all would be as before.
func timeFor(q api.Question, steps []scenario.Step) time.Duration {
	d := usualTime
	for _, t := range q.State.Targets() {
		c := t.Check
		d = max(d, min(longestTime, usualTime+(c.Interval+time.Duration(c.Fall)*c.FastInterval).Truncate(time.Minute)))
	}
	for _, step := range steps {
		if step.For > 0 {
			d = min(d, step.For-time.Second)
		}
	}
	if e := q.Event; e != nil && len(e.Overrides) > 0 {
		d = min(d, e.Overrides[0].Expires.Sub(e.At)-time.Second)
	}
	return max(d, 0)
}

// do lets all of the question happen.
func (s *simulation) do(ctx context.Context, p Present, steps []scenario.Step) error {
	if s.question.Reload {
		if err := s.reload(p); err != nil {
			return err
		}
	}
	if e := s.question.Event; e != nil {
		if err := s.outage.Order(*e); err != nil {
			return fmt.Errorf("the command would be refused: %w", err)
		}
	}
	for _, step := range steps {
		switch err := cmp.Or(s.outage.Do(step), ctx.Err()); {
		case err != nil && s.question.Limited: // the error may name any service
			return fmt.Errorf("%s: this is not possible; a token that is not limited to names shows why", step)
		case err != nil:
			return fmt.Errorf("%s: %w", step, err)
		}
	}
	return nil
}

func (s *simulation) reload(p Present) error {
	edit := p.Edit
	if s.notes = append(s.notes, edit.Notes...); edit.Config == nil {
		return nil
	}
	endpoints := 0
	for v := range edit.Config.Services.All() {
		endpoints += len(v.Endpoints) + len(v.ByName)
	}
	if err := checkSize(endpoints, len(edit.Spec.Vantages)); err != nil {
		return err
	}
	in, before := scenario.FromConfig(edit.Config, s.facts), s.outage.State()
	for i := range in.Publishers {
		in.Publishers[i].Zones = p.zoneNames(&in.Publishers[i])
	}
	edit.Spec.Services = in.Spec.Services
	in.Spec = edit.Spec
	if err := s.outage.Reload(in); err != nil {
		return fmt.Errorf("the reload would be refused: %w", err)
	}
	s.noteFormerPublishers(before)
	for _, c := range explain.Consequences(before, s.outage.State()) {
		s.note("Lasting effect: %s.", c.Text)
	}
	if len(s.outage.State().TargetSet().New(before.TargetSet())) > 0 {
		s.note("New endpoints and checks are taken to work; `rota check` tries them.")
	}
	if len(in.Hosts) > len(s.facts.Hosts) {
		s.note("New host names are not looked up: their addresses here are made up.")
	}
	if len(before.Catalog().Discovered())+before.Catalog().Added().Len() > 0 {
		s.note("Services from `discover` are taken to stay as they are.")
	}
	if edit.Spec.Static != before.SpecWithoutServices().Static {
		s.note("Zones or static records would change, too.")
	}
	return nil
}

// noteFormerPublishers names the services that stay, but leave a publisher. No answer shows that.
func (s *simulation) noteFormerPublishers(before *state.State) {
	var left []string
	after := s.outage.State()
	for v := range before.ServiceList().All() {
		for _, p := range v.Publish {
			if after.ServiceList().Has(v.Name) && !after.Catalog().Publishes(v.Name, p) {
				left = append(left, v.Name.Short()+" at "+p)
			}
		}
	}
	if len(left) > 0 {
		s.note("No longer published: %s. Clients that still ask there are not simulated, and may FAIL.", humanize.Names(left, 5))
	}
}

func (s *simulation) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}
