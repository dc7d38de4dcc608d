package config

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// anyFile has every file that an example names, with what its name says.
type anyFile struct{ tree }

func (f anyFile) Read(name string, limit int) (string, fs.FileMode, error) {
	if text, mode, err := f.tree.Read(name, limit); err == nil {
		return text, mode, nil
	}
	base := filepath.Base(name)
	for _, kind := range []struct{ pattern, text string }{
		{`\.(crt|pem|cert)$|^ca`, certPEM},
		{`tsig|ddns|xfr|acme|^k`, bindKey},
		{`\.private$`, p256Private},
		{`\.key$`, keyPEM},
		{`url|hook`, "https://hooks.example.org/services/T0"},
		{`\.(zone|db)$`, "www 60 IN A 192.0.2.80\n"},
		{`\.nets$`, "198.51.100.0/24\n"},
		{`path`, "/health?token=0123456789abcdef"},
		{`json$|settings`, `{"api_token": "0123456789abcdef"}`},
	} {
		if regexp.MustCompile(kind.pattern).MatchString(base) {
			return kind.text, 0, nil
		}
	}
	return "0123456789abcdef0123456789abcdef", 0, nil
}

func (anyFile) Glob(string) ([]string, error) { return nil, nil }

var commandWithArguments = regexp.MustCompile(`((?:command|reload): \[[^,\]]+),[^\]]*\]`)

// readsBack fails unless the effective configuration of a text is valid and means the same. It returns false if the text itself is refused, or has a
// secret in itself, which is hidden and then refused.
func readsBack(t *testing.T, name, text string, o Options) bool {
	t.Helper()
	text = commandWithArguments.ReplaceAllString(text, "$1]") // they are always hidden, but all other keys must be compared
	text = webhookWithPath.ReplaceAllString(text, "$1")       // and so is this path
	c, err := Parse("/etc/rota/rota.yaml", []byte(text), o)
	if err != nil {
		return false
	}
	out := c.Effective()
	again, err := Parse("/srv/saved.yaml", out, o)
	if err != nil {
		if strings.Contains(err.Error(), errHidden.Error()) || strings.Contains(err.Error(), errHiddenArguments.Error()) {
			return false
		}
		t.Errorf("%s: the effective configuration is refused: %v\n%s\nof\n%s", name, err, out, text)
		return true
	}
	maps.DeleteFunc(again.Keys, func(name string, _ Key) bool { _, ok := c.Keys[name]; return !ok }) // a key in a URL gets a name
	if d := cmp.Diff(c, again, sameMeaning, writtenReadEvery); d != "" {
		t.Errorf("%s: the effective configuration means something else: %s\n%s\nof\n%s", name, d, out, text)
	}
	if d := cmp.Diff(string(out), string(again.Effective())); d != "" {
		t.Errorf("%s: the effective configuration of the effective configuration differs: %s", name, d)
	}
	return true
}

var webhookWithPath = regexp.MustCompile(`(type: webhook, url: "https://[^/"]+)/[^"]*`)

// sameMeaning compares configurations but for where they stand. A check without a name gets one by how it was written.
var sameMeaning = cmp.Options{
	cmp.Transformer("services", state.ServiceList.Services),
	cmpopts.IgnoreUnexported(Offer{}), cmpopts.IgnoreFields(rota.Spec{}, "Offer"), // of the text, which Effective expands
	cmpopts.IgnoreFields(Config{}, "Files", "Warnings", "Notes", "Sources", "TextDigest", "Variables", "SecretTexts", "WrittenSites", "SiteCountries", "varied"), cmpopts.IgnoreFields(rota.Check{}, "Name"), cmpopts.EquateEmpty(),
	secrets, addresses, cmp.Exporter(func(reflect.Type) bool { return true }),
}

// ownSettings has those of publishers compared whole, the fields that only their provider knows included.
var ownSettings = cmp.Exporter(func(t reflect.Type) bool { return strings.HasSuffix(t.PkgPath(), "/publish") })

// The effective configuration has always shown read_every, and scripts may read it there. A copy of that text therefore
// counts as a file in which somebody has written the key.
var writtenReadEvery = cmpopts.IgnoreFields(Publisher{}, "ReadEveryWritten")

var secrets = cmp.Comparer(func(a, b Secret) bool { return a == b })

var addresses = cmp.Comparer(func(a, b interface {
	String() string
	IsValid() bool
},
) bool {
	return a == b
})

func roundTripOptions() Options {
	o := options(nil)
	o.filesystem = anyFile{tree{"/etc/rota/crt": certPEM, "/etc/rota/pem": keyPEM, "/etc/rota/ca": certPEM, "/etc/rota/t": "token-0123456789", "/etc/rota/base": secret64, "/etc/rota/hook": "https://hooks.example.org/x"}}
	known := environment("CREDENTIALS_DIRECTORY", "/run/credentials")
	o.Env = func(name string) (string, bool) {
		if value, ok := known(name); ok || name == "STATE_DIRECTORY" {
			return value, ok
		}
		return "0123456789abcdef0123456789abcdef", true
	}
	return o
}

