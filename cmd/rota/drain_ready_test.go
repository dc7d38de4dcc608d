package main

import (
	"context"
	"net"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// The host 192.0.2.1 serves www and api. The host "dual" serves both address families of dual, and only IPv6 of six.
const deployedServices = `dns: {listen: "127.0.0.1:53", zones: {example.test: {ns: [ns.example.net], delegated: false}}}
services:
  www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], check: "tcp://{}:80"}
  api.example.test: {endpoints: [192.0.2.1, 192.0.2.2], check: "tcp://{}:81"}
  dual.example.test: {check: "tcp://{}:80", endpoints: [192.0.2.4, "2001:db8::4",
    {address: 192.0.2.3, labels: {host: dual}, site: ams}, {address: "2001:db8::3", labels: {host: dual}, site: ams}]}
  six.example.test: {check: "tcp://{}:80", endpoints: ["2001:db8::4", {address: "2001:db8::3", site: ams}]}
`

// pipeline runs the commands of deploy scripts at the last node of a cluster, in virtual time.
type pipeline struct {
	*nodetest.Cluster
	node *nodetest.Node
}

// job is a command that runs in the background.
type job struct {
	t      testing.TB
	out    testhelp.Buffer
	cancel context.CancelFunc
	ended  chan int // its exit code
}

// inPipelines runs each test in a new cluster, whose last node has no IPv6.
func inPipelines(t *testing.T, nodes int, tests map[string]func(p pipeline)) {
	// The first handler of a signal starts goroutines of the runtime, which must not belong to a bubble of synctest.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGUSR1)
	stop()

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				withoutIPv6 := func(c *nodetest.Cluster) {
					last := string(rune('a' + nodes - 1))
					c.SetDialError(syscall.EAFNOSUPPORT, last+" 2001:db8::3", last+" 2001:db8::4")
				}
				c := nodetest.Start(t, dir, deployedServices, nodetest.InMode(nodetest.Raft, nodes), withoutIPv6)
				time.Sleep(time.Minute)
				test(pipeline{Cluster: c, node: c.Nodes[nodes-1]})
			})
		})
	}
}

func (p pipeline) start(command string) *job {
	ctx, cancel := context.WithCancel(p.T.Context())
	j := &job{t: p.T, cancel: cancel, ended: make(chan int, 1)}
	a := &app{out: &j.out, err: &j.out, getenv: func(string) string { return "" }, now: time.Now}
	a.dialSocket = func(ctx context.Context, path string) (net.Conn, error) {
		return sockets.Dial(ctx, p.node.Network(), "unix", path)
	}
	args := append(strings.Fields(command), "--addr", "unix://"+p.node.Dir+"/"+api.SocketName)
	go func() { j.ended <- a.main(ctx, args) }()
	return j
}

func (p pipeline) run(command string) {
	p.T.Helper()
	p.start(command).endsWithin(5*time.Second, exitcode.OK)
}

// deployBrokenRelease returns when the verdicts have fallen, and `rota ready --wait` still waits.
func (p pipeline) deployBrokenRelease(flags string) *job {
	p.T.Helper()
	p.run("drain 192.0.2.1 --reason deploy")
	p.SetStatus(rota.Down, "192.0.2.1")
	j := p.start("ready 192.0.2.1 --wait " + flags)
	j.waitsFor(time.Minute)
	p.wantOverrides("api: deploy", "www: deploy")
	return j
}

// drainForReboot gives the order of a shutdown, without the wait for the clients.
func (p pipeline) drainForReboot(match string) {
	p.T.Helper()
	request := api.OverrideRequest{Match: match, Action: "drain", For: "15m", Reason: "reboot", Reboot: true}
	var reply api.OverrideReply
	p.Must(p.node.Request("POST overrides", request, &reply))
	if len(reply.LeftOut) > 0 {
		p.T.Fatalf("the shutdown has left out %+v", reply.LeftOut)
	}
}

// wantOverrides compares all overrides, each as the first label of its service and its reason.
func (p pipeline) wantOverrides(want ...string) {
	p.T.Helper()
	var got []string
	for _, o := range p.Leader().State().Overrides() {
		label, _, _ := strings.Cut(o.Endpoint.Service.Short(), ".")
		got = append(got, label+": "+o.Reason)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		p.T.Errorf("the overrides are %q, want %q", got, want)
	}
}

func (j *job) waitsFor(d time.Duration) {
	j.t.Helper()
	select {
	case code := <-j.ended:
		j.t.Fatalf("the command has ended too early, with the exit code %d:\n%s", code, j.out.String())
	case <-time.After(d):
	}
}

