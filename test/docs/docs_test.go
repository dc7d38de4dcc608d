// Package docs_test checks that the documentation is true. Links must lead to something, and each fenced block is checked by its kind:
//
//	sh        parsed by bash; every rota command, make target and script in it must exist, with its flags
//	console   run: all console blocks of a page are one session. A line that begins with "$ " is a command, the lines below it
//	          are its whole output. … stands for any text, or alone on a line for any lines. A command that changes nothing is
//	          repeated until its output is right, for three minutes. The labs in sessions/ have such blocks, and the pages that
//	          TestSessions and TestStart follow.
//	yaml      a whole configuration, checked by `rota validate`. With a file name (```yaml rota.yaml) it is also written in
//	          the session, like every other block with a file name; in TestStart, >>FILE adds it to the file. With a name like
//	          rota_test.yaml it has tests, which must pass with the block rota.yaml of its page
//	text      pictures and excerpts. TestWalkthroughs, TestSeveralMachines, TestTwoServers and TestPostgreSQLAtTwoSites run those
//	          of their pages that begin with a prompt
package docs_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/mmdb"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

//rota:norace the tests run rota as a process

const root = "../.."

// block is a fenced block of a page.
type block struct {
	page string // from the root
	line int    // of the fence
	lang string
	file string // its name in the folder of the session; empty: not written
	text string

	anchor string // of the last heading before it
}

func (b block) at() string { return fmt.Sprintf("%s:%d", b.page, b.line) }

// pages returns all documents.
func pages(t *testing.T) []string {
	t.Helper()
	return files(t, "*.md", "docs/*.md", "docs/*/*.md", "contributing/*.md")
}

// files returns the paths that match the patterns, from the root.
func files(t *testing.T, patterns ...string) (all []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("nothing matches %s: %v", pattern, err)
		}
		all = append(all, found...)
	}
	return all
}

func read(t *testing.T, page string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

var known = []string{"sh", "console", "yaml", "text", "ini", "json", "nginx", "haproxy", "caddyfile", "hcl"}

func blocks(t *testing.T, page string) []block {
	t.Helper()
	var out []block
	var in *block
	var anchor string
	for i, line := range strings.Split(read(t, page), "\n") {
		fence, isFence := strings.CutPrefix(line, "```")
		switch {
		case isFence && in == nil:
			lang, file, _ := strings.Cut(fence, " ")
			if !slices.Contains(known, lang) {
				t.Errorf("%s:%d: a fence of %q; the test knows %v", page, i+1, lang, known)
			}
			in = &block{page: page, line: i + 1, lang: lang, file: file, anchor: anchor}
		case isFence:
			out = append(out, *in)
			in = nil
		case in != nil:
			in.text += line + "\n"
		case heading.MatchString(line):
			anchor = anchors(line)[0]
		}
	}
	if in != nil {
		t.Errorf("%s: the fence is not closed", in.at())
	}
	return out
}

func each(t *testing.T, lang string, do func(*testing.T, block)) {
	t.Helper()
	n := 0
	for _, p := range pages(t) {
		for _, b := range blocks(t, p) {
			if b.lang == lang {
				n++
				t.Run(b.at(), func(t *testing.T) { do(t, b) })
			}
		}
	}
	if n == 0 {
		t.Errorf("no page has a fence of %q", lang)
	}
}

// programDir is the folder of program. It is empty until a test needs the program.
var programDir string

// program builds rota once, or takes the one that the environment variable ROTA_E2E_BINARY names.
var program = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "rota-docs-")
	if err != nil {
		return "", err
	}
	programDir = dir
	path := filepath.Join(dir, "rota")
	if built := os.Getenv("ROTA_E2E_BINARY"); built != "" {
		return path, os.Symlink(built, path)
	}
	build := exec.Command("go", "build", "-buildvcs=false", "-o", path, "./cmd/rota")
	build.Dir = root
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as releases are built
	if out, err := peers.Online(build.CombinedOutput); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
})

