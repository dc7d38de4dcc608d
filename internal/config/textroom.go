package config

import (
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// textRoom is memory outside of Go's heap for the texts of large files, while they are read. In the heap, the 8 MB of 100,000 services would cause a garbage
// collection at each reload, which takes longer than the reload and delays answers.
//
// After free, these texts have other bytes. So nothing that a reading returns may be a part of them; the tests of Reader read all files into a textRoom.
type textRoom struct {
	least  int    // bytes of a text; smaller ones stay in the heap
	memory []byte // nil: none was needed yet
	used   int
}

// largeText is the usual textRoom.least.
const largeText = 1 << 20

// spareRooms are never unmapped, so that a text that is used too late cannot crash the program. They take no memory.
var spareRooms struct {
	sync.Mutex
	all [][]byte
}

// take returns memory of this size, or nil if the heap has to be used. r may be nil.
func (r *textRoom) take(size int) []byte {
	if r == nil || size < r.least || r.used+size > maxConfig {
		return nil
	}
	if r.memory == nil {
		spareRooms.Lock()
		if n := len(spareRooms.all); n > 0 {
			r.memory, spareRooms.all = spareRooms.all[n-1], spareRooms.all[:n-1]
		}
		spareRooms.Unlock()
	}
	if r.memory == nil {
		var err error
		if r.memory, err = unix.Mmap(-1, 0, maxConfig, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE); err != nil {
			return nil
		}
	}
	r.used += size
	return r.memory[r.used-size : r.used]
}

// textOf returns bytes that will not change as a text, without a copy.
func textOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// free gives the memory of all texts back to the system.
func (r *textRoom) free() {
	if r.memory == nil {
		return
	}
	_ = unix.Madvise(r.memory, unix.MADV_DONTNEED) // otherwise the next reading uses it
	spareRooms.Lock()
	spareRooms.all = append(spareRooms.all, r.memory)
	spareRooms.Unlock()
	r.memory, r.used = nil, 0
}
