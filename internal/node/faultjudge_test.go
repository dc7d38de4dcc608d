package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

const (
	maxOutage    = 25 * time.Second // see contributing/promises.md
	lateProbes   = 15 * time.Second // more, if the holder of a Lease fails only when it stores the verdict: standbys begin to probe after that
	maxRecovery  = 45 * time.Second // until an endpoint that works again is known to be up: slow_interval, and the probes for rise
	maxAgreement = 5 * time.Minute  // includes the hold of an endpoint that flaps, and the pauses of a publisher that has failed
	maxMessage   = 8 * time.Minute  // see docs/guides/notify.md
	maxAllClear  = 30 * time.Minute // a problem that has returned is resolved later
)

// faultJudge compares what clients and receivers get from nodes with faultsText with what has really happened. DESIGN.md lists what it demands, and what
// it does not. After the first violation it lets no more time pass.
type faultJudge struct {
	c         *quickCluster
	violation string

	configured map[string][]string      // addresses by service, sorted; for edited also the former ones of this round
	endpoints  map[string]endpointTruth // those that have never failed are missing
	started    map[*quickNode]time.Time
	disturbed  time.Time // when the last fault of rota's machines began
	held       bool      // all nodes have agreed on the standby of db

	rounds [][2]time.Time // when faults began and ended

	// Until the next agreement.
	frozen     bool
	storeFails bool                // a disk or the ConfigMap
	misled     map[*quickNode]bool // its probes of mainSite fail

	mu     sync.Mutex            // guards drains
	drains map[string]drainOrder // by endpoint
}

type endpointTruth struct {
	dead  bool
	since time.Time
}

// drainOrder is zero unless it was accepted. A request that has failed may count, too.
type drainOrder struct {
	acceptedBy *quickNode
	at         time.Time
}

func newFaultJudge(c *quickCluster) *faultJudge {
	return &faultJudge{
		c: c, endpoints: map[string]endpointTruth{}, started: map[*quickNode]time.Time{}, misled: map[*quickNode]bool{}, drains: map[string]drainOrder{},
		configured: map[string][]string{
			"www": {mainSite, standbySite}, "pool": {poolHost, "192.0.2.12", "192.0.2.13"}, "db": {mainDB, standbyDB},
			"orders": {"192.0.2.31", "192.0.2.32", "192.0.2.33", "192.0.2.34"}, "edited": {"192.0.2.40"},
		},
	}
}

func (j *faultJudge) violated(format string, args ...any) {
	j.violation = cmp.Or(j.violation, time.Now().UTC().Format(time.TimeOnly)+" "+fmt.Sprintf(format, args...))
}

func (j *faultJudge) wantAccepted(err error) {
	if err != nil {
		j.violated("without a fault: %v", err)
	}
}

func (j *faultJudge) noteDrain(endpoint string, o drainOrder) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.drains[endpoint] = o
}

func (j *faultJudge) drain(endpoint string) (o drainOrder, requested bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	o, requested = j.drains[endpoint]
	return o, requested
}

func (j *faultJudge) running() []*quickNode {
	return slices.DeleteFunc(slices.Clone(j.c.nodes), func(m *quickNode) bool { return m.running.Load() == nil })
}

// watch lets time pass, and asks each name server for each name once a second.
func (j *faultJudge) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && j.violation == ""; time.Sleep(time.Second) {
		for _, m := range j.running() {
			for service := range j.configured {
				if got, err := m.resolve(service + ".lb.test"); err != nil {
					j.violated("%s does not answer: %v", m.name, err)
				} else if why := j.whyWrong(m, service, got); why != "" {
					j.violated("%s answers %v for %s: %s", m.name, got, service, why)
				}
			}
		}
	}
}

// whyWrong judges an answer at any time.
func (j *faultJudge) whyWrong(m *quickNode, service string, got []string) string {
	if len(got) == 0 {
		return "no address"
	}
	for _, a := range got {
		switch order, _ := j.drain(a); {
		case !slices.Contains(j.configured[service], a):
			return a + " is not configured"
		case a == mainDB && j.held:
			return "nobody has ordered a failback"
		case order.acceptedBy == m && time.Now().After(order.at) && !j.frozen:
			return "it has accepted a drain of " + a
		case j.mustHaveLeft(m, service, a):
			return fmt.Sprintf("%s is dead for %v", a, time.Since(j.endpoints[a].since))
		}
	}
	for _, a := range j.configured[service] {
		if service != "edited" && !slices.Contains(got, a) && !j.mayBeMissing(m, a) {
			return "nothing is wrong with " + a
		}
	}
	return ""
}

// mustHaveLeft reports whether a node has had the time and the means to replace a dead endpoint.
func (j *faultJudge) mustHaveLeft(m *quickNode, service, endpoint string) bool {
	e, limit := j.endpoints[endpoint], maxOutage
	if j.storeFails && j.c.mode == modeLease {
		limit += lateProbes
	}
	if !e.dead || j.frozen || service == "db" || min(time.Since(e.since), time.Since(j.disturbed), time.Since(j.started[m])) <= limit {
		return false
	}
	return slices.ContainsFunc(j.configured[service], func(other string) bool {
		return !j.endpoints[other].dead && time.Since(j.endpoints[other].since) > maxRecovery && (other != mainSite || len(j.misled) == 0)
	})
}

