package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
)

// vantage is a vantage that sends packed reports to an inbox.
type vantage struct {
	*judgeTest
	in          *Inbox
	name        string
	incarnation uint64
	seq         uint64
	table       *reportwire.Table
	held        map[rota.TargetID]*rota.Opinion
	abstain     string
}

func (b *judgeTest) vantage(in *Inbox, name string) *vantage {
	v := &vantage{judgeTest: b, in: in, name: name, incarnation: 100, table: b.Table(), held: map[rota.TargetID]*rota.Opinion{}}
	v.hold(rota.Up)
	return v
}

// hold sets the status of the targets with these indexes; without indexes, of all.
func (v *vantage) hold(s rota.Status, targets ...int) {
	for i, id := range v.table.Targets() {
		hit := len(targets) == 0
		for _, t := range targets {
			hit = hit || t == i
		}
		if hit {
			o := &rota.Opinion{Target: id, Status: s, Class: rota.ClassOK}
			if s == rota.Down {
				o.Class, o.Reason, o.Since = rota.ClassTimeout, "no answer", time.Now()
			}
			v.held[id] = o
		}
	}
}

// restart simulates a restart of the vantage.
func (v *vantage) restart() {
	v.incarnation++
	v.seq, v.held = 0, map[rota.TargetID]*rota.Opinion{}
}

func (v *vantage) pack() []byte {
	v.seq++
	r := &rota.Report{Vantage: v.name, Incarnation: v.incarnation, Seq: v.seq, Sent: time.Now(), Abstain: v.abstain}
	for _, id := range v.table.Targets() {
		if o := v.held[id]; o != nil {
			r.Opinions = append(r.Opinions, o)
		}
	}
	return v.table.Pack(r)
}

func (v *vantage) send() error { return v.in.Receive(v.name, "192.0.2.7:1", 0, v.pack()) }

func (v *vantage) must() {
	v.Helper()
	if err := v.send(); err != nil {
		v.Fatal(err)
	}
}

// refused checks that a report is refused and changes nothing.
func (v *vantage) refused(b []byte, want error) {
	v.Helper()
	before := v.Reports()
	if err := v.in.Receive(v.name, "203.0.113.9:1", 0, b); !errors.Is(err, want) {
		v.Errorf("got %v, want %v", err, want)
	}
	after := v.Reports()
	if len(before) != len(after) {
		v.Fatalf("%d vantages heard, before %d", len(after), len(before))
	}
	for i := range after {
		if after[i] != before[i] {
			v.Errorf("heard all the same: %+v", after[i])
		}
	}
}

// threeVantages returns three vantages that report all targets as up.
func threeVantages(b *judgeTest) (in *Inbox, vs [3]*vantage) {
	in = NewInbox(b.Node, nil)
	for i, name := range []string{"a", "b", "c"} {
		vs[i] = b.vantage(in, name)
		vs[i].must()
	}
	b.want(0, rota.Up)
	return in, vs
}

// sendRegularly sends a report from each vantage every ten seconds.
func sendRegularly(d time.Duration, vs ...*vantage) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		for _, v := range vs {
			v.must()
		}
		time.Sleep(rota.ReportInterval)
	}
	vs[0].settle()
}

func (b *judgeTest) votes(target int) string {
	var out []string
	for _, v := range leader.NewBallot(b.State(), b.Reports(), time.Now()).Votes(b.State().Targets()[target].ID) {
		out = append(out, strings.Join(strings.Fields(fmt.Sprint(v.Vantage, " ", v.Status, " ", v.Reason)), " "))
	}
	return strings.Join(out, "; ")
}

// One of three vantages changes nothing, and its opinion is shown. Two of three change the verdict at once.
func TestV1V2_PartialAndQuorum(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		_, v := threeVantages(b)
		before := b.State().Index()
		v[2].hold(rota.Down, 0)
		sendRegularly(2*time.Minute, v[:]...)
		b.want(0, rota.Up)
		if b.State().Index() != before {
			b.Error("one of three became an event")
		}
		if d := leader.NewBallot(b.State(), b.Reports(), time.Now()).CompareVantages(); d.Services[0].Split != 1 || d.Vantages[2].Against != 1 {
			b.Errorf("not shown as partial: %+v", d)
		}
		v[0].hold(rota.Down, 0)
		v[0].must()
		begun := time.Now()
		b.want(0, rota.Down)
		if took := time.Since(begun); took > time.Second {
			b.Errorf("took %v", took)
		}
		votes := b.State().Verdict(b.State().Targets()[0].ID).Votes
		if votes[0].Reason != "no answer" || votes[1].Status != rota.Up || votes[2].Class != rota.ClassTimeout {
			b.Errorf("evidence %+v", votes)
		}
	})
}

