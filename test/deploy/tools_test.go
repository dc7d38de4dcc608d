package deploy_test

// These tests cover what Helm and Flux do to a chart and its values.

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// chartWithVersions returns a copy of the chart with other versions.
func chartWithVersions(t *testing.T, version, appVersion string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(chart)); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("{apiVersion: v2, name: rota, version: %q, appVersion: %q}", version, appVersion)
	if err := os.WriteFile(filepath.Join(dir, "Chart.yaml"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

func helmInstallsAndUpgrades(t *testing.T, k *peers.KubernetesAPI) {
	// No kubelet runs here, so the pod of the hook would never end.
	install := func(t *testing.T, dir, release, namespace, values string) {
		t.Helper()
		_, err := helm(t, values, "upgrade", "--install", release, dir, "--namespace", namespace, "--create-namespace",
			"--kubeconfig", k.Admin(), "--no-hooks")
		if err != nil {
			t.Fatal(err)
		}
	}

	t.Run("versions and names", func(t *testing.T) {
		// The version has a digest as from Flux. Its label is cut directly after the plus sign.
		long := "1.2.3-" + strings.Repeat("a", 51) + "+0123456789ab"
		for i, version := range []string{"1.2.3+0123456789ab", long} {
			namespace := fmt.Sprint(2024 + i)
			release := []string{"no", "on"}[i]
			install(t, chartWithVersions(t, version, "v"+version), release, namespace, "{mode: raft, secrets: ['007']}")
			image := k.Kubectl("", "get", "statefulset", "-n", namespace, "-o", "jsonpath={..image}")
			if want, _, _ := strings.Cut("ghcr.io/rota-dns/rota:v"+version, "+"); image != want {
				t.Errorf("the image is %s, want %s", image, want)
			}
		}
	})

	for mode, kind := range map[string]string{"kubernetes": "daemonset", "alone": "statefulset"} {
		t.Run("ports in mode "+mode, func(t *testing.T) {
			const (
				noDNS    = "{}"
				ownPorts = "{domain: lb.example.org}"
				hostPort = "{domain: lb.example.org, hostPort: true}"
			)
			want := map[string]string{ownPorts: "api= dns= dns-tcp= ", hostPort: "api= dns=53 dns-tcp=53 ", noDNS: "api= "}
			for _, dns := range []string{noDNS, ownPorts, hostPort, ownPorts, noDNS, hostPort, noDNS} {
				install(t, chart, mode, mode, fmt.Sprintf("{mode: %s, dns: %s}", mode, dns))
				got := k.Kubectl("", "get", kind+",deployment", "-n", mode, "-o",
					"jsonpath={range .items[*].spec.template.spec.containers[*].ports[*]}{.name}={.hostPort} {end}")
				if got != want[dns] {
					t.Errorf("with dns: %s the ports are %q, want %q", dns, got, want[dns])
				}
			}
		})
	}

	t.Run("ports after a change to raft", func(t *testing.T) {
		const dns = "dns: {domain: lb.example.org}\n"
		install(t, chart, "grows", "grows", dns+"mode: alone")
		install(t, chart, "grows", "grows", dns+"mode: raft\nraft: {replicas: 1}\nconfig: {cluster: {id: old}}")
		got := strings.Fields(k.Kubectl("", "get", "statefulset", "-n", "grows", "-o", "jsonpath={..ports[*].name}"))
		if slices.Sort(got); !slices.Equal(got, []string{"api", "cluster", "dns", "dns-tcp"}) {
			t.Errorf("the ports are %q", got)
		}
	})
}

// configurationOf returns the configuration that the chart makes of these values, as YAML 1.2 reads it.
func configurationOf(t *testing.T, values string) map[string]any {
	t.Helper()
	all := objects(t, template(t, values))
	text := all[slices.IndexFunc(all, func(o object) bool { return o.Kind == "ConfigMap" })].Data["rota.yaml"]
	return parseYAML(t, text)
}

func parseYAML(t *testing.T, text string) (out map[string]any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &out); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return out
}

// checkArrives checks that Helm passes a part of a configuration on without changes.
func checkArrives(t *testing.T, text string) {
	t.Helper()
	got := configurationOf(t, "{kubernetes: {enabled: false}, config: "+text+"}")
	for key, want := range parseYAML(t, text) {
		if diff := cmp.Diff(want, got[key]); diff != "" {
			t.Errorf("%s has changed:\n%s", text, diff)
		}
	}
}

var (
	booleanInYAML11 = regexp.MustCompile(`^(?i:y|n|yes|no|on|off)$`)
	describesOff    = regexp.MustCompile(`; off: `) // for keys that take other text as well
)

// schema is a part of a JSON Schema.
type schema struct {
	Ref                  string `json:"$ref"`
	Description          string
	Enum                 []any
	AnyOf                []schema
	Properties           map[string]schema
	AdditionalProperties json.RawMessage
	Items                *schema
	Defs                 map[string]schema `json:"$defs"`
}

// booleanWords returns a value for each place at which the schema has a key or word that YAML 1.1 reads as a boolean.
func (s schema) booleanWords(defs map[string]schema, visited []string) (out []string) {
	add := func(format string, inner schema) {
		for _, text := range inner.booleanWords(defs, visited) {
			out = append(out, fmt.Sprintf(format, text))
		}
	}
	if name, ok := strings.CutPrefix(s.Ref, "#/$defs/"); ok && !slices.Contains(visited, name) {
		visited = append(slices.Clone(visited), name)
		add("%s", defs[name])
	}
	for _, word := range s.Enum {
		if booleanInYAML11.MatchString(fmt.Sprint(word)) {
			out = append(out, fmt.Sprint(word))
		}
	}
	if describesOff.MatchString(s.Description) {
		out = append(out, "off")
	}
	for _, choice := range s.AnyOf {
		add("%s", choice)
	}
	for key, value := range s.Properties {
		if booleanInYAML11.MatchString(key) {
			out = append(out, "{"+key+": word}")
		}
		add("{"+key+": %s}", value)
	}
	if s.Items != nil {
		add("[%s]", *s.Items)
	}
	var named schema
	if json.Unmarshal(s.AdditionalProperties, &named) == nil {
		add("{name: %s}", named)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// A new key with such a word fails this test until rota.restoreWords in the chart knows it.
func TestEveryWordOfTheSchemaArrives(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "config/rota.schema.json"))
	if err != nil {
		t.Fatal(err)
	}
	var s schema
	if err := json.Unmarshal(text, &s); err != nil {
		t.Fatal(err)
	}
	places := s.booleanWords(s.Defs, nil)
	if !slices.Contains(places, "{notify: [{on: word}]}") || !slices.Contains(places, "{publish: {name: {proxy: off}}}") {
		t.Fatalf("the search has found only %q", places)
	}
	for _, place := range places {
		checkArrives(t, place)
	}
}

func TestOtherValuesArrive(t *testing.T) {
	checkArrives(t, `{
		sites: {oslo: {serves: [SE, NO, {file: more}], at: [59.91, 10.75]}, bergen: {serves: NO}, rest: {serves: []}},
		notify: ["https://example.org/hook", {"on": [all]}],
		publish: {url: "rfc2136://192.0.2.53/example.org", quoted: {proof: "off"}, block: {proof: {within: 1m}, dry_run: false}},
		services: {www.example.org: {ttl: 2147483647, x-texts: {proxy: false, a: "0123", b: "1.10", c: "no", d: 12:30, e: 123456789012}}}}`)
	discover := configurationOf(t, "kubernetes: {inside: no}")["discover"].([]any)
	if inside := discover[0].(map[string]any)["inside"]; inside != "no" {
		t.Errorf("kubernetes.inside arrives as %#v", inside)
	}
}
