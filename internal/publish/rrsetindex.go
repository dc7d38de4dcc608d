package publish

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// index has RRsets by key.
type index map[rota.Key]rota.RRset

func indexOf(sets []rota.RRset) index {
	out := make(index, len(sets))
	for _, s := range sets {
		out[s.Key()] = s
	}
	return out
}

// answers reports whether a name has an address or a CNAME.
func (x index) answers(n rota.Name) bool { return x.answersWith(n, nil) }

// answersWith is answers for the time after some RRsets of the name have been written.
func (x index) answersWith(n rota.Name, written []rota.RRset) bool {
	return slices.ContainsFunc([]rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME}, func(t rota.Type) bool {
		if i := slices.IndexFunc(written, func(s rota.RRset) bool { return s.Type == t }); i >= 0 {
			return len(written[i].Data) > 0
		}
		return len(x[rota.Key{Name: n, Type: t}].Data) > 0
	})
}

func (x index) holds(r record) bool { return slices.Contains(x[r.key].Data, r.data) }

// get returns an RRset, which has its key even without records.
func (x index) get(k rota.Key) rota.RRset {
	s := x[k]
	s.Name, s.Type = k.Name, k.Type
	return s
}

// answerOf returns the addresses and the CNAME of a name.
func (x index) answerOf(n rota.Name) (out []record) {
	for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME} {
		k := rota.Key{Name: n, Type: t}
		for _, data := range x[k].Data {
			out = append(out, record{k, data})
		}
	}
	return out
}
