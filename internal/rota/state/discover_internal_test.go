package state

import (
	"encoding/json"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestDifferences(t *testing.T) {
	now := []rota.Service{{Name: "a.", TTL: 1, Publish: []string{}, Labels: map[string]string{}, Endpoints: []rota.Endpoint{{}}}, {Name: "b.", TTL: 1}}
	var stored []rota.Service
	b, err := json.Marshal(now)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &stored); err != nil {
		t.Fatal(err)
	}
	if d := Differences("kubernetes", stored, now); len(d) > 0 {
		t.Errorf("what was stored differs: %+v", d)
	}
	old := []rota.Service{now[0], {Name: "b.", TTL: 2}, {Name: "c."}}
	d := Differences("kubernetes", old, now)
	if len(d) != 1 || d[0].Source != "kubernetes" || len(d[0].Services) != 1 || d[0].Services[0].Name != "b." || len(d[0].Gone) != 1 || d[0].Gone[0] != "c." {
		t.Errorf("got %+v", d)
	}

	large := []rota.Service{{Name: "a."}, {Name: "b."}, {Name: "c."}, {Name: "d."}}
	for i := range large {
		large[i].Endpoints = make([]rota.Endpoint, maxEndpoints/2)
	}
	if d := Differences("kubernetes", nil, large); len(d) != 2 || len(d[0].Services) != 2 || len(d[1].Services) != 2 {
		t.Errorf("four large services are applied in %d parts", len(d))
	}
}
