package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/sockets"
)

const (
	movedName, mainServer, standbyServer = "www.example.test", "192.0.2.1", "192.0.2.2"

	nameWithStandby = `dns: {listen: "127.0.0.1:53", zones: {example.test: {ns: [ns.example.net], delegated: false}}}
services:
  www.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: PUBLISHER}
  other.example.test: {endpoints: [192.0.2.3, 192.0.2.4], check: "tcp://{}:80", publish: PUBLISHER}
`
)

// operator moves the clients of movedName away from mainServer, at one node.
type operator struct {
	*nodetest.Node
	publisher string
}

// command returns the standard output and the standard error of a command that succeeds.
func (o operator) command(args ...string) (string, string) {
	var out, errs bytes.Buffer
	a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, now: time.Now}
	a.dialSocket = func(ctx context.Context, path string) (net.Conn, error) {
		return sockets.Dial(ctx, o.Network(), "unix", path)
	}
	if code := a.main(o.Cluster.T.Context(), append(args, "--addr", "unix://"+o.Dir+"/"+api.SocketName)); code != 0 {
		o.Cluster.T.Fatalf("%v: exit code %d: %s", args, code, &errs)
	}
	return out.String(), errs.String()
}

// mainServerIsInDNS asks all name servers of the name.
func (o operator) mainServerIsInDNS() status.InDNS {
	var addresses []string
	if o.publisher == rota.Embedded {
		for _, m := range o.Cluster.Nodes {
			answer, err := m.Resolve(movedName)
			o.Cluster.Must(err)
			addresses = append(addresses, answer...)
		}
	} else {
		key := rota.Key{Name: movedName + ".", Type: rota.TypeA}
		have, err := o.Cluster.Servers[o.publisher].Backend.Read(o.Cluster.T.Context(), nodetest.Zone+".", []rota.Key{key})
		o.Cluster.Must(err)
		addresses = have.Sets[0].Data
	}
	if slices.Contains(addresses, mainServer) {
		return status.InDNSYes
	}
	return status.InDNSNo
}

// An ordering gives an order. It reports whether the reply says that clients get the standby, and whether it is a warning.
type ordering func(o operator) (isDone, isTrouble bool)

func byCommand(args ...string) ordering {
	return func(o operator) (bool, bool) {
		out, errs := o.command(append(args, "--reason", "reboot")...)
		isDone, isTrouble := strings.Contains(out, " answers "+standbyServer), strings.Contains(errs, "warning: ")
		if saysHowToWait := strings.Contains(errs, "when the DNS has the change"); saysHowToWait == (isDone || isTrouble) {
			o.Cluster.T.Errorf("the command says:\n%s%s", out, errs)
		}
		return isDone, isTrouble
	}
}

func byAPI(operation string, request any) ordering {
	return func(o operator) (bool, bool) {
		var reply api.OverrideReply
		o.Cluster.Must(o.Request(operation, request, &reply))
		return reply.DNS[0].Written, reply.DNS[0].Obstacle != ""
	}
}

func byPage(path, previewButton, previewFields, button string) ordering {
	return func(o operator) (bool, bool) {
		preview := o.PressButton(path, o.Page(path), previewButton, previewFields)
		reply := nodetest.NoticeOfPage.FindString(o.PressButton(path, preview, button, "reason=reboot"))
		isTrouble := strings.Contains(reply, "result bad")
		if isTrouble != strings.Contains(preview, "preview bad") || isTrouble && strings.Contains(preview, "Clients then get") {
			o.Cluster.T.Errorf("the preview does not agree with the reply %s", reply)
		}
		return strings.Contains(reply, "now answers with"), isTrouble
	}
}

var (
	answeredColumn = regexp.MustCompile(`(?m)^` + mainServer + ` .* (\w+)$`)
	markup         = regexp.MustCompile(`<[^>]*>`)
)

// statements returns what each interface says about whether clients get mainServer.
func (o operator) statements() map[string]status.InDNS {
	var endpoints api.List[status.EndpointView]
	o.Cluster.Must(o.Request("GET endpoints?match="+mainServer, nil, &endpoints))
	table, _ := o.command("status", movedName)
	out := map[string]status.InDNS{"API": endpoints.Items[0].InDNS, "command": status.InDNS(answeredColumn.FindStringSubmatch(table)[1])}
	for _, path := range []string{"/hosts/" + mainServer, "/services/" + movedName} {
		page := strings.ToLower(markup.ReplaceAllString(o.Page(path), ""))
		switch {
		case strings.Contains(page, "still in the dns"):
			out[path] = status.InDNSYes
		case strings.Contains(page, "may be in the dns"):
			out[path] = status.InDNSUnknown
		default:
			out[path] = status.InDNSNo
		}
	}
	return out
}

