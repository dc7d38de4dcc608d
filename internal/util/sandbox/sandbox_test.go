package sandbox

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A reload may only name files that the process can write.
func TestMissing(t *testing.T) {
	dir := t.TempDir()
	data, zones := filepath.Join(dir, "data"), filepath.Join(dir, "zones")
	for _, d := range []string{data, zones} {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Join(zones, "real"), filepath.Join(data, "link")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(zones, "real"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	limited := &Limits{folders: []string{data}}
	for _, c := range []struct {
		name   string
		limits *Limits
		path   string
		want   string
	}{
		{"a file in it", limited, filepath.Join(data, "file"), ""},
		{"a file below it", limited, filepath.Join(data, "a", "file"), ""},
		{"a file elsewhere", limited, filepath.Join(zones, "file"), "zones/file: since its start rota can write only in "},
		{"a similar name", limited, data + "2/file", "data2/file: "},
		{"a link to elsewhere", limited, filepath.Join(data, "link"), "data/link: "},
		{"no limits on files", &Limits{}, filepath.Join(zones, "file"), ""},
		{"no limits", nil, filepath.Join(zones, "file"), ""},
	} {
		missing := c.limits.Missing(Needs{DataDir: zones, Files: []string{c.path}})
		if c.want == "" && len(missing) > 0 || c.want != "" && (len(missing) != 1 || !strings.Contains(missing[0].Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.name, missing, c.want)
		}
	}
}

// No directory of the system is allowed, unless a file of rota is in it.
func TestHighestAllowed(t *testing.T) {
	for dir, want := range map[string]string{
		"/var/lib/rota": "/var/lib/rota", "/var/log": "/var/log", "/var/named/zones": "/var/named", "/etc/bind/zones/current": "/etc/bind",
		"/srv/dns/current/zones": "/srv", "/home/ann/dns/rota-data": "/home/ann/dns", "/usr/local/etc/nsd/zones": "/usr/local/etc/nsd", "/data": "/data", "/": "/",
		"/var/home/ann/dns/rota-data": "/var/home/ann/dns",
	} {
		if got := highestAllowed(dir); got != want {
			t.Errorf("%s: got %s, want %s", dir, got, want)
		}
	}
}

func TestLimitsPrograms(t *testing.T) {
	for _, c := range []struct {
		limits *Limits
		want   bool
	}{{nil, false}, {&Limits{}, true}, {&Limits{programs: true}, false}} {
		if c.limits.LimitsPrograms() != c.want {
			t.Errorf("%+v: got %v", c.limits, !c.want)
		}
	}
}