func TestMain(m *testing.M) {
	peers.Offline()
	peers.InMemory()
	// Sessions mostly wait, so many run at once, unless the command line sets another number.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	code := m.Run()
	os.RemoveAll(programDir)
	os.Exit(code)
}

func rota(t *testing.T, args ...string) (string, error) {
	t.Helper()
	testhelp.Uses(t, "rota")
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(path, args...).CombinedOutput()
	return string(out), err
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	fenced  = regexp.MustCompile("(?ms)^```.*?^```$")
	notSlug = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// Links work in the repository, and in the folder where the packages and make install put the documents.
func TestLinks(t *testing.T) {
	checkLinks(t, root, pages(t))

	installed := t.TempDir()
	if out, err := exec.Command(filepath.Join(root, "scripts/documents"), installed).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var there []string
	for _, page := range pages(t) {
		if _, err := os.Stat(filepath.Join(installed, page)); err == nil {
			there = append(there, page)
		}
	}
	if len(there) < 20 {
		t.Errorf("only %d pages are installed: %v", len(there), there)
	}
	checkLinks(t, installed, there)
}

func checkLinks(t *testing.T, folder string, pages []string) {
	t.Helper()
	for _, page := range pages {
		text := fenced.ReplaceAllString(read(t, page), "")
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			to, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(to, "://") || strings.HasPrefix(to, "mailto:") {
				continue
			}
			target := page
			if to != "" {
				target = filepath.Join(filepath.Dir(page), to)
			}
			if _, err := os.Stat(filepath.Join(folder, target)); err != nil {
				t.Errorf("%s in %s: the link to %s leads nowhere", page, folder, m[1])
				continue
			}
			if anchor != "" && !slices.Contains(anchors(read(t, target)), anchor) {
				t.Errorf("%s: %s has no heading for #%s; it has %v", page, target, anchor, anchors(read(t, target)))
			}
		}
	}
}

func anchors(text string) []string {
	var out []string
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		slug := notSlug.ReplaceAllString(strings.ToLower(strings.TrimSpace(m[1])), "")
		out = append(out, strings.ReplaceAll(slug, " ", "-"))
	}
	return out
}

// tsigKey replaces the key files of the examples. It is used nowhere else.
const tsigKey = `key "rota" {
	algorithm hmac-sha256;
	secret "bm90IGEgc2VjcmV0LCBvbmx5IGFuIGV4YW1wbGUgISE=";
};
`

