package migrate

import (
	"strings"
	"testing"
)

func TestExternalDNS(t *testing.T) {
	const (
		flags    = " --provider=aws --domain-filter=example.org --source=service --txt-prefix=e- "
		call     = "docker run external-dns:v0.22.0" + flags
		template = "--fqdn-template={{.Name}}.example.org "
		lost     = "other addresses than external-dns: "
	)
	values := string(read(t, "external-dns-values.old"))
	// want and not are parts of the output or of the error. Neither may ever contain SECRETAA.
	for _, c := range []struct{ name, text, want, not string }{
		{"new version", call, "annotation_prefix: " + newAnnotationPrefix, "CHANGE"},
		{"old version", "docker run r:5000/external-dns:v0.21.9@sha256:ab" + flags, "annotation_prefix: " + oldAnnotationPrefix, "CHANGE"},
		{"only a digest", "docker run external-dns@sha256:ab" + flags, "CHANGE: the version", "annotation_prefix:"},
		{"both prefixes", call + "--enable-legacy-annotation-prefix", "sources: [service]", "annotation_prefix"},
		{"own prefix", call + "--annotation-prefix=a.b/", "annotation_prefix: a.b/", "CHANGE"},
		{"own and old prefix", call + "--annotation-prefix=a.b/ --enable-legacy-annotation-prefix", "Rename those annotations", ""},
		{"another source", call + "--source=node", "LOST: rota does not read the sources node", "node]"},
		{"only other sources", "sources: [node]", "f:1: rota reads none", ""},
		{"namespaces", call + "--namespace=a,b --namespace=c", "namespaces: [a, b, c]", ""},
		{"only subdomains", call + "--domain-filter=.example.net", "LOST: --domain-filter=.example.net", ""},
		{"lost filters", call + "--exclude-domains=a --exclude-domains=b --crd-source-kind=X", lost + "--crd-source-kind=X --exclude-domains=a --exclude-domains=b.", ""},
		{"several zones", call + "--zone-id-filter=a,b", lost + "--zone-id-filter=a,b", ""},
		{"no IPv6", call + "--managed-record-types=A", lost + "--managed", ""},
		{"filters without effect", call + "--no-ignore-ingress-tls-spec --crd-source-kind=DNSEndpoint --exclude-domains=", "sources:", "LOST"},
		{"tls sections ignored", call + "--ignore-ingress-tls-spec", "ignore_ingress_tls: true", "LOST"},
		{"tls sections read", call + "--ignore-ingress-tls-spec=false", "sources:", "ignore_ingress_tls"},
		{"tls sections unknown", call + "--ignore-ingress-tls-spec=$A", lost + "--ignore-ingress-tls-spec", "ignore_ingress_tls"},
		{"one Gateway", call + "--gateway-namespace=infra --gateway-name=public", "gateways: [infra/public]", "LOST"},
		{"Gateways by name", call + "--gateway-name=public", `gateways: ["*/public"]`, "LOST"},
		{"Gateways by label", call + "--gateway-label-filter=dns=public", `gateway_selector: "dns=public"`, "LOST"},
		{"unknown Gateways", call + "--gateway-label-filter=$(A)", "gateway_selector: change-me", ""},
		{"Gateways in the chart", "{sources: [gateway-httproute], gatewayNamespace: infra}", "infra/*", ""},
		{"Gateways elsewhere", call + "--source=gateway-httproute --namespace=a", "CHANGE: rota reads Gateways only", ""},
		{"ListenerSets", call + "--source=gateway-httproute --gateway-listener-sets", "gateway-httproute", "listener-sets"},
		{"no ListenerSets", call + "--source=gateway-httproute", "routes of ListenerSets", "LOST"},
		{"template", call + template, `name: "{service}.example.org"`, ""},
		{"template and filter", call + template + "--label-filter=a", "is left out", "{service}"},
		{"template elsewhere", call + "--fqdn-template={{.Name}}.example.net", "is left out", "{service}"},
		{"unknown variable", call + "--label-filter=a!=$B", "selector: change-me", ""},
		{"envFrom", "{image: external-dns, args: [--provider=aws], envFrom: [{secretRef: {name: a}}]}", "CHANGE: external-dns has variables", ""},

		{"no values", "USER-SUPPLIED VALUES:\nnull\n", "sources: [service, ingress]", ""},
		{"dependency", "external-dns: {sources: [crd]}", "sources: [crd]", ""},
		{"variable", "extraArgs: [--ingress-class=$(A)]\nenv: [{name: A, value: b}]", "ingress_classes: [b]", ""},
		{"namespaced", "namespaced: yes", "namespaces: [change-me]", ""},
		{"source namespace", "{namespaced: true, sourceNamespace: a}", "namespaces: [a]", ""},
		{"switch off", "extraArgs: {dry-run: false}", "kubernetes-sigs", "dry_run"},
		{"Bitnami", values, "ignore_ingress_tls: true", "not carried"},
		{"Bitnami's secret", values, "ddns: {secret: {file: tsig.key}}", ""},
		{"no key", "{provider: rfc2136, rfc2136: {host: a, tsigKeyname: ''}}", "servers:", "keys:"},
		{"PowerDNS", "{provider: pdns, pdns: {apiUrl: 'https://a', apiKey: SECRETAA}}", "https://a:8081", ""},
		{"no ClusterRole", "rbac: {clusterRole: false}", "namespaces: [change-me]", ""},
		{"args replace all", "{args: [--provider=aws, --source=crd], sources: [service]}", "sources: [crd]", ""},
		{"proxied by default", "{provider: cloudflare, cloudflare: {apiToken: SECRETAA}}", " proxied: on", "both charts"},
		{"not proxied", `{"provider": "cloudflare", "cloudflare": {"proxied": false}}`, "Bitnami", " proxied: on"},
		{"false in quotes", "{provider: cloudflare, cloudflare: {proxied: 'false'}}", " proxied: on", ""},
		{"false as JSON text", `{"provider": "cloudflare", "cloudflare": {"proxied": "false"}}`, " proxied: on", ""},
		{"not proxied by default", "provider: {name: cloudflare}", "CHANGE: the annotation cloudflare-proxied", " proxied: on"},
		{"either chart", "provider: cloudflare", "CHANGE: the values fit both charts", ""},
		{"unknown keys", "{aws: {only: SECRETAA}, newFilter: [SECRETAA], unset: []}", "in this chart: aws.only, newFilter.", ""},
		{"key of the other chart", "{provider: {name: aws}, zoneIdFilters: [a]}", "in this chart: zoneIdFilters.", ""},
		{"secrets in flags", "extraArgs: {a-token: SECRETAA, b: 'https://u:SECRETAA@a'}", "--a-token --b", ""},
		{"blank in a flag", "extraArgs: [--pdns-api-key SECRETAA]", "f:1: --pdns-api-key is followed by a blank", ""},
		{"map as filter", "COMPUTED VALUES:\nlabelFilter: {a: b}", "f:2: labelFilter has a map", ""},
		{"two documents", "provider: aws\n---\nlabelFilter: a", "f:3: a second YAML document", ""},
		{"no-break space", "provider:\u00a0aws", "f:1: the values are no map", ""},
		{"image as text", "provider: aws\nimage:\n  tag:\u00a0v0.22.0", "f:3: image is text", ""},
		{"bad YAML", "provider:\n\tname: aws", "f:2: a tab", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got string
			if r, err := Convert("external-dns", Input{Name: "f", Text: []byte(c.text)}); err != nil {
				got = err.Error()
			} else {
				got = strings.Join(strings.Fields(strings.ReplaceAll(string(r.Config), "\n#", " ")), " ")
			}
			if !strings.Contains(got, c.want) || c.not != "" && strings.Contains(got, c.not) || strings.Contains(got, "SECRETAA") {
				t.Errorf("want %q, and neither %q nor a secret, in\n%s", c.want, c.not, got)
			}
		})
	}
}
