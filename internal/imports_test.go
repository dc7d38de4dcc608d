// Package internal_test checks rules for the whole module: what each package may import, and why, and some rules for its code.
package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/rota-dns/rota"

// pure lists the folders that only compute: they have no input, output, clock or goroutine.
var pure = []string{"internal/rota", "internal/util/addrlist", "internal/util/immutable", "internal/util/text"}

// pureImports is all that pure packages may import besides each other, with the reason.
var pureImports = map[string]string{
	"bytes":           "JSON documents are read without a copy",
	"cmp":             "sorts",
	"crypto/sha256":   "a hash of targets that cannot be forged",
	"crypto/sha512":   "digests of DS records",
	"encoding/base64": "public keys of zones",
	"encoding/binary": "packed reports",
	"encoding/hex":    "fingerprints as text",
	"encoding/json":   "whether text is JSON, and what its strings mean",
	"errors":          "values",
	"fmt":             "text",
	"hash/fnv":        "numbers that are the same on every node",
	"hash/maphash":    "the hash of the persistent map",
	"iter":            "walks",
	"maps":            "walks",
	"math":            "shares",
	"math/bits":       "the persistent map's nodes",
	"net/netip":       "addresses, as values",
	"path":            "patterns over names",
	"reflect":         "all fields of a check are part of its key",
	"regexp":          "words of a login, only for readiness",
	"slices":          "sorts",
	"sort":            "sorts",
	"strconv":         "text",
	"strings":         "text",
	"time":            "time as an argument; see clockFunctions",
	"unicode":         "text",
	"unicode/utf8":    "text",

	"encoding/json/jsontext": "finds values in a JSON document",
	"encoding/json/v2":       "reads a stored spelling with the options of the caller",
}

// clockFunctions lists what pure packages must not use of package time. The time comes from the event, so that a replay gives the same state.
var clockFunctions = map[string]string{
	"Now": "reads the clock", "Since": "reads the clock", "Until": "reads the clock", "Sleep": "waits", "After": "waits",
	"AfterFunc": "waits", "NewTimer": "waits", "NewTicker": "waits", "Tick": "waits",
	"LoadLocation": "reads files", "Local": "depends on the machine",
}