// The last report of a disconnected vantage counts until max_age. The others decide by the majority of the configured
// vantages.
func TestV3_IsolatedVantageAgesOut(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		_, v := threeVantages(b)
		v[2].hold(rota.Down, 0)
		v[2].must() // and is never heard again
		spoke := time.Now()
		for range 4 {
			time.Sleep(10 * time.Second)
			v[0].must()
			v[1].must()
		}
		time.Sleep(time.Until(spoke.Add(rota.DefaultMaxAge)))
		if got := b.votes(0); !strings.HasSuffix(got, "c down no answer") {
			b.Errorf("at max_age: %s", got)
		}
		time.Sleep(time.Nanosecond)
		if got := b.votes(0); !strings.HasSuffix(got, "c unknown report is older than 45s") {
			b.Errorf("after max_age: %s", got)
		}
		before := b.State().Index()
		b.want(0, rota.Up)
		v[0].hold(rota.Down, 0)
		v[0].must()
		b.want(0, rota.Up) // one of two that live, of three that are configured
		if b.State().Index() != before {
			b.Error("silence became an event")
		}
		v[1].hold(rota.Down, 0)
		v[1].must()
		b.want(0, rota.Down)
	})
}

// One up vote is enough here, and two vantages disagree. The verdict changes exactly when one of the reports expires.
func TestV3_JudgedWhenReportExpires(t *testing.T) {
	s := spec(1, 3)
	s.Quorum.Need = "any"
	runJudge(t, s, func(b *judgeTest) {
		in := NewInbox(b.Node, nil)
		x, y := b.vantage(in, "a"), b.vantage(in, "b")
		x.must()
		spoke := time.Now()
		b.want(0, rota.Up)
		y.hold(rota.Down, 0)
		time.Sleep(20 * time.Second)
		y.must()
		time.Sleep(time.Until(spoke.Add(rota.DefaultMaxAge)))
		synctest.Wait()
		if got := b.State().Verdict(b.State().Targets()[0].ID).Status; got != rota.Up {
			b.Errorf("at max_age: %v", got)
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if got := b.State().Verdict(b.State().Targets()[0].ID).Status; got != rota.Down {
			b.Errorf("after max_age: %v", got)
		}
	})
}

// 2/2 and 1/1/1 votes keep the verdict for any time.
func TestV4_SplitVotesKeepTheVerdict(t *testing.T) {
	s := spec(1, 3)
	s.Vantages = append(s.Vantages, rota.Vantage{Name: "d", Site: "w"})
	runJudge(t, s, func(b *judgeTest) {
		in, v := threeVantages(b)
		d := b.vantage(in, "d")
		v[0].hold(rota.Down, 0)
		v[1].hold(rota.Down, 0)
		before := b.State().Index()
		sendRegularly(5*time.Minute, v[0], v[1], v[2], d)
		b.want(0, rota.Up)
		v[1].hold(rota.Unknown, 0)
		sendRegularly(5*time.Minute, v[0], v[1], v[2], d)
		b.want(0, rota.Up)
		if b.State().Index() != before {
			b.Error("a split became an event")
		}
	})
}

// A new vantage without reports changes nothing. When a vantage is removed, its vote is removed at once.
func TestV3V4_AddedAndRemovedVantages(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		_, v := threeVantages(b)
		among := func(names ...string) {
			s := b.State().Spec()
			s.Vantages = nil
			for _, x := range names {
				s.Vantages = append(s.Vantages, rota.Vantage{Name: x, Site: x})
			}
			mustAppend(b, b.Node, state.Event{Kind: state.EventSpec, Spec: &s})
		}
		v[2].hold(rota.Down, 0)
		v[2].must()
		b.want(0, rota.Up)
		before := b.State().Index()
		among("a", "b", "c", "d")
		b.want(0, rota.Up)
		among("b", "c")
		b.want(0, rota.Up)
		if got := b.State().Index(); got != before+2 {
			b.Errorf("%d events for two changes of vantages", got-before)
		}
		among("c")
		b.want(0, rota.Down)
		among("a", "b", "c")
		b.want(0, rota.Up)
	})
}