func TestEffectiveReadsBack(t *testing.T) {
	for name, text := range map[string]string{
		"embedded": example(t, "min-embedded.yaml"), "rfc2136": example(t, "min-rfc2136.yaml"), "rich": rich, "sound": sound, "steered": steered, "located": located, "delegated": delegatedZones,
		"under a Lease":         example(t, "min-embedded.yaml") + underLease,
		"a certificate by rota": example(t, "min-embedded.yaml") + "api: {listen: \":8080\", tls: auto}\n",
		"secrets by variables": "api: {tokens: [{name: a, role: viewer, token: '${A}'}]}\nnotify: [{type: email, server: a, from: a@b.c, to: d@e.f, user: u, password: '${PW}'}]\n" +
			"keys: {k: {name: ddns, algorithm: hmac-sha512, secret: '${K}'}}\n",
	} {
		if !readsBack(t, name, text, roundTripOptions()) {
			t.Errorf("%s is refused", name)
		}
	}
}

// Every configuration of the documents and of the files beside the program.
func TestEffectiveOfExamples(t *testing.T) {
	files, err := filepath.Glob("../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?ms)^ *```yaml\n(.*?)^ *```$")
	read, examples := 0, 0
	for _, path := range append(files, "../../README.md") {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range block.FindAllStringSubmatch(string(text), -1) {
			if examples++; readsBack(t, path, m[1], roundTripOptions()) {
				read++
			}
		}
	}
	if read < examples/2 {
		t.Errorf("only %d of %d examples can be read", read, examples)
	}
	migrated, err := filepath.Glob("../migrate/testdata/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range append(migrated, "../../deploy/linux/rota.yaml") {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		readsBack(t, path, string(text), roundTripOptions())
	}
}

// Configurations with keys left out and values changed at random.
func TestEffectiveOfVariations(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	read, variations := 0, testhelp.Size(50, 150)
	for seed := range uint64(variations) {
		var doc yaml.Node
		if err := yaml.Load([]byte([]string{sound, rich}[seed%2]), &doc); err != nil {
			t.Fatal(err)
		}
		r := rand.New(rand.NewPCG(seed, 0))
		for range 1 + r.IntN(4) {
			vary(r, &doc)
		}
		text, err := yaml.Dump(&doc)
		if err != nil {
			t.Fatal(err)
		}
		if readsBack(t, "variation", string(text), roundTripOptions()) {
			read++
		}
		if t.Failed() {
			return
		}
	}
	if read < variations/5 {
		t.Errorf("only %d variations can be read", read)
	}
}

// vary walks to a random place in a document and changes it.
func vary(r *rand.Rand, n *yaml.Node) {
	for {
		switch {
		case n.Kind == yaml.MappingNode && len(n.Content) > 0:
			i := r.IntN(len(n.Content)/2) * 2
			if r.IntN(5) == 0 {
				n.Content = slices.Delete(n.Content, i, i+2)
				return
			}
			n = n.Content[i+1]
		case n.Kind == yaml.ScalarNode:
			other := func(values ...string) { n.Value, n.Style = values[r.IntN(len(values))], 0 }
			switch {
			case n.Value == "true" || n.Value == "false":
				other("true", "false")
			case isInteger(n.Value):
				other("0", "1", "2", "5", "30", "100", "8053")
			case regexp.MustCompile(durationForm).MatchString(n.Value):
				other("500ms", "1s", "2s", "10s", "90s", "5m", "2h", "1d", "1h1m1s")
			case percentForm.MatchString(n.Value):
				other("0%", "7.5%", "33%", "100%")
			default:
				other(n.Value, "any", "off", "auto", "none", "all", "example.org", "192.0.2.77", "a b")
			}
			return
		case len(n.Content) == 0:
			return
		default:
			n = n.Content[r.IntN(len(n.Content))]
		}
	}
}

// The services are written one by one, and a text that ends with empty lines must not end the document between them.
func TestEffectivePartsAreOneDocument(t *testing.T) {
	const service = `{endpoints: [192.0.2.1], check: {type: tcp, port: 25, send: "QUIT\n\n"}}`
	c := parse(t, "dns: {zones: {test: {ns: [ns.example.org]}}}\nservices: {a.test: "+service+", b.test: "+service+"}")
	if parts := slices.Collect(c.EffectiveParts()); len(parts) != 3 {
		t.Errorf("two services have %d parts, want one more", len(parts))
	}
	if again := parse(t, string(c.Effective())); !reflect.DeepEqual(again.Services.Services(), c.Services.Services()) {
		t.Errorf("the services are read back differently from:\n%s", c.Effective())
	}
}

func TestWrittenReadEvery(t *testing.T) {
	for keys, want := range map[string]bool{"": false, ", read_every: 1m": true, ", read_every: 1h": true} {
		c := parse(t, "publish: {files: {type: zonefile, path: a.zone"+keys+"}}\n"+
			"services: {www.example.org: {endpoints: [192.0.2.1], check: \"tcp://{}:80\", publish: files}}")
		if got := c.Publishers[0].ReadEveryWritten; got != want {
			t.Errorf("with %q, ReadEveryWritten is %v", keys, got)
		}
	}
}
