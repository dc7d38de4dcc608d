package state_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/util/text"
)

// TestScenarios runs the scenarios in testdata/*.txtar. Each file has several. These are their commands:
//
//	service NAME ADDRESS[,priority=N][,weight=N][,nocheck]… [fall_open P%] [min_published N] [hold D] [answers N] [on_all_down WORD] [fallback NAME] [ttl N] [slow_start D] [disabled]
//	                                      further attributes: path=P (another path), also=P (a second check), alike (another interval), hasty (another timeout), monitor=ADDRESS, observe
//	vantages NAME[@SITE]… [need Q] [of sites] [max_age D]
//	                                      NAME.cdn in place of ADDRESS is an alias; nearest, stay and derived (SRV and HTTPS) are attributes of a service
//	site NAME AREA|NETWORK… [next=A,B] [vantages=A,B] [publishers=A,B]
//	resolve NAME ADDRESS…
//	expect clients PLACE get DATA… | standby SITE… | why "part" | SRV|HTTPS|A DATA…      the last: derived records
//	release SERVICE                       as rota apply --force
//	failback SERVICE                      for a service with the attribute manual; others: written (fail_open_below), expect_up N, max_sites N, together
//	shift TARGET… P% [over=D] [for=D] ["part of the refusal"], shift back, expect shift "part"
//	expect clients PLACE sides DATA[=P]…  P is the share of the target of a shift
//	observed ADDRESS up|down              the verdict of the check that only observes
//	load                                  apply the services and vantages as an event
//	at D LINE                             go to D after the start, then LINE
//	verdict ADDRESS[/PATH] up|down|unreachable|closed|draining|unknown[/N]  of all services that ask it
//	report VANTAGE ADDRESS=STATUS… | report VANTAGE abstain WHY ADDRESS=STATUS…      the report is packed and judged; new verdicts are an
//	                                      event. ADDRESS may be all; STATUS may end in /N, a weight in percent
//	                                      further STATUS: shared (down because of other targets), starting (down; the vantage has just started there)
//	                                      refused, silent and late are down: the connection is refused or times out, or the answer does
//	format N                              a new leader announces this format
//	judge                                 count the votes again, for example after a report expired
//	drain|maintenance|force-up|force-down SERVICE/ADDRESS D REASON
//	lift SERVICE/ADDRESS, tick, restart   restart: restores the state from a snapshot
//	freeze REASON, thaw
//	expect A|AAAA|CNAME ADDRESS… | none | untouched | drop ADDRESS…  what publishers get
//	expect serve A|AAAA ADDRESS…          the addresses in rota's own name server
//	expect weights ADDRESS=N…             of A, in hundredths
//	expect trial PATH… | none, expect lazy ADDRESS… | none
//	expect mode|mode6 MODE, expect why ADDRESS "part", expect summary "part", expect serial same|grown, expect deadline D|none
//	expect verdict ADDRESS up|down|draining|unknown[/N]
//	expect votes ADDRESS NAME=up|down|draining|unknown|silent|stale|abstains…
//	expect split SERVICE N/M              N of M targets are up for one vantage and down for another
//	expect outliers NAME… | none          vantages that contradict the others
//	expect alltakenout|onlydownleft|kept SERVICE/ADDRESS…  the effect of draining these
//	expect causes that older versions know  in the snapshot, under the key "cause"
//	refuse LINE                           the line must give an error
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, f := range files {
		archive, err := txtar.ParseFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, story := range archive.Files {
			t.Run(strings.TrimSuffix(filepath.Base(f), ".txtar")+"/"+story.Name, func(t *testing.T) {
				playScenario(t, filepath.Base(f)+":"+story.Name, string(story.Data))
			})
		}
	}
}

func playScenario(t *testing.T, name, text string) {
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	w.begin()
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		w.line = fmt.Sprintf("%s:%d: %s", name, i+1, line)
		if err := w.do(line); err != nil {
			t.Fatalf("%s\n\t%v", w.line, err)
		}
	}
	w.replay()
}

