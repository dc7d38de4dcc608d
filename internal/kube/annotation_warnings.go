package kube

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Every annotation of rota either acts or causes a warning. The code that applies an annotation notes that, and all
// other annotations are reported at the end of the translation. A case that nobody has foreseen is therefore not silent.

// annotationAt is an annotation of one object.
type annotationAt struct {
	object object
	key    string
}

// actedAnnotations has the annotations that have had an effect.
type actedAnnotations map[annotationAt]bool

// note records that these annotations have had an effect, if the object has them and they apply to its kind. The
// object may be nil.
func (a actedAnnotations) note(o object, keys ...string) {
	if o == nil {
		return
	}
	for _, key := range keys {
		if hasValue(o, key) && slices.Contains(annotationRules[key].kinds, keyOf(o).kind) {
			a[annotationAt{o, key}] = true
		}
	}
}

func hasValue(o object, key string) bool {
	return strings.Trim(o.GetAnnotations()[key], ", \t\r\n") != ""
}

// noteActed notes the annotations that agree with the service of a name. parts are the claims that it was made of.
func (t *translation) noteActed(v *rota.Service, parts []claim) {
	for _, c := range t.claims[v.Name] {
		if c.unknown || !slices.ContainsFunc(parts, func(p claim) bool { return sameAddresses(&p.service, &c.service) }) {
			continue
		}
		t.acted.note(c.object, AnnotationHostname)
		t.notePublished(c.object, v.Name)
		switch {
		case c.web != nil:
			t.acted.note(c.web.proxy.from, AnnotationTarget)
			for _, s := range c.web.settings {
				t.notePublished(s.object, v.Name)
				if s.ttl == v.TTL {
					t.acted.note(s.object, AnnotationTTL)
				}
			}
		case c.service.TTL == v.TTL:
			t.acted.note(c.object, AnnotationTarget, AnnotationTTL)
		default:
			t.acted.note(c.object, AnnotationTarget)
		}
	}
	for _, c := range parts {
		if c.key.kind == dnsEndpointLabel {
			t.acted.note(c.object, AnnotationCheck)
		}
	}
}

func (t *translation) notePublished(o object, n rota.Name) {
	if a := o.GetAnnotations(); a[AnnotationCheck] != "" || a[AnnotationTTL] != "" {
		t.publishedFor[o] = n
	}
}

// annotationRule says where an annotation can act.
type annotationRule struct {
	kinds   []string
	refusal string // the reason of the Event about an invalid value
	unused  string // why it does not act on such an object, if no other notice says so
}

var (
	kindsWithAddresses = []string{serviceLabel, ingressLabel, gatewayLabel, listenerSetLabel}
	kindsWithHosts     = slices.Concat(kindsWithAddresses, []string{httpRouteLabel, grpcRouteLabel, tlsRouteLabel})
	kindsWithNames     = slices.Concat(kindsWithHosts, []string{dnsEndpointLabel})
)

const withoutName = "rota publishes no DNS name with this object's setting; give the object a name, or remove the annotation"

const withoutSharedName = "the object is no part of a shared name; set the annotation on the object that has the name, " +
	"and write `shared: true` in `hostnames:`"

var annotationRules = map[string]annotationRule{
	AnnotationHostname: {kindsWithHosts, "BadHostname", "none of its names is published; check its value"},
	AnnotationTTL:      {kindsWithHosts, "BadTTL", withoutName},
	AnnotationTarget:   {kindsWithAddresses, "BadTarget", withoutName},
	AnnotationCheck:    {kindsWithNames, "BadCheck", withoutName},
	AnnotationNodes:    {[]string{serviceLabel}, "BadNodes", "rota does not choose the nodes of this Service; remove the annotation"},
	AnnotationStatusBy: {kinds: []string{serviceLabel}},
	AnnotationDrain:    {slices.Concat(kindsWithNames, []string{nodeLabel}), "", withoutSharedName},
	AnnotationWeight:   {kindsWithNames, "BadWeight", withoutSharedName},
	AnnotationPriority: {kindsWithNames, "BadPriority", withoutSharedName},
	annotationAddress: {
		[]string{nodeLabel}, "BadAddress", "`node_address.annotation:` does not list it, or prefers another annotation of this Node",
	},
}

// reasonsWithoutName are those of the notices that say why an object does not get a name.
var reasonsWithoutName = []string{
	"BadHostname", "BadTarget", "HostNotAllowed", "NameKept", "NameTaken", "NoAddress", "NotAccepted", "NotPublished", "NotSelected",
	ReasonNameInUse, ReasonDNSUnreadable, ReasonNotProxied,
}