// forbidden lists imports that are not allowed, with the reason and the exceptions. A module includes all its packages; a package of the
// standard library is only itself.
var forbidden = map[string]struct {
	reason string
	but    []string // directories with an exception
}{
	"net/rpc":                               {"nodes send each other typed events and reports", nil},
	"log":                                   {"use the log/slog logger that is passed in", []string{"internal/cluster"}}, // raft's logger interface names *log.Logger
	"io/ioutil":                             {"os and io have it", nil},
	"math/rand":                             {"math/rand/v2 has it", nil},
	"plugin":                                {"one static binary", nil},
	"os/exec":                               {"internal/util/process starts processes, with limits; only tests start their own", []string{"internal/util/process"}},
	"github.com/stretchr/testify":           {"standard testing and go-cmp", nil},
	"github.com/miekg/dns":                  {"internal/rota and internal/cluster need no DNS library", []string{"internal/probe", "internal/provider", "internal/witness", "internal/nameserver", "internal/discover", "internal/config", "internal/provider", "internal/node", "internal/demo", "internal/util/dnsclient", "internal/util/zoneread", "cmd/rota"}},
	"github.com/hashicorp/raft":             {"only internal/cluster uses raft", []string{"internal/cluster"}},
	"github.com/spf13/cobra":                {"only cmd/rota has a command line", []string{"cmd/rota"}},
	"go.yaml.in/yaml/v4":                    {"internal/config reads YAML, cmd/rota prints it, internal/migrate reads that of other programs, and a mock publisher has its zones in a YAML file", []string{"internal/config", "internal/migrate", "internal/provider/mock", "cmd/rota"}},
	"github.com/aws/aws-sdk-go-v2":          {"only the provider route53 uses it", []string{"internal/provider/route53"}},
	"github.com/danielgtaylor/huma":         {"only internal/api has an HTTP API", []string{"internal/api"}},
	"google.golang.org/grpc":                {"nodes and agents use internal/link; gRPC is only for the standard raftadmin", []string{"internal/raftadmin"}},
	"github.com/Jille/raftadmin":            {"only internal/raftadmin supports the standard raftadmin", []string{"internal/raftadmin"}},
	"github.com/landlock-lsm/go-landlock":   {"only internal/util/sandbox takes rights from the process", []string{"internal/util/sandbox"}},
	"kernel.org/pub/linux/libs/security":    {"only internal/util/sandbox takes rights from the process", []string{"internal/util/sandbox"}},
	"github.com/libdns/libdns":              {"only the provider libdns uses it", []string{"internal/provider/libdns"}},
	"github.com/oschwald/maxminddb-golang":  {"only internal/geo reads location databases", []string{"internal/geo"}},
	"github.com/maxmind/mmdbwriter":         {"only tests write location databases", nil},
	"golang.org/x/crypto/acme":              {"only internal/acme asks certificate authorities", []string{"internal/acme"}},
	"github.com/a-h/templ":                  {"only internal/page has web pages", []string{"internal/page"}},
	"k8s.io/api":                            {"only internal/kube knows Kubernetes", []string{"internal/kube"}},
	"k8s.io/apimachinery":                   {"only internal/kube knows Kubernetes", []string{"internal/kube"}},
	"k8s.io/client-go":                      {"only internal/kube knows Kubernetes", []string{"internal/kube"}},
	"k8s.io/client-go/kubernetes":           {"it has all kinds of objects, which doubles the size of the program: use kube.API", nil},
	"k8s.io/client-go/informers":            {"it has all kinds of objects, which doubles the size of the program: use kube.API", nil},
	"k8s.io/client-go/tools/leaderelection": {"it has all kinds of objects, which doubles the size of the program: use kube.Election", nil},
	"text/template":                         {"it calls methods by name, so the linker would keep all methods of all types", nil},
	"html/template":                         {"it calls methods by name, so the linker would keep all methods of all types", nil},
}

// forbiddenInTests lists the keys of forbidden that also hold for tests. All kinds of objects of Kubernetes take long to compile and to link;
// internal/kube/kubetest has a fake of kube.API.
var forbiddenInTests = []string{"github.com/stretchr/testify", "k8s.io/client-go/kubernetes", "k8s.io/client-go/informers", "k8s.io/client-go/tools/leaderelection"}

// withFewModules lists folders that import only these other modules, with the reason.
var withFewModules = map[string]struct {
	reason  string
	modules []string
}{
	"internal/agent": {
		"it gets its connections from internal/node, so it only needs HTTP",
		[]string{"github.com/cenkalti/backoff/v5", "golang.org/x/sync"},
	},
	"internal/history": {"it only stores what it is told, and computes", nil},
	"internal/link":    {"authentication uses only TLS of the standard library", nil},
	"internal/migrate": {"it only turns text into text", []string{"go.yaml.in/yaml/v4"}},
	"internal/raftadmin": {
		"it gets the node from internal/node, so it only needs the protocol of raftadmin",
		[]string{"github.com/Jille/raftadmin/proto", "golang.org/x/net/netutil", "golang.org/x/sync", "google.golang.org/grpc"},
	},
	"internal/util/sandbox": {
		"it is told what the process needs, so it only needs the kernel",
		[]string{"github.com/landlock-lsm/go-landlock/landlock", "golang.org/x/sys/unix", "kernel.org/pub/linux/libs/security/libcap/cap"},
	},
}

// file is one parsed Go file of the module.
type file struct {
	name string // slash-separated, from the module's root
	dir  string
	test bool
	ast  *ast.File
}

