package view

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

// `rota status` shows the problems of name servers, with advice.
func TestStatusShowsPropagation(t *testing.T) {
	now := time.Unix(1e9, 0)
	p := &status.Proof{
		Zones: []witness.ProofZone{{Zone: "example.test", Publisher: "bind", Pending: 2, Oldest: now.Add(-2 * time.Minute), Findings: []witness.ProofFinding{
			{Code: "stuck-secondary", Server: "ns2 192.0.2.53:53", Since: now.Add(-time.Hour), Text: "stays at serial 1", Advice: "see its log"},
		}}},
		Disagreements: []witness.Disagreement{{Service: "www.example.test", Since: now.Add(-time.Minute), Text: "a has x, b has y"}},
	}
	var b strings.Builder
	writeProof(&b, p, now)
	want := "propagation: example.test STUCK-SECONDARY: ns2 192.0.2.53:53 stays at serial 1, for 1h; see its log\n" +
		"propagation: example.test by bind: 2 changes not on all name servers after 2m: see `rota propagation NAME`\n" +
		"DISAGREE: www.example.test: a has x, b has y, for 60s\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
	writeProof(&b, nil, now)

	// What may be as it is meant to be is a note; of names that came back together a few stand for all, and short times are left out.
	b.Reset()
	back := func(name string, ttl uint32) witness.Denial {
		return witness.Denial{Name: name, Type: rota.TypeA, TTL: ttl, Until: now.Add(time.Duration(ttl) * time.Second)}
	}
	p = &status.Proof{Zones: []witness.ProofZone{{Zone: "example.test", Notes: []string{"test does not delegate it"}, Denials: []witness.Denial{
		back("a.example.test", 3600), back("b.example.test", 5), back("c.example.test", 3600), back("d.example.test", 3600), back("e.example.test", 3600),
	}}}}
	writeProof(&b, p, now)
	for _, want := range []string{
		"propagation: example.test note: test does not delegate it\n", "propagation: example.test: the same for 1 more name: see `rota propagation NAME`\n",
		"propagation: a.example.test A has records again; resolvers that asked before may answer that it does not exist until 02:46:40Z (for 1h)\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not said:\n%s", want, b.String())
		}
	}
	many := &status.Proof{}
	for i := range 300 {
		many.Zones = append(many.Zones, witness.ProofZone{Zone: fmt.Sprintf("z%d.test", i), Notes: []string{"test does not delegate it"}})
	}
	var few strings.Builder
	if writeProof(&few, many, now); strings.Count(few.String(), "\n") != maxNoted+1 || !strings.Contains(few.String(), "propagation: 297 more zones with notes: see") {
		t.Errorf("one cause of 300 zones is told so:\n%s", few.String())
	}
	if strings.Contains(b.String(), "b.example.test") {
		t.Errorf("five seconds are told:\n%s", b.String())
	}
	b.Reset()
	p.Zones[0].Findings = []witness.ProofFinding{
		{Code: "missing-zone", Since: now, Text: "of the zone"}, {Code: "wildcard", Name: "c.example.test", Since: now, Text: "of c"}, {Code: "wildcard", Name: "d.example.test", Since: now, Text: "of d"},
	}
	WriteServiceProof(&b, p, "c.example.test", now)
	if text := b.String(); !strings.Contains(text, "of the zone") || !strings.Contains(text, "of c") || strings.Contains(text, "of d") || strings.Count(text, "has records again") != 1 {
		t.Errorf("of c.example.test is told:\n%s", text)
	}
	b.Reset()
	if WriteServiceProof(&b, p, "www.myexample.test", now); b.Len() > 0 {
		t.Errorf("of a name outside the zone is told:\n%s", b.String())
	}
}