// begin applies the first event of a leader.
func (w *scenario) begin() {
	if err := w.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}}); err != nil {
		w.t.Fatal(err)
	}
}

// scenario is a running scenario.
type scenario struct {
	t       *testing.T
	line    string
	now     time.Time
	spec    rota.Spec
	state   *state.State
	serial  uint32
	reports []*rota.Report
	inbox   map[string]*reportwire.Unpacker
	log     []state.Event
}

func (w *scenario) do(line string) error {
	word, rest, _ := strings.Cut(line, " ")
	args := strings.Fields(rest)
	switch word {
	case "at":
		d, then, _ := strings.Cut(rest, " ")
		if err := w.goTo(d); err != nil {
			return err
		}
		if then == "" {
			return nil
		}
		return w.do(then)
	case "service":
		v, err := parseService(args)
		if err != nil {
			return err
		}
		w.spec.Services = slices.DeleteFunc(slices.Clone(w.spec.Services), func(s rota.Service) bool { return s.Name == v.Name })
		w.spec.Services = append(w.spec.Services, v)
		return nil
	case "remove":
		w.spec.Services = slices.DeleteFunc(slices.Clone(w.spec.Services), func(s rota.Service) bool { return s.Name.Short() == rest })
		return nil
	case "vantages":
		return w.vantages(args)
	case "site":
		w.site(args)
		return nil
	case "resolve":
		return w.resolve(args)
	case "load":
		s := w.spec
		return w.apply(state.Event{Kind: state.EventSpec, Spec: &s})
	case "verdict":
		return w.verdict(args)
	case "report":
		return w.report(args)
	case "judge":
		return w.judge()
	case "drain", "maintenance", "force-up", "force-down":
		return w.override(rota.Action(word), args)
	case "lift":
		id, err := parseID(rest)
		if err != nil {
			return err
		}
		return w.apply(state.Event{Kind: state.EventLift, Lift: []rota.EndpointID{id}})
	case "tick":
		return w.apply(state.Event{Kind: state.EventTick})
	case "freeze":
		return w.apply(state.Event{Kind: state.EventFreeze, Actor: "bob", Reason: rest})
	case "thaw":
		return w.apply(state.Event{Kind: state.EventThaw, Actor: "bob"})
	case "lead":
		term, err := strconv.ParseUint(args[1], 10, 64)
		if err != nil {
			return err
		}
		return w.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: args[0], Term: term, Format: w.state.Lead().Format}})
	case "format":
		format, err := strconv.Atoi(rest)
		if err != nil {
			return err
		}
		return w.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Term: w.state.Lead().Term + 1, Format: format}})
	case "release":
		return w.apply(state.Event{Kind: state.EventInstruct, Instruction: &state.Instruction{Verb: state.VerbApply, Publisher: "bind", Names: []rota.Name{rota.MustParseName(rest)}}})
	case "failback":
		return w.apply(state.Event{Kind: state.EventFailback, Failback: []rota.Name{rota.MustParseName(rest)}})
	case "shift":
		return w.shift(rest)
	case "observed":
		return w.apply(w.observed(args[0], args[1]))
	case "restart":
		return w.restart()
	case "refuse":
		if err := w.do(rest); err == nil {
			return fmt.Errorf("was not refused")
		}
		return nil
	case "expect":
		return w.expect(args, rest)
	}
	return fmt.Errorf("unknown line")
}

func (w *scenario) goTo(d string) error {
	after, err := time.ParseDuration(d)
	w.now = statetest.Epoch.Add(after)
	return err
}

func (w *scenario) apply(e state.Event) error {
	e.Index, e.At = w.state.Index()+1, w.now
	w.serial = w.state.Serial()
	raw, err := json.Marshal(e)
	if err != nil {
		return err
	}
	var read state.Event
	if err := json.Unmarshal(raw, &read); err != nil {
		return err
	}
	w.log = append(w.log, read)
	w.state, err = w.state.Apply(e)
	return err
}

