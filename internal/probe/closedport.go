package probe

import (
	"net/netip"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// connectResult says whether a probe could open a TCP connection.
type connectResult uint8

const (
	connectNotTried connectResult = iota
	connectFailed
	connectSucceeded // at least once, if the probe needed several connections
)

// portKey identifies the connections that succeed or fail alike, whatever name or path a check asks for.
type portKey struct {
	to     netip.AddrPort
	source string // compiledCheck.source
}

// closedPort is the scheduler's record of a port whose connections have all failed since the last success.
type closedPort struct {
	patience.ClosedPort
	settled bool // all targets that share failures are down, so further failures change nothing
}

// NeedsNewConnection reports whether a check fails whenever a single attempt to connect to its port fails. Only such
// checks share their failed connections.
func NeedsNewConnection(c *rota.Check) bool {
	keepsConnection := c.Reuse || c.Watch
	toleratesFailure := c.AcceptRefused || c.Count > 1 || c.UnknownIfSilent
	return kindsByName[c.Kind].needsTCP && !keepsConnection && !toleratesFailure
}
