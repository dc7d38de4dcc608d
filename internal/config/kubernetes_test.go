package config

import (
	"errors"
	"strings"
	"testing"
)

func TestBadKubernetesBlock(t *testing.T) {
	const shared = "hostnames: {domains: example.org, shared: true}"
	o := Options{Selector: func(string) error { return errors.New("found '('") }}
	for in, want := range map[string]string{
		"nodes: {selector: 'a ('}":                              `2:49: "a (" is no selector: found '('`,
		"gateway_classes: 'envoy, cilium'":                      "has to be lower-case letters",
		"gateways: public":                                      "want NAMESPACE/NAME",
		"gateways: ['infra/[a']":                                "want NAMESPACE/NAME",
		"gateway_selector: 'a ('":                               "is no selector",
		"annotation_prefix: a.io":                               "want a domain and a slash",
		"sources: [ingres]":                                     `"ingres"`,
		shared + "}, {type: kubernetes, publish: [], " + shared: `shares names with discover "kubernetes", but has other publishers`,
	} {
		_, err := Parse("f", []byte("dns: {zones: {example.org: {ns: [ns1.example.net]}}}\ndiscover: [{type: kubernetes, "+in+"}]"), o)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", in, err, want)
		}
	}
}

func TestSelectorFault(t *testing.T) {
	cause := `Invalid value: "app:": ` + strings.Repeat("long ", 50) + "rule"
	if got := selectorFault(errors.New("unable to parse requirement: <nil>: " + cause + " (e.g. 'a', regex used for validation is '(a)?')")); got != cause {
		t.Error(got)
	}
}
