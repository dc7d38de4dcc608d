package nodes

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The tests of this file take their routes from the OpenAPI document of a running node, so they also cover a new route.

const (
	routesService = "added.lb.test"
	routesConfig  = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
discover: [{type: api}]
services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}
`
)

// apiSchema has the parts of a JSON Schema from which the tests make requests.
type apiSchema struct {
	Ref        string `json:"$ref"`
	Properties map[string]json.RawMessage
}

// apiRoute is an operation of the OpenAPI document.
type apiRoute struct {
	Description string
	Parameters  []struct {
		Name, In string
		Required bool
	}
	RequestBody *struct {
		Content map[string]struct{ Schema apiSchema }
	}

	method, path string
	keys         []string // of its body
}

func routesOf(m *nodetest.Node) (out []apiRoute) {
	text, err := m.Send(http.MethodGet, "/openapi.json", "application/json", nil)
	m.Cluster.Must(err)
	var document struct {
		Paths      map[string]map[string]apiRoute
		Components struct{ Schemas map[string]apiSchema }
	}
	m.Cluster.Must(json.Unmarshal(text, &document))
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(document.Paths[path])) {
			r := document.Paths[path][method]
			r.method, r.path = strings.ToUpper(method), path
			if r.RequestBody != nil {
				name := strings.TrimPrefix(r.RequestBody.Content[r.contentType()].Schema.Ref, "#/components/schemas/")
				r.keys = slices.Sorted(maps.Keys(document.Components.Schemas[name].Properties))
			}
			out = append(out, r)
		}
	}
	if len(out) < 50 {
		m.Cluster.T.Fatalf("the document has only %d routes", len(out))
	}
	return out
}

func (r apiRoute) String() string { return r.method + " " + r.path }

func (r apiRoute) contentType() string {
	if r.RequestBody == nil {
		return "application/json"
	}
	return slices.Min(slices.Collect(maps.Keys(r.RequestBody.Content)))
}

// isRead reports whether a route is a GET, or needs no more than a viewer's token.
func (r apiRoute) isRead() bool {
	startsWith := func(access string) bool { return strings.HasPrefix(r.Description, "Access: "+access) }
	return r.method == http.MethodGet || slices.ContainsFunc([]string{"everybody", "anonymous", "viewer"}, startsWith)
}

// target returns the path and query with the required parameters. value returns the value for a parameter's name.
func (r apiRoute) target(value func(name string) string) string {
	path, query := r.path, url.Values{}
	for _, p := range r.Parameters {
		if p.In == "path" {
			path = strings.Replace(path, "{"+p.Name+"}", url.PathEscape(value(p.Name)), 1)
		} else if p.In == "query" && p.Required {
			query.Set(p.Name, value(p.Name))
		}
	}
	return path + "?" + query.Encode()
}

// existing returns a value of a parameter that means something on the nodes of inRoutesCluster.
func existing(parameter string) string {
	switch parameter {
	case "endpoint":
		return "192.0.2.1"
	case "since":
		return "1m"
	}
	return routesService
}

// inRoutesCluster runs a test with a leader and a follower on which nothing happens by itself.
func inRoutesCluster(t *testing.T, test func(t *testing.T, c *nodetest.Cluster)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, routesConfig, nodetest.InMode(nodetest.Raft, 2))
		time.Sleep(15 * time.Second)
		c.Must(c.Leader().Request("PUT config/services/"+routesService, map[string]any{"endpoints": []string{"192.0.2.1", "192.0.2.2"}}, nil))
		time.Sleep(time.Minute)
		test(t, c)
	})
}

// logEnd returns the index of the last entry in the leader's log, which need not be an event.
func logEnd(c *nodetest.Cluster) uint64 { return c.Leader().Status().Last }

func TestNoReadWritesToTheLog(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	inRoutesCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		for _, r := range routesOf(c.Leader()) {
			if !r.isRead() {
				continue
			}
			body := ""
			if r.RequestBody != nil {
				body = `{"if": ["down 192.0.2.1"]}`
			}
			for _, m := range c.Nodes {
				before := logEnd(c)
				status, answer := m.Reply(r.method, r.target(existing), r.contentType(), body)
				if grown := logEnd(c) - before; grown > 0 {
					t.Errorf("%s at %s has added %d entries to the log", r, m.Name, grown)
				}
				if status != http.StatusOK { // the test would not have reached the work of the handler
					t.Errorf("%s at %s: %d %s; give the test a request that succeeds", r, m.Name, status, answer)
				}
			}
		}
	})
}

// wrongRequest is a request that a route should refuse.
type wrongRequest struct{ what, target, body string }

// repeated returns a list of count items, in which %d is the number of the item.
func repeated(item, separator string, count int) string {
	items := make([]string, count)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "%d", fmt.Sprint(i))
	}
	return strings.Join(items, separator)
}

func (r apiRoute) wrongRequests() []wrongRequest {
	target, long := r.target(existing), strings.Repeat("x", 200_000)
	var out []wrongRequest
	if len(r.Parameters) > 0 || r.RequestBody != nil { // other routes do not look at the request
		out = append(out, wrongRequest{"unknown parameters", target + "&" + repeated("k%d=1", "&", 500), ""})
	}
	if strings.Contains(r.path, "{") {
		out = append(out, wrongRequest{"a long path", r.target(func(string) string { return long[:10_000] }), ""})
	}
	if r.RequestBody == nil {
		return out
	}
	bodies := map[string]string{
		"some unknown keys": "{" + repeated(`"k%d":1`, ",", 1200) + "}",
		"many unknown keys": "{" + repeated(`"k%d":1`, ",", 20_000) + "}",
		"a long key":        `{"` + long + `":1}`,
		"broken JSON":       `{"a":"` + long,
		"a long list":       "[" + repeated("1", ",", 450_000) + "]",
		"too many bytes":    strings.Repeat(long, 6),
	}
	if len(r.keys) > 0 {
		each := func(value string) string { return `{"` + strings.Join(r.keys, `":`+value+`,"`) + `":` + value + `}` }
		bodies["long texts"] = each(`"` + long[:len(long)/len(r.keys)] + `"`)
		bodies["lists of wrong items"] = each("[" + repeated("[]", ",", 40_000/len(r.keys)) + "]")
		bodies["longer lists of wrong items"] = each("[" + repeated("1", ",", 450_000/len(r.keys)) + "]")
	}
	for _, what := range slices.Sorted(maps.Keys(bodies)) {
		out = append(out, wrongRequest{what, target, bodies[what]})
	}
	return out
}