func (f file) imports() []string {
	var out []string
	for _, i := range f.ast.Imports {
		p, err := strconv.Unquote(i.Path.Value)
		if err == nil {
			out = append(out, p)
		}
	}
	return out
}

var sourcePositions = token.NewFileSet()

// parseSource parses the module once for all tests.
var parseSource = sync.OnceValues(func() ([]file, error) {
	var files []file
	err := filepath.WalkDir("..", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := filepath.ToSlash(strings.TrimPrefix(filepath.Clean(p), ".."+string(filepath.Separator)))
		if d.IsDir() {
			if base := d.Name(); p != ".." && (strings.HasPrefix(base, ".") || base == "testdata" || base == "tools" || base == "dist") {
				return filepath.SkipDir
			}
			return nil
		}
		if path.Ext(name) != ".go" {
			return nil
		}
		parsed, err := parser.ParseFile(sourcePositions, p, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file{name: name, dir: path.Dir(name), test: strings.HasSuffix(name, "_test.go"), ast: parsed})
		return nil
	})
	return files, err
})

func source(t *testing.T) ([]file, *token.FileSet) {
	t.Helper()
	files, err := parseSource()
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 10 {
		t.Fatalf("found only %d Go files: is this the module's root?", len(files))
	}
	return files, sourcePositions
}

func within(dir string, of []string) bool {
	return slices.ContainsFunc(of, func(o string) bool { return dir == o || strings.HasPrefix(dir, o+"/") })
}

func TestImportRules(t *testing.T) {
	files, _ := source(t)
	for _, f := range files {
		for _, imp := range f.imports() {
			if bad := violation(f, imp); bad != "" {
				t.Errorf("%s imports %s: %s", f.name, imp, bad)
			}
		}
	}
}

// violation returns the reason why a file must not import a package, or "".
func violation(f file, imp string) string {
	for prefix, rule := range forbidden {
		matches := imp == prefix || strings.Contains(prefix, ".") && strings.HasPrefix(imp, prefix+"/")
		if matches && !within(f.dir, rule.but) && (!f.test && !isForTests(f.dir) || slices.Contains(forbiddenInTests, prefix)) {
			return rule.reason
		}
	}
	dir, ours := strings.CutPrefix(imp, module+"/")
	if f.name == secretVariablesFile && imp == "sync" {
		return ""
	}
	if within(f.dir, pure) && !f.test && pureImports[imp] == "" && !(ours && within(dir, pure)) {
		return f.dir + " only computes; it imports only such packages, and " + strings.Join(slices.Sorted(maps.Keys(pureImports)), ", ")
	}
	if ours {
		return layerViolation(f, dir)
	}
	host, _, _ := strings.Cut(imp, "/")
	if few, ok := withFewModules[f.dir]; ok && !f.test && strings.Contains(host, ".") && !within(imp, few.modules) {
		return few.reason
	}
	return ""
}

// secretVariablesFile is the only file of the pure packages that remembers something: which values to hide in output.
const secretVariablesFile = "internal/util/text/hide_variables.go"

// Nodes may know different secret variables, so a hidden text in the state or in a decision would make them disagree.
func TestDecisionsHideNoText(t *testing.T) {
	forOutput := []string{"internal/rota/explain", "internal/rota/readiness", "internal/rota/reportwire"}
	hiding := []string{
		"Hide", "HideCheckName", "HideHeader", "HidePath", "HideVariables", "SecretsOfVariables", "VariablesIn",
		"Question", "Secrets", "Shown", "ShownName",
	}
	files, fset := source(t)
	for _, f := range files {
		if f.test || !strings.HasPrefix(f.dir, "internal/rota/") || within(f.dir, forOutput) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if used, ok := n.(*ast.SelectorExpr); ok && slices.Contains(hiding, used.Sel.Name) {
				t.Errorf("%s: %s may differ between nodes, so use it only for output", fset.Position(n.Pos()), used.Sel.Name)
			}
			return true
		})
	}
}

