package provider

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Effect is what a write has made of one name. A greater value is worse.
type Effect int

const (
	EffectNew     Effect = iota // all changes were made
	EffectOld                   // some or all RRsets are as before: the DNS has ignored the write, or does not show it yet
	EffectPartial               // an RRset is between its old and its new records, as after some of the steps of a write
	EffectDamaged               // a record that had to stay is gone, or there is one that is neither old nor new
	EffectEmptied               // the name had records and was to have some, and has none
)

// EffectOf compares the changes of one name with the records after their write. TTLs do not count.
func EffectOf(changes []rota.Change, now func(rota.Key) []string) Effect {
	worst := EffectNew
	var had, wanted, has bool
	for _, c := range changes {
		data := now(c.Key())
		if c.Key().Type != rota.TypeHTTPS { // it does not replace an address
			had, wanted, has = had || len(c.Old.Data) > 0, wanted || len(c.New.Data) > 0, has || len(data) > 0
		}
		lost := func(d string) bool { return slices.Contains(c.New.Data, d) && !slices.Contains(data, d) }
		foreign := func(d string) bool { return !slices.Contains(c.Old.Data, d) && !slices.Contains(c.New.Data, d) }
		switch {
		case slices.Equal(data, c.New.Data):
		case slices.Equal(data, c.Old.Data):
			worst = max(worst, EffectOld)
		case slices.ContainsFunc(c.Old.Data, lost) || slices.ContainsFunc(data, foreign):
			worst = EffectDamaged
		default:
			worst = max(worst, EffectPartial)
		}
	}
	if had && wanted && !has {
		return EffectEmptied
	}
	return worst
}
