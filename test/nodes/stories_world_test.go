package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/promises"
	"github.com/rota-dns/rota/internal/util/clock"
)

// storyWorld is the world of TestRoutine, with a database, public name servers and a person. It keeps the record that
// the judge reads.
type storyWorld struct {
	*routineRun
	ctx        context.Context // ends with the story
	background sync.WaitGroup  // what goes on after its event, such as the start of rota-drain@

	recordMu sync.Mutex // guards the fields below
	record   promises.Record
	states   map[partState]bool
	promote  *time.Timer       // see followDatabase; nil: no promotion is under way
	units    map[string]func() // by machine: kills the start of rota-drain@
}

type partState struct {
	part  string
	state promises.State
}

// storyWarmUp lets the probes spread, and the start of the nodes lie well before the story.
const storyWarmUp = time.Minute

// newStoryWorld starts the nodes, and waits until all names are published and ready.
func newStoryWorld(t *testing.T, dir string, layout routineLayout, services []storyService) *storyWorld {
	w := &storyWorld{
		routineRun: &routineRun{layout: layout, meter: newClientMeter(), main: routineMain, standby: routineStandby},
		states:     map[partState]bool{},
		units:      map[string]func(){},
	}
	w.record = promises.Record{Began: time.Now(), Main: w.main, Standby: w.standby, DNS: []string{"bind", storyPrimary}}
	w.set(w.standby, promises.Replica, true)

	text := "notify: [{type: webhook, url: \"https://hooks.example.test/\"}]\nservices:\n"
	for _, s := range services {
		text += s.definition()
		w.record.Names = append(w.record.Names, promises.Name{Name: s.name, Plan: s.plan})
	}
	nodetest.Start(t, dir, text, nodetest.InMode(layout.mode, len(layout.machines)), w.prepare, w.connect)
	for _, m := range w.Nodes {
		w.record.Nodes = append(w.record.Nodes, promises.Node{Name: m.Name, Machine: m.Host})
	}
	time.Sleep(storyWarmUp)
	w.Await("the nodes are calm after their start", w.isCalm)
	if told := w.messagesSince(time.Time{}); len(told) > 0 {
		t.Fatalf("the installation has caused a message: %s", told[0].Text)
	}
	w.startRecord()

	ctx, cancel := context.WithCancel(context.Background())
	w.ctx = ctx
	t.Cleanup(w.background.Wait)
	t.Cleanup(cancel)
	return w
}

// connect is the option that adds the parts which TestRoutine lacks.
func (w *storyWorld) connect(c *nodetest.Cluster) {
	c.Names = []string{"n1", "n2", "n3"} // the judge looks for these words in messages
	c.Receiver = w.receive
	w.web.refuses = w.isReplicaAskedForPrimary
	w.connectDNS(c)
}

// startRecord makes the present the time 0. Of the installation, only the last answer for each name stays in the record.
func (w *storyWorld) startRecord() {
	w.Begun = time.Now()
	w.write(func(r *promises.Record, now time.Duration) {
		last := map[string]promises.Answer{}
		for _, a := range r.Answers {
			a.At = -storyWarmUp
			last[a.Name] = a
		}
		r.Began, r.Answers = w.Begun, nil
		for _, n := range r.Names {
			if len(last[n.Name].Addresses) == 0 {
				w.T.Errorf("%s is not published", n.Name)
			}
			r.Answers = append(r.Answers, last[n.Name])
		}
		for i := range r.Changes {
			r.Changes[i].At -= now
		}
	})
}

// write gives access to the record.
func (w *storyWorld) write(edit func(r *promises.Record, now time.Duration)) {
	w.recordMu.Lock()
	defer w.recordMu.Unlock()
	edit(&w.record, time.Since(w.record.Began))
}

func (w *storyWorld) note(format string, args ...any) {
	w.write(func(r *promises.Record, now time.Duration) {
		r.Notes = append(r.Notes, promises.Note{At: now, Text: fmt.Sprintf(format, args...)})
	})
}

// set records the start or the end of a state.
func (w *storyWorld) set(part string, state promises.State, holds bool) {
	w.write(func(r *promises.Record, now time.Duration) {
		if w.states[partState{part, state}] != holds {
			w.states[partState{part, state}] = holds
			r.Changes = append(r.Changes, promises.Change{At: now, Part: part, State: state, Holds: holds})
			w.followDatabase()
		}
	})
}

