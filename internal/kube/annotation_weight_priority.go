package kube

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// An object can set the weight and the priority of its part of a shared name, and can drain that part. So a move
// between two clusters can be made in Git, one application at a time.

// k8gbStrategy must be "failover", or k8gb ignores the primary geotag.
const k8gbStrategy = "k8gb.io/strategy"

// setting is an annotation whose value has been read as a number.
type setting struct {
	annotationAt
	value uint16
	valid bool
}

func (s *setting) isInvalid() bool { return s != nil && !s.valid }

// steer applies annotations to the endpoints that share has made. objects are those whose annotations apply, in the
// order of their precedence. Neither a typing error nor an object that cannot be read may move clients, so the
// endpoints then keep their last values.
func (t *translation) steer(n rota.Name, c *claim, objects []object) {
	if len(objects) == 0 && !c.unknown {
		return
	}
	weight := t.firstSetting(n, objects, t.weightSetting)
	priority := t.firstSetting(n, objects, t.prioritySetting)
	drains := t.anyDrains(objects)
	previous := previousEndpoints(t.before[n])
	for _, all := range [][]rota.Endpoint{c.service.Endpoints, c.service.ByName} {
		for i := range all {
			e := &all[i]
			last := previous(e)
			switch {
			case c.unknown || weight.isInvalid():
				setWeight(e, last.Weight, last.Labels[rota.WeightOfLabel])
			case weight != nil:
				setWeight(e, uint32(weight.value), keyOf(weight.object).String())
			}
			switch {
			case c.unknown || priority.isInvalid():
				e.Priority = last.Priority
			case priority != nil:
				e.Priority = priority.value
			}
			e.Conditions.Draining = e.Conditions.Draining || drains
		}
	}
}

func setWeight(e *rota.Endpoint, weight uint32, of string) {
	e.Weight = weight
	if of != "" {
		e.Labels[rota.WeightOfLabel] = of
	}
}

// previousEndpoints returns a function that finds what an endpoint was in the last translation. For a new address, as
// after a move of the pods, that is another endpoint of the name. For a new name, it is the endpoint itself.
func previousEndpoints(old *rota.Service) func(*rota.Endpoint) *rota.Endpoint {
	var first *rota.Endpoint
	byKey := map[string]*rota.Endpoint{}
	if old != nil && old.Shared {
		for _, e := range slices.Concat(old.Endpoints, old.ByName) {
			first = cmp.Or(first, &e)
			byKey[e.Key()] = &e
		}
	}
	return func(e *rota.Endpoint) *rota.Endpoint { return cmp.Or(byKey[e.Key()], first, e) }
}

func (t *translation) anyDrains(objects []object) bool {
	for _, o := range objects {
		t.acted[annotationAt{o, AnnotationDrain}] = true // an empty value acts too
	}
	return slices.ContainsFunc(objects, isDrainedByAnnotation)
}

func isDrainedByAnnotation(o object) bool {
	value, annotated := o.GetAnnotations()[AnnotationDrain]
	return annotated && !strings.EqualFold(strings.TrimSpace(value), "false")
}

// firstSetting returns the setting of the first object that has it, or nil. Objects with the same value have acted too.
func (t *translation) firstSetting(n rota.Name, objects []object, read func(object) *setting) (first *setting) {
	for _, o := range objects {
		s := read(o)
		if s == nil {
			continue
		}
		if first == nil {
			first = s
		}
		agrees := s.valid && first.valid && s.value == first.value
		if agrees {
			t.acted[s.annotationAt] = true
		} else {
			t.overruledAt[s.annotationAt] = n
		}
	}
	return first
}

func (t *translation) weightSetting(o object) *setting {
	if hasValue(o, AnnotationWeight) {
		return t.numberSetting(o, AnnotationWeight, "BadWeight")
	}
	if key, _ := t.foreignAnnotation(o, rota.AWSWeight); key != "" {
		return t.numberSetting(o, key, "BadWeight")
	}
	return nil
}

func (t *translation) prioritySetting(o object) *setting {
	const primary, secondary = 1, 2
	if hasValue(o, AnnotationPriority) {
		return t.numberSetting(o, AnnotationPriority, "BadPriority")
	}
	if key, role := t.foreignAnnotation(o, rota.AWSFailover); key != "" {
		priority, valid := map[string]uint16{"PRIMARY": primary, "SECONDARY": secondary}[strings.ToUpper(role)]
		if !valid {
			t.notices.warn(o, "BadPriority", "annotation %s must be PRIMARY or SECONDARY, so the last value stays", key)
		}
		return &setting{annotationAt{o, key}, priority, valid}
	}
	key, geotag := t.foreignAnnotation(o, rota.K8gbGeotag)
	switch {
	case key == "" || o.GetAnnotations()[k8gbStrategy] != "failover":
		return nil
	case geotag == t.source.Site:
		return &setting{annotationAt{o, key}, primary, true}
	}
	return &setting{annotationAt{o, key}, secondary, true}
}

func (t *translation) numberSetting(o object, key, refusal string) *setting {
	value, err := strconv.ParseUint(strings.TrimSpace(o.GetAnnotations()[key]), 10, 16)
	if err != nil {
		t.notices.warn(o, refusal, "annotation %s must be a whole number from 0 to 65535, so the last value stays", key)
	}
	return &setting{annotationAt{o, key}, uint16(value), err == nil}
}

// foreignAnnotation returns an annotation of another tool. The key is empty unless the configuration asks for the
// annotation, so that an upgrade moves no client.
func (in *input) foreignAnnotation(o object, name string) (key, value string) {
	switch {
	case !slices.Contains(in.source.ForeignAnnotations, name):
		return "", ""
	case name == rota.K8gbGeotag && hasValue(o, name):
		return name, strings.TrimSpace(o.GetAnnotations()[name])
	}
	return externalAnnotation(in.source, o, name)
}

// maySteer reports whether an object has an annotation that steer may read. The object may be nil.
func maySteer(o object) bool {
	if o == nil {
		return false
	}
	for key := range o.GetAnnotations() {
		isOwn := key == AnnotationWeight || key == AnnotationPriority || key == AnnotationDrain
		if isOwn || slices.ContainsFunc(rota.ForeignAnnotations, func(name string) bool { return strings.HasSuffix(key, name) }) {
			return true
		}
	}
	return false
}

// steeringObjects returns the objects whose annotations apply to a claim. DNS cannot tell objects with the same
// addresses apart, so the annotation of one of them counts for all. annotated are the parts for which maySteer holds.
func steeringObjects(c *claim, annotated []claim) []object {
	out := slices.DeleteFunc(slices.Clone(c.settingsFrom), func(o object) bool { return !maySteer(o) })
	for _, other := range annotated {
		if sameAddresses(&c.service, &other.service) {
			out = append(out, other.object)
		}
	}
	return out
}
