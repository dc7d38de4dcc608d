package dnssec

import (
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

const keyedName rota.Name = "example.net."

func numberedKey(algorithm uint8, n int) PublicKey {
	return PublicKey{algorithm, fmt.Sprintf("%08d", n)}
}

func TestStepsOfKeys(t *testing.T) {
	a, b := numberedKey(13, 1), numberedKey(13, 2)
	fetching, signing, rolling := []ZoneKey{{a, KeyActive, false}, {b, KeyNew, false}}, []ZoneKey{{a, KeyActive, false}, {b, KeyPublished, false}}, []ZoneKey{{a, KeyRetiring, false}, {b, KeyActive, false}}
	node := func(has ...PublicKey) NodeKeys { return NodeKeys{"n1", true, has, has} }
	parent := func(ds ...DS) ParentView {
		return ParentView{Complete: true, Servers: []ParentServer{{Name: "p", DS: ds}}}
	}
	mistyped := b.DS(keyedName)
	mistyped.Digest = "00"
	onlyNew := fmt.Sprint("the parent to have only the DS record of key ", b.Tag())
	for name, c := range map[string]struct {
		keys  []ZoneKey
		wait  time.Duration
		facts KeyFacts
		count int
		waits string
	}{
		"only a silent node may have it": {fetching, 0, KeyFacts{Nodes: []NodeKeys{node(a), {Name: "n2"}}}, 2, fmt.Sprintf("every node to have key %d; not yet at n1, n2", b.Tag())},
		"the new key is lost":            {fetching, 0, KeyFacts{Nodes: []NodeKeys{node(a)}}, 1, "the leader to add a key"},
		"the old key is lost":            {fetching, 0, KeyFacts{Nodes: []NodeKeys{node(b)}}, 2, fmt.Sprint("every name server to answer with key ", b.Tag())},
		"a key without a DS is lost":     {[]ZoneKey{{b, KeyRetiring, true}, {a, KeyActive, false}}, 0, KeyFacts{Nodes: []NodeKeys{node(a)}}, 1, ""},
		"a secondary lags":               {signing, 0, KeyFacts{Lagging: []string{"s"}}, 2, fmt.Sprintf("every name server to answer with key %d; not yet at s", b.Tag())},
		"unknown servers":                {rolling, 0, KeyFacts{}, 2, onlyNew},
		"no parent":                      {rolling, 0, KeyFacts{Parent: ParentView{Complete: true}}, 2, fmt.Sprintf("`rota dnssec confirm`, when all resolvers have key %d as a trust anchor", b.Tag())},
		"no DS":                          {rolling, 0, KeyFacts{Parent: parent()}, 2, onlyNew + "; not yet at p"},
		"a mistyped DS":                  {rolling, 0, KeyFacts{Parent: parent(mistyped)}, 2, onlyNew + "; not yet at p"},
		"the old DS is back":             {rolling, 1, KeyFacts{Elapsed: 1, Parent: parent(a.DS(keyedName), b.DS(keyedName))}, 2, onlyNew + "; not yet at p"},
		"frozen":                         {rolling, 1, KeyFacts{Elapsed: 1, Frozen: true}, 2, "the end of the freeze"},
		"a second provider's DS":         {rolling, 1, KeyFacts{Elapsed: 1, Parent: parent(b.DS(keyedName), DS{Tag: 1})}, 1, ""},
	} {
		c.facts.Now = Day(20000).Time()
		z, _ := (&SignedZone{Name: keyedName, Policy: rota.DNSSECPolicy{Algorithm: 13}, Keys: c.keys, Wait: c.wait, Day: 30000}).Next(c.facts)
		if got := z.WaitsFor(c.facts.Parent, c.facts.Frozen); got != c.waits || len(z.Keys) != c.count || z.Day != 20000 {
			t.Errorf("%s: %v waits for %q", name, z, got)
		}
	}
}

func TestLostKeyIsGivenUpByAPerson(t *testing.T) {
	z := SignedZone{Policy: rota.DNSSECPolicy{Algorithm: 13}, Keys: []ZoneKey{{numberedKey(13, 1), KeyActive, false}}}
	rolled, _ := z.Rolled()
	for i, z := range []SignedZone{z, rolled, z.Started()} {
		for _, answered := range []bool{false, true} {
			z, _ = z.Next(KeyFacts{Nodes: []NodeKeys{{Answered: answered}}})
			if len(z.Keys) == 0 != (i > 0 && answered) {
				t.Errorf("%d, the node answers: %t: %v", i, answered, z)
			}
		}
	}
}

// Resolvers ask a former server for the TTL of the delegation, and keep its last answers.
func TestDSWaitsForFormerServers(t *testing.T) {
	key := numberedKey(13, 1)
	own := ZoneServer{Name: "rota", Keys: []DNSKEY{key.Record()}, Signers: []DNSKEY{key.Record()}}
	z := SignedZone{Keys: []ZoneKey{{key, KeyPublished, true}}}
	for _, serving := range [][]ZoneServer{{own, {Name: "old", TTL: 60}}, {own, {Name: "old", Silent: "timeout"}}, {own}} {
		if z.Wait != 0 {
			t.Fatalf("the wait has begun before %v", serving)
		}
		z, _ = z.Next(KeyFacts{Parent: ParentView{Complete: true, Servers: []ParentServer{{}}, Serving: serving, NSTTL: 3600}})
	}
	if z.Wait != time.Hour+time.Minute+keyMargin {
		t.Errorf("it waits for %v", z.Wait)
	}
}

// Signatures are valid for a week more, both by the day of the state and by the clock of the node.
func TestSignatureTimes(t *testing.T) {
	z := SignedZone{Day: 20000}
	renewed := 0
	for i := range 70 {
		n := rota.Name(fmt.Sprint(i, ".test."))
		from, to := SigningDays{z.Day, z.Day}.Validity(n)
		if to-from != 21*SecondsPerDay+3600 {
			t.Fatalf("%s: from %d to %d", n, from, to)
		}
		if next, _ := (SigningDays{z.Day + 1, z.Day + 1}).Validity(n); next != from {
			renewed++
		}
		for hour := -40 * 24; hour < 40*24; hour++ {
			now := z.Day.Time().Add(time.Duration(hour) * time.Hour)
			days := z.DaysAt(now)
			from, to := days.Validity(n)
			for _, at := range []time.Time{now, z.Day.Time()} {
				if int64(from) > at.Unix() || int64(to) < days.Expires().Unix() || days.Expires().Sub(at) < 7*24*time.Hour {
					t.Fatalf("%s, hour %d: from %d to %d", n, hour, from, to)
				}
			}
			if ofState := days == (SigningDays{z.Day, z.Day}); ofState != (hour >= -1 && hour < 8*24) {
				t.Fatalf("hour %d: %v", hour, days)
			}
		}
	}
	if renewed < 5 || renewed > 15 {
		t.Errorf("a day renews %d of 70 names", renewed)
	}
}
