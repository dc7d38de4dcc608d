package main

import "testing"

// A hint gets the flag that its command reads, unless it is for another machine.
func TestPasteable(t *testing.T) {
	for _, c := range []struct {
		app        app
		text, want string
	}{
		{app{config: "a.yaml"}, "next: `rota check www`", "next: `rota --config a.yaml check www`"},
		{app{config: "a.yaml", dataDir: "d"}, "next: `rota check www`", "next: `rota --config a.yaml check www`"},
		{app{dataDir: "d"}, "next: `rota check www`", "next: `rota check www`"},
		{app{dataDir: "d"}, "`rota check www --last`", "`rota --data-dir d check www --last`"},
		{app{config: "a.yaml"}, "`rota check tcp://192.0.2.1:80`", "`rota check tcp://192.0.2.1:80`"},
		{app{config: "a.yaml"}, "next: rota cluster status", "next: rota --config a.yaml cluster status"},
		{app{config: "a.yaml"}, "next: rota remove old --reason TEXT", "next: rota --config a.yaml remove old --reason TEXT"},
		{app{config: "a.yaml"}, "start it with `rota run`", "start it with `rota --config a.yaml run`"},
		{app{config: "a.yaml"}, "`rota cluster token` there, `rota cluster join TOKEN` here", "`rota cluster token` there, `rota --config a.yaml cluster join TOKEN` here"},
		{app{config: "a.yaml"}, "On the next node: `rota cluster join TOKEN`, then `rota run`. `rota cluster token` prints more", "On the next node: `rota cluster join TOKEN`, then `rota run`. `rota --config a.yaml cluster token` prints more"},
		{app{config: "a.yaml"}, "run on another node: `rota cluster add a b:1`", "run on another node: `rota cluster add a b:1`"},
		{app{config: "a.yaml"}, "another node fails; next: `rota status`", "another node fails; next: `rota --config a.yaml status`"},
		{app{config: "a.yaml"}, "`rota run --config b.yaml`", "`rota run --config b.yaml`"},
	} {
		if got := c.app.pasteable(c.text); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