func TestStatementsAboutClientsAgreeWithTheDNS(t *testing.T) {
	const yes, no, unknown = status.InDNSYes, status.InDNSNo, status.InDNSUnknown
	freeze := func(m *nodetest.Node) {
		m.Cluster.Must(m.Request("POST freeze", api.FreezeRequest{Reason: "x", Here: true}, nil))
	}
	refuse := func(c *nodetest.Cluster) {
		c.Servers["bind"].Set(func() { c.Servers["bind"].Refuses[""] = errors.New("REFUSED") })
		c.SetStatus(rota.Down, "192.0.2.3") // its write lets rota notice the refusal
	}
	situations := map[string]struct {
		publisher   string
		nodes       int
		prepare     func(*nodetest.Cluster) *nodetest.Node
		isTrouble   bool
		soon, later status.InDNS // what rota says after 2 and after 30 seconds
	}{
		"own name server": {rota.Embedded, 1, (*nodetest.Cluster).AwaitLeader, false, no, no},
		"working DNS":     {"bind", 1, (*nodetest.Cluster).AwaitLeader, false, no, no},
		"follower":        {"bind", 3, (*nodetest.Cluster).AwaitFollower, false, no, no},
		"slow DNS": {"bind", 1, func(c *nodetest.Cluster) *nodetest.Node {
			bind := c.Servers["bind"]
			writeSlowly := func(ctx context.Context, _ *nodetest.Node, b provider.Batch) (int, error) {
				time.Sleep(4 * time.Second)
				return bind.Backend.Write(ctx, b)
			}
			bind.Set(func() { bind.OnWrite = writeSlowly })
			return c.AwaitLeader()
		}, false, yes, no},
		"DNS that refuses": {"bind", 1, func(c *nodetest.Cluster) *nodetest.Node {
			refuse(c)
			return c.AwaitLeader()
		}, true, yes, yes},
		"follower of a leader that is refused": {"bind", 3, func(c *nodetest.Cluster) *nodetest.Node {
			refuse(c)
			return c.AwaitFollower()
		}, true, yes, yes},
		"frozen node": {rota.Embedded, 3, func(c *nodetest.Cluster) *nodetest.Node {
			m := c.AwaitFollower()
			freeze(m)
			return m
		}, true, yes, yes},
		"another node is frozen": {rota.Embedded, 3, func(c *nodetest.Cluster) *nodetest.Node {
			freeze(c.AwaitFollower())
			return c.AwaitLeader()
		}, true, unknown, unknown},
	}
	orderings := map[string]ordering{
		"drain by command":    byCommand("drain", mainServer),
		"failover by command": byCommand("failover", movedName),
		"drain by API":        byAPI("POST overrides", api.OverrideRequest{Match: mainServer, Action: "drain", Reason: "reboot"}),
		"failover by API":     byAPI("POST failover", api.FailoverRequest{Match: movedName, Reason: "reboot"}),
		"drain by page":       byPage("/hosts/"+mainServer, "Drain this host everywhere…", "", "Drain it"),
		"failover by page":    byPage("/services/"+movedName, "Preview the failover", "why=reboot&match="+movedName, "Fail over"),
	}
	for situation, c := range situations {
		for how, order := range orderings {
			t.Run(situation+"/"+how, func(t *testing.T) {
				dir := t.TempDir()
				synctest.Test(t, func(t *testing.T) {
					text := strings.ReplaceAll(nameWithStandby, "PUBLISHER", c.publisher)
					cluster := nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, c.nodes))
					time.Sleep(20 * time.Second)
					o := operator{c.prepare(cluster), c.publisher}
					time.Sleep(30 * time.Second)

					isDone, isTrouble := order(o)
					if isTrouble != c.isTrouble || isDone && o.mainServerIsInDNS() == yes {
						t.Errorf("the reply says that it is done: %v, and warns: %v", isDone, isTrouble)
					}
					for i, want := range []status.InDNS{c.soon, c.later} {
						time.Sleep([]time.Duration{2 * time.Second, 28 * time.Second}[i])
						for where, says := range o.statements() {
							if truth := o.mainServerIsInDNS(); says != want || says != unknown && says != truth {
								t.Errorf("look %d: %s says %q, want %q; in the DNS: %s", i, where, says, want, truth)
							}
						}
					}
				})
			})
		}
	}
}
