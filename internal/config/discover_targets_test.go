package config

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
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

// filesOfPrometheus are files that it accepts, with their targets and the label l of each.
var filesOfPrometheus = []struct{ ext, text, want string }{
	{"json", `[]`, ""},
	{"json", `null`, ""},
	{"json", `[{"targets": [" a:1 ", "localhost:9090", ":80", "a:http"]}]`, "a:1= localhost:9090= :80= a:http="},
	{"json", `[{}, {"targets": []}, {"targets": null}, {"labels": {"l": "x"}}]`, ""},
	{"json", `[{"targets": ["a:1"], "labels": null}, {"targets": ["b"], "labels": {"l": null}}]`, "a:1= b="},
	{"json", `[{"Targets": ["a"], "LABELS": {"l": "x", "L": "y"}}]`, "a=x"},
	{"json", `[{"targets": ["a"], "targets": ["b"], "labels": {"l": "x", "l": "y"}}]`, "b=y"},
	{"json", `[{"targets": ["a"], "labels": {"l": "x\r\ny\/"}}]`, "a=x y/"},
	{"json", `[{"targets": ["a"], "labels": {"l": "` + strings.Repeat("€", 400) + `"}}]`, "a=" + strings.Repeat("€", 341)},
	{"json", "[{\"targets\": [\"a\"],\r\"labels\": {\"l\": \"K\xf6ln\", \"m\": \"\x7f\u0085\ufeff\"}}]", "a=K\ufffdln"},
	{"yml", "", "blank"},
	{"yml", "# - targets: [a]\n", "blank"},
	{"yml", "--- # made by a program\n", "blank"},
	{"yml", "~", ""},
	{"yml", "- targets:\n  labels:\n- targets: [a]\n  labels:\n    l:\n", "a="},
	{"yml", "- targets: [a]\r  labels: {l: 1.10}\r", "a=1.10"},
	{"yml", "- targets: [!!python/unicode a]\n  labels: {l: !!str 1}\n", "a=1"},
	{"yml", "- targets: [a]\n  labels:\n    l: |\n      x\n      y\n", "a=x y"},
	{"yml", "- &g {targets: [a], labels: &l {l: yes}}\n- *g\n- {targets: [b], labels: {<<: *l}}\n", "a=yes a=yes b=yes"},
	{"yml", "%YAML 1.1\n---\n- targets: [a]\n---\n- targets: []\n---\nmade: today\n---\n", "a="},
	{"yml", "\xfe\xff\x00[\x00]", ""},
}

func readTargetText(ext, text string) rota.TargetFile {
	return readTargets("t."+ext, text, &targetBudget{source.MaxSize, maxTargets, maxTargetLabels}, Options{})
}

func TestFilesThatPromtoolAccepts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for i, c := range filesOfPrometheus {
		write(fmt.Sprintf("%d.%s", i, c.ext), c.text)
		f := readTargetText(c.ext, c.text)
		var targets []string
		for _, x := range f.Targets {
			targets = append(targets, x.Address+"="+x.Labels["l"])
		}
		got := f.Trouble + strings.Join(targets, " ")
		if f.Blank {
			got = "blank"
		}
		if got != c.want {
			t.Errorf("%q: %q, want %q", c.text, got, c.want)
		}
	}
	config := write("config", `scrape_configs: [{job_name: j, file_sd_configs: [{files: ["*.json", "*.yml"]}]}]`)
	out, err := exec.Command(peers.Program(t, "promtool", "prometheus"), "check", "config", config).CombinedOutput()
	if err != nil || strings.Contains(string(out), "WARNING") {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// A list without targets removes endpoints, so no wrong file may look like one.
func TestWrongFileIsNoEmptyList(t *testing.T) {
	for _, text := range []string{"", "[", "{}", "[null]", "-", `""`, `[{"target": null}]`, `[{"targets": [null]}]`, `[{"targets": ""}]`, "\x00\x00", "\xff\xfe["} {
		for _, ext := range []string{"json", "yml"} {
			if readTargetText(ext, text).Trouble == "" {
				t.Errorf("%q is accepted as %s", text, ext)
			}
		}
	}
}

// Prometheus drops further documents in silence, and refuses the directive.
func TestDocumentsInAFileOfTargets(t *testing.T) {
	const refusal = "only the first document of a file may have targets"
	for text, want := range map[string]string{
		"- targets: [a]\n---\n- targets: [b]\n":           "t.yml:3:3: " + refusal,
		"[]\n---\n---\n- {Targets: [b]}\n":                "t.yml:4:4: " + refusal,
		"---\n---\n- targets: [b]\n":                      "t.yml:3:3: " + refusal,
		"- targets: &t [a]\n---\n- targets: [b\n":         "t.yml:",
		"%YAML 1.2\n---\n- targets: [a]\n":                "",
		"- targets: [a]\n...\n%YAML 1.2\n---\n- targets:": "",
	} {
		f := readTargetText("yml", text)
		if !strings.HasPrefix(f.Trouble, want) || (want == "") != (len(f.Targets) == 1) {
			t.Errorf("%q: %+v, want %q", text, f, want)
		}
	}
}

func FuzzTargets(f *testing.F) {
	for _, c := range filesOfPrometheus {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, ext := range []string{"json", "yml"} {
			if got := readTargetText(ext, text); got.Trouble != "" && len(got.Targets) > 0 {
				t.Errorf("a part of the file is used: %+v", got)
			}
		}
	})
}
