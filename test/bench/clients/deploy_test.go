//go:build linux

package clients

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	deploy             = event{"deploy", func(l *lab, x *testCase) { l.deploy(x, "") }}
	deployWithoutSleep = event{"deploy without `sleep`", func(l *lab, x *testCase) { l.deploy(x, "sleep() { :; }\n") }}
)

// restartTime is how long the web server is away during a deploy.
const restartTime = 10 * time.Second

// deploy runs the script of the manual after some definitions. The main server of the first case has the script's address.
func (l *lab) deploy(x *testCase, definitions string) {
	definitions += fmt.Sprintf("rota() { %q \"$@\" --config %q >&2; }\nsystemctl() { echo \"$1\"; read -r done; }\n", l.binary, l.config())
	script := exec.Command("sh", "-c", definitions+strings.ReplaceAll(l.example("outages.md", "deploy script"), l.cases[0].main, x.main))
	done, orders := l.start(x.event.name, script)
	if !orders.Scan() || orders.Text() != "restart" {
		l.t.Errorf("%s: the script has not restarted the server", x.event.name)
		return
	}
	x.mainServer.Kill()
	time.Sleep(restartTime)
	x.mainServer.Restart()
	fmt.Fprintln(done)
	if err := script.Wait(); err != nil {
		l.t.Errorf("%s: %v", x.event.name, err)
	}
}

// A standby and a short TTL are the hardest case: clients know no second address, and `drain --wait` returns long before their caches end.
func TestDeployScriptLosesNoRequest(t *testing.T) {
	testhelp.Full(t)
	asWritten, withoutSleep := &testCase{event: deploy, settings: ageLimit | shortTTL}, &testCase{event: deployWithoutSleep, settings: ageLimit | shortTTL}
	l := newLab(t, []*testCase{asWritten, withoutSleep}, 1, usualClients(t), time.Minute) // a slow machine fails no request
	for _, c := range l.clients {
		c.begin(l.cases, 0)
	}
	l.run(0)
	var lostWithout time.Duration
	for _, c := range l.clients {
		if lost, _ := c.loss(asWritten); lost > 0 {
			t.Errorf("%s: requests failed for %v", c.name, lost)
		}
		lost, _ := c.loss(withoutSleep)
		t.Logf("%s, without the sleep: requests failed for %v", c.name, lost)
		lostWithout += lost
	}
	if lostWithout == 0 {
		t.Error("no request failed without the sleep, so this test does not show that it is long enough")
	}
}
