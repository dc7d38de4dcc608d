package probe

import (
	"context"

	"github.com/rota-dns/rota/internal/rota"
)

// Kinds returns all kinds of checks in the order of the documentation.
func Kinds() []rota.CheckKind {
	out := make([]rota.CheckKind, len(kinds))
	for i, k := range kinds {
		out[i] = k.CheckKind
	}
	return out
}

// kinds has all kinds of checks in the order of the documentation. The file of each kind defines its own.
var kinds = []kind{
	httpKind, httpsKind, tcpKind, tlsKind, udpKind, icmpKind, exporterKind, dnsKind, grpcKind, execKind, agentCheckKind,
	{CheckKind: rota.CheckKind{Kind: rota.KindAgent, NoPort: true, NoURL: true}}, // not probed: the endpoint reports its status
}

// kindsByName has the same kinds.
var kindsByName = func() map[rota.Kind]kind {
	out := map[rota.Kind]kind{}
	for _, k := range kinds {
		out[k.Kind] = k
	}
	return out
}()

// kind describes one kind of checks: how the configuration has it, and how it is probed.
type kind struct {
	rota.CheckKind
	// probe runs until its context ends. It starts no goroutine that runs longer, and reads no more than the check
	// allows.
	probe func(context.Context, *run) finding
	// prepare checks the settings of a check and compiles them into plan.prepared. It may be nil.
	prepare      func(*compiledCheck) error
	usesPrevious bool // needs the probeState of the previous probe
	needsTCP     bool // the target is down if the probe cannot open a TCP connection to its port
	// canRunInLoop: the probe needs no goroutine. It waits only through loopIO, its context or the connection from
	// run.dial, and it never computes for long.
	canRunInLoop bool
}
