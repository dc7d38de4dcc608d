package dnswatch

import (
	"testing"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// A publisher that has not read its zone yet is not compared. One that found it empty is.
func TestWasRead(t *testing.T) {
	s := publish.Status{Zones: []publish.ZoneStatus{{Zone: "example.test."}, {Zone: "a.example.test.", Records: []rota.RRset{}}}}
	for name, want := range map[rota.Name]bool{"www.example.test.": false, "www.a.example.test.": true, "www.example.net.": false} {
		if got := wasRead(s, name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
