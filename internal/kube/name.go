package kube

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// maxHostnames limits how many names one object may ask for.
const maxHostnames = 100

// objectReader reads which names, TTL and targets an object asks for, and refuses what it may not have.
type objectReader struct {
	*input
	notices *noticeList
}

// templateNames returns the names that the configuration gives a Service of type LoadBalancer.
func (r *objectReader) templateNames(o object) []rota.Name {
	var out []rota.Name
	for _, x := range r.source.Names {
		n, err := x.For(o.GetName(), o.GetNamespace())
		if err != nil {
			r.notices.warn(o, "BadName", "the Service gets no DNS name: %v", err)
		} else if n != "" {
			out = append(out, n)
		}
	}
	return out
}

// mayAsk reports whether an object that asks for names passes the filters, and tells it what has no effect.
func (r *objectReader) mayAsk(o object) bool {
	if why := r.filteredOut(o); why != "" {
		r.notices.inform(o, "NotSelected", "discover %q gives it no names, because %s", r.source.Name, why)
		return false
	}
	r.noticeIgnored(o)
	return true
}

// hostnames returns the names that an object asks for and may have: those of its annotation, and the hosts of its spec. If one of the annotation is
// refused, the old names of the object stay, because it may replace one of them.
func (r *objectReader) hostnames(o object, hosts ...string) []rota.Name {
	key, value := annotation(r.source, o, AnnotationHostname)
	hosts = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(hosts))), func(h string) bool { return h == "" })
	if value == "" && len(hosts) == 0 || !r.mayAsk(o) {
		return nil
	}
	from := ""
	switch o.(type) {
	case *networkingv1.Ingress:
		_, from = externalAnnotation(r.source, o, "ingress-hostname-source")
	case *gatewayRoute:
		_, from = externalAnnotation(r.source, o, "gateway-hostname-source")
	}
	switch strings.ToLower(from) {
	case "":
	case "annotation-only":
		hosts = nil
	case "defined-hosts-only":
		if key == AnnotationHostname {
			r.notices.warn(o, "BadHostname", "annotation %s has no effect with the hostname source %s; remove one of them", key, from)
		}
		value = ""
	default:
		r.notices.warn(o, "BadHostname", "the hostname source %q is refused: want annotation-only or defined-hosts-only. Names that were published before stay.", short(from))
		return r.allowedBefore(o)
	}
	asked := words(value)
	for _, h := range hosts {
		if _, err := r.hostname(h, o.GetNamespace()); err != nil { // many have names that others publish
			r.notices.inform(o, "HostNotAllowed", "%v", err)
		} else {
			asked = append(asked, h)
		}
	}
	var out []rota.Name
	refused := false
	if len(value) > maxAnnotation || len(asked) > maxHostnames {
		r.notices.warn(o, "BadHostname", "its names are refused: want at most %d, and at most %d bytes in annotation %s", maxHostnames, maxAnnotation, cmp.Or(key, AnnotationHostname))
		refused, asked = true, nil
	}
	for _, s := range asked {
		n, err := r.hostname(s, o.GetNamespace())
		if err != nil {
			refused = true
			r.notices.warn(o, "BadHostname", "%v. Names that were published before stay.", err)
			continue
		}
		out = append(out, n)
	}
	if refused {
		out = append(out, r.allowedBefore(o)...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// allowedBefore returns the old names of an object that it may still have.
func (r *objectReader) allowedBefore(o object) []rota.Name {
	return slices.DeleteFunc(slices.Clone(r.oldNames[keyOf(o)]), func(n rota.Name) bool { return !r.allowed(n, o.GetNamespace()) })
}

func parseHostname(s string) (rota.Name, error) {
	n, err := rota.ParseName(s)
	if err != nil {
		return "", fmt.Errorf("host name %q is refused: %w", short(s), err)
	}
	host := strings.TrimPrefix(string(n), "*.")
	if strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" || n.Labels() < 2 {
		return "", fmt.Errorf("host name %q is refused: want letters, digits and hyphens between dots", short(s))
	}
	return n, nil
}

// hostname reads a name that a namespace asks for.
func (r *objectReader) hostname(s, namespace string) (rota.Name, error) {
	n, err := parseHostname(s)
	if err != nil {
		return "", err
	}
	if !r.allowed(n, namespace) {
		return "", fmt.Errorf("host name %s is refused: namespace %s may not have it; `hostnames:` of the `discover` block, in the chart the value kubernetes.hostnames, says who may have which names", short(n.Short()), namespace)
	}
	return n, nil
}

// allowed reports whether the configuration lets a namespace have a name.
func (r *objectReader) allowed(n rota.Name, namespace string) bool {
	return slices.ContainsFunc(r.source.Hostnames, func(g rota.NameGrant) bool { return grants(g, n, namespace) })
}

// isShared reports whether the configuration lets a namespace share a name.
func (r *objectReader) isShared(n rota.Name, namespace string) bool {
	return slices.ContainsFunc(r.source.Hostnames, func(g rota.NameGrant) bool { return g.Shared && grants(g, n, namespace) })
}

func grants(g rota.NameGrant, n rota.Name, namespace string) bool {
	who := len(g.Namespaces) == 0 || slices.ContainsFunc(g.Namespaces, func(p string) bool {
		ok, err := path.Match(p, namespace)
		return err == nil && ok
	})
	return who && slices.ContainsFunc(g.Domains, n.In)
}

// ttl returns the TTL that an object asks for, in seconds.
func (r *objectReader) ttl(o object, names []rota.Name) uint32 {
	ttl, refused := r.annotatedTTL(o)
	if refused {
		return r.oldTTL(names...)
	}
	return cmp.Or(ttl, r.source.Service.TTL)
}

// annotatedTTL returns the seconds in the annotation of an object, or 0 if it has none or if that is refused.
func (r *objectReader) annotatedTTL(o object) (ttl uint32, refused bool) {
	key, value := annotation(r.source, o, AnnotationTTL)
	if value == "" {
		return 0, false
	}
	seconds, err := strconv.ParseUint(value, 10, 32)
	if err != nil {
		var d time.Duration
		d, err = time.ParseDuration(value)
		seconds = uint64(max(0, d) / time.Second)
	}
	if err == nil && seconds > 0 && seconds <= math.MaxInt32 {
		return uint32(seconds), false
	}
	r.notices.warn(o, "BadTTL", "annotation %s is refused: %q is neither seconds above 0 nor a time such as 1m. The TTL stays.", key, short(value))
	return 0, true
}

// oldTTL returns the TTL that the first existing one of these names had, or else that of the configuration.
func (in *input) oldTTL(names ...rota.Name) uint32 {
	for _, n := range names {
		if old := in.before[n]; old != nil {
			return old.TTL
		}
	}
	return in.source.Service.TTL
}
