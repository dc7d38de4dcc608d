package nodes

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A cluster tells each problem once and its end once, also when the leader stops meanwhile. A node that reaches no other says that it may be outdated,
// and its end of that is no all-clear.
func TestClusterTells(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, nodetest.WeekText+"notify: [{type: webhook, url: \"https://hooks.example.test\"}]\n")
		expect := func(what string, want ...string) {
			t.Helper()
			if told := c.TakeTold(); !slices.Equal(told, want) {
				t.Errorf("%s: told\n%s\nwant\n%s", what, strings.Join(told, "\n"), strings.Join(want, "\n"))
			}
		}
		c.Advance(10 * time.Minute)
		expect("the start")

		c.SetStatus(rota.Down, "192.0.2.20", "192.0.2.21", "192.0.2.30")
		c.Advance(2 * time.Minute)
		first := c.Leader()
		expect("two services fail", first.Name+": api.example.test is DOWN, and 1 other new problem")

		first.End()
		c.Advance(2 * time.Minute)
		second := c.Leader()
		c.SetStatus(rota.Up, "192.0.2.20", "192.0.2.21", "192.0.2.30")
		c.Advance(10 * time.Minute)
		first.Start()
		c.Advance(10 * time.Minute)
		expect("the leader stops",
			second.Name+": "+first.Name+" is silent", second.Name+": Over: "+first.Name+" was silent (all clear)")

		c.SetStatus(rota.Down, "192.0.2.20", "192.0.2.21")
		c.Advance(2 * time.Minute)
		expect("a service fails for long", c.Leader().Name+": api.example.test is DOWN")

		last := c.Leader()
		var stopped []*nodetest.Node
		for _, m := range c.Nodes {
			if m != last {
				stopped = append(stopped, m)
				m.End()
			}
		}
		c.Advance(5 * time.Minute)
		expect("most nodes stop", last.Name+": "+last.Name+" may be outdated")
		last.End() // what it told is in its file
		last.Start()
		c.Advance(time.Minute)
		for _, m := range stopped {
			m.Start()
		}
		c.Advance(10 * time.Minute)
		expect("they are back", last.Name+": Over: "+last.Name+" may have been outdated")
	})
}
