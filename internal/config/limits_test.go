package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/text"
)

// numberedTexts returns n texts with their numbers in the place of %d, and a separator between them.
func numberedTexts(n int, format, separator string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+separator, i+1)
	}
	return strings.TrimSuffix(b.String(), separator)
}

// Each of these would take minutes or gigabytes.
func TestLimitsOfInput(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	const zone = "dns: {zones: {example.org: {ns: [a.b], records: {file: z0}}}}\n"
	includes := tree{"/etc/rota/z7": "a 60 A 192.0.2.1\n"}
	for i := range 7 {
		includes[fmt.Sprintf("/etc/rota/z%d", i)] = strings.Repeat(fmt.Sprintf("$INCLUDE z%d\n", i+1), 3000)
	}
	comment := tree{"/etc/rota/z0": ";" + strings.Repeat("x", 1<<20) + "\n"}
	for name, c := range map[string]struct {
		text  string
		files tree
		want  string
	}{
		"a long list":         {"x-a: [" + strings.Repeat("1,", text.MaxEntries) + "]", nil, "more than 1500000 entries in lists and maps"},
		"a long list in JSON": {`{"x-a": [` + strings.Repeat("1,", text.MaxEntries) + "]}", nil, "more than 1500000 entries in lists and maps"},
		"many endpoints":      {with("endpoints: [" + numberedTexts(rota.MaxEndpoints+1, "h%d.test", ",") + "]"), nil, "endpoints has 20001 entries: want at most 20000"},
		"many checks":         {with("endpoints: [192.0.2.1]\nchecks: [" + numberedTexts(101, `"tcp://{}:%d"`, ",") + "]"), nil, "checks has 101 entries: want at most 100"},
		"a variable":          {"x-a: " + strings.Repeat("${LONG}", 100_000), nil, "aliases and variables bring more than 64 MiB"},
		"an alias":            {"x-a: &a " + strings.Repeat("x", 1<<20) + "\nx-b: [" + strings.Repeat("*a,", 10_000) + "]", nil, "aliases and variables bring more than 64 MiB"},
		"$INCLUDE":            {zone, includes, "more than 1000000 records or 64 MiB"},
		"$GENERATE":           {zone, tree{"/etc/rota/z0": "$GENERATE 1-200000 h$ TXT " + strings.Repeat("${0,250} ", 200)}, "more than 1000000 records or 64 MiB"},
		"one file for all":    {"dns: {zones: {" + numberedTexts(100, "z%d.org: {ns: [a.b], records: {file: z0}}", ",") + "}}", comment, "more than 1000000 records or 64 MiB"},
	} {
		o := options(c.files)
		o.Env = environment("LONG", strings.Repeat("x", maxSecret))
		if _, err := Parse("/etc/rota/rota.yaml", []byte(c.text), o); err == nil || strings.Count(err.Error(), c.want) != 1 {
			t.Errorf("%s: got %.500v, want %q once", name, err, c.want)
		}
	}
}

// The limits count only what is repeated: many zones may share a small file, also by $INCLUDE.
func TestZonesShareFiles(t *testing.T) {
	files := tree{"/etc/rota/parked": "www A 192.0.2.1\n$INCLUDE mail\n$INCLUDE mail sub\n", "/etc/rota/mail": "@ MX 10 mail.example.net.\n"}
	c := parse(t, "dns: {zones: {"+numberedTexts(500, "z%d.org: {ns: [a.b], records: {file: parked}}", ",")+"}}", files)
	for _, z := range c.DNS.Zones {
		if len(z.Records) != 3 || !z.Records[0].Name.In(z.Name) {
			t.Fatalf("zone %s has %v", z.Name, z.Records)
		}
	}
}

// The files of a block share their limits, and a file above them takes nothing from the next.
func TestLimitsOfTargets(t *testing.T) {
	group := func(targets, labels int) string {
		return fmt.Sprintf(`[{"targets": [%s], "labels": {%s}}]`, numberedTexts(targets, `"h%d.test"`, ","), numberedTexts(labels, `"l%d": "x"`, ","))
	}
	left := targetBudget{bytes: source.MaxSize, targets: 10, labels: 20}
	for i, c := range []struct{ text, trouble string }{
		{group(6, 1), ""}, {group(5, 1), "may have 250000 targets"}, {group(4, 4), "may have 2500000 labels"}, {group(4, 3), ""},
	} {
		f := readTargets("t.json", c.text, &left, Options{})
		targets, trouble := f.Targets, f.Trouble
		if !strings.Contains(trouble, c.trouble) || (c.trouble == "") != (len(targets) > 0) {
			t.Errorf("file %d has %d targets and the trouble %q, want %q", i, len(targets), trouble, c.trouble)
		}
	}
}

// A file above the limit is reported as one that cannot be used, not as one that is gone.
func TestTooManyFilesWithTargets(t *testing.T) {
	all := tree{}
	for i := range syntax.MaxIncluded + 1 {
		all[fmt.Sprintf("/t/%04d.json", i)] = `[{"targets": ["192.0.2.1"]}]`
	}
	files, _, err := ReadTargets([]string{"/t/*.json"}, options(all))
	if err != nil || len(files) != syntax.MaxIncluded+1 || files[syntax.MaxIncluded-1].Trouble != "" || !strings.Contains(files[syntax.MaxIncluded].Trouble, "may have 1000 files") {
		t.Errorf("%d files, the last %+v, %v", len(files), files[len(files)-1], err)
	}
}
