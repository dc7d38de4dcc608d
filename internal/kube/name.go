package kube

import (
	"fmt"
	"math"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// maxHostnames limits how many names one object may ask for.
const maxHostnames = 100

// either returns the value of rota's annotation, or else that of external-dns, with the key that has it.
func either(o *metav1.ObjectMeta, own, external string) (key, value string) {
	if v, ok := o.Annotations[own]; ok {
		return own, strings.TrimSpace(v)
	}
	return external, strings.TrimSpace(o.Annotations[external])
}

// templateNames returns the names that the configuration gives a Service of type LoadBalancer.
func (t *translation) templateNames(o object) []rota.Name {
	var out []rota.Name
	for _, x := range t.source.Names {
		n, err := x.For(o.GetName(), o.GetNamespace())
		if err != nil {
			t.notice(o, "BadName", "the Service gets no DNS name: %v", err)
		} else if n != "" {
			out = append(out, n)
		}
	}
	return out
}

// hostnames returns the names that an object asks for and may have. If one is refused, the old names of the object stay, because it may replace
// one of them.
func (t *translation) hostnames(o object, meta *metav1.ObjectMeta, more ...string) []rota.Name {
	key, value := either(meta, AnnotationHostname, externalHostname)
	asked := append(words(value), more...)
	var out []rota.Name
	refused := false
	if len(value) > maxAnnotation || len(asked) > maxHostnames {
		t.notice(o, "BadHostname", "annotation %s is refused: want at most %d names in %d bytes", key, maxHostnames, maxAnnotation)
		refused, asked = true, nil
	}
	for _, s := range asked {
		n, err := t.hostname(s, meta.Namespace)
		if err != nil {
			refused = true
			t.notice(o, "BadHostname", "%v. Names that were published before stay.", err)
			continue
		}
		out = append(out, n)
	}
	if refused {
		for _, n := range t.oldNames[keyOf(o)] {
			if t.allowed(n, meta.Namespace) {
				out = append(out, n)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (t *translation) hostname(s, namespace string) (rota.Name, error) {
	n, err := rota.ParseName(s)
	if err != nil {
		return "", fmt.Errorf("host name %q is refused: %w", short(s), err)
	}
	host := strings.TrimPrefix(string(n), "*.")
	if strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" || n.Labels() < 2 {
		return "", fmt.Errorf("host name %q is refused: want letters, digits and hyphens between dots", short(s))
	}
	if !t.allowed(n, namespace) {
		return "", fmt.Errorf("host name %s is refused: namespace %s may not have it; `hostnames:` of the source says who may have which names", short(n.Short()), namespace)
	}
	return n, nil
}

// allowed reports whether the configuration lets a namespace have a name.
func (t *translation) allowed(n rota.Name, namespace string) bool {
	return slices.ContainsFunc(t.source.Hostnames, func(g rota.NameGrant) bool {
		who := len(g.Namespaces) == 0 || slices.ContainsFunc(g.Namespaces, func(p string) bool {
			ok, err := path.Match(p, namespace)
			return err == nil && ok
		})
		return who && slices.ContainsFunc(g.Domains, n.In)
	})
}

// ttl returns the TTL that an object asks for, in seconds.
func (t *translation) ttl(o object, meta *metav1.ObjectMeta, names []rota.Name) uint32 {
	key, value := either(meta, AnnotationTTL, externalTTL)
	if value == "" {
		return t.source.Service.TTL
	}
	seconds, err := strconv.ParseUint(value, 10, 32)
	if err != nil {
		var d time.Duration
		d, err = time.ParseDuration(value)
		seconds = uint64(max(0, d) / time.Second)
	}
	if err == nil && seconds > 0 && seconds <= math.MaxInt32 {
		return uint32(seconds)
	}
	t.notice(o, "BadTTL", "annotation %s is refused: %q is neither seconds above 0 nor a time such as 1m. The TTL stays.", key, short(value))
	for _, n := range names {
		if old := t.before[n]; old != nil {
			return old.TTL
		}
	}
	return t.source.Service.TTL
}

// targets returns the addresses that an object names instead of those of the nodes. ok is false if it names none.
func (t *translation) targets(o object, meta *metav1.ObjectMeta, names []rota.Name) (out []serving, ok bool) {
	key, value := either(meta, AnnotationTarget, externalTarget)
	if value == "" {
		return nil, false
	}
	var err error
	for _, s := range words(value) {
		var a netip.Addr
		if a, err = parseAddress(s); err != nil {
			break
		}
		out = append(out, serving{address: a, labels: t.source.Endpoint.Labels})
	}
	if err == nil && len(out) > 0 && len(value) <= maxAnnotation {
		return sorted(out), true
	}
	if err == nil {
		err = fmt.Errorf("want addresses, at most %d bytes", maxAnnotation)
	}
	t.notice(o, "BadTarget", "annotation %s is refused: %v. The addresses stay as they were.", key, err)
	for _, n := range names {
		if old := t.before[n]; old != nil && old.SameAs == "" && len(old.Endpoints) > 0 {
			for _, e := range old.Endpoints {
				out = append(out, serving{address: e.Address, labels: t.source.Endpoint.Labels})
			}
			return out, true
		}
	}
	return nil, false
}