// All vantages lose their network at the same time. They report that their own network failed, and no verdict changes.
func TestV6_AllVantagesOffline(t *testing.T) {
	runJudge(t, spec(10, 3), func(b *judgeTest) {
		_, v := threeVantages(b)
		before := b.State().Index()
		for _, x := range v {
			x.hold(rota.Down)
			x.abstain = "cut off"
			x.must()
			time.Sleep(3 * time.Second)
		}
		sendRegularly(4*time.Minute, v[:]...)
		b.want(0, rota.Up)
		if got := b.votes(0); strings.Count(got, "abstains: cut off") != 3 {
			b.Error(got)
		}
		for _, x := range v {
			x.hold(rota.Up)
			x.abstain = ""
			x.must()
		}
		b.want(0, rota.Up)
		if b.State().Index() != before {
			b.Error("losing the uplink became an event")
		}
	})
}

// A vantage that restarts has no opinions at first, and that changes nothing. Its first report is accepted, although
// its number is lower and earlier ones were lost.
func TestV8_RestartWithEmptyMemory(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		v[2].hold(rota.Down, 0)
		sendRegularly(time.Minute, v[:]...)
		before := b.State().Index()
		v[0].restart()
		v[0].must()
		b.want(0, rota.Up)
		if got := b.votes(0); !strings.HasPrefix(got, "a unknown not probed yet; b up") {
			b.Error(got)
		}
		v[0].restart()
		for range 3 {
			v[0].pack() // lost
		}
		v[0].must()
		if b.State().Index() != before {
			b.Error("a restart became an event")
		}
		v[0].hold(rota.Down, 0)
		v[0].must()
		b.want(0, rota.Down)
		st, _ := in.Stats()
		if st[0].Incarnation != v[0].incarnation || !st[0].DuplicateSeen.IsZero() {
			b.Errorf("a restart is taken for a double: %+v", st[0])
		}
	})
}

// A new leader has no reports. It judges nothing before it has a quorum.
func TestV8_NewLeaderWithEmptyMemory(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		_, v := threeVantages(b)
		b.reports.newest.store(nil) // as after a change of leader
		before := b.State().Index()
		v[0].hold(rota.Down)
		v[0].must()
		b.want(0, rota.Up)
		if b.State().Index() != before {
			b.Error("one report decided")
		}
	})
}

// One vantage reports all targets as down, then as up. Nothing changes, and it is named.
func TestV9_CompromisedVantage(t *testing.T) {
	runJudge(t, spec(10, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		before := b.State().Index()
		v[2].hold(rota.Down)
		sendRegularly(time.Minute, v[:]...)
		b.want(0, rota.Up)
		if b.State().Index() != before {
			b.Error("one voice decided")
		}
		outliers := func() (out []string) {
			for _, x := range leader.NewBallot(b.State(), b.Reports(), time.Now()).CompareVantages().Vantages {
				if x.Outlier() {
					out = append(out, x.Vantage)
				}
			}
			return out
		}
		if got := fmt.Sprint(outliers()); got != "[c]" {
			b.Errorf("outliers %s", got)
		}
		for _, x := range v[:2] {
			x.hold(rota.Down, 0, 1, 2, 3, 4, 5, 6, 7)
		}
		v[2].hold(rota.Up)
		sendRegularly(time.Minute, v[:]...)
		b.want(0, rota.Down)
		if got := fmt.Sprint(outliers()); got != "[c]" {
			b.Errorf("outliers %s", got)
		}
		// It cannot report with the name of another vantage, or with an unknown one.
		stolen := v[2].pack()
		v[1].refused(stolen, ErrWrongVantage)
		x := b.vantage(in, "nobody")
		x.refused(x.pack(), ErrUnknownVantage)
		if st, unknown := in.Stats(); unknown != 1 || len(st) != 3 {
			b.Errorf("%d unknown, %d known", unknown, len(st))
		}
	})
}

// With a quorum of sites, three vantages of one site have one vote.
func TestV10_ThreeVantagesOfOneSite(t *testing.T) {
	s := spec(1, 3)
	s.Quorum.Of = "sites"
	for _, name := range []string{"a2", "a3"} {
		s.Vantages = append(s.Vantages, rota.Vantage{Name: name, Site: "x"})
	}
	runJudge(t, s, func(b *judgeTest) {
		in, v := threeVantages(b)
		a2, a3 := b.vantage(in, "a2"), b.vantage(in, "a3")
		for _, x := range []*vantage{v[0], a2, a3} {
			x.hold(rota.Down, 0)
		}
		sendRegularly(time.Minute, v[0], a2, a3, v[1], v[2])
		b.want(0, rota.Up)
		v[1].hold(rota.Down, 0)
		v[1].must()
		b.want(0, rota.Down)
	})
}

// Unknown fields of a later version are ignored; see also rota.TestV15_VersionSkew.
func TestV15_SkewedVantage(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		p := v[0].pack()
		p = append(p[:len(p)-2], 90, 3, 1, 2, 3, 127, 0) // one more field before the end
		if err := in.Receive("a", "", 0, p); err != nil {
			b.Fatal(err)
		}
		p = v[0].pack()
		p[4]++
		v[0].refused(p, reportwire.ErrReport)
		b.want(0, rota.Up)
	})
}

