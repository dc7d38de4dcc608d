package rota

import "testing"

func TestFailoverCovers(t *testing.T) {
	standby := []Endpoint{{Site: "b", Priority: 2}}
	for _, c := range []struct {
		match string
		added Endpoint
		want  bool
	}{
		{"www.example.org", Endpoint{Priority: 1}, true},
		{"www.example.org", Endpoint{Priority: 2}, false},
		{"site:a", Endpoint{Site: "a", Priority: 3}, true},
		{"site:a", Endpoint{Site: "c", Priority: 1}, false},
		{"site:b", Endpoint{Site: "b"}, false},
	} {
		if (&Override{Match: c.match}).Covers(c.added, standby) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