func TestPurePackagesHaveNoClock(t *testing.T) {
	files, fset := source(t)
	for _, f := range files {
		if !within(f.dir, pure) || f.test {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				x, ok := n.X.(*ast.Ident)
				if reason := clockFunctions[n.Sel.Name]; ok && x.Name == "time" && reason != "" {
					t.Errorf("%v: time.%s %s; time is an argument here", fset.Position(n.Pos()), n.Sel.Name, reason)
				}
			case *ast.GoStmt:
				t.Errorf("%v: a goroutine; this package only computes", fset.Position(n.Pos()))
			case *ast.ChanType:
				t.Errorf("%v: a channel; this package only computes", fset.Position(n.Pos()))
			case *ast.ImportSpec:
				if n.Name != nil {
					t.Errorf("%v: a renamed import, which this test cannot check", fset.Position(n.Pos()))
				}
			}
			return true
		})
	}
}

// `go install github.com/rota-dns/rota/cmd/rota@VERSION` refuses modules with such lines.
func TestModuleCanBeInstalled(t *testing.T) {
	text, err := os.ReadFile("../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if line := regexp.MustCompile(`(?m)^(exclude|replace)\b.*`).Find(text); line != nil {
		t.Errorf("go.mod has the line %q, so `go install` with a version refuses it", line)
	}
}

// Every package has a comment that says what it is for.
func TestPackagesAreDescribed(t *testing.T) {
	files, _ := source(t)
	doc := map[string]int{}
	for _, f := range files {
		if f.test {
			continue
		}
		doc[f.dir] += len(f.ast.Doc.Text())
	}
	for dir, n := range doc {
		if n < 80 {
			t.Errorf("package %s has no paragraph above its package clause (%d characters): say what it is for and what it leaves to others", dir, n)
		}
	}
}

// Every exported name outside of tests has a comment, or is in a group with one.
func TestExportedNamesAreDescribed(t *testing.T) {
	files, fset := source(t)
	for _, f := range files {
		if f.test {
			continue
		}
		for _, decl := range f.ast.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				if d.Name.IsExported() && exportedReceiver(d) && !wellKnown[d.Name.Name] && d.Doc.Text() == "" {
					t.Errorf("%v: %s has no comment", fset.Position(d.Pos()), d.Name.Name)
				}
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					switch s := spec.(type) {
					case *ast.TypeSpec:
						if s.Name.IsExported() && d.Doc.Text() == "" && s.Doc.Text() == "" {
							t.Errorf("%v: type %s has no comment", fset.Position(s.Pos()), s.Name.Name)
						}
					case *ast.ValueSpec:
						if s.Names[0].IsExported() && d.Doc.Text() == "" && s.Doc.Text() == "" && s.Comment.Text() == "" {
							t.Errorf("%v: %s has no comment", fset.Position(s.Pos()), s.Names[0].Name)
						}
					}
				}
			}
		}
	}
}

// wellKnown methods need no comment.
var wellKnown = map[string]bool{"String": true, "Error": true, "Unwrap": true, "Is": true, "Len": true, "Less": true, "Swap": true}

func exportedReceiver(d *ast.FuncDecl) bool {
	if d.Recv == nil {
		return true
	}
	expr := d.Recv.List[0].Type
	for {
		switch e := expr.(type) {
		case *ast.StarExpr:
			expr = e.X
		case *ast.IndexExpr:
			expr = e.X
		case *ast.IndexListExpr:
			expr = e.X
		case *ast.Ident:
			return e.IsExported()
		default:
			return true
		}
	}
}

var unfinished = regexp.MustCompile(`\b(TODO|FIXME|XXX|HACK)\b`)

// Unfinished work belongs into an issue, not into a comment.
func TestNoUnfinishedWork(t *testing.T) {
	files, fset := source(t)
	for _, f := range files {
		for _, group := range f.ast.Comments {
			for _, c := range group.List {
				if m := unfinished.FindString(c.Text); m != "" {
					t.Errorf("%v: a comment says %s", fset.Position(c.Pos()), m)
				}
			}
		}
	}
}

