package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Leader and follower foretell what another DNS then has, also with faults that there are already. To ask changes nothing.
func TestForecastInACluster(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		const name = "www.example.test."
		c := nodetest.Start(t, dir, `services:
  www.example.test: {endpoints: [{address: 192.0.2.1, site: ams}, {address: 192.0.2.2, site: fra, priority: 2}], check: "tcp://{}:80", publish: bind}
`)
		time.Sleep(time.Minute)
		leader, bind := c.Leader(), c.Servers["bind"]
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(m *nodetest.Node) bool { return m == leader })
		question := func(n *Node, step string) api.Question {
			q := api.Question{State: n.State(), Names: []rota.Name{name}, Reload: step == "reload", CheckTarget: func(string) error { return nil }}
			if !q.Reload {
				q.Steps = []string{step}
			}
			return q
		}
		foretell := func(m *nodetest.Node, step, want, why string) {
			t.Helper()
			n := inside(m)
			q, active, writes := question(n, step), n.current.Load(), bind.Backend.(*mock.Backend).Counter()
			out, err := n.whatIf(t.Context(), q)
			if err != nil || nodetest.ForecastData(out.Answers[0].After) != want || !strings.Contains(fmt.Sprint(out.Answers[0].Why), why) {
				t.Fatalf("%s: %+v, %v; want %s", step, out, err, want)
			}
			if time.Sleep(10 * time.Second); n.State() != q.State || n.current.Load().replaced != active.replaced || bind.Backend.(*mock.Backend).Counter() != writes {
				t.Fatalf("%s: the question caused an event, a reload or a write", step)
			}
		}
		happens := func(want string) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			if have, err := bind.Read(t.Context(), nodetest.Zone+".", []rota.Key{{Name: name, Type: rota.TypeA}}); err != nil || strings.Join(have.Sets[0].Data, " ") != want {
				t.Fatalf("the DNS has %v, %v; want %s", have.Sets, err, want)
			}
		}
		foretell(others[0], "down site:ams", "192.0.2.2", "")
		c.SetStatus(rota.Down, "192.0.2.1")
		happens("192.0.2.2")

		n := inside(others[0])
		draft := strings.Replace(c.Text(), "192.0.2.2", "192.0.2.3", 1)
		n.LoadDraft = func() (*config.Config, []string, error) {
			cfg, err := others[0].Parse(draft)
			return cfg, nil, err
		}
		foretell(others[0], "reload", "192.0.2.3", "")
		preview, err := inside(others[0]).whatIf(t.Context(), question(inside(others[0]), "reload"))
		if err != nil || !strings.Contains(preview.Edit.Text(), "- endpoints.192.0.2.2: ") {
			t.Fatalf("the preview lacks the edit: %+v, %v", preview, err)
		}
		c.Edit("192.0.2.2", "192.0.2.3")
		happens("192.0.2.3")

		bind.Set(func() { bind.Refuses[""] = errors.New("refused") })
		c.SetStatus(rota.Up, "192.0.2.1")
		happens("192.0.2.3")
		foretell(leader, "down site:fra", "192.0.2.3", "refuses writes")
		foretell(leader, "up publisher:bind", "192.0.2.1", "")
		bind.ClearFaults()
		others[0].End()
		happens("192.0.2.1")

		n = inside(leader)
		ended, end := context.WithCancel(t.Context())
		end()
		if _, err := n.whatIf(ended, question(n, "down *")); !errors.Is(err, context.Canceled) {
			t.Errorf("after the end of the request: %v", err)
		}
		limited := question(n, "down 192.0.2.99")
		limited.Limited = true
		if _, err := n.whatIf(t.Context(), limited); err == nil || strings.Contains(err.Error(), "www") {
			t.Errorf("an error for a token that is limited to names: %v", err)
		}

		foretell(leader, "down site:ams node:"+others[1].Name, "192.0.2.1", "no node leads")
		others[1].End()
		c.SetStatus(rota.Down, "192.0.2.1")
		happens("192.0.2.1")
	})
}

