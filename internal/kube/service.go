package kube

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

const dnsPort = 53

// namedService is a Service with the endpoints of its DNS names.
type namedService struct {
	service     *corev1.Service
	endpoints   []rota.Endpoint
	index       int  // of its own service in translation.out
	atNodes     bool // its addresses are those of nodes
	needsStatus bool // an address works only while rota has it in the status
}

// service adds the service of a Service, and claims its names.
func (t *translation) service(s *corev1.Service) {
	managed := s.Spec.Type == corev1.ServiceTypeLoadBalancer && t.managed(s)
	names := t.reader.hostnames(s)
	if takes(t.source, s) {
		names = append(names, t.reader.templateNames(s)...)
	}
	if !managed && len(names) == 0 {
		return
	}
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		t.noticePodsWithHostname(s, names[0])
	}
	//lint:ignore SA1019 manifests still have loadBalancerIP
	if managed && s.Spec.LoadBalancerIP != "" {
		t.notices.warn(s, "LoadBalancerIPIgnored", "spec.loadBalancerIP has no effect: the Service gets the addresses of nodes. Choose those with the annotation %s.", AnnotationNodes)
	}
	to, elsewhere := targets{}, false
	if len(names) > 0 {
		to, elsewhere = t.reader.annotatedTargets(s)
	}
	if !elsewhere && !managed {
		to = t.reader.targetsOfOthers(s)
		elsewhere = len(to.hosts) > 0
	}
	var c claim
	if managed || !elsewhere {
		own := t.addService(s, managed, hostOf(names))
		if own == nil {
			return
		}
		c = t.claimOfService(own)
	}
	if elsewhere {
		c = t.claimOfTargets(to, t.checks.ofService(s, hostOf(names), nil, false))
	}
	t.acted.note(s, AnnotationCheck)
	c.service.TTL = t.reader.ttl(s, names)
	c.rules = []forwarding{{backends: []backend{{service: keyOf(s), weight: 1}}}}
	for _, n := range names {
		t.claim(s, n, c)
	}
}

// noticePodsWithHostname tells a headless Service and its pods that these get no names of their own. Those of a StatefulSet have such names in the cluster's
// DNS and from external-dns.
func (t *translation) noticePodsWithHostname(s *corev1.Service, name rota.Name) {
	told := false
	for _, x := range t.slices[keyOf(s)] {
		for _, e := range x.Endpoints {
			if e.Hostname == nil {
				continue
			}
			const cure = "rota publishes names of Services only. For a name of one pod, make a Service that selects only this pod."
			if !told {
				t.notices.warn(s, "NoPodNames", "its pods get no DNS names of their own below %s: %s", name.Short(), cure)
				told = true
			}
			if e.TargetRef != nil && e.TargetRef.UID != "" {
				pod := &metav1.PartialObjectMetadata{
					TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}, ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: e.TargetRef.Name, UID: e.TargetRef.UID},
				}
				t.notices.inform(pod, "NoPodNames", "the pod does not get the DNS name %s.%s: %s", *e.Hostname, name.Short(), cure)
			}
		}
	}
}

// claimOfService returns a claim for a name with the addresses of a Service.
func (t *translation) claimOfService(s *namedService) claim {
	c := claim{service: t.source.Service}
	c.service.SameAs, c.service.Endpoints = t.out[s.index].Name, s.endpoints
	return c
}

