package kube

import (
	"math"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// dnsEndpoint has the fields that rota needs of a DNSEndpoint, the CRD of external-dns. DeepCopyObject copies only its metadata, which is enough for Events.
type dnsEndpoint struct {
	metav1.PartialObjectMetadata `json:",inline"`

	Spec struct {
		Endpoints []struct {
			DNSName    string   `json:"dnsName"`
			RecordType string   `json:"recordType"`
			RecordTTL  int64    `json:"recordTTL"`
			Targets    []string `json:"targets"`

			ProviderSpecific []struct {
				Name  string `json:"name"`
				Value string `json:"value"`
			} `json:"providerSpecific"`
		} `json:"endpoints"`
	} `json:"spec"`
}

// asksForProxy reports whether a record of a name asks for Cloudflare's proxy.
func (d *dnsEndpoint) asksForProxy(n rota.Name) bool {
	for _, e := range d.Spec.Endpoints {
		if name, err := rota.ParseName(e.DNSName); err != nil || name != n {
			continue
		}
		for _, setting := range e.ProviderSpecific {
			if strings.HasSuffix(setting.Name, "/"+proxiedAnnotation) && isTrue(setting.Value) {
				return true
			}
		}
	}
	return false
}

// dnsEndpoint adds the names of a DNSEndpoint. It names no port, so there is no default check.
func (t *translation) dnsEndpoint(d *dnsEndpoint) {
	if len(d.Spec.Endpoints) == 0 || !t.reader.mayAsk(d) {
		return
	}
	if len(d.Spec.Endpoints) > maxHostnames {
		t.notices.warn(d, "BadHostname", "its records are refused: want at most %d. Names that were published before stay.", maxHostnames)
		t.keepNames(keyOf(d))
		return
	}
	checks, annotated := t.checks.annotated(d)
	if !annotated {
		checks = t.source.Endpoint.Checks
	}
	for _, e := range d.Spec.Endpoints {
		if !slices.Contains([]string{"A", "AAAA", "CNAME"}, e.RecordType) {
			t.notices.warn(d, "NotPublished", "%s %s is not published: rota takes the types A, AAAA and CNAME", short(e.DNSName), short(e.RecordType))
			continue
		}
		n, err := t.reader.hostname(e.DNSName, d.Namespace)
		if err != nil {
			t.notices.warn(d, "BadHostname", "%v", err)
			continue
		}
		to, err := t.reader.parseTargets(e.Targets)
		if err != nil {
			t.notices.warn(d, "BadTarget", "the targets of %s are refused: %v. The addresses stay as they were.", n.Short(), err)
		}
		c := t.claimOfTargets(to, t.checks.chosen(checks, nil, hostOf([]rota.Name{n}), false))
		if e.RecordTTL > 0 && e.RecordTTL <= math.MaxInt32 {
			c.service.TTL = uint32(e.RecordTTL)
		}
		t.claim(d, n, c)
	}
}
