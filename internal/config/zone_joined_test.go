package config

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// withRecords returns a configuration whose key records is in line 7. Further lines of the value get their indentation.
func withRecords(value string) string {
	return "services: {www.example.org: {endpoints: [192.0.2.1], check: 'tcp://{}:80'}}\n" +
		"dns:\n  zones:\n    example.org:\n      ns: [ns1.example.net, ns2.example.net]\n      ttl: 1h\n" +
		"      records: " + strings.ReplaceAll(value, "\n", "\n        ") + "\n" +
		"    example.com:\n      ns: [ns1.example.net]\n      records: |\n        a A 192.0.2.2\n        b A 192.0.2.3\n"
}

func TestJoinedRecords(t *testing.T) {
	for _, c := range []struct {
		name, value string
		line        int // that is refused; 0: none
	}{
		{"without an indicator", "\na TXT \"x\"\nmail A 192.0.2.25", 9},
		{"from the line of the key", "a TXT x\nmail A 192.0.2.25", 8},
		{"folded block", ">\na TXT \"x\"\nmail 60 IN A 192.0.2.25", 9},
		{"with an anchor", "&r\na TXT x\nmail A 192.0.2.25", 9},
		{"after a comment", ">-\n; mail\nmail A 192.0.2.25", 9},
		{"after a directive", ">\n$TTL 60\nmail A 192.0.2.25", 9},
		{"a directive", ">\na TXT x\n$INCLUDE more.zone", 9},
		{"without an owner", ">\na TXT x\nMX 10 mail", 9},
		{"with a variable", ">\na TXT x\nmail A ${ADDRESS}", 9},
		{"with a parenthesis", ">\na TXT x\nb TXT (\n\"y\" )", 9},
		{"single quotes", "'a TXT \"it''s\"\nmail A 192.0.2.25' # comment", 8},
		{"double quotes", `"a TXT \"x\"` + "\n" + `b TXT \"y\""`, 8},
		{"after a kept break", ">\na TXT x\n\nb TXT y\nc TXT z", 11},
		{"after a long record", ">\na TXT (\nb TXT x\n)\nc TXT z", 11},
		{"after a parenthesis without words", ">\n(\na TXT x )\nb TXT y", 10},
		{"after an open record and a kept break", ">\na TXT (\nx\n\nb TXT y\nc TXT z", 12},

		{"literal block", "|\na TXT x\nmail A 192.0.2.25", 0},
		{"one line", "a TXT x", 0},
		{"a long variable", "a TXT ${LONG}", 0},
		{"blank lines between records", ">\na TXT x\n\nmail A 192.0.2.25", 0},
		{"deeper lines keep their breaks", ">\na TXT x\n  MX 10 mail.example.net.\nb TXT y", 0},
		{"a long text", ">\na TXT \"v=spf1\" \"a\"\n\"mx -all\"", 0},
		{"a record inside quotes", ">\na TXT \"say\nmail A 192.0.2.25\nto them\"", 0},
		{"the owner in its own line", ">\na 60\nIN TXT x", 0},
		{"escaped breaks", `"a TXT x\n\` + "\n" + `b TXT y"`, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := options(tree{})
			o.Env, o.IsEdit = environment("ADDRESS", "192.0.2.25", "LONG", strings.Repeat("x", 200)), true
			_, err := Parse("rota.yaml", []byte(withRecords(c.value)), o)
			if c.line == 0 {
				if err != nil {
					t.Error(err)
				}
				return
			}
			for _, want := range []string{fmt.Sprintf("rota.yaml:%d:9: zone example.org: YAML joins", c.line), "records: |"} {
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("got %v, want %q", err, want)
				}
			}
		})
	}
}

// zonesOnOneLine returns YAML whose first line has all zones. The last zone has the given value of records.
func zonesOnOneLine(zones int, last string) string {
	var text strings.Builder
	text.WriteString("{services: {www.example.org: {endpoints: [192.0.2.1], check: 'tcp://{}:80'}}, dns: {zones: {")
	for n := range zones - 1 {
		fmt.Fprintf(&text, `z%d.example: {ns: [ns.example.net], records: "a TXT \"é\"\nb TXT %s"}, `, n, strings.Repeat("x", 200))
	}
	return text.String() + "example.org: {ns: [ns.example.net], records: " + last + "}}}}\n"
}

