package nodes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// targetTroubles returns what a node reports about files with targets and SRV records.
func targetTroubles(m *nodetest.Node) []rota.Trouble {
	return slices.DeleteFunc(m.Troubles(), func(t rota.Trouble) bool {
		return t.Kind != rota.TroubleTargetFiles && t.Kind != rota.TroubleUnusedTargets
	})
}

// fileDifferences returns what a node reports about differences between its file and the configuration in force.
func fileDifferences(m *nodetest.Node) []rota.Trouble {
	kinds := []rota.TroubleKind{
		rota.TroubleConfigDiffers, rota.TroubleZonesRefused, rota.TroubleZoneDiffers,
	}
	return slices.DeleteFunc(m.Troubles(), func(t rota.Trouble) bool { return !slices.Contains(kinds, t.Kind) })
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
				x, _ := explain.Answer(m.State(), rota.MustParseName(service+".example.test"), rota.TypeA)
				if got := strings.Join(x.Answer, " "); got != want {
					t.Errorf("%s: node %s answers %q for %s, want %q", when, m.Name, got, service, want)
				}
				for _, e := range x.Endpoints {
					if e.File != path {
						t.Errorf("%s: endpoint %s is from %q", when, e.Address, e.File)
					}
				}
				text := strings.Join(rota.TroubleTexts(targetTroubles(m)), "\n")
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
			m := c.Leader()
			x, _ := explain.Answer(m.State(), "www.example.test.", rota.TypeA)
			if got, text := strings.Join(x.Answer, " "), strings.Join(rota.TroubleTexts(targetTroubles(m)), ""); got != want || text != trouble {
				t.Errorf("targets %q: answers %q and reports %q, want %q and %q", targets, got, text, want, trouble)
			}
			return m.State().Index()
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

// Only the leader looks up host names, and every node has their addresses. They survive a failing resolver, restarts and a new leader.
func TestHostNamesInACluster(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, `services:
  www.example.test: {endpoints: [192.0.2.10, web.example.net], check: "tcp://{}:80", publish: bind}
`)
		resolves := false
		set := func(addresses string) {
			resolves = addresses != ""
			c.SetHostName("web.example.net.", addresses)
			c.ForgetLookups()
		}
		expect := func(when, want string) {
			t.Helper()
			synctest.Wait()
			for _, m := range c.Nodes {
				if !m.IsRunning() {
					continue
				}
				x, _ := explain.Answer(m.State(), "www.example.test.", rota.TypeA)
				if got := strings.Join(x.Answer, " "); got != want {
					t.Errorf("%s: node %s answers %q, want %q", when, m.Name, got, want)
				}
				if troubled := strings.Contains(fmt.Sprint(m.Troubles()), "web.example.net: server misbehaving"); troubled != (m == c.Leader() && !resolves) {
					t.Errorf("%s: node %s reports %q", when, m.Name, m.Troubles())
				}
				if m != c.Leader() && m.Lookups() > 0 {
					t.Errorf("%s: node %s does not lead and has looked up names", when, m.Name)
				}
			}
		}
		c.Advance(2 * time.Minute)
		expect("no resolver yet", "192.0.2.10")
		set("192.0.2.11")
		c.Advance(2 * time.Minute)
		expect("an answer", "192.0.2.10 192.0.2.11")
		set("")
		first := c.Leader()
		first.End()
		c.Advance(time.Hour)
		expect("a new leader without a resolver", "192.0.2.10 192.0.2.11")
		first.Start()
		c.Advance(time.Minute)
		c.Edit("[192.0.2.10, web", "[192.0.2.12, web")
		c.Advance(2 * time.Minute)
		expect("an edit", "192.0.2.11 192.0.2.12")
		for _, m := range c.Nodes {
			if found := fileDifferences(m); len(found) > 0 {
				t.Errorf("node %s: %v", m.Name, found)
			}
		}
		set("192.0.2.13")
		c.Advance(20 * time.Minute)
		expect("other addresses", "192.0.2.12 192.0.2.13")
	})
}

