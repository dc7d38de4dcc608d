package rota

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDiff(t *testing.T) {
	set := func(name string, ttl uint32, data ...string) RRset {
		return RRset{Name: MustParseName(name), Type: TypeA, TTL: ttl, Data: data}
	}
	for name, tt := range map[string]struct {
		have, want []RRset
		changes    []string
	}{
		"equal":           {[]RRset{set("www", 30, "2", "1")}, []RRset{set("www", 30, "1", "2", "2")}, nil},
		"moved":           {[]RRset{set("www", 30, "1", "2")}, []RRset{set("www", 30, "2", "3")}, []string{"www A -1 +3"}},
		"new":             {nil, []RRset{set("www", 30, "1")}, []string{"www A +1"}},
		"removed":         {[]RRset{set("www", 30, "1")}, []RRset{set("www", 30)}, []string{"www A -1"}},
		"absent as asked": {nil, []RRset{set("www", 30)}, nil},
		"ttl":             {[]RRset{set("www", 30, "1")}, []RRset{set("www", 60, "1")}, []string{"www A ttl 30→60"}},
		"foreign":         {[]RRset{set("mail", 30, "9")}, []RRset{set("www", 30, "1")}, []string{"www A +1"}},
		"sorted":          {nil, []RRset{set("b", 1, "1"), set("a", 1, "1")}, []string{"a A +1", "b A +1"}},
	} {
		var got []string
		for _, c := range Diff(tt.have, tt.want) {
			got = append(got, c.String())
		}
		if d := cmp.Diff(tt.changes, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}