// netip addresses are comparable and have one form. net.IP is a slice with two forms of the same address. If a library needs a net.IP, use
// AsSlice there.
func TestAddressesAreNetip(t *testing.T) {
	files, fset := source(t)
	old := map[string]bool{"IP": true, "ParseIP": true, "IPNet": true, "ParseCIDR": true, "IPv4": true, "IPMask": true}
	for _, f := range files {
		if f.test || f.dir == "internal/testutil/mmdb" { // its library takes only a net.IPNet
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				if x, ok := s.X.(*ast.Ident); ok && x.Name == "net" && old[s.Sel.Name] {
					t.Errorf("%v: net.%s; use net/netip", fset.Position(s.Pos()), s.Sel.Name)
				}
			}
			return true
		})
	}
}

// Init functions hide what a program registers. Use tables, and let main connect the parts. Only internal/util/signals must run before main.
func TestNoInit(t *testing.T) {
	files, fset := source(t)
	for _, f := range files {
		if f.dir == "internal/util/signals" {
			continue
		}
		for _, decl := range f.ast.Decls {
			if d, ok := decl.(*ast.FuncDecl); ok && d.Recv == nil && d.Name.Name == "init" {
				t.Errorf("%v: an init function", fset.Position(d.Pos()))
			}
		}
	}
}

// lookupFunctions lists what may look up names with the machine's resolver. This resolver first asks search domains if /etc/resolv.conf says
// so, and forgets addresses when it gets no answer. http.Transport and http.Client do this too, unless they have their own dial function.
var lookupFunctions = map[string]bool{
	"net.Dial": true, "net.DialTimeout": true, "net.Dialer": true, "net.DefaultResolver": true, "net.Resolver": true,
	"net.LookupHost": true, "net.LookupIP": true, "net.LookupAddr": true, "net.LookupCNAME": true, "net.LookupTXT": true, "net.LookupMX": true, "net.LookupNS": true, "net.LookupSRV": true,
	"net.ResolveIPAddr": true, "net.ResolveTCPAddr": true, "net.ResolveUDPAddr": true, "tls.Dial": true, "tls.DialWithDialer": true, "tls.Dialer": true,
	"http.Get": true, "http.Head": true, "http.Post": true, "http.PostForm": true, "http.DefaultClient": true, "http.DefaultTransport": true,
	"http.Transport": true, "http.Client": true, "dns.Dial": true, "dns.DialTimeout": true, "dns.Exchange": true, "dns.Client": true,
}

// allowedLookups lists exceptions that never look up a name.
var allowedLookups = map[string]string{
	"internal/node/agent/agent.go http.Client":                 "it is replaced by a copy of the client for nodes",
	"internal/provider/route53/credentials.go http.Transport":  "it is told how to connect",
	"internal/probe/result.go net.Dialer":                      "a check asks an address",
	"internal/probe/connection.go net.Dialer":                  "a check asks an address",
	"internal/provider/rfc2136/exchange.go net.Dialer":         "the addresses are those that internal/util/resolve found",
	"internal/provider/rest/client.go http.Transport":          "it is passed to resolve.Hosts.Transport",
	"terraform/provider.go http.DefaultTransport":              "it is another program",
	"internal/provider/libdns/libdns.go http.DefaultClient":    "it only closes connections",
	"internal/util/dnsclient/dnsclient.go net.Dialer":          "its callers give it an address",
	"internal/util/sockets/sockets.go net.Dialer":              "its callers give it an address",
	"internal/api/listen_socket.go net.Dialer":                 "a socket of this machine",
	"internal/client/client.go net.Dialer":                     "a socket of this machine",
	"internal/discover/lookup.go net.Dialer":                   "the addresses of name servers in /etc/resolv.conf",
	"internal/discover/lookup.go net.Resolver":                 "it also needs the TTL, and finds endpoints, not machines to connect to",
	"internal/provider/libdns/libdns.go http.DefaultTransport": "it is told how to connect",
}