// Each node has its own files with targets and its own discover block. The last edit counts, whoever leads, and a node with another version says so.
func TestNewLeaderBringsBackNothingOlder(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	write := func(nodes, job, address string) {
		t.Helper()
		for node := range strings.FieldsSeq(nodes) {
			folder, text := filepath.Join(dir, "of-"+node), `[{"targets": ["192.0.2.`+address+`:80"], "labels": {"job": "`+job+`"}}]`
			if err := os.MkdirAll(folder, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(folder, job+".json"), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	write("a b c", "www", "1")
	write("a b c", "mail", "11")
	synctest.Test(t, func(t *testing.T) {
		block := `discover: [{type: file, path: "` + dir + `/of-{node}/*.json", service: "{job}.example.test", publish: bind}]`
		cluster := nodetest.Start(t, dir, block)
		a, b, c := cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]
		lead := func(m *nodetest.Node) {
			t.Helper()
			time.Sleep(20 * time.Second)
			if now := cluster.Leader(); now != m {
				cluster.Transfer(m.Name)
			}
		}
		configure := func(m *nodetest.Node, text string) {
			t.Helper()
			m.SetText(text)
			if err := m.Reload(); err != nil {
				t.Fatal(err)
			}
		}
		// says has a part of what each node says; empty: nothing.
		expect := func(when, want string, says ...string) {
			t.Helper()
			for range 2 { // as other nodes ask again and again
				time.Sleep(15 * time.Second)
				for _, m := range cluster.Nodes {
					m.Troubles()
				}
			}
			var got []string
			for _, v := range build.ServicesOf(a.State(), "file") {
				got = append(got, strings.TrimSuffix(v.Name.Short(), ".example.test"), strings.TrimPrefix(v.Endpoints[0].Address.String(), "192.0.2."))
			}
			if strings.Join(got, " ") != want {
				t.Fatalf("%s: the endpoints are %v, want %s", when, got, want)
			}
			for i, m := range cluster.Nodes {
				if text := strings.Join(rota.TroubleTexts(m.Troubles()), "\n"); !strings.Contains(text, says[i]) || says[i] == "" && strings.Contains(text, "discover") {
					t.Errorf("%s: node %s says %q, want %q", when, m.Name, text, says[i])
				}
			}
		}
		const older, changed = "www.json on this node is older", "www.json was changed on this node"
		lead(a)
		write("a", "www", "2")
		expect("a new file on the leader", "mail 11 www 2", "", older, older)
		b.End()
		b.Start()
		lead(b)
		expect("another leader", "mail 11 www 2", "", older, older)
		write("b", "www", "1")
		write("a b c", "mail", "12")
		expect("another file changes", "mail 12 www 2", "", older, older)
		write("c", "www", "3")
		expect("an edit on a follower", "mail 12 www 2", "", older, changed)
		lead(c)
		expect("that follower leads", "mail 12 www 3", older, older, "")
		write("c", "www", "1")
		expect("an edit back to the first version", "mail 12 www 1", older, "", "")
		a.End()
		write("a", "www", "4")
		a.Start()
		lead(a)
		expect("an edit while a node was stopped", "mail 12 www 4", "", older, older)
		write("b c", "www", "4")

		const olderBlock = "removed on another node"
		configure(a, strings.Replace(block, "{job}", "{job}2", 1))
		lead(b)
		expect("an older block", "mail2 12 www2 4", "", olderBlock, olderBlock)
		configure(b, "#")
		lead(c)
		expect("a removed block", "", olderBlock, "", olderBlock)
		configure(c, strings.Replace(block, "{job}", "{job}3", 1))
		lead(b)
		expect("a block that the leader lacks", "mail3 12 www3 4", olderBlock, olderBlock, "")
	})
}

func TestTargetsCarryOnlyTheirOwnSecretTexts(t *testing.T) {
	testhelp.Long(t)
	t.Setenv("STATIC_TOKEN", "marigold")
	t.Setenv("FOUND_TOKEN", "primrose")
	dir := t.TempDir()
	block := strings.TrimSuffix(nodetest.TargetsBlock(t, "192.0.2.1"), "publish: dns}")
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, `
services: {www.example.test: {endpoints: [192.0.2.1], check: "http://{}/${STATIC_TOKEN}", publish: bind}}
discover: [`+strings.Replace(block, "lb.test", "example.test", 1)+`publish: bind, check: "http://{}/${FOUND_TOKEN}"}]`)
		time.Sleep(time.Minute)
		for _, m := range c.Nodes {
			if got := fmt.Sprint(m.State().Snapshot().SecretTexts["found"]); got != "map[/primrose:[primrose]]" {
				t.Errorf("node %s has %s", m.Name, got)
			}
		}
	})
}