// replay applies all events again, as another node does, and compares the bytes of both states.
func (w *scenario) replay() {
	s := &state.State{}
	for _, e := range w.log {
		s, _ = s.Apply(e) // a refused event is refused again
	}
	if got, want := snapshotBytes(w.t, s), snapshotBytes(w.t, w.state); !bytes.Equal(got, want) {
		w.t.Errorf("a replica that replays the log differs:\n got %s\nwant %s", got, want)
	}
}

func snapshotBytes(t interface{ Fatal(...any) }, s *state.State) []byte {
	b, err := json.Marshal(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (w *scenario) restart() error {
	var snap state.Snapshot
	if err := json.Unmarshal(snapshotBytes(w.t, w.state), &snap); err != nil {
		return err
	}
	s, err := state.Restore(snap)
	w.state, w.reports, w.inbox = s, nil, nil
	return err
}

func parseService(args []string) (rota.Service, error) {
	n, err := rota.ParseName(args[0])
	if err != nil {
		return rota.Service{}, err
	}
	v := rota.Service{Name: n, TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}
	v.Safety.MinHold = 0
	for i := 1; i < len(args); i++ {
		next := func() string { i++; return args[i] }
		switch args[i] {
		case "fall_open":
			p, err := strconv.ParseFloat(strings.TrimSuffix(next(), "%"), 64)
			if err != nil {
				return v, err
			}
			v.Safety.FailOpenBelow = p / 100
		case "min_published":
			v.Safety.MinPublished, err = strconv.Atoi(next())
		case "hold":
			v.Safety.MinHold, err = time.ParseDuration(next())
		case "slow_start":
			v.Policy.SlowStart, err = time.ParseDuration(next())
		case "nearest":
			v.Policy.Place = rota.PlaceNearest
		case "stay":
			v.Policy.Stay = true
		case "derived":
			v.Records = &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{ALPN: []string{"h2"}, Hints: true}, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
		case "together":
			v.Policy.Families = rota.FamiliesTogether
		case "manual":
			v.Policy.Failback = rota.FailbackManual
		case "strict":
			v.Policy.Failback = rota.FailbackStrict
		case "written":
			v.Safety.FailOpenBelowSet = true
		case "expect_up":
			v.Policy.ExpectUp, err = strconv.Atoi(next())
		case "max_sites":
			v.Safety.MaxSites, err = strconv.Atoi(next())
		case "disabled":
			v.Disabled = true
		case "answers":
			v.Policy.Answers, err = strconv.Atoi(next())
		case "on_all_down":
			if v.Safety.OnAllDown = rota.OnAllDown(next()); v.Safety.OnAllDown == rota.OnAllDownKeep {
				v.Safety.OnAllDown = rota.OnAllDownWrittenKeep
			}
		case "fallback":
			v.Safety.Fallback, err = rota.ParseName(next())
		case "ttl":
			ttl, e := strconv.ParseUint(next(), 10, 32)
			v.TTL, err = uint32(ttl), e
		default:
			var e rota.Endpoint
			if e, err = parseEndpoint(args[i]); e.Alias {
				v.ByName = append(v.ByName, e)
			} else {
				v.Endpoints = append(v.Endpoints, e)
			}
		}
		if err != nil {
			return v, err
		}
	}
	return v, nil
}

func parseEndpoint(s string) (rota.Endpoint, error) {
	parts := strings.Split(s, ",")
	a, err := netip.ParseAddr(parts[0])
	asked := statetest.Check
	e := rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: &asked}}}
	if strings.HasSuffix(parts[0], ".cdn") {
		e.Name, e.Alias, err = rota.MustParseName(parts[0]), true, nil
	}
	for _, p := range parts[1:] {
		k, value, _ := strings.Cut(p, "=")
		n, numErr := strconv.ParseUint(value, 10, 32)
		switch {
		case k == "nocheck":
			e.Checks = nil
		case k == "priority" && numErr == nil:
			e.Priority = uint16(n)
		case k == "weight" && numErr == nil:
			e.Weight = uint32(n)
		case k == "site":
			e.Site = value
		case k == "path": // another path
			c := statetest.Check
			c.Path = value
			e.Checks = []rota.Use{{Check: &c}}
		case k == "alike":
			for _, u := range e.Checks {
				u.Check.Interval = time.Minute
			}
		case k == "hasty":
			asked.Timeout = time.Millisecond
		case k == "also": // a second check
			c := statetest.Check
			c.Name, c.Path = "also", value
			e.Checks = append(e.Checks, rota.Use{Check: &c})
		case k == "monitor":
			e.Monitor, err = netip.ParseAddr(value)
		case k == "observe":
			c := statetest.Check
			c.Port = 81
			e.Checks = append(e.Checks, rota.Use{Check: &c, Observe: true})
		default:
			return e, fmt.Errorf("endpoint %q", s)
		}
	}
	return e, err
}

