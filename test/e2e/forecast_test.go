//go:build linux

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	forecasts     = flag.Uint64("forecasts", 0, "how many seeds TestForecastTimes runs; it needs a machine that is not busy")
	firstForecast = flag.Uint64("first-forecast", 1, "the first of these seeds")
)

const (
	forecastsAtOnce = 25 // they need about one processor
	outageLength    = 220 * time.Second
)

// After each step of a random outage, real processes come to the verdicts and answers that `rota test` has foretold.
func TestForecastAnswers(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	// With these seeds no two hosts change together, so the order of verdicts is certain.
	for seed, steps := range map[uint64]string{
		5:  "[reload next.yaml down 10.78.0.21 up 10.78.0.21 error 10.78.0.10]",
		18: "[down 10.78.0.10 refuse 10.78.0.20 up 10.78.0.20 up 10.78.0.10]",
	} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testhelp.Parallel(t)
			p := newOutagePlan(seed, false)
			p.addCertainSteps(t, 4)
			t.Log(p)
			if got := fmt.Sprint(p.steps); got != steps { // the engine chooses them, so it would leave out a fault that it does not notice
				t.Fatalf("the steps that change an answer are %s, want %s", got, steps)
			}
			l, f := startOutageLab(t, p), forecastsOf(t, p)[0]
			r := l.record()
			l.await("the start", r, f)
			for _, s := range p.steps {
				eventually(t, "rota takes "+s.String(), func() bool { return l.do(s) })
				f.run([]plannedStep{s}, s.at+time.Minute)
				l.await(s.String(), r, f)
			}
		})
	}
}

// During random outages, real processes give the answers that `rota test` has foretold, within one interval.
func TestForecastTimes(t *testing.T) {
	if *forecasts == 0 {
		t.Skip("`make forecasts` runs it")
	}
	var figures forecastFigures
	for first, end := *firstForecast, *firstForecast+*forecasts; first < end; first += forecastsAtOnce {
		runForecasts(t, first, min(first+forecastsAtOnce, end), &figures)
	}
	fmt.Print(&figures)
}

// runForecasts runs the seeds from first to before limit at once.
func runForecasts(t *testing.T, first, limit uint64, figures *forecastFigures) {
	var started, ended sync.WaitGroup
	started.Add(int(limit - first))
	starting := make(chan struct{}, 8)
	for seed := first; seed < limit; seed++ {
		starting <- struct{}{}
		ready := sync.OnceFunc(func() { <-starting; started.Done() })
		ended.Go(func() {
			defer ready()
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				p := newOutagePlan(seed, true)
				p.addTimedSteps(t, outageLength)
				l := startOutageLab(t, p)
				r := l.record()
				l.await("the start", r, forecastsOf(t, p)[0])
				ready()
				started.Wait() // a start takes the processors from the others
				l.play(r, outageLength)
				figures.compare(t, p, r.answers(), outageLength)
			})
		})
	}
	ended.Wait()
}

// await waits until the answers and the verdicts are the present ones of a forecast.
func (l *outageLab) await(what string, r *answerRecorder, f *forecast) {
	defer func() {
		if l.t.Failed() {
			l.t.Logf("real: %v\nforetold: %v", r.answers().last(), f.log.last())
		}
	}()
	eventually(l.t, "the answers are as foretold after "+what, func() bool { return maps.Equal(r.answers().last(), f.log.last()) })
	eventually(l.t, "the verdicts are as foretold after "+what, func() bool {
		got := map[rota.TargetID]rota.Status{}
		for _, e := range appliedEvents(l.vantages[f.Leader()].node) {
			for _, v := range e.Verdicts {
				got[v.Target] = v.Status
			}
		}
		return !slices.ContainsFunc(f.State().Targets(), func(x rota.Target) bool { return got[x.ID] != f.State().Verdict(x.ID).Status })
	})
}

// play does the steps of the plan, and writes into it when and how they have really happened.
func (l *outageLab) play(r *answerRecorder, end time.Duration) {
	r.restart()
	for i := range l.plan.steps {
		s := &l.plan.steps[i]
		time.Sleep(s.at - time.Since(r.start))
		s.refused = !l.do(*s)
		s.at = time.Since(r.start)
	}
	time.Sleep(end - time.Since(r.start))
}

