package deploy_test

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"go.yaml.in/yaml/v4"
)

// The PrometheusRule of the chart has exactly the rules of config/alerts.yaml, which other tests run against nodes.
func TestChartHasTheAlerts(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "config/alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var want any
	if err := yaml.Unmarshal(text, &want); err != nil {
		t.Fatal(err)
	}
	var rule struct{ Spec any }
	for _, o := range objects(t, template(t, "prometheusRule: {enabled: true}")) {
		if o.Kind == "PrometheusRule" {
			if err := yaml.Unmarshal([]byte(o.text), &rule); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !reflect.DeepEqual(rule.Spec, want) {
		t.Errorf("the PrometheusRule has other rules:\n%v", rule.Spec)
	}
}