func parseID(s string) (rota.EndpointID, error) {
	name, address, _ := strings.Cut(s, "/")
	n, err := rota.ParseName(name)
	if err != nil {
		return rota.EndpointID{}, err
	}
	a, err := netip.ParseAddr(address)
	return rota.EndpointID{Service: n, Address: a}, err
}

func (w *scenario) vantages(args []string) error {
	w.spec.Vantages, w.spec.Quorum = nil, rota.Quorum{}
	for i := 0; i < len(args); i++ {
		switch args[i] {
		case "need":
			i++
			w.spec.Quorum.Need = args[i]
		case "of":
			i++
			w.spec.Quorum.Of = args[i]
		case "max_age":
			i++
			d, err := time.ParseDuration(args[i])
			if err != nil {
				return err
			}
			w.spec.Quorum.MaxAge = d
		default:
			name, site, _ := strings.Cut(args[i], "@")
			w.spec.Vantages = append(w.spec.Vantages, rota.Vantage{Name: name, Site: site})
		}
	}
	return nil
}

// sayingOf reads a status with a weight, such as up/50.
func sayingOf(text string) (s rota.Status, weight uint8) {
	word, percent, _ := strings.Cut(text, "/")
	_ = s.UnmarshalText([]byte(word))
	n, _ := strconv.Atoi(percent)
	return s, uint8(n)
}

// asked returns the targets of an address, or only the one with a path.
func (w *scenario) asked(address string) []rota.Target {
	address, path, one := strings.Cut(address, "/")
	return slices.DeleteFunc(slices.Clone(w.state.Targets()), func(t rota.Target) bool {
		return address != "all" && t.Address.String() != address || t.Check.Port != 80 || one && t.Check.Path != "/"+path
	})
}

func (w *scenario) verdict(args []string) error {
	targets := w.asked(args[0])
	if len(targets) == 0 {
		return fmt.Errorf("nobody asks %s", args[0])
	}
	e := state.Event{Kind: state.EventVerdicts}
	for _, t := range targets {
		s, weight := sayingOf(strings.NewReplacer("unreachable", "down", "closed", "down").Replace(args[1]))
		closed := args[1] == "closed"
		e.Verdicts = append(e.Verdicts, rota.Verdict{Target: t.ID, Status: s, Unreachable: closed || args[1] == "unreachable", Closed: closed, Weight: weight, Since: w.now, Need: 1, Votes: []rota.Vote{
			{Vantage: "ams1", Site: "ams", Status: s, Weight: weight, Class: rota.ClassTimeout, Reason: "no answer in 3 s"},
		}})
	}
	return w.apply(e)
}