// The same report again, an older one, and one from before a restart are refused.
func TestReplayIsRefused(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		a := v[0]
		older, newer := a.pack(), a.pack()
		a.hold(rota.Down, 0)
		if err := in.Receive("a", "", 0, newer); err != nil {
			b.Fatal(err)
		}
		a.refused(newer, ErrReplay)
		a.refused(older, ErrReplay)
		late := a.pack()
		a.restart()
		a.must()
		time.Sleep(time.Second)
		a.refused(late, ErrReplay)
		st, _ := in.Stats()
		if st[0].Refused["replay"] != 3 || !st[0].DuplicateSeen.IsZero() || st[0].LastRefusal == "" {
			b.Errorf("%+v", st[0])
		}
		// A replayed report does not extend the time for which the vantage counts.
		time.Sleep(rota.DefaultMaxAge)
		a.refused(late, ErrDuplicateSender)
		if got := b.votes(0); !strings.HasPrefix(got, "a unknown report is older") {
			b.Error(got)
		}
	})
}

// The age of a report counts from when it was made, not from when a node forwarded it.
func TestForwardedReports(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		a := v[0]
		at := func() time.Time { return b.Reports()[0].At }
		take := func(age time.Duration, p []byte, want error) {
			b.Helper()
			before := at()
			if err := in.Receive("a", "b", age, p); !errors.Is(err, want) {
				b.Errorf("made %v ago: %v, want %v", age, err, want)
			}
			if want != nil && !at().Equal(before) {
				b.Errorf("made %v ago and refused, it is held", age)
			}
		}
		time.Sleep(time.Minute)
		take(20*time.Second, a.pack(), nil)
		if got := time.Since(at()); got != 20*time.Second {
			b.Errorf("held as of %v ago", got)
		}
		take(-1, a.pack(), reportwire.ErrReport)
		take(rota.DefaultMaxAge+1, a.pack(), ErrTooOld)
		take(rota.DefaultMaxAge, a.pack(), nil) // later by its number, though whoever passed it on held it longer
		if got := b.votes(0); !strings.HasPrefix(got, "a up") {
			b.Error(got)
		}
		time.Sleep(time.Nanosecond)
		if got := b.votes(0); !strings.HasPrefix(got, "a unknown report is older than 45s") {
			b.Error(got)
		}
		// If a vantage uses two connections, the slower one cannot replace newer reports.
		slow := a.pack()
		a.must()
		take(0, slow, ErrReplay)
		take(5*time.Second, slow, ErrReplay)
		// A late report of a previous process, of which none was received before.
		a.incarnation, a.seq = 50, 0
		take(5*time.Second, a.pack(), ErrReplay)
		// Its time distinguishes a late report of the previous process from a second running process.
		old := a.pack()
		a.incarnation, a.seq = 200, 0
		time.Sleep(time.Second)
		a.must()
		a.incarnation, a.seq = 100, 90
		time.Sleep(2 * replacedGrace)
		take(2*replacedGrace, a.pack(), ErrReplay)
		take(2*replacedGrace+10*time.Second, old, ErrReplay)
		take(0, a.pack(), ErrDuplicateSender)
		if st, _ := in.Stats(); st[0].Refused["aged"] != 1 || st[0].Refused["replay"] != 5 || st[0].Refused["twice"] != 1 || st[0].Refused["unreadable"] != 1 {
			b.Errorf("%v", st[0].Refused)
		}
	})
}

// The reports of the newer process count. The older one gets an error, and the log names it.
func TestDuplicateVantage(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		twin := b.vantage(in, "a")
		twin.incarnation = 555
		twin.must()
		v[0].refused(v[0].pack(), ErrReplay) // may have been under way
		for range 4 {
			time.Sleep(rota.ReportInterval)
			twin.must()
			err := v[0].send()
			if !errors.Is(err, ErrDuplicateSender) && !errors.Is(err, ErrReplay) {
				b.Fatal(err)
			}
		}
		st, _ := in.Stats()
		if got := time.Since(st[0].DuplicateSeen); got != 0 {
			b.Errorf("last seen twice %v ago", got)
		}
		if !strings.Contains(b.said.String(), "a newer process reports as the same vantage") {
			b.Errorf("nothing about it in the log:\n%s", b.said.String())
		}
		if n := strings.Count(b.said.String(), "report refused"); n > 9 {
			b.Errorf("%d lines", n)
		}
		time.Sleep(rota.ReportInterval)
		twin.must()
		st, _ = in.Stats()
		if got := time.Since(st[0].DuplicateSeen); got != rota.ReportInterval {
			b.Errorf("last seen twice %v ago", got)
		}
	})
}

