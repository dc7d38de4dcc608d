package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

const (
	startGraceFile = "start-grace.json"
	startGraceStep = time.Second // the unit in which the file counts, and so the most that a killed process forgets
)

// startGrace tells the leader that the machine of this node may still be starting its application: see rota.StartGrace.
//
// A node cannot tell a reboot from its own restart. So the grace of an address ends early if a check fails there after it
// has passed: the application had started, and its failure is news. And a check gets its grace only once until it passes,
// because a node that restarts again and again would otherwise keep the clients at a dead server.
type startGrace struct {
	log       *slog.Logger
	path      string               // of the file with the usedGrace
	age       func() time.Duration // of this process
	votes     func() *rota.Report  // of this node
	state     func() *state.State
	addresses func() []netip.Addr // of this machine
	inherited usedGrace           // by earlier processes; only read sets it

	mu      sync.Mutex     // guards the fields below
	catalog *state.Catalog // from which targets is
	own     []netip.Addr   // for which targets is
	targets []rota.Target  // on this machine, of services that wait for a person
	passed  map[rota.TargetID]bool
	failed  []netip.Addr // the addresses whose grace has ended early
	used    usedGrace    // by this process and the earlier ones
}

// usedGrace says for how long the node has run while a target failed, counted from the first start after it last passed.
type usedGrace map[rota.TargetID]time.Duration

// read takes over what earlier processes have stored.
func (g *startGrace) read() {
	g.passed, g.used = map[rota.TargetID]bool{}, usedGrace{}
	if err := lifecycle.ReadJSON(g.path, &g.inherited); err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.log.Warn("cannot read how long rota has waited for this server's application, so the two minutes begin again",
			"file", g.path, "err", err)
		g.inherited = nil
	}
	maps.DeleteFunc(g.inherited, func(_ rota.TargetID, d time.Duration) bool { return d <= 0 })
	maps.Copy(g.used, g.inherited)
}

// addTo returns the report with Report.Starting.
func (g *startGrace) addTo(r *rota.Report) *rota.Report {
	marked := *r
	marked.Starting, _ = g.update()
	return &marked
}

// run keeps the file up to date, and asks for a new report when the grace of an address ends. It also counts the time in
// which no leader wants reports.
func (g *startGrace) run(ctx context.Context, p *probing) error {
	return lifecycle.RunDetached(ctx, func() {
		var reported []netip.Addr
		stored := g.inherited
		for {
			changed := p.prober.Changed()
			var step <-chan time.Time
			if g.age() < rota.StartGrace {
				step = time.After(startGraceStep)
			}
			starting, used := g.update()
			if !slices.Equal(starting, reported) {
				reported = starting
				p.reportChanged.Fire()
			}
			if !maps.Equal(used, stored) {
				stored = used
				g.store(used)
			}
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-step:
			}
		}
	})
}

// store removes the file if it has nothing to say or cannot be written, for example on a full disk. An outdated file
// could deny an ordinary reboot its grace.
func (g *startGrace) store(used usedGrace) {
	if len(used) > 0 {
		text, _ := json.Marshal(used) // this type causes no error
		err := files.WriteBytes(g.path, 0o600, text)
		if err == nil {
			return
		}
		g.log.Debug("cannot store how long rota has waited for this server's application", "file", g.path, "err", err)
	}
	_ = os.Remove(g.path) // a disk that allows neither is reported elsewhere
}

// update returns the addresses that are starting, sorted, and what the file must have. It reads the votes under the lock,
// because an older vote after a newer one would look like a new failure.
func (g *startGrace) update() (starting []netip.Addr, used usedGrace) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r, st, age := g.votes(), g.state(), g.age()
	g.renew(r)
	if age >= rota.StartGrace {
		g.catalog, g.targets = nil, nil // an old catalog can be large
		for id := range g.used {
			g.used[id] = rota.StartGrace
			if _, exists := st.Target(id); !exists {
				delete(g.used, id)
			}
		}
		return nil, maps.Clone(g.used)
	}
	g.findTargets(st)
	g.observe(r, age)
	return g.startingAddresses(st, age), maps.Clone(g.used)
}

// renew gives the targets that pass their whole grace for the next start.
func (g *startGrace) renew(r *rota.Report) {
	for id := range g.used {
		if o := r.Opinion(id); o != nil && o.Status == rota.Up {
			delete(g.used, id)
		}
	}
}

func (g *startGrace) findTargets(st *state.State) {
	if own := g.addresses(); st.Catalog() != g.catalog || !slices.Equal(own, g.own) {
		g.catalog, g.own, g.targets = st.Catalog(), own, st.TargetsThatWait(own)
	}
}

func (g *startGrace) observe(r *rota.Report, age time.Duration) {
	for _, t := range g.targets {
		switch o := r.Opinion(t.ID); {
		case o == nil:
		case o.Status == rota.Up:
			g.passed[t.ID] = true
		case o.Status != rota.Down:
		case !g.passed[t.ID]:
			g.used[t.ID] = min(g.inherited[t.ID]+age.Truncate(startGraceStep), rota.StartGrace)
		case !slices.Contains(g.failed, t.Address):
			g.failed = append(g.failed, t.Address)
		}
	}
}

// startingAddresses returns Report.Starting. A report has only addresses, so a target whose grace is used up ends the
// grace of its address. It does not do so while another target there still has time to pass, nor if its failure already
// counts: the check "is primary" of a replica fails for months, and must not cost other checks their grace.
func (g *startGrace) startingAddresses(st *state.State, age time.Duration) (starting []netip.Addr) {
	waits, isOverdue := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, t := range g.targets {
		verdict := st.Verdict(t.ID)
		failureCounts := verdict.Status == rota.Down && !verdict.Starting
		switch {
		case g.passed[t.ID], failureCounts:
		case g.inherited[t.ID] < rota.StartGrace-age:
			waits[t.Address] = true
		default:
			isOverdue[t.Address] = true
		}
	}
	for _, t := range g.targets {
		hasTime := waits[t.Address] || !isOverdue[t.Address]
		if hasTime && !slices.Contains(g.failed, t.Address) {
			starting = append(starting, t.Address)
		}
	}
	slices.SortFunc(starting, netip.Addr.Compare)
	return slices.Compact(starting)
}
