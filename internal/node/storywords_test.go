package node

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/testutil/promises"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The judge reads the fields of messages. This test reads their sentences.
func TestWordsOfStories(t *testing.T) {
	testhelp.Long(t)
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
			says:   []string{"failed over to the standby after a failure at "},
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
