package rota

import "testing"

func TestServiceOfATarget(t *testing.T) {
	labels := map[string]string{"job": "web", "env": "test"}
	for template, want := range map[string]string{
		"www.test": "www.test", "{job}.test": "web.test", "{job}-{env}.test": "web-test.test", "{none}.test": "", "{}.test": "", "{job.test": "",
	} {
		got, err := (&FileSource{ServiceName: template}).ServiceFor(labels)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v, want %q", template, got, err, want)
		}
	}
}

func TestFilesOfASource(t *testing.T) {
	for _, c := range []struct {
		pattern, file string
		want          bool
	}{
		{"/t/*.json", "/t/a.json", true},
		{"/t/*.json", "/t/a.yaml", false},
		{"/t/*.json", "/t/b/a.json", false},
		{"/t/**/*.json", "/t/a.json", true},
		{"/t/**/*.json", "/t/b/c/a.json", true},
		{"/t/**", "/t/b/c/a.json", true},
		{"/t/a.json", "/t/a.json", true},
		{"/t/a.json", "/t", false},
		{`/t\*/a.json`, "/t*/a.json", true},
	} {
		if got := (&FileSource{Paths: []string{"/other", c.pattern}}).Reads(c.file); got != c.want {
			t.Errorf("%s names %s: %v", c.pattern, c.file, got)
		}
	}
}

func TestNameOfAFile(t *testing.T) {
	for _, c := range []struct {
		patterns   []string
		file, want string
	}{
		{[]string{"a.json"}, "a.json", "a.json"},
		{[]string{"/n1/t/a.json"}, "/n1/t/a.json", "a.json"},
		{[]string{"/n1/*/a.json"}, "/n1/t/a.json", "t/a.json"},
		{[]string{"/n1/**/x/*.json"}, "/n1/t/u/x/a.json", "t/u/x/a.json"},
		{[]string{"/n1/t/a.json", "/n1/tt/a.json"}, "/n1/tt/a.json", "tt/a.json"},
		{[]string{"/n1/a.json", "t/a.json"}, "/n1/a.json", "/n1/a.json"},
	} {
		if got := (&FileSource{Paths: c.patterns}).NameOf(c.file); got != c.want {
			t.Errorf("%v: %s has the name %s, want %s", c.patterns, c.file, got, c.want)
		}
	}
}
