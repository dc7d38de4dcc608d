package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestAvailabilityOfANewNode(t *testing.T) {
	o, _ := nightOptions()
	o.History = api.StoredHistory{Store: history.New(o.Now)}
	rota := answering(t, o)
	_, out, notes := rota(nil, "get", "availability", "www.example.org", "--since", "3d", "--until", "1d", "--no-headers")
	if got := strings.Join(strings.Fields(out), " "); got != "www.example.org no data 2d – 0 –" || notes != "" {
		t.Errorf("got %q, and %s", got, notes)
	}
	_, _, notes = rota(nil, "get", "availability")
	statustest.Mentions(t, notes, "The period is from", "has not observed", "!at least", "!≤")
}

func TestAvailabilityMarksItsDoubts(t *testing.T) {
	x := api.NameAvailability{
		Service: "www", Uptime: api.Uptime{Unavailable: time.Millisecond, Percent: new(99.9999), Assumed: true, Inexact: true},
		Unobserved: time.Millisecond, Incidents: 3, AtLeast: true, Main: api.MainServers{Count: 2, Percent: 98},
	}
	const want = "www|≤ 99.999 %|1s|about 1s|at least 3|98.00 % (average of 2)"
	if got := strings.Join(availabilityRow(x, t0), "|"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	answer, _ := json.Marshal(api.AvailabilityReport{Items: []api.NameAvailability{x}})
	notes, _ := availabilityNotes(answer)
	statustest.Mentions(t, notes, "≤ means", `"at least" means`)
}
