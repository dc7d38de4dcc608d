package main

import "testing"

// `rota check` reads the configuration, so it needs that flag and no other, unless it asks the running rota.
func TestPasteableCheck(t *testing.T) {
	for _, c := range []struct {
		app        app
		text, want string
	}{
		{app{config: "a.yaml"}, "next: `rota check www`", "next: `rota --config a.yaml check www`"},
		{app{config: "a.yaml", dataDir: "d"}, "next: `rota check www`", "next: `rota --config a.yaml check www`"},
		{app{dataDir: "d"}, "next: `rota check www`", "next: `rota check www`"},
		{app{dataDir: "d"}, "`rota check www --last`", "`rota --data-dir d check www --last`"},
		{app{config: "a.yaml"}, "`rota check tcp://192.0.2.1:80`", "`rota check tcp://192.0.2.1:80`"},
	} {
		if got := c.app.pasteable(c.text); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
