//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// tofuLab is a working directory of OpenTofu, and three nodes behind a proxy that sends each request to the next one, dead or not.
type tofuLab struct {
	*cluster
	dir, program string
	env          []string
	files        map[*node]string // without services

	loseReply atomic.Pointer[func() bool] // is asked after each successful change
	onLine    func(string)                // gets each line of OpenTofu's output at once; may be nil
}

const tofuToken = "terraform-0123456789abcdef"

// newTofuDirectory builds the provider, and prepares OpenTofu for a cluster. The caller adds ROTA_ADDR.
func newTofuDirectory(t *testing.T, c *cluster) *tofuLab {
	l := &tofuLab{cluster: c, dir: t.TempDir(), program: peers.OpenTofu(t), files: map[*node]string{}}
	plugins := filepath.Join(l.dir, "plugins")
	if out, err := peers.Online(exec.Command("../../scripts/provider", plugins).CombinedOutput); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	l.save("tofurc", fmt.Sprintf("provider_installation {\n  filesystem_mirror { path = %q }\n}\n", plugins)) // without `direct`, tofu asks no registry
	l.env = []string{
		"HOME=" + l.dir, "PATH=" + os.Getenv("PATH"), "ROTA_TOKEN=" + tofuToken,
		"TF_CLI_CONFIG_FILE=" + filepath.Join(l.dir, "tofurc"), "TF_CLI_ARGS=-no-color", "TF_INPUT=0",
	}
	return l
}

func newTofuLab(t *testing.T) *tofuLab {
	l := newTofuDirectory(t, &cluster{testNetwork: &testNetwork{t: t}})
	free := func() string { return fmt.Sprint("127.0.0.1:", peers.FreePort(t)) }
	apis := []string{free(), free(), free()}
	for i, api := range apis {
		text := fmt.Sprintf(`
node: {name: n%d, data_dir: DATA}
api: {listen: %q, tokens: [{name: terraform, role: operator, token: %s, names: "*.lb.example.org"}]}
cluster: {election: raft, listen: %q}
dns: {listen: "DNS", zones: {lb.example.org: {ns: [ns.example.net], delegated: false}}}
discover: [{type: api, networks: 127.0.0.0/8}]
`, i, api, tofuToken, free())
		n := newNode(t, text)
		n.name, l.files[n], l.nodes = fmt.Sprint("n", i), text, append(l.nodes, n)
	}
	l.bootstrap()
	l.join(l.nodes[1])
	l.join(l.nodes[2])
	l.env = append(l.env, "ROTA_ADDR="+l.startProxy(apis))
	return l
}

func (l *tofuLab) startProxy(apis []string) (url string) {
	var turn atomic.Int32
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", apis[int(turn.Add(1))%len(apis)]
		},
		ModifyResponse: func(r *http.Response) error {
			changed := r.StatusCode/100 == 2 && r.Request.Method != http.MethodGet && !r.Request.URL.Query().Has("dry_run")
			if lose := l.loseReply.Load(); changed && lose != nil && (*lose)() {
				return errors.New("lost")
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	l.t.Cleanup(proxy.Close)
	return proxy.URL
}

func (l *tofuLab) save(name, text string) {
	l.t.Helper()
	if err := os.WriteFile(filepath.Join(l.dir, name), []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}
}

// guideExample returns the two blocks of the guide's main.tf.
func (l *tofuLab) guideExample() (providers, resource string) {
	page, err := os.ReadFile("../../docs/guides/terraform.md")
	if err != nil {
		l.t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "```hcl\n")
	text, _, _ = strings.Cut(text, "```")
	providers, resource, _ = strings.Cut(text, "\n\n")
	return providers, resource
}

// initialize runs `tofu init` with the guide's required_providers.
func (l *tofuLab) initialize() {
	providers, _ := l.guideExample()
	l.save("providers.tf", providers)
	l.tofu("init", 0)
}

// tofu runs a command, and checks its exit code and parts of its output, in which all white space is one blank.
func (l *tofuLab) tofu(command string, code int, want ...string) {
	l.t.Helper()
	c := exec.CommandContext(l.t.Context(), l.program, strings.Fields(command)...)
	c.Dir, c.Env = l.dir, l.env
	out := &lineWriter{onLine: l.onLine}
	c.Stdout, c.Stderr = out, out
	var err error
	run := func() { err = c.Run() }
	if l.client != nil {
		l.client.within(run)
	} else {
		run()
	}
	if c.ProcessState.ExitCode() != code {
		l.t.Fatalf("tofu %s: %v, want exit code %d\n%s", command, err, code, out.text)
	}
	for _, w := range want {
		if !strings.Contains(strings.Join(strings.Fields(out.text), " "), w) {
			l.t.Fatalf("tofu %s does not say %q:\n%s", command, w, out.text)
		}
	}
}

// lineWriter collects an output, and reports each line as soon as that is complete.
type lineWriter struct {
	text     string
	reported int // bytes
	onLine   func(string)
}

func (w *lineWriter) Write(b []byte) (int, error) {
	w.text += string(b)
	for line := range strings.Lines(w.text[w.reported:]) {
		if w.onLine != nil && strings.HasSuffix(line, "\n") {
			w.onLine(line)
			w.reported += len(line)
		}
	}
	return len(b), nil
}

// apply applies resources. The next plan must be empty.
func (l *tofuLab) apply(resources string, want ...string) {
	l.t.Helper()
	l.save("main.tf", resources)
	l.tofu("apply -auto-approve", 0, want...)
	l.tofu("plan -detailed-exitcode", 0)
}

// reloadWith gives the files of all nodes these services.
func (l *tofuLab) reloadWith(services string) {
	for _, n := range l.nodes {
		n.write(l.files[n] + services)
		n.rota("reload")
	}
}

func (l *tofuLab) allAnswer(name string, want ...string) {
	l.t.Helper()
	for _, n := range l.nodes {
		eventually(l.t, fmt.Sprint(n.name, " answers ", want, " for ", name), answers(n.dns, name, dns.TypeA, want...))
	}
}

// allAnswerDuring asks all nodes until do returns. Each reply must have this address alone.
func (l *tofuLab) allAnswerDuring(name, want string, do func()) {
	l.allAnswer(name, want)
	var asking sync.WaitGroup
	var done atomic.Bool
	defer asking.Wait()
	defer done.Store(true)
	for _, n := range l.nodes {
		asking.Go(func() {
			for ; !done.Load(); time.Sleep(10 * time.Millisecond) {
				if got, err := ask(n.dns, name, dns.TypeA); strings.Join(got, " ") != want && !errors.Is(err, os.ErrDeadlineExceeded) {
					l.t.Errorf("%s answers %v, %v; want %s", n.name, got, err, want)
					return
				}
			}
		})
	}
	do()
}

// wantServices checks how many services of the API each node has.
func (l *tofuLab) wantServices(want int) {
	l.t.Helper()
	for _, n := range l.nodes {
		eventually(l.t, fmt.Sprint(n.name, " has ", want, " services"), func() bool {
			var list struct{ Items []any }
			return n.get("/api/v1/config/services", &list) == nil && len(list.Items) == want
		})
	}
}
