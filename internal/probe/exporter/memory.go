package exporter

import (
	"cmp"
	"fmt"
)

// Each system has other names for its memory metrics. These are the ones of node_exporter's collectors, as indexes into
// Page.memory.
const (
	memTotal = iota // Linux
	memAvailable
	memFree
	memBuffers
	memCached
	memSlab
	bsdSize // FreeBSD, DragonFly BSD, OpenBSD, NetBSD
	macTotal
	nonLinuxFree // all but Linux
	nonLinuxInactive
	bsdCache
	zfsSize // FreeBSD
	zfsMin
	macInternal
	macPurgeable
	macWired
	macCompressed
	memoryMetricCount
)

var memoryMetrics = [memoryMetricCount]string{
	memTotal: "node_memory_MemTotal_bytes", memAvailable: "node_memory_MemAvailable_bytes", memFree: "node_memory_MemFree_bytes",
	memBuffers: "node_memory_Buffers_bytes", memCached: "node_memory_Cached_bytes", memSlab: "node_memory_Slab_bytes",
	bsdSize: "node_memory_size_bytes", macTotal: "node_memory_total_bytes",
	nonLinuxFree: "node_memory_free_bytes", nonLinuxInactive: "node_memory_inactive_bytes", bsdCache: "node_memory_cache_bytes",
	zfsSize: "node_zfs_arcstats_size_bytes", zfsMin: "node_zfs_arcstats_c_min_bytes",
	macInternal: "node_memory_internal_bytes", macPurgeable: "node_memory_purgeable_bytes",
	macWired: "node_memory_wired_bytes", macCompressed: "node_memory_compressed_bytes",
}

// memorySeries are the series that a rule about memory needs.
func memorySeries() []wantedMetric {
	var all []wantedMetric
	for i, name := range memoryMetrics {
		all = append(all, wantedMetric{name: name, handle: func(r *Page, _ []label, v float64) {
			r.memory[i].value = v
			r.memory[i].count++
		}})
	}
	return all
}

// memorySum adds up metrics. The error is about the first that is missing or invalid.
func (r *Page) memorySum(which ...int) (sum float64, err error) {
	for _, i := range which {
		v, err := r.memory[i].number(memoryMetrics[i])
		if err != nil {
			return 0, err
		}
		sum += v
	}
	return sum, nil
}

func (r *Page) hasMemory(i int) bool { return r.memory[i].count > 0 }

// memoryIfThere returns a metric, or 0 if the page does not have it. Some versions of a system lack it.
func (r *Page) memoryIfThere(i int) (float64, error) {
	if !r.hasMemory(i) {
		return 0, nil
	}
	return r.memorySum(i)
}

// freeMemory returns the bytes that processes can still get. With unused it returns only the bytes that are not used at
// all, not even as a cache.
func (r *Page) freeMemory(unused bool) (float64, error) {
	linux := !r.hasMemory(bsdSize) && !r.hasMemory(macTotal)
	switch {
	case linux && unused:
		return r.memorySum(memFree)
	case linux && !r.hasMemory(memAvailable) && r.hasMemory(memBuffers): // Linux before 3.14; node_exporter's own rules do the same
		return r.memorySum(memFree, memBuffers, memCached, memSlab)
	case linux:
		return r.memorySum(memAvailable)
	case unused:
		return r.memorySum(nonLinuxFree)
	case r.hasMemory(macInternal): // everything that Activity Monitor of macOS does not count as used
		total, err := r.memorySum(macTotal, macPurgeable)
		used, err2 := r.memorySum(macInternal, macWired, macCompressed)
		return max(0, total-used), cmp.Or(err, err2)
	}
	free, err := r.memorySum(nonLinuxFree, nonLinuxInactive)
	cache, err2 := r.memoryIfThere(bsdCache)
	zfs, err3 := r.memoryIfThere(zfsSize) // the cache of ZFS can shrink to its minimum
	least, err4 := r.memoryIfThere(zfsMin)
	return free + cache + max(0, zfs-least), cmp.Or(err, err2, err3, err4)
}

// freePercent returns freeMemory in percent of all memory.
func (r *Page) freePercent(unused bool) (float64, error) {
	is, err := r.freeMemory(unused)
	if err != nil {
		return 0, err
	}
	all := memTotal
	switch {
	case r.hasMemory(bsdSize):
		all = bsdSize
	case r.hasMemory(macTotal):
		all = macTotal
	}
	total, err := r.memorySum(all)
	switch {
	case err != nil:
		return 0, err
	case is > total || total == 0:
		return 0, fmt.Errorf("%g bytes of %g are free", is, total)
	}
	return 100 * is / total, nil
}