// addTimedSteps adds steps for some time. A step may come while the last one still has effects.
func (p *outagePlan) addTimedSteps(t testing.TB, d time.Duration) {
	f := forecastsOf(t, p)[0]
	pause := func() time.Duration { return p.interval + time.Duration(12_000+p.IntN(20_000))*time.Millisecond }
	for f.advance(pause() / 2); f.Elapsed() < d-30*time.Second; {
		if s, ok := f.try(p.randomStep()); ok {
			p.steps = append(p.steps, s)
			f.advance(s.at + pause())
		}
	}
}

// addCertainSteps adds steps that change an answer, and always in the same way, whenever the probes and the steps come.
func (p *outagePlan) addCertainSteps(t testing.TB, count int) {
	all := forecastsOf(t, p)
	for len(p.steps) < count {
		var next []*forecast
		s, certain := p.randomStep(), true
		for i := 0; i < len(all) && certain; i++ {
			f := &forecast{all[i].Fork(), t, p, answerLog{}}
			done, ok := f.try(s)
			if next = append(next, f); i == 0 {
				s = done
			}
			f.advance(done.at + []time.Duration{time.Minute, 10 * time.Second, patience}[i%3])
			certain = ok && f.Leader() != "" && !maps.Equal(f.log.last(), all[i].log.last()) && maps.Equal(f.log.last(), next[0].log.last())
		}
		if certain {
			p.steps, all = append(p.steps, s), next
		}
	}
}

// forecast runs a plan as `rota test` does, and notes all answers.
type forecast struct {
	*scenario.Outage
	t    testing.TB
	plan *outagePlan
	log  answerLog
}

// forecastsOf returns all variants that `rota test` runs. The first has the phase scenario.Latest, the last scenario.Earliest.
func forecastsOf(t testing.TB, p *outagePlan) (out []*forecast) {
	variants, err := scenario.Variants(p.load(t, p.config(p.services)))
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range variants {
		f := &forecast{o, t, p, answerLog{}}
		f.advance(0)
		out = append(out, f)
	}
	return out
}

func (p *outagePlan) load(t testing.TB, text string) scenario.Installation {
	env := map[string]string{"NAME": "n1", "SITE": "ams", "DIR": "data", "HOST": "192.0.2.1", "BIND": "192.0.2.2"}
	c, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{NoSecrets: true, Env: func(k string) (string, bool) { return env[k], env[k] != "" }}))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return scenario.FromConfig(c, scenario.Facts{Nodes: p.nodes})
}

// try does a step now, and fills in the rest of it. It returns false if its target does not exist, or if a command has no leader to go to.
func (f *forecast) try(s plannedStep) (plannedStep, bool) {
	var err error
	if s.at, s.node = f.Elapsed(), f.Leader(); s.Verb == scenario.Reload {
		err = f.Reload(f.plan.load(f.t, s.config))
	} else {
		err = f.Do(s.Step)
	}
	s.refused = errors.As(err, new(*scenario.RefusedError))
	isCommand := slices.Contains([]scenario.Verb{scenario.Drain, scenario.Ready, scenario.Failback, scenario.Reload}, s.Verb)
	return s, (err == nil || s.refused) && (!isCommand || s.node != "")
}

// run does steps at their times, and returns which are refused.
func (f *forecast) run(steps []plannedStep, end time.Duration) (refused []bool) {
	for _, s := range steps {
		f.advance(s.at)
		s, _ = f.try(s)
		refused = append(refused, s.refused)
	}
	f.advance(end)
	return refused
}

func (f *forecast) advance(until time.Duration) {
	for more := true; more; _, more = f.Next(until) {
		for _, q := range f.plan.questions() {
			f.log.add(q, f.Elapsed(), f.answer(q))
		}
	}
}

func (f *forecast) answer(q dnsQuestion) string {
	c := scenario.Client{Publisher: rota.Embedded, Node: q.server}
	if q.server == "bind" {
		c = scenario.Client{Publisher: q.server}
	}
	for network, place := range f.State().Catalog().SiteMap().Networks() {
		if network.Addr().String() == clientsOf(q.site) {
			c.Place = place
		}
	}
	a := f.Answer(rota.MustParseName(q.name), c)
	if a.NoServer {
		return noServer
	}
	return answerText(a.Data(), a.TTL)
}

const noServer = "no server"

func answerText(data []string, ttl uint32) string {
	if len(data) == 0 {
		return "no records"
	}
	slices.Sort(data)
	return fmt.Sprintf("%s TTL %d", strings.Join(data, " "), ttl)
}
