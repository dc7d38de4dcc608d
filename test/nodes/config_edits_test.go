package nodes

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var changeLine = regexp.MustCompile(`msg="?change\b.*`)

func TestEachChangeIsOneLine(t *testing.T) {
	testhelp.Long(t)
	nodetest.UnderRaftAndLease(t, func(t *testing.T, c *nodetest.Cluster, logs *testhelp.Buffer) {
		want := func(what, pattern string) {
			t.Helper()
			all := logs.Take()
			lines := changeLine.FindAllString(all, -1)
			if len(lines) != min(len(pattern), 1) || !regexp.MustCompile(pattern).MatchString(strings.Join(lines, "")) || strings.Contains(all, "s3cret") {
				t.Errorf("%s: want %q without secrets, got\n%s", what, pattern, all)
			}
		}
		send := func(operation, body, pattern string) {
			t.Helper()
			c.Order(1, operation, json.RawMessage(body))
			want(operation, pattern)
		}
		if strings.Contains(logs.Take(), "what=reload") {
			t.Error("the first start is logged as an edit")
		}
		const (
			service = " config/services/new.example.test?author=ann&reason=sale"
			first   = `{"endpoints": ["192.0.2.1"], "check": {"type": "tcp", "port": 80, "send": "s3cret"}}`
			second  = `{"endpoints": [{"address": "192.0.2.1", "weight": 2}], "check": {"type": "tcp", "port": 80, "send": "s3cret2"}}`
			drain   = `{"match": "192.0.2.2", "action": "drain", "author": "bob", "reason": "disks"`
		)
		send("PUT"+service+"&dry_run=true", first, "")
		send("PUT"+service, first, `what=service author=ann .*reason=sale .*created new.example.test" keys="\+check \+endpoints.192.0.2.1" event=\d`)
		send("PUT"+service, first, "")
		send("PUT"+service, second, `keys="check.send \+endpoints.192.0.2.1.weight"`)
		send("DELETE"+service, "{}", `author=ann .*deleted new.example.test.* event=\d`)
		send("POST overrides", drain+`, "dry_run": true}`, "")
		send("POST overrides", drain+"}", `what=override author=bob .*reason=disks .*www.example.test/192.0.2.2`)
		send("DELETE overrides?match=192.0.2.2&author=eve&everyone=true&reason=done", "{}", `what=lift author=eve .*reason=done`)
		send("POST freeze", `{"author": "ann", "reason": "see https://u:pw@wiki.test"}`, `what=freeze author=ann .*\*\*\*@wiki`)
		send("DELETE freeze?author=bob", "{}", `what=thaw author=bob`)
		send("POST freeze", `{"author": "ann", "reason": "odd", "here": true}`, `what=freeze author=ann .*reason=odd .*here=true`)
		send("DELETE freeze?author=bob&here=true", "{}", `what=thaw author=bob .*here=true`)
		send("POST instructions", `{"verb": "apply", "author": "ann", "reason": "odd"}`, `what=instruct author=ann`)
		send("POST reload", "{}", "")

		if c.Mode == nodetest.Raft {
			send("POST cluster/tokens", `{"role": "node", "author": "ann"}`, `what=token author=ann`)
			c.Nodes[2].End()
			c.Nodes[2].EditFile("192.0.2.3", "192.0.2.4")
			c.Nodes[2].Start()
			time.Sleep(15 * time.Second)
			want("an edit of a stopped node", `what=reload author=file .*\+services.www.example.test.endpoints.192.0.2.4`)
		}
		c.Nodes[0].EditFile(`"check"`, `"ttl": 7, "check"`)
		c.Must(c.Nodes[0].Reload())
		want("a reload", `what=reload .*actor=unix.* keys=services.www.example.test.ttl$`)

		c.Nodes[1].LoseUplink("192.0.2.1", "192.0.2.2", "192.0.2.3")
		time.Sleep(time.Minute)
		c.Nodes[1].WantRefusal("POST overrides", drain+"}", "503")
		want("an order without a leader", `change not confirmed.*author=bob`)
		send("POST overrides", drain+`, "here": true}`, `what=override author=bob .*here=true`)
		c.Nodes[1].Reconnect()
		time.Sleep(time.Minute)
		want("the return of the node", "")
	})
}

func TestLastEditCounts(t *testing.T) {
	testhelp.Long(t)
	for _, tt := range []struct {
		cutOffIsLater, restarts bool
		room                    int64
	}{{false, false, 0}, {false, true, nodetest.DiskFull}, {true, true, 0}} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			nodetest.InModes(t, "two three", nodetest.TwoSites, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
				end, editors := last.Stall(), []*nodetest.Node{last, c.Nodes[0]}
				if last.Room.Store(tt.room); tt.cutOffIsLater {
					slices.Reverse(editors)
				}
				for i, m := range editors {
					m.EditFile("www.lb.test: {endpoints: [192.0.2.1,", fmt.Sprintf("www.lb.test: {endpoints: [192.0.2.1%d,", i))
					m.Process().HangUp()
					time.Sleep(10 * time.Second)
				}
				if tt.restarts {
					last.Kill()
					last.Start()
				}
				end()
				time.Sleep(nodetest.UntilAgreed)
				c.WantAgreement("www", "192.0.2.11")
				if !hasProblem(editors[0], "differs from the configuration in force") {
					t.Errorf("the status has %+v", editors[0].Problems())
				}
			})
		})
	}
}

// The second edit is read only when the first one has waited in vain for a leader, and that is after the third.
func TestEditBehindABlockedReloadKeepsItsTime(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "two three", nodetest.TwoSites, func(_ *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		editMainSite(last, nodetest.MainSite, "192.0.2.10")
		editMainSite(last, "192.0.2.10", "192.0.2.11")
		editMainSite(c.Nodes[0], nodetest.MainSite, "192.0.2.12")
		time.Sleep(time.Minute)
		end()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", "192.0.2.12")
	})
}

func TestLastEditBehindABlockedReloadCounts(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "two three", nodetest.TwoSites, func(_ *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		editMainSite(last, nodetest.MainSite, "192.0.2.10")
		editMainSite(last, "192.0.2.10", "192.0.2.11")
		editMainSite(c.Nodes[0], nodetest.MainSite, "192.0.2.12")
		last.EditFile("[192.0.2.11,", "[192.0.2.13,")
		_ = last.Request("POST reload", nil, nil) // it has no leader, and tries again
		time.Sleep(time.Minute)
		end()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", "192.0.2.13")
	})
}

func editMainSite(m *nodetest.Node, old, address string) {
	m.EditFile("www.lb.test: {endpoints: ["+old+",", "www.lb.test: {endpoints: ["+address+",")
	m.Process().HangUp()
	time.Sleep(time.Second)
}