// Only internal/util/resolve looks up the addresses of machines.
func TestNamesAreLookedUpByResolve(t *testing.T) {
	files, fset := source(t)
	used := map[string]bool{}
	for _, f := range files {
		if f.test || f.dir == "internal/util/resolve" || isForTests(f.dir) {
			continue
		}
		told := map[ast.Expr]bool{} // types of literals with their own dial function, and of declarations
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CompositeLit:
				for _, e := range n.Elts {
					if kv, ok := e.(*ast.KeyValueExpr); ok {
						if k, ok := kv.Key.(*ast.Ident); ok && slices.Contains([]string{"DialContext", "DialTLSContext", "Transport"}, k.Name) {
							told[n.Type] = true
						}
					}
				}
			case *ast.CallExpr: // resolve.Hosts.Transport(&http.Transport{…})
				if method, ok := n.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Transport" && len(n.Args) == 1 {
					if address, ok := n.Args[0].(*ast.UnaryExpr); ok {
						if settings, ok := address.X.(*ast.CompositeLit); ok {
							told[settings.Type] = true
						}
					}
				}
			case *ast.StarExpr:
				told[n.X] = true
			case *ast.SelectorExpr:
				x, ok := n.X.(*ast.Ident)
				if !ok || !lookupFunctions[x.Name+"."+n.Sel.Name] || told[n] {
					return true
				}
				use := f.name + " " + x.Name + "." + n.Sel.Name
				if used[use] = true; allowedLookups[use] == "" {
					t.Errorf("%v: %s.%s would look up names itself: use internal/util/resolve", fset.Position(n.Pos()), x.Name, n.Sel.Name)
				}
			}
			return true
		})
	}
	for use := range allowedLookups {
		if !used[use] {
			t.Errorf("%s is not used any more: remove it from the list", use)
		}
	}
}

