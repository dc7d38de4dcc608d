package leader_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
)

// reachOf reads publishers such as "a", "a-x-y" (except in the zones x and y) and "a?" (a dry run).
func reachOf(text string) leader.Reach {
	r := leader.Reach{Except: map[string][]rota.Name{}}
	for word := range strings.FieldsSeq(text) {
		parts := strings.Split(word, "-")
		name, dryRun := strings.CutSuffix(parts[0], "?")
		r.Publishers = append(r.Publishers, name)
		if dryRun {
			r.DryRun = append(r.DryRun, name)
		}
		for _, zone := range parts[1:] {
			r.Except[name] = append(r.Except[name], rota.Name(zone))
		}
	}
	return r
}

func TestReachesMore(t *testing.T) {
	for _, c := range []struct {
		name, there, here, lost string
		want                    bool
	}{
		{"it has what is lost here", "a", "", "a", true},
		{"it has one of two", "a", "", "a b", true},
		{"nothing is lost", "a b", "a", "", false},
		{"it has lost the same", "b", "b", "a", false},
		{"it reaches nothing", "", "", "a", false},
		{"it lacks what works here", "a", "b", "a", false},
		{"it has only a publisher that nobody needs", "c", "", "a", false},
		{"it would only read", "a?", "", "a", false},
		{"it would stop writing another DNS", "a b?", "b", "a", false},
		{"both only read another DNS", "a b?", "b?", "a", true},
		{"one zone is refused only here", "a", "a-x", "a-x", true},
		{"one zone is refused everywhere", "a-x", "a-x", "a-x", false},
		{"a second zone is refused only here", "a-x", "a-x-y", "a-x a-y", true},
		{"another zone is refused there", "a-y", "a-x", "a-x", false},
		{"it was not asked for the zone that works there", "a-x", "a-x-y", "a-x", false},
		{"some zones are better than none", "a-x", "", "a-x", true},
	} {
		var lost []leader.Loss
		for word := range strings.FieldsSeq(c.lost) {
			publisher, zone, _ := strings.Cut(word, "-")
			lost = append(lost, leader.Loss{Publisher: publisher, Zone: rota.Name(zone)})
		}
		if got := leader.ReachesMore(reachOf(c.there), reachOf(c.here), lost); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestModeDifferences(t *testing.T) {
	type nodes = map[string]leader.PublisherModes
	usual := leader.PublisherModes{"p": {}}
	dry := leader.PublisherModes{"p": {DryRun: true}}
	alone := leader.PublisherModes{"p": {WritesAlone: true}}
	for _, c := range []struct {
		nodes nodes
		want  string
	}{
		{nodes{"a": dry, "b": dry}, "[]"},
		{nodes{"a": dry, "older": nil, "other": {"q": {}}}, "[]"},
		{nodes{"a": usual, "b": dry, "c": dry}, "[{p dry_run true [b c] [a]}]"},
		{nodes{"a": alone, "b": dry}, "[{p dry_run true [b] [a]} {p without_leader failover [a] [b]}]"},
		{nodes{"a": alone, "b": usual, "c": usual}, "[]"},
	} {
		if got := fmt.Sprint(leader.ModeDifferences(c.nodes)); got != c.want {
			t.Errorf("%v: %s, want %s", c.nodes, got, c.want)
		}
	}
}
