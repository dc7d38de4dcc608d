package traffic

import "encoding/binary"

// Key stands for one endpoint of one service. It is a hash, so the counters need no memory for names. It is never 0.
type Key uint64

// endpointBits of a Key depend on the endpoint. The higher ones depend only on the service.
const endpointBits = 40

// AliasKey returns the key for a CNAME record, from the hashes of the service's name and of the target.
func AliasKey(service, target uint64) Key { return keyOf(service, target) }

// AddressKey returns the key for an address of 4 or 16 octets. service is the hash of its name.
func AddressKey(service uint64, address []byte) Key {
	if len(address) == 4 {
		return keyOf(service, uint64(binary.LittleEndian.Uint32(address)))
	}
	return keyOf(service, mix(service+binary.LittleEndian.Uint64(address))^binary.LittleEndian.Uint64(address[8:]))
}

func keyOf(service, endpoint uint64) Key {
	return Key(service<<endpointBits | mix(service^endpoint)>>(64-endpointBits) | 1)
}

// service is the same for all keys of a service. Few other services have it, too.
func (k Key) service() uint32 { return uint32(k >> endpointBits) }

// index spreads the keys evenly over 0 to n-1.
func (k Key) index(n int) int { return int(uint64(uint32(k)) * uint64(n) >> 32) }

// mix lets each bit of x change the higher bits of the result.
func mix(x uint64) uint64 {
	const golden = 0x9e3779b97f4a7c15 // 2⁶⁴ divided by the golden ratio
	x *= golden
	return (x ^ x>>32) * golden
}
