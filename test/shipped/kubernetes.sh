# shellcheck shell=bash
# What `rota migrate` writes for programs of Kubernetes, with a real API server. The only node, 192.0.2.10, has a ready pod of the Service shop/web.
. ./tarball.sh

mkdir /tmp/kube
echo 'token,admin,1,system:masters' >/tmp/kube/tokens
openssl genrsa -out /tmp/kube/accounts.key 2>/dev/null
etcd --data-dir /tmp/kube/etcd &>/tmp/kube/etcd.log &
./kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=192.0.2.7 --cert-dir=/tmp/kube --token-auth-file=/tmp/kube/tokens \
	--service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=https://kubernetes.test \
	--service-account-{key,signing-key}-file=/tmp/kube/accounts.key &>/tmp/kube/log &
api() { curl -sSk --fail-with-body -H 'Authorization: Bearer token' -H 'Content-Type: application/yaml' "https://127.0.0.1:6443/$1" "${@:2}"; }
create() { api "$1" --data-binary @- >/tmp/kube/answer || fail "$(cat /tmp/kube/answer)"; }
eventually ok api readyz

create api/v1/namespaces <<<'metadata: {name: shop}'
create api/v1/nodes <<'END'
metadata: {name: one}
status: {addresses: [{type: InternalIP, address: 192.0.2.10}], conditions: [{type: Ready, status: "True"}]}
END
create api/v1/namespaces/shop/services <<'END'
metadata: {name: web}
spec: {type: LoadBalancer, ports: [{port: 80}]}
END
create apis/discovery.k8s.io/v1/namespaces/shop/endpointslices <<'END'
metadata: {name: web, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
endpoints: [{addresses: [10.244.0.2], nodeName: one, conditions: {ready: true}}]
END
cat >/etc/kubeconfig <<'END'
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: token}}]
END
environment() { printf '[Service]\nEnvironment=KUBECONFIG=/etc/kubeconfig TSIG_SECRET=%s\n' $secret | drop_in; }

migrate dnslb
environment
start
eventually 192.0.2.10 addresses web.lb.example.org 127.0.0.1
eventually ' *"ip": "192.0.2.10",?' api api/v1/namespaces/shop/services/web

migrate external-dns 3
name_server externaldns-key hmac-sha512
environment
start
eventually 192.0.2.10 addresses web.shop.example.org 192.0.2.53