func TestJoinedRecordsAtTheEndOfALongLine(t *testing.T) {
	o := options(tree{})
	o.IsEdit = true
	_, err := Parse("rota.yaml", []byte(zonesOnOneLine(20, "'a TXT x\n  mail A 192.0.2.25'")), o)
	if want := "rota.yaml:2:3: zone example.org: YAML joins"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	if _, err := Parse("rota.yaml", []byte(zonesOnOneLine(20, "'a 60\n  IN TXT x'")), o); err != nil {
		t.Error(err)
	}
}

// largeRecords has configurations in which the search for joined lines could read the same text again and again.
var largeRecords = map[string]func(size int) string{
	"zones on one line": func(size int) string { return zonesOnOneLine(size/10, "a TXT x") },
	"a long record":     foldedRecords("a TXT", `"x"`),
	"an open quote":     foldedRecords(`a TXT "`, "b A 192.0.2.1"),
	"open parentheses":  foldedRecords("a TXT (", `b TXT ("x")`),
	"only TTLs":         foldedRecords("a", "60"),
}

func foldedRecords(first, repeated string) func(lines int) string {
	return func(lines int) string { return withRecords(">\n" + first + strings.Repeat("\n"+repeated, lines)) }
}

// The allocated memory stands for the work, because it does not depend on the speed of the machine.
func TestSearchForJoinedRecordsIsLinear(t *testing.T) {
	allocated := func(text string) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _ = Parse("rota.yaml", []byte(text), options(tree{}))
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	for name, text := range largeRecords {
		allocated(text(10)) // fills the caches of the first use
		if small, large := allocated(text(400)), allocated(text(4000)); large > 20*small {
			t.Errorf("%s: ten times the size needs %d bytes instead of %d", name, large, small)
		}
	}
}

func BenchmarkJoinedRecords(b *testing.B) {
	for name, text := range largeRecords {
		for _, size := range []int{10_000, 100_000} {
			b.Run(fmt.Sprint(name, "/", size), func(b *testing.B) {
				content := []byte(text(size))
				b.SetBytes(int64(len(content)))
				b.ReportAllocs()
				for b.Loop() {
					_, _ = Parse("rota.yaml", content, options(tree{}))
				}
			})
		}
	}
}

// A file that an earlier release has accepted must not stop a node after an upgrade.
func TestOnlyEditsRefuseJoinedRecords(t *testing.T) {
	const path = "/etc/rota/rota.yaml"
	reader := NewReader(path, options(tree{path: withRecords(">\na TXT x\nmail A 192.0.2.25")}))
	c, err := reader.Load()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(said(c.Warnings), "YAML joins") || !strings.Contains(said(c.Skipped), "YAML joins") {
		t.Errorf("the start warns of %q, and keeps %q", said(c.Warnings), said(c.Skipped))
	}
	if c, err := reader.Reload(); err == nil || c == nil {
		t.Errorf("a reload must refuse the file, and return it for its tokens; the error is %v", err)
	}
	if _, _, err := reader.LoadDraft(); err == nil {
		t.Error("a trial of a draft accepts the file")
	}
}

func TestRecordsFromAnEmptyVariable(t *testing.T) {
	for value, warns := range map[string]bool{"${EMPTY}": true, "|\na TXT x\n${EMPTY}": false, `""`: false} {
		o := options(tree{})
		o.Env = environment("EMPTY", "")
		c, err := Parse("rota.yaml", []byte(withRecords(value)), o)
		if err != nil {
			t.Fatal(err)
		}
		if got := said(c.Skipped); strings.Contains(got, "EMPTY is empty") != warns {
			t.Errorf("%q: %q", value, got)
		}
	}
}

func TestVersionDirective(t *testing.T) {
	text := with("endpoints: [192.0.2.1]\ncheck: tcp://{}:80")
	for _, head := range []string{"%YAML 1.1\n---\n", "%YAML 1.2\n---\n", "# generated\r\n%YAML  1.2 # comment\r\n---\r\n"} {
		if c := parse(t, head+text); c.Services.Len() != 1 {
			t.Errorf("%q: %d services", head, c.Services.Len())
		}
		formatted, err := Format("rota.yaml", []byte(head+text))
		if err != nil || strings.Contains(string(formatted), "1.2") != strings.Contains(head, "1.2") {
			t.Errorf("%q is formatted as %q, %v", head, formatted, err)
		}
	}
	problems(t, "%YAML 2.0\n---\n"+text)
}
