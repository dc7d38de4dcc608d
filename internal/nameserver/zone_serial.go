package nameserver

// serial returns the later of two serials (RFC 1982). 0 means that there is none. The result is never 0.
func serial(floor, state uint32) uint32 {
	switch {
	case floor == 0:
		return max(state, 1)
	case state == 0:
		return floor
	}
	return max(later(floor, state), 1)
}

// nextMinSerial makes sure that the serial never decreases, and that it grows if the static records have changed.
func nextMinSerial(old, v *view, state uint32) uint32 {
	served, next := serial(old.minSerial, state), serial(v.minSerial, state)
	if old.source.equal(v.source) {
		return old.minSerial
	}
	if int32(next-served) > 0 {
		return v.minSerial
	}
	return max(served+1, 1)
}

// later returns the later of two serials (RFC 1982 §3.2).
func later(a, b uint32) uint32 {
	if int32(b-a) > 0 {
		return b
	}
	return a
}

// isNewer reports whether serial a is after b (RFC 1982 §3.2).
func isNewer(a, b uint32) bool { return later(b, a) != b }
