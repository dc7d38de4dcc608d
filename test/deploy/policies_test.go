package deploy_test

// These tests cover the values with which the chart meets the policies of a cluster.

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// podsOf returns the pod of the workload, and the pod that validates an upgrade.
func podsOf(t *testing.T, values string) (pods []corev1.PodSpec) {
	t.Helper()
	for _, o := range objects(t, template(t, values, "--is-upgrade")) {
		decoded, _, err := strictDecoder(t).Decode([]byte(o.text), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		switch x := decoded.(type) {
		case *appsv1.Deployment:
			pods = append(pods, x.Spec.Template.Spec)
		case *corev1.Pod:
			pods = append(pods, x.Spec)
		}
	}
	if len(pods) != 2 {
		t.Fatalf("%s: %d pods", values, len(pods))
	}
	return pods
}

func TestUserOfThePods(t *testing.T) {
	number := func(n *int64) string {
		if n == nil {
			return "-"
		}
		return fmt.Sprint(*n)
	}
	for values, want := range map[string]string{
		"": "65532 65532 65532, ping 65532 65532",
		"podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}": "- - -, ping 0 2147483647",
		"podSecurityContext: {runAsUser: 1000680000, runAsGroup: 1000680000}":    "1000680000 1000680000 65532, ping 1000680000 1000680000",
		"podSecurityContext: {sysctls: []}":                                      "65532 65532 65532",
		"securityContext: {runAsGroup: 7}":                                       "65532 65532 65532, ping 7 7",
	} {
		for _, pod := range podsOf(t, values) {
			c := pod.SecurityContext
			got := number(c.RunAsUser) + " " + number(c.RunAsGroup) + " " + number(c.FSGroup)
			for _, s := range c.Sysctls {
				got += ", ping " + s.Value
			}
			if got != want {
				t.Errorf("%s: %s, want %s", values, got, want)
			}
			if !*c.RunAsNonRoot || !*pod.Containers[0].SecurityContext.ReadOnlyRootFilesystem {
				t.Errorf("%s has removed other defaults", values)
			}
		}
	}
}

// With --reuse-values, the values of an older chart lack the security contexts.
func TestSecurityContextsWithoutTheirValues(t *testing.T) {
	if diff := cmp.Diff(podsOf(t, ""), podsOf(t, "{podSecurityContext: null, securityContext: null}")); diff != "" {
		t.Error(diff)
	}
}

func TestImageWithADigest(t *testing.T) {
	digest := "sha256:" + strings.Repeat("0f", 32)
	for tag, want := range map[string]string{"": "a.test/rota@", "2": "a.test/rota:2@"} {
		for _, pod := range podsOf(t, fmt.Sprintf("image: {repository: a.test/rota, tag: %q, digest: %q}", tag, digest)) {
			if got := pod.Containers[0].Image; got != want+digest {
				t.Errorf("the image is %s, want %s", got, want+digest)
			}
		}
	}
}

func TestServiceAccount(t *testing.T) {
	for values, want := range map[string]struct{ used, created string }{
		"{}":                          {"rota", "rota"},
		"{name: mine}":                {"mine", ""},
		"{name: mine, create: false}": {"mine", ""},
		"{name: mine, create: true}":  {"mine", "mine"},
	} {
		manifest, created := template(t, "serviceAccount: "+values), ""
		for _, o := range objects(t, manifest) {
			if o.Kind == "ServiceAccount" {
				created = o.Metadata.Name
			}
		}
		isUsed := strings.Contains(manifest, "serviceAccountName: "+want.used+"\n")
		hasRights := strings.Contains(manifest, "{kind: ServiceAccount, name: "+want.used+",")
		if created != want.created || !isUsed || !hasRights {
			t.Errorf("%s: creates %q; %s is used: %t, and has rights: %t", values, created, want.used, isUsed, hasRights)
		}
	}
}

// keySchema is a JSON Schema that restricts only keys. rota judges the values, because Helm changes the types of some.
type keySchema struct {
	Properties           map[string]*keySchema `json:"properties,omitempty"`
	PatternProperties    map[string]struct{}   `json:"patternProperties,omitempty"`
	AdditionalProperties *bool                 `json:"additionalProperties,omitempty"`
	Items                *keySchema            `json:"items,omitempty"`
}

// allow adds the keys that a part of rota's schema allows.
func (k *keySchema) allow(s schema, defs map[string]schema) {
	if name, ok := strings.CutPrefix(s.Ref, "#/$defs/"); ok {
		k.allow(defs[name], defs)
	}
	for _, choice := range s.AnyOf {
		k.allow(choice, defs)
	}
	if s.Items != nil {
		if k.Items == nil {
			k.Items = &keySchema{}
		}
		k.Items.allow(*s.Items, defs)
	}
	if string(s.AdditionalProperties) != "false" {
		return
	}
	if k.Properties == nil {
		k.Properties = map[string]*keySchema{}
		k.PatternProperties, k.AdditionalProperties = map[string]struct{}{"^(_|x-)": {}}, new(false)
	}
	for key, value := range s.Properties {
		if k.Properties[key] == nil {
			k.Properties[key] = &keySchema{}
		}
		k.Properties[key].allow(value, defs)
	}
}

var copiedKeys = regexp.MustCompile(`(?s)("kubernetes": \{.*?"properties": \{\n).*?( +"enabled": \{"type": "boolean"\},\n +"namespaces")`)

// The values below `kubernetes` become a discover block, so the chart's schema has the keys of that block.
func TestSchemaHasTheKeysOfTheDiscoverBlock(t *testing.T) {
	var config schema
	if err := json.Unmarshal(readFile(t, filepath.Join(root, "config/rota.schema.json")), &config); err != nil {
		t.Fatal(err)
	}
	blocks := config.Defs["discover"].AnyOf
	isKubernetes := func(s schema) bool { _, ok := s.Properties["kubeconfig"]; return ok }
	var block keySchema
	block.allow(blocks[slices.IndexFunc(blocks, isKubernetes)], config.Defs)
	delete(block.Properties, "namespaces") // the chart reads this value itself

	var lines string
	for _, key := range slices.Sorted(maps.Keys(block.Properties)) {
		text, err := json.Marshal(block.Properties[key])
		if err != nil {
			t.Fatal(err)
		}
		lines += fmt.Sprintf("        %q: %s,\n", key, text)
	}
	path := filepath.Join(chart, "values.schema.json")
	old := string(readFile(t, path))
	if !copiedKeys.MatchString(old) {
		t.Fatalf("%s has no place for the keys", path)
	}
	sameFile(t, path, copiedKeys.ReplaceAllString(old, "${1}"+lines+"${2}"))
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