// mayBeMissing reports whether a node has any reason to leave out an endpoint.
func (j *faultJudge) mayBeMissing(m *quickNode, endpoint string) bool {
	_, drained := j.drain(endpoint)
	_, failed := j.endpoints[endpoint]
	misled := j.misled[m] || len(j.misled) > 1 || len(j.misled) == 1 && j.c.mode == modeLease // there only the holder votes
	return drained || failed || endpoint == standbySite || endpoint == standbyDB || endpoint == mainSite && misled
}

// await watches the answers until nothing lacks.
func (j *faultJudge) await(limit time.Duration, lacks func() string) {
	for begun := time.Now(); j.violation == ""; j.watch(5 * time.Second) {
		if what := lacks(); what == "" {
			return
		} else if time.Since(begun) > limit {
			j.violated("after %v, %s", limit, what)
		}
	}
}

// awaitAgreement waits until all nodes follow a leader and give the right answers. From then on, past faults excuse nothing.
func (j *faultJudge) awaitAgreement() {
	j.watch(maxRecovery) // until all votes are from after the faults
	j.await(maxAgreement, j.whyNoAgreement)
	j.frozen, j.storeFails, j.held = false, false, slices.Contains(j.answer(j.c.nodes[0], "db"), standbyDB)
	clear(j.misled)
	maps.DeleteFunc(j.endpoints, func(a string, e endpointTruth) bool { return !e.dead && !(a == mainDB && j.held) })
	j.configured["edited"] = j.rightAnswer("edited", nil)
}

func (j *faultJudge) answer(m *quickNode, service string) []string {
	got, _ := m.resolve(service + ".lb.test") // watch reports errors
	return got
}

func (j *faultJudge) whyNoAgreement() string {
	first := j.c.nodes[0]
	for _, m := range j.c.nodes {
		if s := m.status(); !s.Healthy || !s.AloneSince.IsZero() {
			return fmt.Sprintf("%s is not healthy: %q; leader: %q; alone since %v", m.name, s.Trouble, s.Leader, s.AloneSince)
		}
		for service := range j.configured {
			if got, want := j.answer(m, service), j.rightAnswer(service, j.answer(first, service)); !slices.Equal(got, want) {
				return fmt.Sprintf("%s answers %v for %s, want %v", m.name, got, service, want)
			}
		}
	}
	have, err := j.c.servers["bind"].Read(j.c.t.Context(), quickZone+".", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}})
	if err != nil || len(have.Sets) != 1 || !slices.Equal(have.Sets[0].Data, j.rightAnswer("www", have.Sets[0].Data)) {
		return fmt.Sprintf("the other DNS has %v; error: %v", have.Sets, err)
	}
	return ""
}

// rightAnswer returns the answer without faults of rota. Where several are right, it prefers the given one.
func (j *faultJudge) rightAnswer(service string, given []string) []string {
	usable := slices.DeleteFunc(slices.Clone(j.configured[service]), func(a string) bool {
		order, requested := j.drain(a)
		return j.endpoints[a].dead || order.acceptedBy != nil || requested && !slices.Contains(given, a)
	})
	_, dbFailed := j.endpoints[mainDB]
	switch {
	case len(usable) == 0, service == "db" && dbFailed && slices.Equal(given, []string{standbyDB}):
		return given
	case service == "www", service == "db":
		return usable[:1]
	case service == "edited":
		return usable[len(usable)-1:]
	}
	return usable
}

// openProblems returns the kinds of the problems that receivers know, by their ids. With onlyStored it leaves out those that the next leader
// may not know.
func (j *faultJudge) openProblems(onlyStored bool) map[string]string {
	j.c.mu.Lock()
	defer j.c.mu.Unlock()
	open := map[string]string{}
	for _, x := range j.c.messages {
		for _, p := range x.Over {
			delete(open, p.ID)
		}
		const storing = 15 * time.Second
		if onlyStored && x.mayLead && slices.ContainsFunc(j.rounds, func(r [2]time.Time) bool { return r[0].Sub(x.At) < storing && x.At.Sub(r[1]) < storing }) {
			continue
		}
		for _, p := range x.Open {
			open[p.ID] = p.Kind
		}
	}
	return open
}

func (j *faultJudge) awaitStallReported() {
	j.await(maxMessage, func() string {
		for _, kind := range j.openProblems(false) {
			if (&status.Problem{Kind: kind}).StopsVerdicts() {
				return ""
			}
		}
		if len(j.running()) == 0 {
			return ""
		}
		return fmt.Sprint("receivers do not know that nothing can be committed, only ", j.openProblems(false))
	})
}

func (j *faultJudge) awaitAllClear() {
	j.await(maxAllClear, func() string {
		for _, m := range j.c.nodes {
			if all := m.problems(); len(all) > 0 {
				return m.name + " still says: " + all[0].Text
			}
		}
		if open := j.openProblems(true); len(open) > 0 {
			return fmt.Sprint("these alerts are not resolved: ", open)
		}
		return ""
	})
}
