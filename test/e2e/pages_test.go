//go:build linux

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// browserScript runs a script of test/browser on the machine of the client. answer does what the script asks for.
func (c *cluster) browserScript(name string, env []string, answer func(what string) string) {
	c.t.Helper()
	runBrowser(c.t, c.client, name, env, answer)
}

// needBrowser returns the directory of the scripts and the path of Chromium, or skips the test.
func needBrowser(t testing.TB) (dir, chromium string) {
	t.Helper()
	dir, err := filepath.Abs("../browser")
	if err != nil {
		t.Fatal(err)
	}
	chromium, err = exec.LookPath("chromium")
	if err == nil {
		_, err = exec.LookPath("node")
	}
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "node_modules"))
	}
	switch {
	case err != nil && os.Getenv("ROTA_BROWSER") == "required":
		t.Fatalf("no browser: %v", err)
	case err != nil:
		t.Skipf("this needs Debian's chromium, Node.js from scripts/nodejs, and `npm ci` in test/browser: %v", err)
	}
	return dir, chromium
}

func runBrowser(t testing.TB, on *machine, name string, env []string, answer func(what string) string) {
	t.Helper()
	dir, chromium := needBrowser(t)
	script := exec.Command("node", filepath.Join(dir, name))
	script.Env = append(append(os.Environ(), "CHROMIUM="+chromium), env...)
	stdin, err := script.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	r, w := io.Pipe()
	script.Stdout, script.Stderr = w, w
	p := launch(t, on, script)
	defer p.kill()
	defer r.Close() // before kill, which waits until all output is written
	defer p.killIfItHangs(t)()
	go func() {
		<-p.done
		w.Close()
	}()
	done := false
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if what, ok := strings.CutPrefix(lines.Text(), "DO "); ok {
			fmt.Fprintln(stdin, answer(what))
			continue
		}
		done = done || lines.Text() == "DONE"
		t.Log(lines.Text())
	}
	if !done {
		t.Fatalf("%s did not come to its end", name)
	}
}

// TestPages uses the web pages in Chromium: an endpoint fails, another is drained and brought back, with a mouse and by the keyboard without script,
// and the leader dies.
func TestPages(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	needBrowser(t) // watchers that end before their first answer would fail the test
	const token = "0123456789abcdef0123456789abcdef"
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startCluster(t, clusterOptions{sites: []string{"ams", "fra", "nyc"}, endpoints: 3, hold: "1s", pages: file})
	var urls []string
	for _, n := range c.nodes {
		urls = append(urls, "http://"+n.machine.addr+":8080")
	}
	one, two := c.endpoints[0], c.endpoints[1]
	c.browserScript("pages.mjs", []string{"NODES=" + strings.Join(urls, " "), "TOKEN=" + token}, func(what string) string {
		switch what {
		case "stop the first endpoint":
			one.kill()
			return one.addr
		case "start the first endpoint":
			one.start()
		case "name the second endpoint":
			return two.addr
		case "wait until all answer all endpoints":
			c.until(what, c.all)
		case "wait until all answer without the second endpoint":
			c.until(what, c.without(two))
		case "name a node that does not lead":
			leader := c.leader()
			for i, n := range c.nodes {
				if n != leader {
					return strconv.Itoa(i)
				}
			}
		case "kill the leader":
			c.kill(c.leader())
		default:
			t.Errorf("the script asks for %q", what)
		}
		return "done"
	})
}

// TestPageGuide follows the example of the manual in Chromium: the shares, a failover by hand and its end. Then the main site fails, and gets a failback.
func TestPageGuide(t *testing.T) {
	testhelp.Parallel(t)
	needBrowser(t)
	host := newTestNetwork(t).machine("host")
	var mainFails atomic.Bool
	serveOn(t, host, "127.0.0.21:8011", &mainFails)
	serveOn(t, host, "127.0.0.22:8011", &mainFails)
	serveOn(t, host, "127.0.0.23:8011", new(atomic.Bool))
	n := newNode(t, "node: {data_dir: DATA}\ndefaults: {interval: 2s, timeout: 2s}\n"+snippet(t, "yaml"))
	n.machine = host
	n.start()
	login := regexp.MustCompile(`http://\S+`).FindString(n.rota("login"))
	runBrowser(t, host, "failover.mjs", []string{"LOGIN=" + login, "TABLE=" + snippet(t, "text")}, func(what string) string {
		switch address, answer := strings.CutPrefix(what, "answer "); {
		case answer:
			eventually(t, what, func() bool {
				return strings.TrimSpace(host.run(t, "", "dig", "@127.0.0.1", "-p", "5354", "www.lb.example.org", "+short")) == address
			})
		case what == "fail the main site", what == "repair the main site":
			mainFails.Store(what == "fail the main site")
		default:
			t.Errorf("the script asks for %q", what)
		}
		return "done"
	})
}