// The first list breaks the rules, the second one does not.
func TestImportRulesAreEffective(t *testing.T) {
	for _, c := range []struct{ file, imports string }{
		{"internal/rota/state/state.go", "net"},
		{"internal/rota/state/state.go", "log/slog"},
		{"internal/rota/state/state.go", "github.com/miekg/dns"},
		{"internal/rota/state/state.go", module + "/internal/probe"},
		{"internal/probe/http.go", module + "/internal/publish"},
		{"internal/config/migrate/gatus.go", module + "/internal/publish"},
		{"internal/api/api.go", module + "/cmd/rota"},
		{"cmd/rota/main.go", module + "/internal/testutil/peers"},
		{"internal/publish/plan.go", module + "/internal/testutil/peers"},
		{"internal/publish/plan.go", "github.com/hashicorp/raft"},
		{"internal/publish/plan.go", "os/exec"},
		{"internal/publish/publish_test.go", "github.com/stretchr/testify/assert"},
		{"internal/publish/plan.go", "log"},
		{"internal/link/port.go", "github.com/hashicorp/raft"},
		{"internal/link/port.go", "golang.org/x/sync/errgroup"},
		{"internal/link/port.go", module + "/internal/cluster"},
		{"internal/agent/healthd.go", module + "/internal/probe"},
		{"internal/agent/healthd.go", "github.com/prometheus/client_golang/prometheus"},
		{"internal/history/store.go", module + "/internal/api"},
		{"internal/history/store.go", "golang.org/x/sync/errgroup"},
		{"internal/raftadmin/service.go", "github.com/hashicorp/raft"},
		{"internal/raftadmin/service.go", "github.com/Jille/raftadmin"},
		{"internal/raftadmin/service.go", module + "/internal/cluster"},
		{"internal/cluster/node.go", "google.golang.org/grpc"},
		{"internal/rota/state/state.go", module + "/internal/util/resolve"},
		{"internal/util/resolve/resolve.go", module + "/internal/rota"},
		{"internal/util/resolve/resolve.go", "github.com/miekg/dns"},
		{"internal/client/client.go", module + "/internal/node"},
		{"internal/node/membership/join.go", module + "/internal/node"},
		{"internal/status/view.go", module + "/internal/api"},
		{"internal/publish/plan.go", module + "/internal/status"},
		{"internal/publish/plan.go", module + "/internal/provider/all"},
		{"internal/provider/azure/azure.go", module + "/internal/publish"},
		{"internal/provider/azure/azure.go", module + "/internal/provider/google"},
		{"internal/provider/azure/azure.go", module + "/internal/provider/providertest"},
		{"internal/provider/rest/client.go", module + "/internal/provider/azure"},
		{"internal/rota/selection/steps.go", module + "/internal/rota/state"},
		{"internal/rota/state/state.go", module + "/internal/rota/explain"},
		{"internal/rota/state/state.go", module + "/internal/util/clock"},
		{"internal/util/text/text.go", "os"},
		{"cmd/rota/run.go", "github.com/Jille/raftadmin/proto"},
		{"cmd/rota/backends.go", "github.com/aws/aws-sdk-go-v2/config"},
		{"internal/node/node.go", "k8s.io/client-go/rest"},
		{"internal/kube/kube.go", "k8s.io/client-go/kubernetes"},
		{"internal/kube/lease_test.go", "k8s.io/client-go/kubernetes/fake"},
		{"test/deploy/deploy_test.go", "k8s.io/client-go/kubernetes/scheme"},
		{"internal/publish/plan.go", module + "/internal/kube"},
		{"internal/kube/kube.go", module + "/internal/config"},
	} {
		f := file{name: c.file, dir: path.Dir(c.file), test: strings.HasSuffix(c.file, "_test.go")}
		if violation(f, c.imports) == "" {
			t.Errorf("%s may import %s", c.file, c.imports)
		}
	}
	for _, c := range []struct{ file, imports string }{
		{"internal/rota/state/state_test.go", "testing"},
		{"internal/probe/http.go", module + "/internal/rota"},
		{"internal/publish/bind_test.go", module + "/internal/testutil/peers"},
		{"internal/config/config_test.go", module + "/internal/publish"},
		{"internal/config/config.go", module + "/internal/config/migrate"},
		{"cmd/rota/main.go", module + "/internal/publish"},
		{"internal/client/client.go", module + "/internal/api"},
		{"internal/provider/records.go", "github.com/miekg/dns"},
		{"internal/provider/rfc2136/exchange.go", module + "/internal/util/resolve"},
		{"internal/publish/plan.go", "log/slog"},
		{"internal/link/port.go", "crypto/tls"},
		{"internal/link/port.go", module + "/internal/rota"},
		{"internal/link/raft_test.go", "github.com/hashicorp/raft"},
		{"internal/agent/healthd.go", "golang.org/x/sync/errgroup"},
		{"internal/agent/healthd.go", module + "/internal/rota"},
		{"internal/raftadmin/service.go", "github.com/Jille/raftadmin/proto"},
		{"internal/raftadmin/service.go", "google.golang.org/grpc/codes"},
		{"internal/kube/kube.go", "k8s.io/client-go/rest"},
		{"internal/kube/kube.go", module + "/internal/util/resolve"},
		{"internal/node/node.go", module + "/internal/kube"},
		{"internal/provider/azure/azure.go", module + "/internal/provider/rest"},
		{"internal/provider/all/all.go", module + "/internal/provider/azure"},
		{"internal/rota/state/state.go", module + "/internal/util/immutable"},
	} {
		f := file{name: c.file, dir: path.Dir(c.file), test: strings.HasSuffix(c.file, "_test.go")}
		if bad := violation(f, c.imports); bad != "" {
			t.Errorf("%s may not import %s: %s", c.file, c.imports, bad)
		}
	}
}