// report packs a report, and processes it like a leader.
func (w *scenario) report(args []string) error {
	r := &rota.Report{Vantage: args[0], Incarnation: 1, Seq: 1}
	if len(args) > 1 && args[1] == "abstain" {
		r.Abstain = args[2]
		args = args[2:]
	}
	said := map[rota.TargetID]*rota.Opinion{}
	for _, a := range args[1:] {
		address, word, _ := strings.Cut(a, "=")
		targets := w.asked(address)
		if address == "all" {
			targets = w.state.Targets()
		}
		if len(targets) == 0 {
			return fmt.Errorf("nobody asks %s", address)
		}
		for _, t := range targets {
			s, weight := sayingOf(strings.NewReplacer("shared", "down", "starting", "down").Replace(word))
			said[t.ID] = &rota.Opinion{Target: t.ID, Status: s, Weight: weight, Since: w.now, Reason: s.String() + " here"}
			switch o := said[t.ID]; word {
			case "refused":
				o.Status, o.Class, o.Reason = rota.Down, rota.ClassRefused, "connect: refused"
			case "silent":
				o.Status, o.Class, o.Reason = rota.Down, rota.ClassTimeout, "connect: not done within 3s"
				o.Cause = rota.CauseConnectTimeout
			case "late":
				o.Status, o.Class, o.Reason = rota.Down, rota.ClassTimeout, "answer: not done within 3s"
			case "shared":
				shared := explain.AsShared(rota.Observation{Reason: "refused"})
				o.Cause, o.Reason = shared.Cause, shared.Reason
			case "starting":
				r.Starting = append(r.Starting, t.Address)
			}
		}
	}
	for _, o := range said {
		r.Opinions = append(r.Opinions, o)
	}
	slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
	if w.inbox == nil {
		w.inbox = map[string]*reportwire.Unpacker{}
	}
	if w.inbox[r.Vantage] == nil {
		w.inbox[r.Vantage] = &reportwire.Unpacker{}
	}
	r, err := w.inbox[r.Vantage].Unpack(reportwire.TableOfSet(w.state.TargetSet(), nil), reportwire.TableOfSet(w.state.TargetSet(), nil).Pack(r), w.now)
	if err != nil {
		return err
	}
	if err := r.Validate(); err != nil {
		return err
	}
	w.reports = append(slices.DeleteFunc(w.reports, func(o *rota.Report) bool { return o.Vantage == r.Vantage }), r)
	return w.judge()
}

func (w *scenario) judge() error {
	if vs := leader.NewBallot(w.state, w.reports, w.now).Judge(reportwire.TableOfSet(w.state.TargetSet(), nil).Targets()); len(vs) > 0 {
		return w.apply(state.Event{Kind: state.EventVerdicts, Verdicts: vs})
	}
	w.serial = w.state.Serial()
	return nil
}

// votes returns the votes of the vantages on an address.
func (w *scenario) votes(address string) string {
	var out []string
	for _, v := range leader.NewBallot(w.state, w.reports, w.now).Votes(w.asked(address)[0].ID) {
		word := v.Status.String()
		for prefix, is := range map[string]string{"silent": "silent", "report is older": "stale", "abstains": "abstains"} {
			if strings.HasPrefix(v.Reason, prefix) {
				word = is
			}
		}
		out = append(out, v.Vantage+"="+word)
	}
	return strings.Join(out, " ")
}

func (w *scenario) outliers() string {
	var out []string
	for _, v := range leader.NewBallot(w.state, w.reports, w.now).CompareVantages().Vantages {
		if v.Outlier() {
			out = append(out, v.Vantage)
		}
	}
	if out == nil {
		return "none"
	}
	return strings.Join(out, " ")
}

func (w *scenario) split(service string) string {
	name, targets, split := rota.MustParseName(service), 0, 0
	for _, t := range w.state.Targets() {
		if slices.Contains(w.state.Catalog().ServicesWith(t.ID), name) {
			targets++
		}
	}
	if targets == 0 {
		return "nothing"
	}
	for _, d := range leader.NewBallot(w.state, w.reports, w.now).CompareVantages().Services {
		if d.Service == name {
			split = d.Split
		}
	}
	return fmt.Sprintf("%d/%d", split, targets)
}