// addService adds the service that stands for a Service, such as web.default.kubernetes. host is the name that checks ask for. It returns nil if the
// Service can have no addresses.
func (t *translation) addService(s *corev1.Service, managed bool, host string) *namedService {
	v := t.source.Service
	v.Name, v.Zone, v.Publish, v.Labels = serviceName(t.source, s.Namespace, s.Name), zone(t.source), nil, t.labels(keyOf(s))
	v.Records, v.Policy.Place, v.Policy.Stay, v.Policy.SpillAbove = nil, "", false, 0 // a status has only addresses, and the same for all clients
	if managed {
		v.Publish = t.source.StatusPublish
	}
	if isPortOf(s, dnsPort) { // resolvers have its addresses from the delegation, so a hold would only close the port to them
		v.Safety.MinHold = 0
	}
	old := cmp.Or(t.before[v.Name], &rota.Service{})
	atNodes := managed || s.Spec.Type == corev1.ServiceTypeNodePort
	nameChecks := t.checks.ofService(s, host, t.checks.checkedBefore(s), atNodes)
	checks := nameChecks
	switch {
	case !managed || t.proxy:
	case t.cluster.inside:
		checks, nameChecks = t.checks.fromInside(s, nameChecks)
	default:
		chosen := t.checks.choseChecks(s)
		checks = t.checks.withoutStatus(s, nameChecks, chosen)
		if !chosen {
			nameChecks = checks
		}
	}
	if len(old.Endpoints) > 0 {
		checks = reuse(old.Endpoints[0].Checks, checks)
	}
	told := len(*t.notices)
	at, ok := t.servingOf(s, managed, len(checks) > 0)
	if !ok {
		return nil
	}
	own := &namedService{service: s, index: len(t.out), atNodes: atNodes, needsStatus: managed && !t.proxy && len(v.Publish) > 0}
	if v.Endpoints = t.endpoints(at, checks); len(at) == 0 {
		v.Endpoints = t.nodes.keep(s, old, checks)
	} else {
		if own.needsStatus && old.RemovalDelay > 0 {
			v.Endpoints = t.withFormer(s, v.Endpoints, old, checks)
		}
		v.Endpoints = t.withHeld(v.Endpoints, old, checks)
	}
	if managed && !t.proxy {
		v.Endpoints = t.ports.guard(s, v.Endpoints)
	}
	if len(v.Endpoints) == 0 && len(*t.notices) == told {
		t.notices.warn(s, "NoAddress", "the Service has no address, because %s", t.nodes.whyNoAddress(s, managed))
	}
	t.markNodes(s, v.Endpoints)

	own.endpoints = slices.Clone(v.Endpoints)
	if !reflect.DeepEqual(checks, nameChecks) {
		for i := range own.endpoints {
			if e := &own.endpoints[i]; !e.Monitor.IsValid() { // kube-proxy opens the port at the address itself, not where it is checked
				e.Checks = nameChecks
			}
		}
	}
	if own.needsStatus {
		t.markPending(s, own.endpoints)
		t.drainAfterNames(&v)
	}
	v.Endpoints = reuse(old.Endpoints, v.Endpoints)
	own.endpoints = reuse(v.Endpoints, own.endpoints)
	t.out, t.served[v.Name] = append(t.out, v), own
	for _, p := range s.Spec.Ports {
		if isTCP(p) && s.Spec.Type == corev1.ServiceTypeLoadBalancer {
			t.byTCPPort[uint16(p.Port)] = append(t.byTCPPort[uint16(p.Port)], own)
		}
	}
	return own
}

// reuse returns old if both are equal. Later comparisons of the same slice cost nothing.
func reuse[T any](old, now []T) []T {
	if reflect.DeepEqual(old, now) {
		return old
	}
	return now
}

// zone returns the domain of the services that stand for Services of the cluster, such as kubernetes.
func zone(s *rota.KubernetesSource) rota.Name { return rota.Name(s.Name + ".") }

// serviceName returns the name that a Service has in rota, such as web.default.kubernetes.
func serviceName(s *rota.KubernetesSource, namespace, name string) rota.Name {
	return rota.Name(name+"."+namespace+".") + zone(s)
}

// objectName is the reverse of serviceName. It returns false for other names.
func objectName(s *rota.KubernetesSource, n rota.Name) (namespace, name string, ok bool) {
	rest, ok := strings.CutSuffix(string(n), "."+string(zone(s)))
	if !ok {
		return "", "", false
	}
	name, namespace, ok = strings.Cut(rest, ".")
	return namespace, name, ok && name != "" && namespace != "" && !strings.Contains(namespace, ".")
}