func (w *storyWorld) is(part string, state promises.State) bool {
	w.recordMu.Lock()
	defer w.recordMu.Unlock()
	return w.states[partState{part, state}]
}

func (w *storyWorld) during(part string, state promises.State, lasts time.Duration) {
	w.set(part, state, true)
	time.Sleep(lasts)
	w.set(part, state, false)
}

// settle lets the story go on until nothing is left to happen, at most for the judge's aftermath.
func (w *storyWorld) settle() {
	const least = 90 * time.Second // for a problem that is told although it is over
	time.Sleep(least)
	isSettled := func() (settled bool) {
		w.write(func(r *promises.Record, _ time.Duration) { settled = r.IsSettled() })
		return settled
	}
	waitFor(isSettled, 10*time.Second, promises.Aftermath-least)
}

// finishRecord adds what the incidents say about each name, and returns the record.
func (w *storyWorld) finishRecord() (record promises.Record) {
	w.write(func(r *promises.Record, now time.Duration) {
		r.Length = now
		record = *r
	})
	reader := w.Nodes[len(w.Nodes)-1]
	for _, n := range record.Names {
		var incidents api.List[incident.Incident]
		w.Must(reader.Request("GET incidents?service="+n.Name, nil, &incidents))
		for _, i := range slices.Backward(incidents.Items) {
			effect := promises.Effect{Name: n.Name, Incident: i.Title, Began: i.Began.Sub(record.Began)}
			if i.ServiceImpact != nil {
				effect.Affected = i.ServiceImpact.Affected
			}
			record.Effects = append(record.Effects, effect)
		}
	}
	return record
}

// receive is the webhook. The judge gets the message as JSON, like a real receiver.
func (w *storyWorld) receive(ctx context.Context, from *nodetest.Node, m notify.Message) error {
	for w.is(from.Host, promises.LineDown) || w.is(from.Host, promises.MachineDown) {
		if clock.Pause(ctx, handshakeRetry, nil) != nil {
			return errNoConnection
		}
	}
	if w.is("", promises.ReceiverRefuses) {
		return errReceiverRefuses
	}
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	var got promises.Message
	if err := json.Unmarshal(body, &got); err != nil {
		w.T.Errorf("the judge cannot read a message: %v", err)
	}
	w.write(func(r *promises.Record, now time.Duration) {
		got.Received = now
		r.Messages = append(r.Messages, got)
	})
	return nil
}

// The names of a story.
const (
	storyWWW      = "www." + nodetest.Zone
	storySpare    = "spare." + nodetest.Zone
	storyBoth     = "both." + nodetest.Zone
	storyStrict   = "strict." + nodetest.Zone
	storyDatabase = "db." + nodetest.Zone
)

// storyService is a name on the two servers, with the default timing.
type storyService struct {
	name    string
	plan    promises.Plan
	standby string // more keys of the second endpoint
	keys    string // more keys of the service
}

const storyCheck = "check: {type: http}"

var (
	webServices = []storyService{
		{storyWWW, promises.MainFirst, "priority: 2", storyCheck},
		{storySpare, promises.MainFirst, "weight: 0", storyCheck},
		{storyBoth, promises.BothActive, "priority: 1", storyCheck},
	}
	databaseServices = []storyService{
		{storyStrict, promises.Strict, "priority: 2", storyCheck + ", policy: {failback: strict}"},
		{storyDatabase, promises.Database, "priority: 1", "check: {type: http, path: " + primaryPath + "}, policy: {expect_up: 1}"},
	}
)

// mainWebServer selects what a person drains. rota would refuse to drain the primary of the database.
const mainWebServer = "label:web=main"

// definition returns the service's line in the block services.
func (s storyService) definition() string {
	main := fmt.Sprintf("{address: %s, labels: {web: main}}", routineMain)
	if s.plan == promises.Database {
		main = routineMain
	}
	standby := fmt.Sprintf("{address: %s, %s}", routineStandby, s.standby)
	return fmt.Sprintf("  %s: {endpoints: [%s, %s], %s, publish: bind}\n", s.name, main, standby, s.keys)
}

func manyServices() (all []storyService) {
	for i := range 60 {
		all = append(all, storyService{fmt.Sprintf("w%02d.%s", i+1, nodetest.Zone), promises.MainFirst, "priority: 2", storyCheck})
	}
	return all
}

