package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
					inside(m).own.Load().discovery.Troubles()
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
				n := inside(m)
				if text := strings.Join(rota.TroubleTexts(n.Troubles()), "\n"); !strings.Contains(text, says[i]) || says[i] == "" && strings.Contains(text, "discover") {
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

// A node that has led says nothing about the DNS any more: the next leader changes it.
func TestFormerLeaderForgetsTheZone(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, "services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}")
		c.Advance(time.Minute)
		n := inside(c.Leader())
		records := func() (out []rota.RRset) {
			for _, p := range n.current.publisherStatus() {
				for _, z := range p.Zones {
					out = append(out, z.Records...)
				}
			}
			return out
		}
		if len(records()) == 0 {
			t.Fatal("the leader has read nothing")
		}
		c.Transfer("")
		c.Advance(time.Minute)
		if got := records(); n.Leads() || len(got) > 0 {
			t.Errorf("leads: %v; the DNS has %v", n.Leads(), got)
		}
	})
}
