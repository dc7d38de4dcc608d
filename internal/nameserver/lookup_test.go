package nameserver

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/tools/txtar"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// TestLookup reads testdata/lookup/*.txtar: "zone NAME" files are zones, "services" lists services (name, then addresses, and "none" for
// what is answered when all are down, "of=NAME" for an endpoint by host name, then "down" and the addresses that are), and "cases" holds blocks of a question, "status [aa]" and the records, each with its section.
func TestLookup(t *testing.T) {
	files, err := filepath.Glob("testdata/lookup/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal("no test data", err)
	}
	for _, f := range files {
		a, err := txtar.ParseFile(f)
		if err != nil {
			t.Fatal(err)
		}
		zones, services, down, cases := lookupData(t, a)
		t.Run(filepath.Base(f), func(t *testing.T) {
			st := stateOf(t, services, down...)
			c := zoneIndexOf(t, st, zones...)
			var got strings.Builder
			for block := range strings.SplitSeq(strings.TrimSpace(cases), "\n\n") {
				q, _, _ := strings.Cut(block, "\n")
				w := strings.Fields(q)
				got.WriteString(render(q, ask(c, st, w[0], w[1], first)))
			}
			if os.Getenv("UPDATE_GOLDEN") != "" {
				for i := range a.Files {
					if a.Files[i].Name == "cases" {
						a.Files[i].Data = []byte(got.String())
					}
				}
				if err := os.WriteFile(f, txtar.Format(a), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			diff(t, "answers", strings.Split(strings.TrimSpace(got.String()), "\n"), strings.Split(strings.TrimSpace(cases), "\n"))
		})
	}
}

// lookupData reads the zones and services of a file of testdata/lookup.
func lookupData(t *testing.T, a *txtar.Archive) (zones []Zone, services []rota.Service, down []string, cases string) {
	t.Helper()
	for _, part := range a.Files {
		switch kind, name, _ := strings.Cut(part.Name, " "); kind {
		case "zone":
			zones = append(zones, zoneOf(name, string(part.Data)))
		case "services":
			for line := range strings.Lines(string(part.Data)) {
				w := strings.Fields(line)
				if w[0] == "down" {
					down = append(down, w[1:]...)
					continue
				}
				s := service(w[0])
				for _, x := range w[1:] {
					if fb, ok := strings.CutPrefix(x, "fallback="); ok {
						s.Safety.OnAllDown, s.Safety.Fallback = rota.OnAllDownFallback, rota.MustParseName(fb)
						continue
					}
					if host, ok := strings.CutPrefix(x, "of="); ok {
						s.ByName = append(s.ByName, rota.Endpoint{Name: rota.MustParseName(host), Weight: 1})
						continue
					}
					if x == "none" {
						s.Safety.OnAllDown = rota.OnAllDownNone
						continue
					}
					s.Endpoints = append(s.Endpoints, service(w[0], x).Endpoints...)
				}
				services = append(services, s)
			}
		case "cases":
			cases = string(part.Data)
		}
	}
	return zones, services, down, cases
}

func render(q string, a answer) string {
	var b strings.Builder
	b.WriteString(q + "\n  " + dns.RcodeToString[a.rcode])
	if a.aa {
		b.WriteString(" aa")
	}
	b.WriteByte('\n')
	for _, s := range []struct {
		tag string
		rrs []dns.RR
	}{{"  ", a.answer}, {"  authority ", a.authority}, {"  additional ", a.additional}} {
		for _, l := range lines(s.rrs) {
			b.WriteString(s.tag + l + "\n")
		}
	}
	b.WriteByte('\n')
	return b.String()
}

// The configuration refuses such services, but sources and hosts may bring them later.
func TestHiddenServicesAreLogged(t *testing.T) {
	st := stateOf(t, []rota.Service{service("a.cut.example.org", "192.0.2.1"), service("b.old.example.org", "192.0.2.1"), service("c.example.org", "192.0.2.1")})
	var log strings.Builder
	now := &state.State{}
	s, err := New(Options{
		Zones: []Zone{zoneOf("example.org.", "cut NS ns.example.net.\nold DNAME new")}, State: func() *state.State { return now },
		Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, now = range []*state.State{st, judge(t, st, "192.0.2.1")} { // once, not with each verdict
		s.Refresh()
	}
	if text := log.String(); strings.Count(text, "is not answered") != 2 || !strings.Contains(text, "service=a.cut.example.org delegation=cut.example.org") ||
		!strings.Contains(text, "service=b.old.example.org dname=old.example.org") {
		t.Errorf("logged\n%s", text)
	}
}
