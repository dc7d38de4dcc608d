package state

import (
	"encoding/json"
	"reflect"

	"github.com/rota-dns/rota/internal/rota"
)

// maxEndpoints limits the size of one Discovered, which is one event of the log.
const maxEndpoints = 5000

// Differences returns what has to be applied so that the services of a source become others. It is one Discovered, unless that would be too large.
func Differences(source string, before, now []rota.Service) []rota.Discovered {
	before = ConfiguredSpec(rota.Spec{Services: before}).Services
	old := make(map[rota.Name]*rota.Service, len(before))
	for i := range before {
		old[before[i].Name] = &before[i]
	}
	var out []rota.Discovered
	d, endpoints := rota.Discovered{Source: source}, 0
	for i := range now {
		v := &now[i]
		if o := old[v.Name]; o == nil || !sameService(o, v) {
			size := len(v.Endpoints) + len(v.ByName)
			if endpoints += size; endpoints > maxEndpoints && len(d.Services) > 0 {
				out = append(out, d)
				d, endpoints = rota.Discovered{Source: source}, size
			}
			d.Services = append(d.Services, *v)
		}
		delete(old, v.Name)
	}
	for i := range before {
		if old[before[i].Name] != nil {
			d.Gone = append(d.Gone, before[i].Name)
		}
	}
	if len(d.Services)+len(d.Gone) > 0 {
		out = append(out, d)
	}
	return out
}

// sameService reports whether two services are equal. One that was stored has other pointers, and nil where it had an empty list.
func sameService(a, b *rota.Service) bool {
	if reflect.DeepEqual(a, b) {
		return true
	}
	x, err1 := json.Marshal(a)
	y, err2 := json.Marshal(b)
	return err1 == nil && err2 == nil && string(x) == string(y)
}
