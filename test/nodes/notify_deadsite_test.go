package nodes

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The site ams dies together with the leader, and returns.
func TestWordsForADeadSite(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const ownNameServer = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}` + "\n"
	for _, x := range []struct {
		name, dns, other string
		title, opening   string
		status           []string
	}{
		{
			name: "a standby", other: ", {address: 192.0.2.21, site: fra, priority: 2}",
			title:   "2 services failed over to the standby (site ams is down)",
			opening: "No action is needed now. Clients of api.example.test and www.example.test get the standby.\nsite ams is down since ",
			status:  []string{"Both names work; site ams is down", "failed over", "!name server"},
		},
		{
			name: "two active sites", dns: ownNameServer, other: ", {address: 192.0.2.21, site: fra}",
			title:   "site ams is down",
			opening: "No action is needed now. Clients of api.example.test and www.example.test get the remaining servers.\nsite ams is down since ",
			status:  []string{"site down", "!degraded", "its name server may answer"},
		},
		{
			name:    "no standby",
			title:   " is DOWN (site ams is down)",
			opening: "Act now. Clients of api.example.test and www.example.test get no working server.\n",
			status:  []string{"2 names are down", "site ams", "!name server"},
		},
	} {
		t.Run(x.name, func(t *testing.T) {
			const first, second = "{address: 192.0.2.11, site: ams}", ", {address: 192.0.2.12, site: ams}"
			const rest = `], check: "tcp://{}:80", publish: bind}` + "\n"
			text := x.dns + "notify: [{type: webhook, url: \"https://hooks.example.test/\"}]\nservices:\n" +
				"  www.example.test: {endpoints: [" + first + second + x.other + rest +
				"  api.example.test: {endpoints: [" + first + x.other + rest
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, 3))
				time.Sleep(time.Minute)
				leader := c.AwaitLeader()
				leader.Kill()
				c.SetStatus(rota.Down, "192.0.2.11", "192.0.2.12")
				time.Sleep(90 * time.Second)
				var digest status.Digest
				c.Must(c.AwaitLeader().Request("GET digest", nil, &digest))
				shown := digest.Headline.Title
				for _, cause := range digest.Causes {
					shown += "\n" + strings.Join(append([]string{cause.Label, cause.Subject, cause.Text}, cause.Also...), "\n")
				}
				statustest.Mentions(t, shown, append(x.status, "The node "+leader.Name+" does not answer.")...)

				leader.Start()
				c.SetStatus(rota.Up, "192.0.2.11", "192.0.2.12")
				time.Sleep(5 * time.Minute)
				told := c.Messages()
				if len(told) != 2 {
					t.Fatalf("want the failure and its end, got %q", c.Told())
				}
				statustest.Mentions(t, told[0].Title, x.title)
				wantOpening(t, told[0], x.opening, 1)
				wantOpening(t, told[1], "No action is needed now. All clients get working servers.\nOver: ", 0)
			})
		})
	}
}

// wantOpening checks how the text of a message begins, how many commands it names, and that it has no sentence twice.
func wantOpening(t *testing.T, m notify.Message, opening string, commands int) {
	t.Helper()
	if !strings.HasPrefix(m.Text, opening) || strings.Count(m.Text, ": rota ") != commands {
		t.Errorf("want %d commands, and the opening %q, in\n%s", commands, opening, m.Text)
	}
	said := map[string]bool{}
	for line := range strings.Lines(m.Text) {
		for sentence := range strings.SplitSeq(line, ". ") {
			if sentence = strings.Trim(sentence, ". \n"); sentence != "" && said[sentence] {
				t.Errorf("%q is twice in\n%s", sentence, m.Text)
			}
			said[sentence] = true
		}
	}
}
