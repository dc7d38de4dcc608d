package state

import (
	"strings"
	"testing"
	"time"
)

// A change of the CA waits for all members that the next step would exclude, and says why.
func TestAuthoritySteps(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	old, next := Root{"old", []byte("o")}, Root{"next", []byte("n")}
	s := &State{}
	order := func(a Authority) {
		t.Helper()
		var err error
		if s, err = s.Apply(Event{Index: s.Index() + 1, At: now, Kind: EventAuthority, Authority: &a}); err != nil {
			t.Fatal(err)
		}
	}
	node := func(name string, change func(*AuthorityProgress)) AuthorityProgress {
		f := AuthorityProgress{Name: name, Voter: true, Trusts: []string{"old", "next"}, Proof: "old", Keys: []string{"old", "next"}}
		change(&f)
		return f
	}
	same := func(*AuthorityProgress) {}
	waits := func(all ...AuthorityProgress) string {
		var out []string
		for _, l := range s.Members().Authority().Lagging(all, now) {
			out = append(out, l.Name+" "+l.Why)
		}
		return strings.Join(out, "; ")
	}
	agent := func(change func(*AuthorityProgress)) AuthorityProgress {
		f := AuthorityProgress{Name: "berlin", Agent: true}
		change(&f)
		return f
	}
	away := agent(func(f *AuthorityProgress) { f.Away = "is away" })
	follows := agent(func(f *AuthorityProgress) { f.Follows = true })
	check := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}

	order((*Authority)(nil).Begin([]Root{old}, "old", next))
	if a := s.Members().Authority(); !a.Changing() || a.Signs != "old" || a.Next != "next" {
		t.Fatalf("%+v", a)
	}
	check("all trust it", waits(node("a", same), node("b", same), follows), "")
	check("one does not answer", waits(node("a", same), node("b", func(f *AuthorityProgress) { f.Away = "is away" })), "b is away")
	check("one does not trust it", waits(node("a", func(f *AuthorityProgress) { f.Trusts = []string{"old"}; f.Behind = "disk full" })), "a it does not trust the new CA yet: disk full")
	check("a voter has no key", waits(node("a", func(f *AuthorityProgress) { f.Keys = []string{"old"} })), "a it does not have the key of the new CA yet")
	check("others need none", waits(node("a", func(f *AuthorityProgress) { f.Keys, f.Voter = nil, false })), "")
	check("agents", waits(away, agent(same), agent(func(f *AuthorityProgress) { f.Unable = true })),
		"berlin is away; berlin it does not use the new CA yet; berlin its version is too old for a change of the CA")
	if a := s.Members().Authority(); !a.NextKeyLost([]AuthorityProgress{node("a", func(f *AuthorityProgress) { f.Keys = nil }), away}) || a.NextKeyLost([]AuthorityProgress{node("a", same)}) ||
		a.NextKeyLost([]AuthorityProgress{node("a", func(f *AuthorityProgress) { f.Keys = nil }), node("b", func(f *AuthorityProgress) { f.Keys, f.Away = nil, "is away" })}) {
		t.Error("a key is lost when every node answers and none has it, and only then")
	}

	withoutAgents := *s.Members().Authority()
	withoutAgents.WithoutAgents = true
	order(withoutAgents)
	check("agents that are away are left behind, others are not", waits(away, agent(same)), "berlin it does not use the new CA yet")
	if l := s.Members().Authority().LeftBehind([]AuthorityProgress{away, agent(same), node("a", func(f *AuthorityProgress) { f.Away = "is away" })}, now); len(l) != 1 || l[0].Why != "is away" {
		t.Errorf("left behind: %+v", l)
	}
	now = now.Add(2 * agentTime)
	check("nor do they keep the rest for ever", waits(agent(same)), "")

	order(s.Members().Authority().NextStep())
	check("an old certificate", waits(node("a", same), node("b", func(f *AuthorityProgress) { f.Proof = "next" })), "a it has no certificate of the new CA yet")
	order(s.Members().Authority().NextStep())
	if a := s.Members().Authority(); a.Changing() || len(a.Roots) != 1 || a.Signs != "next" || !a.Since.Equal(now) {
		t.Errorf("%+v", a)
	}
	check("who trusts the old one still", waits(node("a", func(f *AuthorityProgress) { f.Proof = "next" })), "a it still trusts the old CA")

	// If another change begins, a new root that never signed is removed.
	order(s.Members().Authority().Begin(nil, "", Root{"third", []byte("3")}))
	order(s.Members().Authority().Begin(nil, "", Root{"fourth", []byte("4")}))
	if a := s.Members().Authority(); a.Has("third") || !a.Has("next") || a.Next != "fourth" || a.Signs != "next" {
		t.Errorf("%+v", a)
	}
	again, err := Restore(s.Snapshot())
	if err != nil || again.Members().Authority() == nil || again.Members().Authority().Next != "fourth" {
		t.Errorf("a snapshot lost it: %v", err)
	}

	for name, a := range map[string]*Authority{
		"none": nil, "no root": {Signs: "x"}, "one twice": {Roots: []Root{old, old}, Signs: "old"}, "without a certificate": {Roots: []Root{{ID: "old"}}, Signs: "old"},
		"signed by none of them": {Roots: []Root{old}, Signs: "next"}, "taken over by none": {Roots: []Root{old}, Signs: "old", Next: "next"},
		"taken over by itself": {Roots: []Root{old}, Signs: "old", Next: "old"}, "too many": {Roots: make([]Root, maxRoots+1), Signs: "old"},
	} {
		if got, err := s.Apply(Event{Index: s.Index() + 1, At: now, Kind: EventAuthority, Authority: a}); err == nil || got.Members().Authority() != s.Members().Authority() {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Agents are left behind only after they had time to report, because a node that has just started does not know them yet.
func TestAgentsAreGivenTimeToReport(t *testing.T) {
	begun := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	a := Authority{Roots: []Root{{ID: "old"}, {ID: "next"}}, Signs: "old", Next: "next", Begun: begun, Since: begun, WithoutAgents: true}
	away := []AuthorityProgress{{Name: "berlin", Agent: true, Away: "it does not report"}}
	for after, waits := range map[time.Duration]int{0: 1, agentReport: 1, agentReport + time.Second: 0} {
		if got := len(a.Lagging(away, begun.Add(after))); got != waits {
			t.Errorf("after %v the change waits for %d agents, want %d", after, got, waits)
		}
	}
}
