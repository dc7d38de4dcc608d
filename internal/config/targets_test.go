package config

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/rota-dns/rota/internal/config/source"
)

// Files are read as people save them, or the cause is named.
func TestReadTargets(t *testing.T) {
	const json = `[{"targets": ["192.0.2.1:443", "web.test:80"], "labels": {"job": "${job}", "n": "1"}}]`
	const yaml = "- targets: [192.0.2.1:443, 'web.test:80']\n  labels:\n    job: ${job}\n    n: 1\n"
	wide := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(json)) {
		wide = append(wide, byte(c), byte(c>>8))
	}
	for _, c := range []struct{ name, file, text, trouble string }{
		{"JSON", "a.json", json, ""},
		{"YAML", "a.yml", yaml, ""},
		{"JSON in a file of YAML", "a.yaml", json, ""},
		{"a byte order mark", "a.json", "\ufeff" + json, ""},
		{"Windows", "a.yml", strings.ReplaceAll(yaml, "\n", "\r\n"), ""},
		{"UTF-16", "a.json", string(wide), ""},
		{"tabs", "a.yml", strings.ReplaceAll(yaml, "    ", "\t"), "tab"},
		{"half of a file", "a.json", json[:40], "1:"},
		{"nothing", "a.json", " \n", "is empty"},
		{"a map", "a.json", `{"targets": ["192.0.2.1"]}`, "want a list"},
		{"another key", "a.json", `[{"targets": ["192.0.2.1"], "label": {}}]`, `did you mean "labels"`},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		files, sources, err := ReadTargets([]string{filepath.Join(dir, "a.*"), filepath.Join(dir, "*")}, Options{})
		if err != nil || len(files) != 1 || watchSeesChange(t, source.Disk{}, sources) {
			t.Errorf("%s: %+v, %v", c.name, files, err)
			continue
		}
		f := files[0]
		if c.trouble != "" {
			if !strings.Contains(f.Trouble, c.trouble) || len(f.Targets) > 0 {
				t.Errorf("%s: trouble %q, want %q; %v", c.name, f.Trouble, c.trouble, f.Targets)
			}
			continue
		}
		if f.Trouble != "" || len(f.Targets) != 2 || f.Targets[1].Address != "web.test:80" || f.Targets[1].Labels["job"] != "${job}" || f.Targets[0].Labels["n"] != "1" {
			t.Errorf("%s: %+v", c.name, f)
		}
	}
	for _, pattern := range []string{"gone/*.json", "gone.json", "*.json"} {
		if _, _, err := ReadTargets([]string{filepath.Join(t.TempDir(), pattern)}, Options{}); err == nil {
			t.Errorf("%s finds nothing, and that is no error", pattern)
		}
	}
}

func TestParseTarget(t *testing.T) {
	for text, want := range map[string]string{
		"192.0.2.1:443": "192.0.2.1 443", "192.0.2.1": "192.0.2.1 0", "[2001:db8::1]:80": "2001:db8::1 80", "2001:db8::1": "2001:db8::1 0", "web.test:80": "web.test 80", "web": "web 0",
		"https://web.test/": "", "192.0.2.1:x": "", "192.0.2.1:70000": "", "": "", "0.0.0.0:80": "", "localhost:80": "",
	} {
		e, port, err := ParseTarget(text)
		got := ""
		if err == nil {
			got = e.Name.Short()
			if e.Address.IsValid() {
				got = e.Address.String()
			}
			got += " " + strconv.Itoa(int(port))
		}
		if got != want {
			t.Errorf("%q: %q, %v, want %q", text, got, err, want)
		}
	}
}
