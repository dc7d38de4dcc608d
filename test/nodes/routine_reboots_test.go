package nodes

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/reboot"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The measures of reboots with the unit rota-drain@.service.
const (
	shutdownDelay  routineMeasure = "seconds of delay at the shutdown"
	serversDrained routineMeasure = "servers drained"
	absenceTold    routineMeasure = "seconds until the absence is told" // from the drain
)

// drainUnit returns what the unit runs on a server. It uses the server's own node, or else the node on the spare machine.
func (r *routineRun) drainUnit(machine string) reboot.Server {
	m := append(r.nodesOn(machine), r.nodesOn(routineSpare)...)[0]
	socket := filepath.Join(m.Dir, api.SocketName)
	cl, err := client.New(client.Options{
		Addr: "unix://" + socket, Getenv: func(string) string { return "" },
		DialSocket: func(ctx context.Context, path string) (net.Conn, error) {
			return r.Net.Process(m.Host).DialContext(ctx, "unix", path)
		},
	})
	r.Must(err)
	tell := func(line string) {
		isOneOfMany := strings.HasPrefix(line, "w") && strings.ContainsAny(line[1:2], "0123456789")
		if testhelp.Verbose() && !isOneOfMany {
			fmt.Fprintf(r.T.Output(), "%4.0f s  unit on %s: %s\n", time.Since(r.Begun).Seconds(), machine, line)
		}
	}
	return reboot.Server{Client: cl, Match: machine, Tell: tell}
}

// shutDownWithUnit is shutDown after the unit has stopped.
func (r *routineRun) shutDownWithUnit(machine string) {
	began := time.Now()
	r.Must(r.drainUnit(machine).Leave(r.T.Context()))
	r.measured[shutdownDelay] = time.Since(began).Seconds()
	r.shutDown(machine)
}

// bootWithUnit is boot, with a web server that needs some time to start. It returns when the unit has done its work.
func (r *routineRun) bootWithUnit(machine string, startsIn time.Duration) {
	r.Net.EndIsolation(machine)
	time.AfterFunc(startsIn, func() { r.setWebServers(true, machine) })
	for _, m := range r.nodesOn(machine) {
		m.Start()
	}
	r.Must(r.drainUnit(machine).Return(r.T.Context()))
}

// rebootMainWithUnit lets the main server be away for some time, after which its web server needs more time to start.
func rebootMainWithUnit(away, startsIn time.Duration) func(*routineRun) {
	return func(r *routineRun) {
		r.shutDownWithUnit(r.main)
		time.Sleep(away)
		r.bootWithUnit(r.main, startsIn)
	}
}

// rebootInTurn shuts the second server down as soon as the first answers again, as Ansible does with `serial: 1`.
func rebootInTurn(first, second string) func(*routineRun) {
	return func(r *routineRun) {
		r.shutDownWithUnit(first)
		time.Sleep(time.Minute)
		r.boot(first)
		unit, returned := r.drainUnit(first), make(chan error)
		go func() { returned <- unit.Return(r.T.Context()) }()
		r.shutDownWithUnit(second)
		time.Sleep(time.Minute)
		r.bootWithUnit(second, 0)
		r.Must(<-returned)
	}
}

// stayAwayWithUnit lets the main server return only when people have been told that its names have failed over.
func stayAwayWithUnit(r *routineRun) {
	drained := time.Now()
	r.shutDownWithUnit(r.main)
	waitFor(func() bool { return len(r.messagesSince(drained)) > 0 }, time.Second, 2*routinePatience)
	r.measured[absenceTold] = time.Since(drained).Seconds()
	r.bootWithUnit(r.main, 0)
}

// loseStandbyDuringReboot lets the standby die while the main server is away. The drained main server must get the
// clients as soon as it works, although no leader can end its drain.
func loseStandbyDuringReboot(r *routineRun) {
	r.shutDownWithUnit(r.main)
	time.Sleep(30 * time.Second)
	r.crash(r.standby)
	time.Sleep(30 * time.Second)
	r.boot(r.main)
	unit, returned := r.drainUnit(r.main), make(chan error)
	go func() { returned <- unit.Return(r.T.Context()) }()
	time.Sleep(2 * time.Minute)
	r.boot(r.standby)
	r.Must(<-returned)
}

// stopBothUnits lets the units of both servers stop at the same moment, and counts the drained servers.
func stopBothUnits(r *routineRun) {
	units := []reboot.Server{r.drainUnit(r.main), r.drainUnit(r.standby)}
	var stopping sync.WaitGroup
	for _, unit := range units {
		stopping.Go(func() {
			if err := unit.Leave(r.T.Context()); err != nil {
				r.T.Error(err)
			}
		})
	}
	stopping.Wait()

	var overrides api.List[rota.Override]
	r.Must(r.Leader().Request("GET overrides", nil, &overrides))
	drained := map[string]bool{}
	for _, o := range overrides.Items {
		drained[o.Endpoint.Address.String()] = true
	}
	r.measured[serversDrained] = float64(len(drained))
	for _, unit := range units {
		r.Must(unit.Return(r.T.Context()))
	}
}