func (w *scenario) override(a rota.Action, args []string) error {
	id, err := parseID(args[0])
	if err != nil {
		return err
	}
	life, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	return w.apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
		Endpoint: id, Action: a, Author: "alice", Reason: strings.Join(args[2:], " "), Set: w.now, Expires: w.now.Add(life),
	}}})
}

// service returns the service with an address, or the first one.
func (w *scenario) service(address string) rota.Name {
	for _, v := range w.state.ServiceList().Services() {
		for _, e := range v.Endpoints {
			if e.Address.String() == address {
				return v.Name
			}
		}
	}
	return w.state.ServiceList().Services()[0].Name
}

func (w *scenario) expect(args []string, rest string) error {
	what, more := args[0], args[1:]
	same := func(got any, want ...string) error {
		if g, w := fmt.Sprint(got), strings.Join(want, " "); g != w {
			return fmt.Errorf("got %s, want %s", g, w)
		}
		return nil
	}
	switch what {
	case "shift":
		return w.expectShift(rest)
	case "clients":
		return w.expectOfPlace(more, rest)
	case "causes": // that older versions know
		for _, sel := range w.state.Snapshot().Selections {
			if i := slices.IndexFunc(sel.V4.Candidates, func(m selection.Candidate) bool { return m.Cause > selection.CauseTrial }); i >= 0 {
				return fmt.Errorf("the snapshot has %v", sel.V4.Candidates[i].Cause)
			}
		}
		return nil
	case "A", "AAAA", "CNAME":
		return same(w.told(what), slices.Concat(more)...)
	case "weights": // ADDRESS=N of all serving endpoints, in hundredths of the weight
		var out []string
		for _, m := range w.state.Selection(w.service("")).V4.Candidates {
			if m.Serves() {
				out = append(out, fmt.Sprintf("%v=%d", m.Address, m.Counts()))
			}
		}
		return same(strings.Join(out, " "), more...)
	case "trial": // NAME…, the paths of the checks on trial
		var out []string
		for _, k := range w.state.Health().Trials(w.service("")) {
			k, _, _ = strings.Cut(strings.TrimPrefix(k, "http://{}:80"), "#")
			out = append(out, k)
		}
		if out == nil {
			out = []string{"none"}
		}
		return same(strings.Join(out, " "), more...)
	case "lazy": // ADDRESS… of lazy targets
		out := []string{"none"}
		for _, t := range w.state.Targets() {
			if t.Lazy && t.Check.Port == 80 {
				out = append(out, t.Address.String())
			}
		}
		return same(strings.Join(out[min(len(out)-1, 1):], " "), more...)
	case "serve":
		t, _ := rota.ParseType(more[0])
		return same(strings.Join(text.Strings(w.state.Selection(w.service(more[1])).Family(t).Serving()), " "), more[1:]...)
	case "mode":
		return same(w.state.Selection(w.service("")).V4.Mode, more...)
	case "mode6":
		return same(w.state.Selection(w.service("")).V6.Mode, more...)
	case "serial":
		grown := map[bool]string{true: "grown", false: "same"}[int32(w.state.Serial()-w.serial) > 0]
		return same(grown, more...)
	case "deadline":
		d := w.state.Deadline()
		if d.IsZero() {
			return same("none", more...)
		}
		return same(d.Sub(statetest.Epoch), more...)
	case "why":
		return w.expectWhy(more[0], rest)
	case "summary":
		x, _ := explain.Answer(w.state, w.service(""), rota.TypeA)
		return holds(x.Summary, rest)
	case "verdict":
		v := w.state.Verdict(w.asked(more[0])[0].ID)
		if v.Weight != 0 {
			return same(fmt.Sprint(v.Status, "/", v.Weight), more[1:]...)
		}
		return same(v.Status, more[1:]...)
	case "votes":
		return same(w.votes(more[0]), more[1:]...)
	case "split":
		return same(w.split(more[0]), more[1:]...)
	case "outliers":
		return same(w.outliers(), more...)
	case "alltakenout", "onlydownleft", "kept":
		var os []rota.Override
		for _, s := range more {
			id, err := parseID(s)
			if err != nil {
				return err
			}
			os = append(os, rota.Override{Endpoint: id, Action: rota.ActionDrain})
		}
		got := "kept"
		switch {
		case len(w.state.OverrideRules().AllTakenOut(os, "", w.now)) > 0:
			got = "alltakenout"
		case len(w.state.OverrideRules().OnlyDownLeft(os, "", w.now)) > 0:
			got = "onlydownleft"
		}
		return same(got, what)
	}
	return fmt.Errorf("unknown expectation")
}

