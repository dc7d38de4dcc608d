//go:build !linux

package probe

import "net/netip"

func lacksRoute(string, netip.Addr) bool { return false }
