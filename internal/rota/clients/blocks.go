package clients

import "net/netip"

// privateBlocks have addresses that say nothing about where on the Internet a client is.
var privateBlocks = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("169.254.0.0/16"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("::1/128"), netip.MustParsePrefix("fc00::/7"), netip.MustParsePrefix("fe80::/10"),
}

// embeddingBlocks are followed by an IPv4 address: mapped (RFC 4291), NAT64 (RFC 6052) and 6to4 (RFC 3056).
var embeddingBlocks = []netip.Prefix{netip.MustParsePrefix("::ffff:0:0/96"), netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("2002::/16")}

// privateByOctet has the only private block in which an address with this first octet can be, as a position in privateBlocks plus one.
var privateByOctet = func() (table [256]uint8) {
	for i, block := range privateBlocks {
		for more := range 1 << max(8-block.Bits(), 0) {
			table[int(block.Addr().AsSlice()[0])+more] = uint8(i + 1)
		}
	}
	return table
}()

// PrivateBlock returns the private, shared, loopback or link-local block of an address. For IPv4 inside IPv6 it is a prefix of IPv6, so its length is
// always a scope for the address.
func PrivateBlock(a netip.Addr) (netip.Prefix, bool) {
	inner, offset, _ := EmbeddedIPv4(a)
	var i uint8
	if inner.Is4() {
		i = privateByOctet[inner.As4()[0]]
	} else {
		i = privateByOctet[inner.As16()[0]]
	}
	if i == 0 || !privateBlocks[i-1].Contains(inner.WithZone("")) {
		return netip.Prefix{}, false
	}
	return netip.PrefixFrom(a, offset+privateBlocks[i-1].Bits()).Masked(), true
}

// EmbeddedIPv4 returns the IPv4 address inside an IPv6 address, and the number of bits before it. Any other address is returned as it is.
func EmbeddedIPv4(a netip.Addr) (inner netip.Addr, offsetBits int, ok bool) {
	if a.Is6() {
		for _, block := range embeddingBlocks {
			if block.Contains(a) {
				b := a.As16()
				return netip.AddrFrom4([4]byte(b[block.Bits()/8:])), block.Bits(), true
			}
		}
	}
	return a, 0, false
}