func TestConfigurations(t *testing.T) {
	each(t, "yaml", func(t *testing.T, b block) {
		dir := t.TempDir()
		if strings.HasSuffix(b.file, "_test.yaml") {
			for _, before := range blocks(t, b.page) {
				if before.file == "rota.yaml" && before.line < b.line {
					write(t, filepath.Join(dir, before.file), before.text)
				}
			}
			write(t, filepath.Join(dir, b.file), b.text)
			if out, err := rota(t, "test", "--config", filepath.Join(dir, "rota.yaml"), filepath.Join(dir, b.file)); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
			return
		}
		for _, name := range []string{"tsig.key", "pdns.key", "acme.key", "xfr.key"} {
			write(t, filepath.Join(dir, name), tsigKey)
		}
		for _, name := range []string{"ops.token", "provider.token", "probe.pw", "mail.pw", "deploy.token", "web1.token"} {
			write(t, filepath.Join(dir, name), "0123456789abcdef0123456789abcdef\n")
		}
		write(t, filepath.Join(dir, "proxy.key"), "fedcba9876543210fedcba9876543210\n")
		write(t, filepath.Join(dir, "chat.url"), "https://chat.example.org/hooks/x\n")
		write(t, filepath.Join(dir, "probe.path"), "/health?token=0123456789abcdef\n")
		write(t, filepath.Join(dir, "login.json"), `{"user": "probe", "password": "0123456789abcdef"}`)
		write(t, filepath.Join(dir, "google.json"), `{"type": "authorized_user", "project_id": "p"}`)
		write(t, filepath.Join(dir, "redis.login"), "AUTH 0123456789abcdef\r\n")
		write(t, filepath.Join(dir, "zones.yaml"), "[{Name: example.org}]\n")
		write(t, filepath.Join(dir, "Klb.example.org.+013+12345.private"), "Algorithm: 13\nPrivateKey: bm90IGEgc2VjcmV0LCBvbmx5IGFuIGV4YW1wbGUgISE=\n")
		write(t, filepath.Join(dir, "country.mmdb"), string(mmdb.Of(t, map[string]mmdb.Record{"81.2.69.0/24": mmdb.Nested("EU GB")})))
		cert, key := certificate(t)
		write(t, filepath.Join(dir, "ca.crt"), cert)
		write(t, filepath.Join(dir, "ams.crt"), cert)
		write(t, filepath.Join(dir, "ams.key"), key)
		write(t, filepath.Join(dir, "probe.crt"), cert)
		write(t, filepath.Join(dir, "probe.key"), key)
		path := filepath.Join(dir, "rota.yaml")
		write(t, path, strings.NewReplacer("/etc/rota/", dir+"/", "key=credential:", "key=file:").Replace(b.text))
		if out, err := rota(t, "validate", "--config", path); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// certificate makes a certificate that replaces all certificate files of the examples, including CAs.
func certificate(t *testing.T) (certPEM, keyPEM string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"ams"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The site builds its menu from the items of the index, so a link in a sentence is not enough.
func TestIndexListsEveryPage(t *testing.T) {
	index := read(t, "docs/README.md")
	for _, page := range files(t, "docs/*/*.md") {
		path := regexp.QuoteMeta(strings.TrimPrefix(page, "docs/"))
		if !regexp.MustCompile(`(?m)^- \[.+\]\(` + path + `\)$`).MatchString(index) {
			t.Errorf("docs/README.md has no item for %s", page)
		}
	}
}

// Pages that messages, comments and shipped files name exist.
func TestPagesNamedInSource(t *testing.T) {
	named := regexp.MustCompile(`\b(?:docs|contributing)/[a-z/-]+\.md\b`)
	for _, file := range files(t, "cmd/rota/*.go", "internal/*/*.go", "internal/*/*/*.go", "internal/*/*.md", "internal/*/*/*.md", "config/*.yaml", "config/*.json", "config/*.service", "config/*.nets", "config/conf.d/*", "deploy/*/*.yaml", "deploy/helm/rota/*.yaml", "docs/examples/publish-*", "docs/examples/tests/*/*") {
		for _, page := range named.FindAllString(read(t, file), -1) {
			if _, err := os.Stat(filepath.Join(root, page)); err != nil {
				t.Errorf("%s names %s, which does not exist", file, page)
			}
		}
	}
}

var (
	promised = regexp.MustCompile("`(?:([a-z]+)\\.)?((?:Test|Fuzz|Benchmark)\\w*)(?:/(\\w+))?`")
	function = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w*)\(`)
	bracket  = regexp.MustCompile("`rfc2136\\.TestConformance` \\(([^)]+)\\)")
	scenario = regexp.MustCompile(`(?m)^-- (\w+) --$`)
)

// Every test in contributing/promises.md exists.
func TestPromisesHaveTests(t *testing.T) {
	found := allTests(t)
	names := promised.FindAllStringSubmatch(read(t, "contributing/promises.md"), -1)
	if len(names) < 20 {
		t.Errorf("contributing/promises.md names only %d tests", len(names))
	}
	for _, m := range names {
		name := strings.TrimPrefix(m[1]+"."+m[2], ".")
		if m[3] != "" {
			name += "/" + m[3]
		}
		if !found[name] {
			t.Errorf("contributing/promises.md names %s, which is nowhere", name)
		}
	}
	scenarios := read(t, "internal/provider/rfc2136/conform_test.go")
	for _, m := range bracket.FindAllStringSubmatch(read(t, "contributing/promises.md"), -1) {
		for begin := range strings.SplitSeq(m[1], ", ") {
			if !regexp.MustCompile(`\t\{"` + regexp.QuoteMeta(begin) + `[ "]`).MatchString(scenarios) {
				t.Errorf("contributing/promises.md: no scenario of rfc2136.TestConformance begins with %q", begin)
			}
		}
	}
}

// allTests returns the names of all tests as in contributing/promises.md: "package.Test" and "package.Test/scenario".
func allTests(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	for room, dir := range map[string]string{
		"": "internal", "cmd": "cmd/rota", "deploy": "test/deploy", "docs": "test/docs", "e2e": "test/e2e",
		"levels": "test/levels", "nodes": "test/nodes",
		"probing": "test/bench/probing", "answers": "test/bench/answers", "clients": "test/bench/clients",
	} {
		collect(t, found, room, dir)
	}
	for _, dir := range files(t, "internal/*", "internal/*/*") {
		collect(t, found, filepath.Base(dir), dir)
	}
	return found
}

func collect(t *testing.T, found map[string]bool, room, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	prefix := strings.TrimPrefix(room+".", ".")
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range function.FindAllSubmatch(text, -1) {
			found[prefix+string(m[1])] = true
		}
	}
	scenarios, err := filepath.Glob(filepath.Join(root, dir, "testdata", "*.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range scenarios {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range scenario.FindAllSubmatch(text, -1) {
			found[prefix+"TestScenarios/"+string(m[1])] = true
		}
	}
}

// Every key that has a description in the schema is in the reference.
func TestEveryKeyIsInTheReference(t *testing.T) {
	out, err := rota(t, "schema")
	if err != nil {
		t.Fatalf("rota schema: %v\n%s", err, out)
	}
	var schema any
	if err := json.Unmarshal([]byte(out), &schema); err != nil {
		t.Fatal(err)
	}
	page := read(t, "docs/reference/config.md")
	for key := range keys(schema) {
		if key != "$schema" && !regexp.MustCompile("[`.{ ]"+regexp.QuoteMeta(key)+"[`.:]").MatchString(page) {
			t.Errorf("docs/reference/config.md says nothing of %s", key)
		}
	}
}

// keys lists the properties with a description anywhere in a schema.
func keys(schema any) map[string]bool {
	out := map[string]bool{}
	switch s := schema.(type) {
	case []any:
		for _, v := range s {
			maps.Copy(out, keys(v))
		}
	case map[string]any:
		for k, v := range s {
			if k == "properties" {
				if ps, ok := v.(map[string]any); ok {
					for name, p := range ps {
						m, ok := p.(map[string]any)
						if text, _ := m["description"].(string); ok && text != "" {
							out[name] = true
						}
					}
				}
			}
			maps.Copy(out, keys(v))
		}
	}
	return out
}

// The checks work: each of these pages has an error.
func TestChecksFindErrors(t *testing.T) {
	st := step{command: "dig", shown: []string{"a …  c", "…", "end"}}
	for text, want := range map[string]bool{
		"a b c\nend\n": true, "a  x y c\n1\n2\nend\n": true, "a b d\nend\n": false, "a b c\n": false, "a b c\nend\nmore\n": false,
	} {
		if got := st.pattern().MatchString(text); got != want {
			t.Errorf("%q matches: %v", text, got)
		}
	}
	got := commands("FOO=1 sudo rota plan --x | grep 'a b' && ./test/all # rota no\nrota \\\n  run\n")
	want := "[[rota plan --x] [grep a b] [./test/all] [rota run]]"
	if fmt.Sprint(got) != want {
		t.Errorf("commands are %v, want %v", got, want)
	}
	b := block{page: "p", line: 1, text: "$ one \\\n  more\nout\n$ two\n"}
	if got, want := fmt.Sprintf("%q", steps(b)), `[{"p:2" "one \\\n  more" ["out"]} {"p:5" "two" []}]`; got != want {
		t.Errorf("steps are %s, want %s", got, want)
	}
	if got := anchors("# What it is\n```sh\n# no\n```\n## `rota run`, and more\n"); fmt.Sprint(got) != "[what-it-is rota-run-and-more]" {
		t.Errorf("anchors are %q", got)
	}
}
