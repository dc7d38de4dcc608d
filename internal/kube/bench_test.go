package kube

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A cluster of 1,000 Services and 50 nodes is translated after each change.
func BenchmarkTranslate(b *testing.B) {
	objects := []any{}
	var on []string
	for i := range 50 {
		name := fmt.Sprintf("n%d", i)
		objects, on = append(objects, machine(name, fmt.Sprintf("10.1.0.%d", i))), append(on, name)
	}
	for i := range 1000 {
		name := fmt.Sprintf("s%d", i)
		objects = append(objects, service(name, int32(8000+i)), pods(name, on...))
	}
	w := newWorld(objects...)
	w.source.Names = []rota.NameTemplate{{Name: "{service}.{namespace}.lb.test"}}
	before, _ := translate(&w.source, parseCheck, &w.cluster, nil)
	b.ReportAllocs()
	for b.Loop() {
		now, _ := translate(&w.source, parseCheck, &w.cluster, before)
		if d := state.Differences("kubernetes", before, now); len(d) > 0 {
			b.Fatal("something changed")
		}
		before = now
	}
}