func (w *scenario) expectWhy(address, rest string) error {
	for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		x, _ := explain.Answer(w.state, w.service(address), t)
		for _, e := range x.Endpoints {
			if e.Address.String() == address {
				return holds(e.Why, rest)
			}
		}
	}
	return fmt.Errorf("%s is not explained", address)
}

// holds returns an error unless text contains the quoted part.
func holds(text, rest string) error {
	_, quoted, _ := strings.Cut(rest, `"`)
	if part := strings.TrimSuffix(quoted, `"`); part == "" || !strings.Contains(text, part) {
		return fmt.Errorf("got %q, want it to hold %q", text, part)
	}
	return nil
}

// told returns what publishers get for the first service.
func (w *scenario) told(typ string) string {
	for want := range w.state.Wants("bind") {
		if want.Set.Type.String() != typ || want.Service != w.service("") {
			continue
		}
		switch {
		case want.Drop != nil:
			return "drop " + strings.Join(want.Drop, " ")
		case len(want.Set.Data) == 0:
			return "none"
		}
		return strings.Join(want.Set.Data, " ")
	}
	return "untouched"
}

// site adds or replaces a site.
func (w *scenario) site(args []string) {
	s := rota.Site{Name: args[0]}
	for _, arg := range args[1:] {
		key, value, _ := strings.Cut(arg, "=")
		list := map[string]*[]string{"next": &s.Next, "vantages": &s.Vantages, "publishers": &s.Publishers}[key]
		switch network, err := netip.ParsePrefix(arg); {
		case list != nil:
			*list = strings.Split(value, ",")
		case err == nil:
			s.Networks = append(s.Networks, network)
		default:
			s.Areas = append(s.Areas, rota.Area(arg))
		}
	}
	w.spec.Sites = append(slices.DeleteFunc(slices.Clone(w.spec.Sites), func(o rota.Site) bool { return o.Name == s.Name }), s)
}

func (w *scenario) resolve(args []string) error {
	r := rota.ResolvedName{Name: rota.MustParseName(args[0])}
	for _, a := range args[1:] {
		if a == "failing" {
			r.Failing = true
			continue
		}
		r.Addresses = append(r.Addresses, netip.MustParseAddr(a))
	}
	return w.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{r}})
}

// expectOfPlace checks what the clients of a place get from the first service.
func (w *scenario) expectOfPlace(args []string, line string) error {
	i, ok := w.state.Catalog().SiteMap().Named(args[0])
	if !ok {
		return fmt.Errorf("there is no place %s", args[0])
	}
	n, p := w.service(""), i
	var got []string
	switch records := w.state.RecordsFor(n, p); args[1] {
	case "get":
		for _, set := range records {
			got = append(got, set.Data()...)
		}
	case "sides":
		got = []string{sidesText(records)}
	case "standby":
		got = w.state.Routes(n)[p].Standby
	case "why":
		x, _ := explain.AnswerFor(w.state, n, rota.TypeA, p)
		return holds(fmt.Sprint(x.Summary, x.Steps), line)
	default:
		for _, set := range selection.DerivedRecords(w.state.Service(n), records, w.state.SelectionFor(n, p)) {
			if set.Type.String() == args[1] {
				got = append(got, strings.Join(set.Data, " | "))
			}
		}
	}
	if got, want := strings.Join(got, " "), strings.Join(args[2:], " "); got != want {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}
