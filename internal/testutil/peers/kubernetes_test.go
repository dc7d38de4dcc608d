package peers

import (
	"errors"
	"net/http"
	"strings"
	"testing"
)

// The API server knows its users and their rights, and keeps its data when it is killed and etcd forgets the history.
func TestKubernetesAPI(t *testing.T) {
	k := StartKubernetesAPI(t, Place{})
	k.Kubectl(`{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, ports: [{port: 8000}]}}`, "apply", "-f", "-")

	reader := k.User("reader", KubernetesRule{Groups: []string{""}, Resources: []string{"services"}, Verbs: []string{"list"}})
	if got := k.Kubectl("", "--kubeconfig", reader, "get", "services", "-o", "name"); !strings.Contains(got, "service/web\n") {
		t.Errorf("the reader sees %q", got)
	}
	if got := k.Kubectl("", "auth", "can-i", "list", "services", "--as", "reader"); got != "yes\n" {
		t.Errorf("may the reader list services? %q", got)
	}
	k.Compact()
	k.Kill()
	if err := k.admin.Do(http.MethodGet, "/readyz", nil, nil); err == nil {
		t.Error("the API server answers after it was killed")
	}
	k.Restart()
	var web struct{ Spec struct{ Type string } }
	k.Do(http.MethodGet, "/api/v1/namespaces/default/services/web", nil, &web)
	if web.Spec.Type != "LoadBalancer" {
		t.Errorf("after a restart the Service has the type %q", web.Spec.Type)
	}
	// The first version of the data is forgotten.
	err := k.admin.Do(http.MethodGet, "/api/v1/services?resourceVersion=1&resourceVersionMatch=Exact", nil, nil)
	var refused *KubernetesRefusal
	if !errors.As(err, &refused) || refused.Code != http.StatusGone {
		t.Errorf("an old version of the data: %v, want status 410", err)
	}
}
