//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Replicas without a disk begin a rollover, and find the old key beside the configured one.
func TestKeysUnderLease(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	k := peers.StartKubernetesAPI(t, peers.Place{})
	k.Kubectl("", "apply", "-f", repository+"/deploy/kubernetes/addresses-only.yaml")
	user, secret := k.User("system:serviceaccount:rota:rota"), t.TempDir()
	all := instances(t, fmt.Sprintf(`
node: {name: "${NAME}", data_dir: "${DATA}"}
api: {listen: ""}
cluster: {election: kubernetes, lease: {namespace: rota}}
dns: {listen: "${HOST}%s", zones: {example.test: {ns: ns.example.net, delegated: false, dnssec: {key: {file: "${KEY}"}}}}}
services: {www.example.test: {endpoints: [192.0.2.1]}}
`, dnsPort), "pod-a", "pod-b")
	for earlier, algorithm := range []uint8{dns.ECDSAP256SHA256, dns.ED25519} {
		key := dns.DNSKEY{Flags: 257, Protocol: 3, Algorithm: algorithm}
		private, err := key.Generate(256)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(secret, fmt.Sprintf("Kexample.test._%03d_%05d.private", algorithm, key.KeyTag()))
		if err := os.WriteFile(path, []byte(key.PrivateKeyString(private)), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, i := range all {
			i.env = append(i.env, "KUBECONFIG="+user, "KEY="+path)
			i.begin()
		}
		for _, i := range all {
			i.ready()
			eventually(t, i.name+" answers with the address and a signature of each key", func() bool {
				in, err := dns.Exchange(new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA).SetEdns0(1232, true), i.dns)
				return err == nil && len(in.Answer) == 2+earlier
			})
		}
		for _, i := range all {
			i.down()
			if err := os.RemoveAll(i.data); err != nil {
				t.Fatal(err)
			}
		}
	}
}
