package view

import (
	"strings"
	"testing"
)

// A hint gets the flag that its command reads, unless it is for another machine.
func TestPasteable(t *testing.T) {
	for _, c := range []struct {
		hints      Hints
		text, want string
	}{
		{Hints{Config: "a.yaml"}, "next: `rota check www`", "next: `rota --config a.yaml check www`"},
		{Hints{Config: "a.yaml", DataDir: "d"}, "next: `rota check www`", "next: `rota --config a.yaml check www`"},
		{Hints{DataDir: "d"}, "next: `rota check www`", "next: `rota check www`"},
		{Hints{DataDir: "d"}, "`rota check www --last`", "`rota --data-dir d check www --last`"},
		{Hints{Config: "a.yaml"}, "`rota check tcp://192.0.2.1:80`", "`rota check tcp://192.0.2.1:80`"},
		{Hints{Config: "a.yaml"}, "rota cluster status", "rota --config a.yaml cluster status"},
		{Hints{Config: "a.yaml"}, "rota remove old --reason TEXT", "rota --config a.yaml remove old --reason TEXT"},
		{Hints{Config: "a.yaml"}, "start it with `rota run`", "start it with `rota --config a.yaml run`"},
		{Hints{Config: "a.yaml"}, "`rota cluster token` there, `rota cluster join TOKEN` here", "`rota cluster token` there, `rota --config a.yaml cluster join TOKEN` here"},
		{Hints{Config: "a.yaml"}, "On the next node: `rota cluster join TOKEN`, then `rota run`. `rota cluster token` prints more", "On the next node: `rota cluster join TOKEN`, then `rota run`. `rota --config a.yaml cluster token` prints more"},
		{Hints{Config: "a.yaml"}, "run on another node: `rota cluster add a b:1`", "run on another node: `rota cluster add a b:1`"},
		{Hints{Config: "a.yaml"}, "another node fails; next: `rota status`", "another node fails; next: `rota --config a.yaml status`"},
		{Hints{Config: "a.yaml"}, "`rota run --config b.yaml`", "`rota run --config b.yaml`"},
	} {
		got := c.hints.InText(c.text)
		if !strings.Contains(c.text, "`") {
			got = c.hints.Command(c.text)
		}
		if got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
