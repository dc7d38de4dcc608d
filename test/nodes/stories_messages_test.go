package nodes

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/promises"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The judge reads the fields of messages. This test reads their sentences.
func TestWordsOfStories(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	t.Parallel()
	for _, c := range []struct {
		story  string
		says   []string
		untrue string
	}{
		{
			story:  "one/drain+standby-dies",
			says:   []string{"www.example.test was degraded"},
			untrue: "clients are back",
		},
		{
			story:  "two/main-stays-away",
			says:   []string{"so if 192.0.2.2 fails, no node is left", "n2 decided alone (for "},
			untrue: "could not decide",
		},
		{
			story: "one/name-servers-die+node-restarts",
			says: []string{
				") or earlier.",
				"incident  example.test had a name server problem: www.example.test for ",
				"example.test was down because of a name server problem at 198.51.100.53:53 (seen for ",
			},
			untrue: "lame had",
		},
		{
			story:  "one/api-fails-briefly+main-dies",
			says:   []string{" is down since ", "The last working server of "},
			untrue: "to the standby since",
		},
		{
			story:  "two/standby-dies+api-fails",
			says:   []string{"bind example.test cannot be written"},
			untrue: "DOWN",
		},
	} {
		t.Run(c.story, func(t *testing.T) {
			var record promises.Record
			s, dir := chooseStories(t, c.story)[0], t.TempDir()
			synctest.Test(t, func(t *testing.T) { record = s.play(t, dir) })
			timeline := record.Timeline()
			for _, words := range c.says {
				if !strings.Contains(timeline, words) {
					t.Errorf("no message says %q:\n%s", words, timeline)
				}
			}
			if strings.Contains(timeline, c.untrue) {
				t.Errorf("a message says %q:\n%s", c.untrue, timeline)
			}
		})
	}
}

// inWorld runs a test in the world of the stories. The services are those of an ordinary story.
func inWorld(t *testing.T, layout string, test func(*testing.T, *storyWorld)) {
	s, dir := chooseStories(t, layout+"/main-dies")[0], t.TempDir()
	synctest.Test(t, func(t *testing.T) { test(t, newStoryWorld(t, dir, s.layout, s.services())) })
}

// headlineOf returns the first line of `rota status` on a terminal.
func (w *storyWorld) headlineOf(m *nodetest.Node) string {
	var d status.Digest
	w.Must(m.Request("GET digest", nil, &d))
	return d.Headline.Title + ". " + d.Headline.Text
}

func TestWordsWhileTheDNSIsDead(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	t.Parallel()
	for name, c := range map[string]struct {
		allSilent    bool
		says, untrue string
	}{
		"no server answers":      {true, "rota does not know what clients", "get working servers"},
		"only the primary fails": {false, "All clients get working servers", "does not know"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "one", func(t *testing.T, w *storyWorld) {
				if c.allSilent {
					w.set("", promises.NameServersDead, true)
					w.set(storyPrimary, promises.MachineDown, true)
				}
				w.background.Go(func() { failPrimary(w, 10*time.Minute) })
				time.Sleep(9 * time.Minute)
				headline := w.headlineOf(w.Nodes[0])
				if strings.Contains(headline, "No outage is known") == c.allSilent {
					t.Errorf("the headline is %q", headline)
				}
				record := w.finishRecord()
				if told := record.Timeline(); !strings.Contains(told, c.says) || strings.Contains(told, c.untrue) {
					t.Errorf("the messages must say %q, and not %q:\n%s", c.says, c.untrue, told)
				}
			})
		})
	}
}

func TestHeadlineOfAFollower(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	t.Parallel()
	inWorld(t, "two", func(t *testing.T, w *storyWorld) {
		follower := w.Nodes[0]
		if follower == w.Leader() {
			follower = w.Nodes[1]
		}
		expect := func(want string) {
			t.Helper()
			got, ofLeader := w.headlineOf(follower), w.headlineOf(w.Leader())
			if got != ofLeader || !strings.Contains(got, want) {
				t.Errorf("got %q, want the leader's %q, with %q", got, ofLeader, want)
			}
		}
		expect(" work")
		w.setWebServers(false, w.standby)
		time.Sleep(time.Minute)
		expect(w.standby + " is down")
		w.setWebServers(true, w.standby)
		time.Sleep(5 * time.Minute)
		w.background.Go(func() { failPrimary(w, 6*time.Minute) })
		time.Sleep(5 * time.Minute)
		expect("DNS updates fail")
	})
}
