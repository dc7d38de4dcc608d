package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

const planWithRoutingRecords = `{"items": [{"publisher": "aws", "zone": "example.org.", "replacements": [
 {"old": {"name": "www.example.org.", "type": "A", "id": "id1", "records": [{"data": ["192.0.2.1"], "rule": "Weight 7", "original": {"Weight": 7}}]},
  "new": [{"name": "www.example.org.", "type": "A", "ttl": 30, "data": ["192.0.2.2"]}]},
 {"old": {"name": "api.example.org.", "type": "A", "id": "id2", "records": [{"data": ["192.0.2.3"], "rule": "Weight 8", "original": {"Weight": 8}}]},
  "stays": "all are down"}]}]}`

func TestImportSavesBeforeItReplaces(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	saved := func() (all string) {
		names, _ := filepath.Glob(filepath.Join(dir, "replaced-example.org-*.json"))
		for _, name := range names {
			content, _ := os.ReadFile(name)
			all += strings.Join(strings.Fields(string(content)), "")
		}
		return all
	}
	var imports atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in api.InstructionRequest
		if json.NewDecoder(r.Body).Decode(&in) == nil {
			if imports.Add(1); strings.Join(in.Replace, " ") != "id1" || saved() != `[{"Weight":7}]` {
				t.Errorf("%v is imported, and %q is saved", in.Replace, saved())
			}
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write([]byte(planWithRoutingRecords))
	}))
	defer node.Close()
	run := func(flags string, wantCode int, wantImports int32, says string) {
		t.Helper()
		var out strings.Builder
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
		code := a.main(t.Context(), append([]string{"import", "example.org", "--reason", "move", "--addr", node.URL}, strings.Fields(flags)...))
		if code != wantCode || imports.Load() != wantImports || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), says) {
			t.Errorf("%s: exit code %d after %d imports\n%s", flags, code, imports.Load(), &out)
		}
	}
	run("--dry-run", exitcode.OK, 0, "www A - 192.0.2.1 Weight 7 www A + 192.0.2.2 all clients, TTL 30 api A ! 192.0.2.3 Weight 8 not replaced: all are down")
	run("--yes --from old", exitcode.OK, 0, "add --replace-routing. There is nothing to take over.")
	if saved() != "" {
		t.Error("a file was written although nothing was replaced")
	}
	run("--yes", exitcode.OK, 1, "are saved in replaced-example.org-")
	run("--yes --from old --replace-routing", exitcode.OK, 2, "are saved in replaced-example.org-")
	os.RemoveAll(dir)
	run("--yes", exitcode.Failed, 2, "could not be saved")
}

func TestImportOfAZoneKeepsNamesInUse(t *testing.T) {
	const inUse = `{"code": "name-in-use", "name": "mail.example.org."}`
	const waits, released = `"reasons": [` + inUse + `]`, `"reasons": [{"code": "released"}, ` + inUse + `]`
	const routed = `"replacements": [{"old": {"name": "www.example.org.", "type": "A", "id": "id1"}}], `
	t.Chdir(t.TempDir())
	for what, c := range map[string]struct{ plan, args, want string }{
		"only a name waits":        {waits, "", "mail.example.org"},
		"a released zone":          {released, "", ""},
		"an offered zone":          {`"offer": "me", ` + waits, "", ""},
		"routing records":          {routed + waits, "", ""},
		"another owner":            {`"reasons": [{"code": "conflict"}, ` + inUse + `]`, "--from old", ""},
		"a released zone and name": {released, "mail.example.org", "mail.example.org"},
	} {
		var imported atomic.Pointer[api.InstructionRequest]
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var in api.InstructionRequest
			if json.NewDecoder(r.Body).Decode(&in) == nil {
				imported.Store(&in)
			}
			plan := c.plan
			if imported.Load() != nil {
				plan = waits
			}
			w.Header().Set("Content-Type", "application/json")
			w.Write([]byte(`{"items": [{"publisher": "dns", "zone": "example.org.", ` + plan + `}]}`))
		}))
		var out strings.Builder
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
		code := a.main(t.Context(), strings.Fields("import example.org --reason move --yes --addr "+node.URL+" "+c.args))
		node.Close()
		if in := imported.Load(); code != exitcode.OK || in == nil || strings.Join(in.Names, " ") != c.want {
			t.Errorf("%s: exit code %d after the import %+v, want the names %q\n%s", what, code, in, c.want, &out)
		}
	}
}
