package node

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// targetTroubles returns what a node reports about files with targets and SRV records.
func targetTroubles(n *Node) []rota.Trouble {
	return slices.DeleteFunc(n.own.Load().discovery.Troubles(), func(t rota.Trouble) bool {
		return t.Kind != rota.TroubleTargetFiles && t.Kind != rota.TroubleUnusedTargets
	})
}

// The leader reads files with targets, and every node has their endpoints. What a broken or missing file named stays, also after a restart and with another
// leader. A freeze changes nothing, and a changed or removed block takes effect at once.
func TestTargetFilesInACluster(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "targets.json")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`[{"targets": ["192.0.2.10:80", "192.0.2.11:80"], "labels": {"job": "www"}}, {"targets": ["192.0.2.12:80"], "labels": {"job": "mail"}}]`)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, `discover: [{type: file, path: "`+path+`", service: "{job}.example.test", publish: bind}]
`)
		expect := func(when, service, want, trouble string) {
			t.Helper()
			c.Advance(time.Minute)
			synctest.Wait()
			for _, m := range c.Nodes {
				if !m.IsRunning() {
					continue
				}
				n := inside(m)
				x, _ := explain.Answer(n.State(), rota.MustParseName(service+".example.test"), rota.TypeA)
				if got := strings.Join(x.Answer, " "); got != want {
					t.Errorf("%s: node %s answers %q for %s, want %q", when, m.Name, got, service, want)
				}
				for _, e := range x.Endpoints {
					if e.File != path {
						t.Errorf("%s: endpoint %s is from %q", when, e.Address, e.File)
					}
				}
				text := strings.Join(rota.TroubleTexts(targetTroubles(n)), "\n")
				if m != c.Leader() && text != "" || m == c.Leader() && (!strings.Contains(text, trouble) || trouble == "" && text != "") {
					t.Errorf("%s: node %s reports %q, want %q of the leader", when, m.Name, text, trouble)
				}
			}
		}
		expect("at first", "www", "192.0.2.10 192.0.2.11", "")
		write(`[{"targets": ["192.0.2.10:80"`)
		expect("half of a file", "www", "192.0.2.10 192.0.2.11", "unexpected EOF; 3 endpoints from it stay")
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		first := c.Leader()
		first.End()
		expect("no file and another leader", "www", "192.0.2.10 192.0.2.11", "there is no such file any more")
		first.Start()

		c.Order(0, "POST freeze", api.FreezeRequest{Reason: "a test"})
		write(`[{"targets": ["192.0.2.11:80"], "labels": {"job": "www"}}]`)
		expect("a freeze", "www", "192.0.2.10 192.0.2.11", "no file names an endpoint of mail.example.test any more")
		c.Order(0, "DELETE freeze", nil)
		expect("the end of the freeze", "www", "192.0.2.11", "no file names an endpoint of mail.example.test any more")
		expect("the last endpoint of a service", "mail", "192.0.2.12", "no file names")

		c.Edit("type: file", "type: file, name: other")
		expect("another name of the block", "mail", "", "")
		expect("another name of the block", "www", "192.0.2.11", "")
		c.Edit("publish: bind}]", "publish: bind}]\nservices: {www.example.test: {endpoints: [192.0.2.13], publish: bind}}")
		expect("a service that is configured, too", "mail", "", "www.example.test is also configured under services")
		c.Edit("discover: ", "x-discover: ")
		c.Edit("\nservices: {www", "\nservices: {api")
		expect("a removed block", "www", "", "")
		have, err := c.Servers["bind"].Read(t.Context(), nodetest.Zone+".", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}})
		if err != nil || len(have.Sets) != 1 || len(have.Sets[0].Data) == 0 {
			t.Errorf("the name server has %v, %v: without the block, it keeps the records", have.Sets, err)
		}
	})
}

// Endpoints follow SRV records, and stay with a new leader whose resolver fails. The same records make no event.
func TestSRVInACluster(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, "discover: [{type: srv, name: _web._tcp.example.net, service: www.example.test, publish: bind}]\n")
		expect := func(targets, want, trouble string) uint64 {
			t.Helper()
			c.SetHostName("_web._tcp.example.net.", targets)
			c.SetHostName("a.test.", "192.0.2.10")
			c.SetHostName("b.test.", "192.0.2.11")
			c.Advance(time.Minute)
			synctest.Wait()
			n := inside(c.Leader())
			x, _ := explain.Answer(n.State(), "www.example.test.", rota.TypeA)
			if got, text := strings.Join(x.Answer, " "), strings.Join(rota.TroubleTexts(targetTroubles(n)), ""); got != want || text != trouble {
				t.Errorf("targets %q: answers %q and reports %q, want %q and %q", targets, got, text, want, trouble)
			}
			return n.State().Index()
		}
		const both = "192.0.2.10 192.0.2.11"
		if first, again := expect("a.test. b.test.", both, ""), expect("b.test. a.test.", both, ""); again != first {
			t.Errorf("%d events for the same records", again-first)
		}
		c.Leader().End()
		expect("", both, `discover "srv:www.example.test": _web._tcp.example.net: server misbehaving; 2 endpoints from it stay`)
		expect("b.test.", "192.0.2.11", "")
		expect("unknown.test.", "192.0.2.11", "") // clients keep an address until the new host has one
	})
}
