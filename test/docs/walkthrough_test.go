package docs_test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/mmdb"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const (
	stepsWithBIND      = "docs/start/your-name-server.md"
	stepsWithOwnServer = "docs/start/own-name-server.md"
)

// walkthroughs are pages that begin with a whole example. The slowest come first.
var walkthroughs = []struct {
	page    string
	after   string // the first steps that the page assumes; empty: only the package is installed
	prepare string // a function of walkthrough.sh, for what else the page assumes
}{
	{page: "docs/start/cloudflare.md", prepare: "cloudflare"},
	{page: "docs/guides/agents.md", after: stepsWithOwnServer, prepare: "one_node_cluster"},
	{page: "docs/guides/load.md", after: stepsWithOwnServer, prepare: "uneven_load"},
	{page: "docs/guides/publishing.md", after: stepsWithBIND, prepare: "third_server"},
	{page: "docs/guides/providers.md", after: stepsWithBIND},
	{page: "docs/guides/checks.md", after: stepsWithBIND, prepare: "health_pages"},
	{page: "docs/guides/sites.md", after: stepsWithOwnServer, prepare: "location_database"},
	{page: "docs/guides/register.md", after: stepsWithOwnServer, prepare: "third_server"},
	{page: "docs/guides/resolvers.md", prepare: "home_network"},
	{page: "docs/guides/migrate.md"},
}

// The examples work as they are written, under the systemd unit, on the machine that the first steps leave.
func TestWalkthroughs(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	peers.Program(t, "systemctl", "systemd")
	peers.Program(t, "named", "bind9")
	peers.Program(t, "unbound", "unbound")
	testhelp.Root(t, "booting systemd needs root")
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range walkthroughs {
		t.Run(filepath.Base(w.page), func(t *testing.T) {
			testhelp.Parallel(t)
			dir := t.TempDir()
			runInRoot(t, "cp", "-t", dir, path, "config/rota.service", "deploy/linux/rota.yaml", "test/docs/start.sh", "test/docs/walkthrough.sh")
			switch w.prepare {
			case "cloudflare":
				buildCloudflareMock(t, filepath.Join(dir, "cloudflare"))
			case "location_database":
				write(t, filepath.Join(dir, "country.mmdb"), string(mmdb.Of(t, map[string]mmdb.Record{
					"81.2.69.0/24": mmdb.Nested("EU GB"), "216.160.83.0/24": mmdb.Nested("NA US"),
				})))
			}
			s := startShell(t, exec.Command(root+"/scripts/boot", dir, "bash", "--noprofile", "--norc"))
			s.must(t, "the machine", ". ./start.sh && . /mnt/walkthrough.sh")
			if w.after != "" {
				for _, b := range blocks(t, w.after) {
					if !strings.Contains(b.text, "$ ssh ") { // a failover takes long, and leaves nothing behind
						s.typeBlock(t, b)
					}
				}
			}
			if w.after == stepsWithOwnServer {
				s.must(t, "noticing the delegation now, not at the next regular check", "systemctl restart rota")
			}
			if w.prepare != "" {
				s.must(t, "what the page assumes", w.prepare)
			}
			typed := 0
			for _, b := range blocks(t, w.page) {
				typed += s.typeBlock(t, b)
			}
			if typed == 0 {
				t.Error("the page shows no command with its output")
			}
		})
	}
}

// typeBlock saves a block that has a file name, or runs one that begins with a prompt. It returns the number of commands.
func (s *session) typeBlock(t *testing.T, b block) int {
	t.Helper()
	if b.file != "" {
		s.must(t, b.at(), fmt.Sprintf("save '%s' <<'END OF FILE'\n%sEND OF FILE", b.file, b.text))
	}
	if !strings.HasPrefix(b.text, "$ ") {
		return 0
	}
	all := steps(b)
	for _, st := range all {
		s.do(t, st)
	}
	return len(all)
}

// buildCloudflareMock builds the tests of the provider together with a file that serves their mock, which no other package can import.
func buildCloudflareMock(t *testing.T, program string) {
	t.Helper()
	const provider = "./internal/provider/cloudflare"
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{provider + "/serve_test.go": "test/docs/testdata/cloudflare_test.go"}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, program+".json", string(overlay))
	runInRoot(t, "go", "test", "-c", "-vet=off", "-overlay", program+".json", "-o", program, provider)
}

func runInRoot(t *testing.T, name string, args ...string) {
	t.Helper()
	c := exec.Command(name, args...)
	c.Dir = root
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}