// looksOwn reports whether the key of an annotation has rota's prefix, or a misspelling of it.
func looksOwn(key string) bool {
	domain, _, _ := strings.Cut(strings.ToLower(key), "/")
	if first, _, _ := strings.Cut(domain, "."); first == "rota" || first == "rota-dns" || first == "rotadns" {
		return true
	}
	const mistakes = 2
	return text.EditDistance(domain+"/", ownPrefix, mistakes+1) <= mistakes
}

// warnOfIgnoredAnnotations must run last.
func (t *translation) warnOfIgnoredAnnotations() {
	told := map[object][]notice{}
	for _, n := range *t.notices {
		told[n.object] = append(told[n.object], n)
	}
	for _, o := range t.cluster.annotated {
		var ignored []string
		for key := range o.GetAnnotations() {
			if !t.alwaysActs(o, key) && !t.acted[annotationAt{o, key}] && looksOwn(key) {
				ignored = append(ignored, key)
			}
		}
		slices.Sort(ignored)
		for _, key := range ignored {
			if why := t.whyIgnored(o, key, told[o]); why != "" {
				t.notices.warn(o, "AnnotationIgnored", "annotation %s has no effect: %s", key, why)
			}
		}
	}
}

// alwaysActs reports whether an annotation needs no note, because it acts wherever it is read, or because the
// configuration gives it a meaning.
func (in *input) alwaysActs(o object, key string) bool {
	_, isService := o.(*corev1.Service)
	_, isNode := o.(*corev1.Node)
	marksStatus := isService && key == AnnotationStatusBy
	drainsNode := isNode && key == AnnotationDrain
	if marksStatus || drainsNode {
		return true
	}
	if _, own := annotationRules[key]; own {
		_, external := externalAnnotation(in.source, o, strings.TrimPrefix(key, ownPrefix))
		return external != "" && !hasValue(o, key) // an empty annotation cancels that of external-dns
	}
	name, hasPrefix := strings.CutPrefix(key, in.source.AnnotationPrefix)
	return hasPrefix && slices.Contains(externalAnnotations, name) ||
		isNode && slices.Contains(in.source.AddressAnnotations, key) ||
		slices.Contains(keysOf(in.selectors.annotations), key)
}

// whyIgnored says why an annotation has not acted. It returns "" if a warning about the object says that already.
func (t *translation) whyIgnored(o object, key string, told []notice) string {
	rule, known := annotationRules[key]
	if !known {
		all := slices.Sorted(maps.Keys(annotationRules))
		return "rota does not know it; check its spelling against " + strings.Join(all, ", ")
	}
	if !slices.Contains(rule.kinds, keyOf(o).kind) {
		return "move it to an object of one of these kinds: " + strings.Join(rule.kinds, ", ")
	}
	why := rule.unused
	for _, n := range told {
		if n.reason != rule.refusal && !slices.Contains(reasonsWithoutName, n.reason) {
			continue
		}
		if !n.normal {
			return ""
		}
		why = n.text
	}
	if !hasValue(o, key) {
		return "its value is empty; give it a value, or remove it"
	}
	n, isOverruled := t.overruledAt[annotationAt{o, key}]
	if why == withoutName {
		n, isOverruled = t.publishedFor[o]
	}
	if isOverruled {
		return fmt.Sprintf("another object with the name %s takes precedence; set the annotation on the object "+
			"that serves the path /, and remove it from the others", n.Short())
	}
	return why
}

// noticeIgnored tells of each annotation of external-dns that rota does not obey.
func (r *objectReader) noticeIgnored(o object) {
	for _, key := range slices.Sorted(maps.Keys(o.GetAnnotations())) {
		for _, prefix := range externalPrefixes(r.source) {
			name, isExternal := strings.CutPrefix(key, prefix)
			isObeyed := slices.Contains(externalAnnotations, name) || slices.Contains(r.source.ForeignAnnotations, name)
			switch {
			case !isExternal || prefix == ownPrefix || isObeyed:
			case name == proxiedAnnotation:
				r.notices.warn(o, "AnnotationIgnored", "annotation %s does not turn Cloudflare's proxy on or off: "+
					"`proxied:` of the publisher decides that", key)
			case slices.Contains(rota.ForeignAnnotations, name):
				r.notices.warn(o, "AnnotationIgnored", "annotation %s has no effect: add %s to `foreign_annotations:` of discover %q",
					key, name, r.source.Name)
			default:
				r.notices.warn(o, "AnnotationIgnored", "annotation %s has no effect: of those of external-dns, rota knows %s", key, strings.Join(externalAnnotations, ", "))
			}
		}
	}
}