func (j *job) endsWithin(d time.Duration, wantCode int, texts ...string) {
	j.t.Helper()
	select {
	case code := <-j.ended:
		if code != wantCode {
			j.t.Errorf("exit code %d, want %d:\n%s", code, wantCode, j.out.String())
		}
		statustest.Mentions(j.t, j.out.String(), texts...)
	case <-time.After(d):
		j.t.Fatalf("the command still runs after %v:\n%s", d, j.out.String())
	}
}

func TestReadyEndsOnlyItsOwnDrain(t *testing.T) {
	testhelp.Long(t)
	inPipelines(t, 1, map[string]func(pipeline){
		"a rollback": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			p.run("drain 192.0.2.1 --reason rollback")
			deploy.endsWithin(3*time.Second, exitcode.Held, "got a new override during the wait", "rollback")
			p.wantOverrides("api: rollback", "www: rollback")
		},
		"a rollback after the last poll": func(p pipeline) {
			deploy := p.deployBrokenRelease("--timeout 60200ms")
			time.Sleep(100 * time.Millisecond)
			p.run("drain 192.0.2.1 --reason rollback")
			deploy.endsWithin(time.Second, exitcode.Held)
			p.wantOverrides("api: rollback", "www: rollback")
		},
		"a rollback of one name": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			p.run("drain www.example.test/192.0.2.1 --reason rollback")
			deploy.waitsFor(10 * time.Second)
			p.SetStatus(rota.Up, "192.0.2.1")
			deploy.endsWithin(time.Minute, exitcode.Held, "www.example.test/192.0.2.1 got a new override")
			p.wantOverrides("www: rollback")
		},
		"a rollback of one name that has finished": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			p.run("drain www.example.test/192.0.2.1 --reason rollback")
			deploy.waitsFor(10 * time.Second)
			p.run("ready www.example.test/192.0.2.1")
			p.SetStatus(rota.Up, "192.0.2.1")
			deploy.endsWithin(time.Minute, exitcode.Held)
			p.wantOverrides()
		},
		"a colleague's new override, with --everyone": func(p pipeline) {
			deploy := p.deployBrokenRelease("--everyone")
			p.run("maint www.example.test/192.0.2.1 --reason disk --author ann")
			p.SetStatus(rota.Up, "192.0.2.1")
			deploy.endsWithin(time.Minute, exitcode.Held, "by ann")
			p.wantOverrides("www: deploy", "www: disk")
		},
		"a colleague's short maintenance replaces nothing": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			p.run("maint 192.0.2.1 --for 20s --reason disk --author ann")
			deploy.waitsFor(time.Minute)
			p.wantOverrides("api: deploy", "www: deploy")
			p.SetStatus(rota.Up, "192.0.2.1")
			deploy.endsWithin(2*time.Minute, exitcode.OK, "READY")
			p.wantOverrides()
		},
		"a drain of another host replaces nothing": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			p.run("drain 192.0.2.3 --reason other")
			p.SetStatus(rota.Up, "192.0.2.1")
			deploy.endsWithin(2*time.Minute, exitcode.OK, "READY")
			p.wantOverrides("dual: other")
		},
	})
}

func TestReadyKeepsTheDrainForALimitedTime(t *testing.T) {
	testhelp.Long(t)
	inPipelines(t, 1, map[string]func(pipeline){
		"five minutes without a timeout": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			deploy.waitsFor(4*time.Minute - time.Second)
			p.wantOverrides("api: deploy", "www: deploy")
			deploy.waitsFor(2 * time.Second)
			p.wantOverrides()
			deploy.waitsFor(time.Minute)
			p.SetStatus(rota.Up, "192.0.2.1")
			deploy.endsWithin(2*time.Minute, exitcode.OK, "READY")
		},
		"until a longer timeout": func(p pipeline) {
			deploy := p.deployBrokenRelease("--timeout 7m")
			deploy.waitsFor(6*time.Minute - time.Second)
			p.wantOverrides("api: deploy", "www: deploy")
			deploy.endsWithin(2*time.Second, exitcode.Failed, "not ready within 7m")
			p.wantOverrides()
		},
	})
}

