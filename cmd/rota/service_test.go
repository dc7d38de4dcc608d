package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/text"
)

const deployToken = "deploy-0123456789abcdef"

func newOfferingHome(t *testing.T) *home {
	t.Setenv("DEPLOY_TOKEN", deployToken)
	h := &home{t: t, dir: t.TempDir()}
	h.n = runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: "127.0.0.1:0", tokens: [{name: deploy, role: operator, token: {env: DEPLOY_TOKEN}, names: "*.lb.test"}]}
dns: {listen: "127.0.0.1:0", zones: {lb.test: {ns: [ns.example.net]}}}
discover: [{type: api, networks: 127.0.0.0/8}]
services: {file.lb.test: {endpoints: [127.0.0.1]}}`, h.dir)
	testhelp.Until(t, "the node leads", func() bool { return h.n.Leads() && h.n.State().ServiceList().Len() > 0 && h.n.PageAddress() != "" })
	return h
}

func TestServiceRequests(t *testing.T) {
	h := newOfferingHome(t)
	const service, endpoint = "new.lb.test", "new.lb.test/endpoints/127.0.0.3"
	tag := "" // of the last PUT; it replaces TAG
	for _, c := range []struct {
		method, path, header, body string
		code                       int
		want                       string
	}{
		{"PUT", service + "?dry_run=true", "", "endpoints: [127.0.0.2]", 200, `{"result":"created"`},
		{"GET", service, "If-Match: *", "", 404, "not added"},
		{"PUT", endpoint, "", "", 404, "not added"},
		{"PUT", service, "If-Match: *", "endpoints: [127.0.0.2]", 412, "does not exist"},
		{"PUT", service, "If-None-Match: *", "endpoints: [127.0.0.2]", 201, "created"},
		{"PUT", service, "If-None-Match: *", "endpoints: [127.0.0.2]", 412, "already exists"},
		{"PUT", service, "Content-Type: application/json", `{"endpoints": [{"address": "127.0.0.2"}]}`, 200, "unchanged"},
		{"GET", service, "If-None-Match: W/TAG", "", 304, ""},
		{"GET", service, `If-Match: "0"`, "", 412, ""},
		{"PUT", service, "If-Match: W/TAG", "ttl: 9", 412, ""},
		{"PUT", service, "If-Match: ", "ttl: 9", 400, "quotes"},
		{"PUT", service, `If-Match: "a,b", TAG`, "ttl: 9", 200, `"changed`},
		{"GET", service, "", "", 200, `{"endpoints":["127.0.0.2"],"ttl":9}`},
		{"PUT", service, "", "", 422, "empty"},
		{"PUT", service, "", "null\n", 422, "empty"},
		{"PUT", service, "", strings.Repeat(" ", state.MaxAddedText+1), 413, "256 KiB"},
		{"PUT", service, "Content-Type: text/plain", "ttl: 9", 415, "application/yaml"},
		{"PUT", service, "", "tll: 9", 422, "ttl"},
		{"PUT", service, "", "check: http://{}:1/?token=" + text.Hidden, 422, "hidden"},
		{"PUT", service + "/endpoints/192.0.2.1", "", "", 403, "no offered network"},
		{"PUT", "new.other.test", "", "ttl: 9", 403, "limited"},
		{"PUT", endpoint, "", "", 201, "created"},
		{"PUT", service + "?dry_run=true", "", "endpoints: [127.0.0.2]", 200, `"warnings":["this request removes 127.0.0.3 (`},
		{"PUT", service + "?dry_run=true", "", "endpoints: [127.0.0.2]", 200, `{"code":"endpoints_removed","text":`},
		{"PUT", service, "", "services: {new.lb.test: {ttl: 9}}", 422, "only the keys below"},
		{"GET", endpoint, "", "", 200, `{"address":"127.0.0.3"}`},
		{"DELETE", endpoint, `If-Match: "0"`, "", 412, ""},
		{"DELETE", endpoint, "If-Match: TAG", "", 200, "deleted"},
		{"DELETE", endpoint, "", "", 200, "unchanged"},
		{"DELETE", service + "/endpoints/", "", "", 404, "no such path"},
		{"DELETE", service, "", "", 200, "deleted"},
		{"DELETE", service, "", "", 200, "unchanged"},
		{"PUT", "file.lb.test/endpoints/127.0.0.3", "", "weight: 2", 201, "created"},
		{"DELETE", "file.lb.test/endpoints/127.0.0.1", "", "", 409, "configuration file"},
		{"DELETE", "file.lb.test", "", "", 409, "configuration file"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, "http://"+h.n.PageAddress()+api.DefinitionsPath+"/"+c.path, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		r.Close, r.Header = true, http.Header{"Authorization": {"Bearer " + deployToken}, "Content-Type": {"application/yaml"}}
		if key, value, ok := strings.Cut(c.header, ": "); ok {
			r.Header.Set(key, strings.ReplaceAll(value, "TAG", tag))
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != c.code || !strings.Contains(string(body), c.want) || c.method == "GET" && c.code < 400 && resp.Header.Get("ETag") != tag {
			t.Errorf("%s %s %s %.50s: %d %s, ETag %s", c.method, c.path, c.header, c.body, resp.StatusCode, body, resp.Header.Get("ETag"))
		}
		if reply := (api.DefinitionReply{}); json.Unmarshal(body, &reply) == nil && reply.ETag != "" {
			tag = reply.ETag
		}
	}
}

func TestDryRunConfirmsNoSecretToAViewer(t *testing.T) {
	const viewerToken, limitedToken = "viewer-0123456789abcdef", "limited-0123456789abcdef"
	t.Setenv("LIMITED_TOKEN", limitedToken)
	t.Setenv("DEPLOY_TOKEN", deployToken)
	t.Setenv("VIEWER_TOKEN", viewerToken)
	h := &home{t: t, dir: t.TempDir()}
	h.n = runNodeOf(t, `node: {name: a, data_dir: %q}
api:
  listen: "127.0.0.1:0"
  tokens:
    - {name: deploy, role: operator, token: {env: DEPLOY_TOKEN}}
    - {name: plan, role: viewer, token: {env: VIEWER_TOKEN}}
    - {name: limited, role: viewer, token: {env: LIMITED_TOKEN}, names: srv.lb.test}
dns: {listen: "127.0.0.1:0", zones: {lb.test: {ns: [ns.example.net]}}}
discover: [{type: api, networks: 127.0.0.0/8}]
services: {file.lb.test: {endpoints: [127.0.0.2]}}`, h.dir)
	testhelp.Until(t, "the node leads", func() bool {
		return h.n.Leads() && h.n.State().ServiceList().Len() > 0 && h.n.PageAddress() != ""
	})
	put := func(token, path, body string) string {
		target := "http://" + h.n.PageAddress() + api.DefinitionsPath + "/" + path
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, target, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Close = true
		r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/yaml"}}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		reply, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		return resp.Status + " " + string(reply)
	}
	expect := func(reply, want string) {
		t.Helper()
		if !strings.Contains(reply, want) {
			t.Errorf("want %s: %s", want, reply)
		}
	}
	const plain, dryRun = "endpoints: [127.0.0.1]\n", "?dry_run=true"
	check := "check: http://" + h.n.PageAddress() + "/?token=right\n"
	check = strings.Replace(check, "127.0.0.1", "{}", 1)
	cases := []struct{ token, path, body, unfrozen string }{
		{viewerToken, "new.lb.test", plain + check, `"changed"`},
		{viewerToken, "file.lb.test/endpoints/127.0.0.1", check, `"changed"`},
		{limitedToken, "srv.lb.test", plain + check + "records: {srv: {name: _sip._tcp, port: 5060}}", "403"},
	}
	expect(put(deployToken, "plain.lb.test", plain), "created")
	for _, c := range cases {
		expect(put(deployToken, c.path, c.body), "created")
		expect(put(c.token, c.path+dryRun, c.body), c.unfrozen)
	}
	compareGuesses := func() {
		expect(put(viewerToken, "plain.lb.test"+dryRun, plain), "unchanged")
		for _, c := range cases {
			expect(put(deployToken, c.path+dryRun, c.body), "unchanged") // the provider's retries need it
			right := put(c.token, c.path+dryRun, c.body)
			wrong := put(c.token, c.path+dryRun, strings.Replace(c.body, "right", "wrong", 1))
			if right != wrong {
				t.Errorf("%s: the right guess gets %s, and a wrong guess %s", c.path, right, wrong)
			}
		}
	}
	compareGuesses()
	h.does("freeze", "--reason", "an audit")
	compareGuesses()
}

func TestServiceAndFailoverCommands(t *testing.T) {
	h, file := newOfferingHome(t), filepath.Join(t.TempDir(), "a.yaml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	prints := func(want, command string, more ...string) {
		t.Helper()
		if _, out, errs := h.rota(append(strings.Fields(command), more...)...); !strings.Contains(out+errs, want) {
			t.Errorf("rota %s: want %q in\n%s%s", command, want, out, errs)
		}
	}
	write("endpoints: [127.0.0.2, {address: 127.0.0.3, priority: 2}]")
	prints("new.lb.test created", "service put new.lb.test --reason shop -f", file)
	prints("created new.lb.test with 127.0.0.2 127.0.0.3", "events new.lb.test")
	prints("counts when you remove it there", "service put file.lb.test --take-over --dry-run -f", file)
	prints("created", "service put file.lb.test/127.0.0.4")
	prints("from the API: 127.0.0.4, last changed by "+client.Author(), "explain file.lb.test")
	write("discover: [{type: api}]")
	prints("use --last", "check new.lb.test --config", file)
	write(h.does("config", "show", "--running"))
	prints("127.0.0.3", "config show --effective", file)
	prints("127.0.0.4", "config show --effective", file)

	prints("clients of file.lb.test, so nothing was changed", "failover *.lb.test --reason test")
	prints("file.lb.test is not moved", "failover *.lb.test --partial --dry-run")
	prints("answers 127.0.0.3", "failover new.lb.test --dry-run")
	h.says("new.lb.test.", dns.TypeA, "127.0.0.2")
	for _, command := range []string{"failover new.lb.test --reason test", "status", "failback new.lb.test"} {
		prints("failover new.lb.test --back", command)
	}
	h.says("new.lb.test.", dns.TypeA, "127.0.0.3")
	prints("answers 127.0.0.2", "failover new.lb.test --back")
	for _, flag := range []string{"--reason=test", "--back"} {
		if _, out, errs := h.rota("failover", "new.lb.test", flag); strings.Contains(out, "Open connections") || !strings.Contains(errs, "Open connections") {
			t.Errorf("failover %s: want the note on the standard error only:\n%s\n%s", flag, out, errs)
		}
	}
	prints("no failover to end", "failover new.lb.test --back")

	prints("want NAME or", "service delete new.lb.test/")
	prints("deleted", "service delete new.lb.test")
	prints("unchanged: it does not exist", "service delete new.lb.test")
	h.says("new.lb.test.", dns.TypeA, "NXDOMAIN")
}
