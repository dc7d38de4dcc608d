package main

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
)

// briefExplanationText writes the answer with its reason, one line for each endpoint, and one for each publisher.
func briefExplanationText(x api.Explained, only netip.Addr, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s\n  because %s\n\n", answerLine(x), since(x.Changed, now), x.Summary)
	if len(x.Endpoints) > 0 {
		briefEndpoints(x.Endpoints, only).write(&b, true, true)
		b.WriteByte('\n')
	}
	writePublished(&b, x, true, now)
	return b.String()
}

// briefEndpoints returns a table of endpoints. It has a setting only if the endpoints differ in it: otherwise the setting explains nothing.
func briefEndpoints(all []rota.EndpointExplanation, only netip.Addr) *table {
	type endpoint = rota.EndpointExplanation
	type column struct {
		head string
		cell func(endpoint) string
	}
	settings := slices.DeleteFunc([]column{
		{"HOST", func(e endpoint) string { return e.Name.Short() }},
		{"NODE", func(e endpoint) string { return e.Node }},
		{"SITE", func(e endpoint) string { return e.Site }},
		{"PRIORITY", func(e endpoint) string { return fmt.Sprint(e.Priority) }},
		{"WEIGHT", func(e endpoint) string { return fmt.Sprint(e.Weight) }},
	}, func(c column) bool {
		return !slices.ContainsFunc(all, func(e endpoint) bool { return c.cell(e) != c.cell(all[0]) })
	})
	columns := slices.Concat([]column{{"ENDPOINT", func(e endpoint) string { return e.Address.String() }}}, settings, []column{
		{"SELECTED", func(e endpoint) string { return answeredText(e.InAnswer) }},
		{"WHY", func(e endpoint) string { return cmp.Or(e.Brief, e.Why) }}, // older nodes have only Why
	})
	t := &table{}
	for _, c := range columns {
		t.head = append(t.head, c.head)
	}
	for _, e := range all {
		if only.IsValid() && e.Address != only {
			continue
		}
		var row []string
		for _, c := range columns {
			row = append(row, c.cell(e))
		}
		t.add(row...)
	}
	return t
}

func answeredText(inAnswer bool) string {
	if inAnswer {
		return "yes"
	}
	return "no"
}
