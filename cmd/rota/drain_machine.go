package main

import (
	"net"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/rota-dns/rota/internal/client/reboot"
)

// readMachine returns the addresses of this machine, and the instances of rota-drain@ that are enabled.
func readMachine() (machine reboot.Machine, _ error) {
	networks, err := net.InterfaceAddrs()
	if err != nil {
		return machine, err
	}
	for _, network := range networks {
		if prefix, err := netip.ParsePrefix(network.String()); err == nil {
			machine.Addresses = append(machine.Addresses, prefix.Addr())
		}
	}
	links, err := filepath.Glob("/etc/systemd/system/*.wants/rota-drain@*.service")
	for _, link := range links {
		_, instance, _ := strings.Cut(strings.TrimSuffix(filepath.Base(link), ".service"), "@")
		machine.Matches = append(machine.Matches, unescapeInstance(instance))
	}
	return machine, err
}