// A forecast waits for the end of a restart only while the node would.
func TestForecastCountsRecentFailures(t *testing.T) {
	const (
		start   = "dns: {listen: '127.0.0.1:53', zones: {lb.test: {ns: [ns.example.net], delegated: false}}}\nservices:\n"
		service = "  w%d.lb.test: {endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}], publish: [dns], " +
			"interval: %ds, check: {type: tcp, port: 80}}\n"
	)
	quick := fmt.Sprintf(service, 1, 2)
	slow := fmt.Sprintf(service, 2, 600) // Its own probes miss the failures, so only the count of the port moves it.
	for name, text := range map[string]string{"target": start + quick, "port": start + quick + slow} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReadiness(t, nodetest.Alone, 1, text, func(c *nodetest.Cluster) {
				n := inside(c.Nodes[0])
				longestLoss := func() (loss time.Duration) {
					forecast, err := n.whatIf(c.T.Context(), api.Question{
						State: n.State(), Steps: []string{"refuse 192.0.2.10"}, CheckTarget: func(string) error { return nil },
					})
					c.Must(err)
					for _, answer := range forecast.Answers {
						loss = max(loss, answer.FailsFor())
					}
					return loss
				}
				usual := longestLoss()
				for failures := 1; failures <= patience.Forgiven; failures++ {
					c.SetStatus(rota.Down, "192.0.2.10")
					time.Sleep(4 * time.Second)
					c.SetStatus(rota.Up, "192.0.2.10")
					time.Sleep(time.Minute)
					want := usual
					if failures == patience.Forgiven {
						want -= 3 * time.Second
					}
					if got := longestLoss(); got != want {
						c.T.Errorf("after %d failures, the forecast has %v, want %v", failures, got, want)
					}
				}
				time.Sleep(patience.Window)
				if got := longestLoss(); got != usual {
					c.T.Errorf("after the failures have expired, the forecast has %v, want %v", got, usual)
				}
			})
		})
	}
}

func TestPreviewComparesWithWhatIsInForce(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const text = "services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}\n"
	for name, tt := range map[string]struct{ edit, want string }{
		"no edit":   {text, "does not change"},
		"a service": {strings.Replace(text, "2.1]", "2.2]", 1), "- endpoints.192.0.2.2"},
		"a setting": {text + "vantage: {quorum: all}\n", "~ vantage: the version in force"},
		"a block":   {text + "discover: [{type: file, path: /nowhere/*.json, service: a.example.test, publish: bind}]\n", `~ discover "file"`},
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, dir, text)
			time.Sleep(time.Minute)
			edited := c.Leader()
			nodetest.WriteAndReload(edited, tt.edit)
			time.Sleep(time.Minute)
			for m, want := range map[*nodetest.Node]string{edited: "does not change", edited.Others()[0]: tt.want} {
				n := inside(m)
				n.LoadDraft = func() (*config.Config, []string, error) { return m.Config(), nil, nil }
				out, err := n.whatIf(t.Context(), api.Question{State: n.State(), Reload: true})
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				if got := out.Edit.Text(); !strings.Contains(got, want) {
					t.Errorf("%s: node %s shows %q, want %q", name, m.Name, got, want)
				}
			}
		})
	}
}

func TestPreviewNamesOlderTargets(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	targetsOf := func(node string) string { return filepath.Join(dir, "targets-of-"+node, "www.json") }
	for _, node := range []string{"a", "b", "c"} {
		if err := os.Mkdir(filepath.Dir(targetsOf(node)), 0o700); err != nil {
			t.Fatal(err)
		}
		nodetest.WriteTarget(t, targetsOf(node), "192.0.2.1")
	}
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, `discover: [{type: file, path: "`+targetsOf("{node}")+`", service: www.example.test, publish: bind}]`)
		time.Sleep(time.Minute)
		leader := c.Leader()
		nodetest.WriteTarget(t, targetsOf(leader.Name), "192.0.2.2")
		time.Sleep(time.Minute)
		for m, want := range map[*nodetest.Node]bool{leader: false, leader.Others()[0]: true} {
			n := inside(m)
			n.LoadDraft = func() (*config.Config, []string, error) { return m.Config(), nil, nil }
			out, err := n.whatIf(t.Context(), api.Question{State: n.State(), Reload: true})
			if err != nil {
				t.Fatal(err)
			}
			notes := strings.Join(out.AllNotes(), " ")
			for _, warning := range []string{
				"older targets in " + targetsOf(m.Name), "add www.example.test/192.0.2.1.", "remove www.example.test/192.0.2.2.",
			} {
				if strings.Contains(notes, warning) != want {
					t.Errorf("node %s notes %q; want %q: %v", m.Name, notes, warning, want)
				}
			}
			if strings.HasPrefix(out.Summary(), "No answer would change") == want {
				t.Errorf("node %s says %q", m.Name, out.Summary())
			}
		}
	})
}
