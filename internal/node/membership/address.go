package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// Advertised returns the address at which others reach a new node: the configured one, the one it listens on, or this
// machine's only address. If the machine has several, it returns the one from which this machine reaches the others.
func Advertised(c config.Cluster, others ...string) (string, error) {
	fixed, port, err := build.ConfiguredAddress(c)
	if fixed != "" || err != nil {
		return fixed, err
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("cluster.advertise is not set, and this machine's addresses cannot be listed: %w", err)
	}
	only, err := onlyAddress(all, port)
	if err == nil {
		return only, nil
	}
	if at := addressToward(all, port, sourceAddresses(others)); at != "" {
		return at, nil
	}
	return "", err
}

// firstAddress returns the address at which others reach this node, before its data is read. It is empty if only the
// cluster's state can tell.
func firstAddress(cfg *config.Config, others []string) (string, error) {
	at, err := Advertised(cfg.Cluster, others...)
	if err == nil {
		return at, nil
	}
	if begun, e := cluster.HasJoined(cfg.Node.DataDir); e != nil || !begun {
		return "", errors.Join(err, e)
	}
	return "", nil
}

// findAddress returns the address at which others reach this node now. known is the address in the cluster's state.
func (w *Network) findAddress(known string, others []string) string {
	w.Address = ownAddress(w.cfg, w.Address, known, others)
	w.Port.SetAdvertise(w.Address)
	return w.Address
}

// ownAddress returns the address at which others reach a node now. known is the address in the cluster's state, first
// the one that was found before the data was read, or empty.
func ownAddress(c config.Cluster, first, known string, others []string) string {
	at, port, err := build.ConfiguredAddress(c)
	if at != "" || err != nil {
		return at
	}
	if _, _, err := net.SplitHostPort(known); err != nil && first != "" { // the state has no address of a node that ran alone
		return first
	}
	machine, _ := net.InterfaceAddrs()
	others = append(others, c.Join...)
	return currentAddress(machine, port, known, len(others) > 0, func() []netip.Addr { return sourceAddresses(others) })
}

func (w *Network) nodeAt(ctx context.Context, address string) (string, bool) {
	id, err := w.Port.IdentityAt(ctx, address)
	return id.ID, err == nil && id.ID != ""
}

// currentAddress returns the address at which others reach a node now. The known address stays as long as this machine
// has it, even if it has others too. If the machine does not have it, it has moved, or the address comes later. Another
// address is certain only if it leads to the other nodes, or if there are none.
func currentAddress(machine []net.Addr, port, known string, others bool, sources func() []netip.Addr) string {
	own := reachableAddresses(machine)
	host, _, err := net.SplitHostPort(known)
	if ip, e := netip.ParseAddr(host); err == nil && e == nil && slices.Contains(own, ip.Unmap()) {
		return net.JoinHostPort(host, port)
	}
	if at := addressToward(machine, port, sources()); at != "" {
		return at
	}
	if only, e := onlyAddress(machine, port); e == nil && (!others || err != nil) {
		return only
	}
	if err != nil && len(own) > 0 {
		return net.JoinHostPort(own[0].String(), port)
	}
	return known
}

// addressToward returns the first of the sources that others can reach, or an empty string.
func addressToward(machine []net.Addr, port string, sources []netip.Addr) string {
	own := reachableAddresses(machine)
	for _, a := range sources {
		if slices.Contains(own, a.Unmap()) {
			return net.JoinHostPort(a.Unmap().String(), port)
		}
	}
	return ""
}

// sourceAddressesTimeout limits how long the names of other nodes are looked up at the start.
const sourceAddressesTimeout = 2 * time.Second

// sourceAddresses returns the addresses from which this machine would connect to others, by its routes. Nothing is
// sent.
func sourceAddresses(others []string) (out []netip.Addr) {
	ctx, cancel := context.WithTimeout(context.Background(), sourceAddressesTimeout)
	defer cancel()
	var hosts resolve.Hosts
	for _, at := range others {
		c, err := hosts.DialContext(ctx, "udp", at)
		if err != nil {
			continue // no route, or the name does not exist now
		}
		if from, err := netip.ParseAddrPort(c.LocalAddr().String()); err == nil {
			out = append(out, from.Addr())
		}
		_ = c.Close()
	}
	return out
}

// reachableAddresses returns the addresses of a machine that others can reach.
func reachableAddresses(machine []net.Addr) (out []netip.Addr) {
	for _, a := range machine {
		p, err := netip.ParsePrefix(a.String())
		if err == nil && p.Addr().IsGlobalUnicast() && !p.Addr().IsLoopback() {
			out = append(out, p.Addr())
		}
	}
	return out
}

// onlyAddress returns this machine's only address that others can reach, with a port. One IPv4 address is enough, even
// if there are IPv6 addresses too.
func onlyAddress(machine []net.Addr, port string) (string, error) {
	var v4, v6 []string
	for _, a := range reachableAddresses(machine) {
		at := net.JoinHostPort(a.String(), port)
		if a.Is4() {
			v4 = append(v4, at)
		} else {
			v6 = append(v6, at)
		}
	}
	switch found := append(v4, v6...); {
	case len(v4) == 1:
		return v4[0], nil
	case len(found) == 1:
		return found[0], nil
	case len(found) == 0:
		return "", errors.New("no address of this machine is reachable for other nodes: set cluster.advertise")
	default:
		return "", fmt.Errorf("this machine has several addresses (%s): set cluster.advertise to the one that the other nodes reach", strings.Join(found, ", "))
	}
}