// maxAllocated returns the bytes that a refusal may allocate. The parser of YAML needs a few hundred bytes for each byte
// of a definition, also of a correct one.
func (r apiRoute) maxAllocated(body string) uint64 {
	if r.RequestBody != nil {
		if _, takesYAML := r.RequestBody.Content["application/yaml"]; takesYAML {
			return uint64(24<<20 + 500*min(len(body), state.MaxAddedText))
		}
	}
	return 40 << 20
}

// The test is not parallel, because it counts what the whole process allocates. That includes the client, and garbage.
func TestEveryRefusalIsCheap(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	const maxAnswer = 8 << 10
	inRoutesCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Leader()
		for _, r := range routesOf(m) {
			for _, wrong := range r.wrongRequests() {
				var before, after runtime.MemStats
				end := logEnd(c)
				runtime.ReadMemStats(&before)
				status, answer := m.Reply(r.method, wrong.target, r.contentType(), wrong.body)
				runtime.ReadMemStats(&after)
				if status/100 != 4 {
					t.Errorf("%s with %s is not refused: %d %.200s", r, wrong.what, status, answer)
				}
				if len(answer) > maxAnswer {
					t.Errorf("%s with %s gets %d bytes: %.200s", r, wrong.what, len(answer), answer)
				}
				if allocated := after.TotalAlloc - before.TotalAlloc; allocated > r.maxAllocated(wrong.body) {
					t.Errorf("%s with %s allocates %d MiB", r, wrong.what, allocated>>20)
				}
				if grown := logEnd(c) - end; grown > 0 {
					t.Errorf("%s with %s has added %d entries to the log", r, wrong.what, grown)
				}
			}
		}
	})
}
