package page

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
)

func TestBalancingTable(t *testing.T) {
	const a, b = "192.0.2.1", "192.0.2.2"
	share := func(data string, part float64) status.RecordShare {
		return status.RecordShare{Type: rota.TypeA, Data: data, Share: part, Shuffled: part}
	}
	answer := func(publisher, clients string, records ...status.RecordShare) status.AnswerShares {
		return status.AnswerShares{Publisher: publisher, Clients: clients, Records: records}
	}
	spilled, ordered := share(b, 0.2), share(a, 0.75)
	spilled.Spill, ordered.Shuffled = true, 0.5
	for _, c := range []struct {
		what    string
		alias   string // of both endpoints
		answers []status.AnswerShares
		want    []string
		note    string
	}{
		{"one answer", "", []status.AnswerShares{answer("dns", "", ordered, share(b, 0.25))}, []string{a + ": 75 %", b + ": 25 %"}, "change the order"},
		{"a small share is not 0", "", []status.AnswerShares{answer("dns", "", share(a, 0.996), share(b, 0.004))}, []string{a + ": 100 %", b + ": under 1 %"}, ""},
		{
			"places with the same shares", "",
			[]status.AnswerShares{answer("dns", "Europe", share(a, 1)), answer("dns", "Asia", share(a, 1))},
			[]string{a + ": 100 % for all clients", b + ":"},
			"",
		},
		{
			"a spill", "",
			[]status.AnswerShares{answer("dns", "Europe", spilled, share(a, 0.8)), answer("dns", "Asia", share(b, 1)), answer("dns", "Africa", share(b, 1))},
			[]string{a + ": 80 % for Europe", b + ": 100 % for Asia; for Africa | 20 % for Europe (spill)"},
			"spill_above",
		},
		{
			"two DNS", "",
			[]status.AnswerShares{answer("dns", "", share(a, 0.75), share(b, 0.25)), answer("bind", "", share(a, 0.5), share(b, 0.5))},
			[]string{a + ": 75 % at rota's name server | 50 % at publisher bind", b + ": 50 % at publisher bind | 25 % at rota's name server"},
			"does not support weights",
		},
		{"the fallback", "", []status.AnswerShares{answer("dns", "", share("sorry.example.net", 1))}, []string{a + ":", b + ":", "sorry.example.net: 100 %"}, ""},
		{"an alias is one row", "cdn.example.net", []status.AnswerShares{answer("dns", "", share("cdn.example.net", 1))}, []string{"cdn.example.net: 100 %"}, ""},
	} {
		d := &status.ServiceDetail{Balancing: &status.Balancing{Answers: c.answers, Endpoints: make([]status.BalancedEndpoint, 2)}}
		for i, address := range []string{a, b} {
			d.Members = append(d.Members, status.EndpointView{Endpoint: netip.MustParseAddr(address), Weight: uint32(3 - 2*i), Name: c.alias, Alias: c.alias != ""})
		}
		table := newBalancing(d, nil, nil)
		var got []string
		for _, r := range table.Rows {
			var lines []string
			for _, s := range r.Shares {
				lines = append(lines, strings.TrimSpace(s.Text+" "+s.Of))
			}
			got = append(got, strings.TrimSpace(r.Name+": "+strings.Join(lines, " | ")))
		}
		if !slices.Equal(got, c.want) || (c.note == "") != (len(table.Notes) == 0) || !strings.Contains(fmt.Sprint(table.Notes), c.note) {
			t.Errorf("%s: %q with the notes %q, want %q and %q", c.what, got, table.Notes, c.want, c.note)
		}
	}
}

func TestCheckLine(t *testing.T) {
	target := rota.NewTarget(netip.MustParseAddr("2001:db8::1"), rota.Check{Kind: rota.KindHTTPS, Port: 443, Path: "/health"})
	const checked = "https://[2001:db8::1]:443/health"
	for left, want := range map[time.Duration]checkLine{
		40 * day: {checked, "certificate expires on 2026-12-31, in 40 d", false},
		3 * day:  {checked, "certificate expires on 2026-11-24, in 3 d", true},
		-day:     {checked, "certificate expired on 2026-11-20", true},
	} {
		c := readiness.Certificate{NotBefore: start.Add(left - 90*day), NotAfter: start.Add(left)}
		if got := newCheckLine(target, c, start); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
