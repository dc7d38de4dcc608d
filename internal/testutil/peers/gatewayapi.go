package peers

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// The Go module of the Gateway API contains its CRDs. It is not in go.mod, because rota imports none of its packages.
const (
	gatewayAPIModule = "sigs.k8s.io/gateway-api@v1.5.1"
	gatewayAPISum    = "h1:RqVRIlkhLhUO8wOHKTLnTJA6o/1un4po4/6M1nRzdd0="
)

var gatewayAPIDefinitions = sync.OnceValues(func() (string, error) {
	cmd := exec.Command("go", "mod", "download", "-json", gatewayAPIModule)
	cmd.Dir = os.TempDir() // outside of rota's module, whose go.sum must not change
	out, err := Online(cmd.Output)
	var module struct{ Dir, Sum string }
	if err == nil {
		err = json.Unmarshal(out, &module)
	}
	if err != nil {
		return "", fmt.Errorf("downloading %s: %w\n%s", gatewayAPIModule, err, out)
	}
	if module.Sum != gatewayAPISum {
		return "", fmt.Errorf("%s has the checksum %s, want %s", gatewayAPIModule, module.Sum, gatewayAPISum)
	}
	return filepath.Join(module.Dir, "config", "crd", "standard"), nil
})

// InstallGatewayAPI installs CRDs of the Gateway API's standard channel, such as "gateways", and waits for them.
func (k *KubernetesAPI) InstallGatewayAPI(resources ...string) {
	k.t.Helper()
	dir, err := gatewayAPIDefinitions()
	if err != nil {
		k.t.Fatal(err)
	}
	var files []string
	for _, r := range resources {
		files = append(files, "--filename="+filepath.Join(dir, "gateway.networking.k8s.io_"+r+".yaml"))
	}
	k.Kubectl("", append([]string{"create"}, files...)...)
	for _, r := range resources {
		k.run.await(func() error { return k.admin.Do("GET", "/apis/gateway.networking.k8s.io/v1/"+r, nil, nil) })
	}
}

// ApplyWithStatus applies manifests, and then their status, as their controller would.
func (k *KubernetesAPI) ApplyWithStatus(manifests string) {
	k.t.Helper()
	apply := []string{"apply", "--server-side", "--force-conflicts", "--filename=-"}
	k.Kubectl(manifests, apply...)
	k.Kubectl(manifests, append(apply, "--subresource=status")...)
}

// StartTraefik starts Traefik beside the API server, as its administrator. It ends with the test. If Traefik is not
// installed, the test is skipped, unless ROTA_TRAEFIK=required is set.
func (k *KubernetesAPI) StartTraefik(flags ...string) {
	k.t.Helper()
	program := condaProgram(k.t, "traefik", "scripts/traefik", "ROTA_TRAEFIK")
	// An empty environment keeps Traefik away from a cluster in which the tests themselves may run.
	command := []string{"-i", "KUBECONFIG=" + k.Admin(), program, "--global.checknewversion=false"}
	start(k.t, k.at, "env", "coreutils", k.dir, append(command, flags...)...)
}