// A vantage may only report about its own targets. After a change it gets an error and sends a new report.
func TestUnknownTargetsInReport(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		all := b.Table()
		few := reportwire.NewTable(all.Targets()[:2])
		given := map[string]*reportwire.Table{"a": few, "b": all, "c": all}
		in := NewInbox(b.Node, func(v string) *reportwire.Table { return given[v] })
		a := b.vantage(in, "a")
		a.refused(a.pack(), reportwire.ErrTable)
		a.table = few
		a.must()
		if got := len(b.Reports()[0].Opinions); got != 2 {
			b.Errorf("%d opinions", got)
		}
		for _, name := range []string{"b", "c"} {
			b.vantage(in, name).must()
		}
		b.want(2, rota.Up)
		if got := b.votes(2); !strings.HasPrefix(got, "a unknown not probed yet") {
			b.Error(got)
		}
		mustAppend(b, b.Node, state.Event{Kind: state.EventSpec, Spec: spec(2, 3)})
		given["b"] = b.Table()
		x := b.vantage(in, "b")
		x.incarnation, x.table = 101, all
		x.refused(x.pack(), reportwire.ErrTable)
		x.table = b.Table()
		x.must()
		delete(given, "a")
		a.refused(a.pack(), ErrUnknownVantage)
		if st, _ := in.Stats(); len(st) != 2 || st[0].Refused["table"] != 1 {
			b.Errorf("%+v", st)
		}
	})
}

// The size, the rate and the number of vantages are limited.
func TestInboxBounds(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		v[0].refused(make([]byte, reportwire.MaxPacked+1), reportwire.ErrReport)
		v[0].refused(nil, reportwire.ErrReport)
		taken := 0
		for range 1000 {
			if err := v[1].send(); err == nil {
				taken++
			} else if !errors.Is(err, ErrTooManyReports) {
				b.Fatal(err)
			}
		}
		if taken >= inboxBurst+1 || taken < inboxBurst/2 {
			b.Errorf("%d taken at once", taken)
		}
		v[2].must() // another one's flood does not touch it
		time.Sleep(10 * time.Second)
		for range 1000 {
			if v[1].send() == nil {
				taken++
			}
		}
		if taken > 2*inboxBurst {
			b.Errorf("%d taken", taken)
		}
		many := NewInbox(b.Node, func(string) *reportwire.Table { return b.Table() })
		full := 0
		for i := range maxVantages + 10 {
			x := b.vantage(many, fmt.Sprint("x", i))
			if err := x.send(); errors.Is(err, ErrUnknownVantage) {
				full++
			}
		}
		if st, unknown := many.Stats(); len(st) != maxVantages || full != 10 || unknown != 10 {
			b.Errorf("%d held, %d refused", len(st), full)
		}
		raw, err := json.Marshal(func() any { st, _ := in.Stats(); return st }())
		if err != nil || !strings.Contains(string(raw), `"refused":{"unreadable":2}`) {
			b.Errorf("%v: %s", err, raw)
		}
	})
}

// Names that are no longer configured do not fill the inbox.
func TestRemovedVantagesFreeSpace(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		for i := range maxVantages {
			b.reports.add(&rota.Report{Vantage: fmt.Sprintf("gone%d", i), Seq: 1})
		}
		threeVantages(b)
		if got := len(b.Reports()); got != maxVantages {
			b.Errorf("%d heard", got)
		}
	})
}

func TestUnchangedAndOffset(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		in, v := threeVantages(b)
		v[0].must()
		v[0].hold(rota.Down, 0)
		v[0].must()
		r := &rota.Report{Vantage: "a", Incarnation: 100, Seq: 99, Sent: time.Now().Add(-time.Hour)}
		if err := in.Receive("a", "192.0.2.1:5", 0, v[0].table.Pack(r)); err != nil {
			b.Fatal(err)
		}
		st, _ := in.Stats()
		if s := st[0]; s.Accepted != 4 || s.Unchanged != 1 || s.Offset != time.Hour || s.From != "192.0.2.1:5" || s.LastBytes == 0 || s.Bytes < 4*uint64(s.LastBytes)/2 {
			b.Errorf("%+v", s)
		}
		if got := b.votes(1); !strings.HasPrefix(got, "a unknown not probed yet") {
			b.Errorf("an hour behind: %s", got) // its clock decides nothing: the report counts
		}
	})
}