const (
	primaryPath    = "/primary"
	promotionAfter = 10 * time.Second
)

func (w *storyWorld) isReplicaAskedForPrimary(server string, request []byte) bool {
	return strings.HasPrefix(string(request), "GET "+primaryPath) && w.is(server, promises.Replica)
}

// followDatabase promotes a working replica when the primary has been dead for some time, as Patroni would. The former
// primary returns as the replica. The caller holds recordMu.
func (w *storyWorld) followDatabase() {
	primary, replica := w.main, w.standby
	if w.states[partState{primary, promises.Replica}] {
		primary, replica = replica, primary
	}
	isDead := func(server string) bool {
		return slices.ContainsFunc([]promises.State{promises.ApplicationDown, promises.MachineDown, promises.LineDown},
			func(s promises.State) bool { return w.states[partState{server, s}] })
	}
	isNeeded := isDead(primary) && !isDead(replica)
	switch {
	case isNeeded && w.promote == nil:
		w.promote = time.AfterFunc(promotionAfter, func() {
			w.set(primary, promises.Replica, true)
			w.set(replica, promises.Replica, false)
		})
	case !isNeeded && w.promote != nil:
		w.promote.Stop()
		w.promote = nil
	}
}

// The name servers of a story. rota writes to a hidden primary, which two public servers follow without a delay. The
// resolver of the nodes gets the zone from the primary, as is usual within a company.
const (
	storyPrimary  = "192.0.2.53"
	storyResolver = "192.0.2.54"
	storyPublic1  = "198.51.100.53"
	storyPublic2  = "203.0.113.53"
)

var (
	errServerFails     = errors.New("the server answers SERVFAIL")
	errReceiverRefuses = errors.New("hooks.example.test: HTTP 503 Service Unavailable")
	errNoConnection    = &notify.UnreachableError{Err: &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}}
)

func (w *storyWorld) connectDNS(c *nodetest.Cluster) {
	c.Publishers = fmt.Sprintf("  bind: {%s, zones: [%s], proof: {servers: [%s, %s], resolvers: %s}}\n",
		c.BIND, nodetest.Zone, storyPublic1, storyPublic2, storyResolver)
	c.Exchange = w.answerQuery
	primary := c.Servers["bind"]
	write := primary.OnWrite
	primary.OnWrite = func(ctx context.Context, from *nodetest.Node, b provider.Batch) (int, error) {
		n, err := write(ctx, from, b)
		for _, change := range b.Changes[:n] {
			if change.Key().Type == rota.TypeA {
				w.recordAnswer(change.Key().Name.Short(), change.New, false)
			}
		}
		return n, err
	}
}

func (w *storyWorld) recordAnswer(name string, set rota.RRset, foreign bool) {
	w.write(func(r *promises.Record, now time.Duration) {
		r.Answers = append(r.Answers, promises.Answer{
			At: now, Name: name, Addresses: slices.Sorted(slices.Values(set.Data)),
			TTL: time.Duration(set.TTL) * time.Second, Foreign: foreign,
		})
	})
}

func (w *storyWorld) writeAsOtherProgram(name, address string, ttl uint32) {
	w.EditRecord("bind", rota.Key{Name: rota.MustParseName(name), Type: rota.TypeA}, func(set *rota.RRset) {
		set.Data, set.TTL = []string{address}, ttl
		w.recordAnswer(name, *set, true)
	})
}

// answerQuery is a quickExchange.
func (w *storyWorld) answerQuery(ctx context.Context, from *nodetest.Node, server netip.Addr, q *dns.Msg) (*dns.Msg, error) {
	isPublic := server.String() == storyPublic1 || server.String() == storyPublic2
	isDead := isPublic && w.is("", promises.NameServersDead) || !isPublic && w.is(storyPrimary, promises.MachineDown)
	isLost := w.Net.LosesPacket(from.Host, nodetest.DNSHost) || isDead
	if isLost {
		<-ctx.Done()
		return nil, os.ErrDeadlineExceeded
	}
	if !isPublic && w.is("", promises.DNSFails) {
		return new(dns.Msg).SetRcode(q, dns.RcodeServerFailure), nil
	}
	answer, err := w.Servers["bind"].Answer(ctx, q)
	if err == nil && q.RecursionDesired {
		answer.Authoritative, answer.RecursionAvailable = false, true
	}
	return answer, err
}
