package reportwire

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestCausesOfReportsAreNotReadFromWords(t *testing.T) {
	table := testTable(1)
	const words = "connect: timed out"
	reasons := fmt.Appendf(nil, "%c%s%c%s", len(rota.ClassTimeout), rota.ClassTimeout, len(words), words)
	for name, c := range map[string]struct {
		causes []any
		want   rota.VoteCause
	}{
		"no field":      {nil, 0},
		"no cause":      {[]any{fieldCauses, []byte{0}}, 0},
		"another cause": {[]any{fieldCauses, []byte{2}}, rota.CauseFoundByOthers},
	} {
		fields := []any{
			fieldVantage, "x", fieldSeq, 1, fieldTable, table.mark[:], fieldStatus,
			[]byte{byte(rota.Down)},
			fieldReasons, reasons, fieldDetails, uv(0, 2),
		}
		report := mustUnpack(t, new(Unpacker), table, assemble(append(fields, c.causes...)...), statetest.Epoch)
		if got := report.Opinions[0]; got.Cause != c.want || got.Reason != words {
			t.Errorf("%s: %+v, want the cause %b", name, got, c.want)
		}
	}
}

// Each target has its own reason, so most reasons do not fit.
func TestHugeReportsKeepCauses(t *testing.T) {
	table := testTable(2 * largeTable)
	sent := reportWith(table, func(i int) rota.Opinion {
		o := failedAt(i, rota.ClassTimeout, fmt.Sprint("no answer from target ", i))
		if i%2 == 0 {
			o.Cause = rota.CauseConnectTimeout
		}
		return o
	})
	for _, format := range []Format{Plain, Compact} {
		got := mustUnpack(t, new(Unpacker), table, packAs(table, sent, format), statetest.Epoch)
		withoutReason := 0
		for i, o := range got.Opinions {
			withoutReason += rota.OneIf(o.Reason != sent.Opinions[i].Reason)
			if o.Cause != sent.Opinions[i].Cause {
				t.Fatalf("format %d: %+v, want %+v", format, o, sent.Opinions[i])
			}
		}
		if withoutReason == 0 {
			t.Errorf("format %d: all reasons have fitted", format)
		}
	}
}