func TestInterruptedReady(t *testing.T) {
	testhelp.Long(t)
	inPipelines(t, 1, map[string]func(pipeline){
		"all endpoints are down": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			deploy.cancel()
			deploy.endsWithin(time.Second, exitcode.Failed, "interrupted; the override has ended")
			p.wantOverrides()
		},
		"the verdicts still say up": func(p pipeline) {
			p.run("drain 192.0.2.1 --reason deploy")
			p.SetStatus(rota.Down, "192.0.2.1")
			deploy := p.start("ready 192.0.2.1 --wait")
			deploy.waitsFor(time.Second)
			deploy.cancel()
			deploy.endsWithin(time.Second, exitcode.Failed, "is still in force")
			p.wantOverrides("api: deploy", "www: deploy")
		},
		"only one endpoint is down": func(p pipeline) {
			p.run("drain 192.0.2.1 --reason deploy")
			p.SetStatus(rota.Down, "192.0.2.1:81")
			time.Sleep(time.Minute)
			deploy := p.start("ready 192.0.2.1 --wait")
			deploy.waitsFor(time.Second)
			deploy.cancel()
			deploy.endsWithin(time.Second, exitcode.Failed, "is still in force")
			p.wantOverrides("api: deploy", "www: deploy")
		},
		"the rollback has just begun": func(p pipeline) {
			deploy := p.deployBrokenRelease("")
			time.Sleep(100 * time.Millisecond)
			p.run("drain 192.0.2.1 --reason rollback")
			deploy.cancel()
			deploy.endsWithin(time.Second, exitcode.Held)
			p.wantOverrides("api: rollback", "www: rollback")
		},
		"after a reboot": func(p pipeline) {
			p.drainForReboot("192.0.2.1")
			p.SetStatus(rota.Down, "192.0.2.1")
			boot := p.start("ready 192.0.2.1 --reboot")
			boot.waitsFor(6 * time.Minute)
			boot.cancel()
			boot.endsWithin(time.Second, exitcode.Failed)
			p.wantOverrides("api: reboot", "www: reboot")
		},
	})
}

// returnTest is a test of what --wait and --reboot share. ready drains the endpoints, and starts the command.
type returnTest func(p pipeline, ready func(match string) *job)

func afterDeploys(t *testing.T, nodes int, tests map[string]returnTest) {
	all := map[string]func(pipeline){}
	for name, test := range tests {
		all[name+", after a deploy"] = func(p pipeline) {
			test(p, func(match string) *job {
				p.run("drain " + match + " --reason deploy")
				return p.start("ready " + match + " --wait")
			})
		}
	}
	inPipelines(t, nodes, all)
}

func afterReboots(t *testing.T, nodes int, tests map[string]returnTest) {
	all := map[string]func(pipeline){}
	for name, test := range tests {
		all[name+", after a reboot"] = func(p pipeline) {
			test(p, func(match string) *job {
				p.drainForReboot(match)
				return p.start("ready " + match + " --reboot")
			})
		}
	}
	inPipelines(t, nodes, all)
}

func (p pipeline) wantDrained(service string, addresses int) {
	p.T.Helper()
	isOther := func(o rota.Override) bool { return o.Endpoint.Service.Short() != service }
	if got := slices.DeleteFunc(p.Leader().State().Overrides(), isOther); len(got) != addresses {
		p.T.Errorf("%s has the overrides %v, want %d", service, got, addresses)
	}
}

func TestReadyAtAnOutvotedNode(t *testing.T) {
	testhelp.Full(t)
	tests := map[string]returnTest{
		"the verdict counts after a minute": func(p pipeline, ready func(string) *job) {
			p.SetStatus(rota.Down, "c 192.0.2.1")
			time.Sleep(30 * time.Second)
			j := ready("192.0.2.1")
			j.waitsFor(58 * time.Second)
			p.wantDrained("www.example.test", 1)
			j.endsWithin(10*time.Second, exitcode.OK)
			p.wantOverrides()
		},
		"the other nodes agree": func(p pipeline, ready func(string) *job) {
			p.SetStatus(rota.Down, "c 192.0.2.1")
			time.Sleep(30 * time.Second)
			j := ready("192.0.2.1")
			p.SetStatus(rota.Down, "192.0.2.1")
			j.waitsFor(2 * time.Minute)
			p.wantDrained("www.example.test", 1)
		},
	}
	afterDeploys(t, 3, tests)
	afterReboots(t, 3, tests)
}

func TestReadyAtANodeWithoutIPv6(t *testing.T) {
	testhelp.Long(t)
	tests := map[string]returnTest{
		"the IPv4 address passes for both": func(p pipeline, ready func(string) *job) {
			ready("label:host=dual").endsWithin(15*time.Second, exitcode.OK)
			p.wantOverrides()
		},
		"the application is still starting": func(p pipeline, ready func(string) *job) {
			j := ready("label:host=dual")
			p.SetStatus(rota.Down, "192.0.2.3")
			j.waitsFor(2 * time.Minute)
			p.wantDrained("dual.example.test", 2)
		},
		"another name proves nothing": func(p pipeline, ready func(string) *job) {
			ready("site:ams").waitsFor(50 * time.Second)
			p.wantDrained("six.example.test", 1)
		},
	}
	// A shutdown does not drain a name whose IPv6 addresses all lack a verdict, so a single node has only deploys.
	t.Run("alone", func(t *testing.T) { afterDeploys(t, 1, tests) })
	t.Run("in a cluster", func(t *testing.T) {
		testhelp.Full(t)
		afterDeploys(t, 3, tests)
		afterReboots(t, 3, tests)
	})
}
