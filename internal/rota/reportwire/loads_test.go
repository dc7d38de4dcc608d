package reportwire

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestLoadsChangeNoOpinion(t *testing.T) {
	table, u := testTable(300), &Unpacker{}
	r := statetest.UpReport(table.Targets())
	first := mustUnpack(t, u, table, table.Pack(r), time.Time{})
	r.Times, r.Loads = []rota.ProbeTime{3}, []rota.Measurement{{Target: table.ids[0], Rule: 0, Load: 0}, {Target: table.ids[0], Rule: 31, Load: 2.5}, {Target: table.ids[299], Rule: 1, Load: 1e9}}
	if got := mustUnpack(t, u, table, table.Pack(r), time.Time{}); !reflect.DeepEqual(got.Loads, r.Loads) || &got.Opinions[0] != &first.Opinions[0] {
		t.Errorf("loads %v, or new opinions", got.Loads)
	}
}

func FuzzReadLoads(f *testing.F) {
	for _, seed := range []string{"\x01\x00\x00\x00\x80\x3f", "\x01\x00\x00", "\x09\x00\x00\x00\x00\x00", "\x00\x00\xff\xff\xff\x7f", "\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"} {
		f.Add([]byte(seed))
	}
	table := testTable(9)
	f.Fuzz(func(t *testing.T, b []byte) {
		got, _ := table.readLoads(b)
		again, err := table.readLoads(table.packLoads(got, maxLoads))
		if err != nil || !slices.Equal(got, again) || !slices.IsSortedFunc(got, rota.Measurement.Compare) {
			t.Errorf("%v, then %v, %v", got, again, err)
		}
	})
}
