package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// FormatLoss is one kind of thing that a state loses with an older format.
type FormatLoss struct {
	What  string      `json:"what" example:"policy.failback"`
	Names []rota.Name `json:"names,omitempty" doc:"The first services, zones or records that have it."`
	Count int         `json:"count,omitempty" doc:"How many names have it."`
}

const maxLossNames = 5

// String returns a text such as "policy.failback (shop.example.org)".
func (l FormatLoss) String() string {
	if len(l.Names) == 0 {
		return l.What
	}
	var names []string
	for _, n := range l.Names {
		names = append(names, n.Short())
	}
	if more := l.Count - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%s (%s)", l.What, strings.Join(names, ", "))
}

// noLoss has the stored fields that may differ after a fall of the format. Each other difference is a loss, so a new field is protected unless it is added here.
var noLoss = []string{
	// They only count or order events.
	"Snapshot.Index", "Snapshot.Lead", "Snapshot.SpecIndex", "Snapshot.Serial", "Snapshot.Zones", "Snapshot.OtherZones", "Snapshot.LeasesSince",
	"DiscoveredService.Since", "Updates.Results", "Snapshot.LastOrders",
	// The nodes read them from their files again.
	"Snapshot.LacksMarks", "Snapshot.SharedZones", "Snapshot.Inputs", "Spec.Offer", "Quorum.Dynamic", "Quorum.Written", "Safety.FailOpenBelowSet", "Safety.MaxChangeSet",
	// They are measured, asked for or sent again.
	"Snapshot.Resolved", "Snapshot.Balances", "Snapshot.Trials", "Snapshot.Keys", "Snapshot.Told", "Endpoint.Conditions", "Service.Namespace", "Service.RemovalDelay",
	"SignedZone.Others", "SignedZone.OthersTTL", "ZoneKey.NoDS",
	// It only tells people about the past.
	"Snapshot.EndedShifts",
	// They are details of something that stays.
	"Override.Match", "Leftover.MaxChange", "Removed.GivenUp", "Instruction.Replace",
}

// lossTitles has words for the paths that are no keys of the configuration.
var lossTitles = map[string]string{
	"discovered":        "services of sources",
	"discovered.added":  "services and endpoints from the API",
	"updates.records":   "records from dynamic updates",
	"signed":            "DNSSEC, so stop signing first: resolvers with a DS record refuse unsigned answers",
	"by_name":           "endpoints by host name",
	"endpoints.state":   "the key `state` of endpoints, which then get clients again",
	"by_name.state":     "the key `state` of host names, which then get clients again",
	"weaker_overrides":  "further overrides of an endpoint",
	"ended_maintenance": "early ends of maintenance",
	"shifts":            "running shifts, whose clients would return at once",
	"kept_holds":        "the wait for a failback while endpoints or services are missing",
	"leftovers":         "the list of records to remove",
	"unmanaged":         "the list of removed services",
	"joins":             "which certificates of agents were replaced",
	"authority":         "the change of the cluster's CA",

	"endpoints.checks.check.unknown_if_silent": "on_error of monitors",
	"by_name.checks.check.unknown_if_silent":   "on_error of the monitors of host names",
}

// FormatLosses returns what the state would lose if its format fell to an older one, sorted. It applies the fall and compares both states.
// Verdicts and selections are not compared: they follow from probes and from the rest.
func (s *State) FormatLosses(format int) []FormatLoss {
	if format >= s.Format() {
		return nil
	}
	fallen, err := s.Apply(Event{Index: s.index + 1, At: s.at, Kind: EventLead, Lead: &Lead{Node: s.lead.Node, Term: s.lead.Term, Format: format}})
	if err != nil {
		return []FormatLoss{{What: err.Error()}}
	}
	lost := lostNames{}
	before, _ := s.SnapshotInParts()
	after, _ := fallen.SnapshotInParts()
	lost.compare("", "", reflect.ValueOf(before), reflect.ValueOf(after))
	if a, b := s.Catalog().ConfiguredServices(), fallen.Catalog().ConfiguredServices(); !a.Same(b) {
		next, stop := iter.Pull(b.All())
		defer stop()
		for v := range a.All() {
			w, _ := next()
			lost.compare("services", v.Name, reflect.ValueOf(v), reflect.ValueOf(w))
		}
	}
	if format < 7 {
		lost.addUnknownSettings(fallen)
	} else if strict, ok := lost["policy.failback"]; ok { // these formats know the key, but not this value
		delete(lost, "policy.failback")
		lost["policy.failback: strict, which becomes manual"] = strict
	}
	return lost.sorted()
}

// lostNames has the names that lose something, by its JSON path. The empty name stands for the whole state.
type lostNames map[string][]rota.Name

// compare adds where b differs from a. owner is the name of the outermost value around them that has one.
func (l lostNames) compare(path string, owner rota.Name, a, b reflect.Value) {
	switch kind := a.Kind(); {
	case (kind == reflect.Slice || kind == reflect.Map) && a.Len() == 0, reflect.DeepEqual(a.Interface(), b.Interface()):
	case kind == reflect.Pointer && !a.IsNil() && !b.IsNil():
		l.compare(path, owner, a.Elem(), b.Elem())
	case kind == reflect.Struct && a.Type().Field(0).IsExported(): // not a time or an address
		l.compareFields(path, cmp.Or(owner, firstNameIn(a)), a, b)
	case kind == reflect.Slice && a.Len() == b.Len():
		for i := range a.Len() {
			l.compare(path, owner, a.Index(i), b.Index(i))
		}
	case kind == reflect.Slice:
		kept := 0 // a fall does not change the order
		for i := range a.Len() {
			if kept < b.Len() && reflect.DeepEqual(a.Index(i).Interface(), b.Index(kept).Interface()) {
				kept++
			} else {
				l[path] = append(l[path], cmp.Or(owner, firstNameIn(a.Index(i))))
			}
		}
	default:
		l[path] = append(l[path], owner)
	}
}

func (l lostNames) compareFields(path string, owner rota.Name, a, b reflect.Value) {
	t := a.Type()
	if t == reflect.TypeFor[rota.Service]() || t == reflect.TypeFor[rota.Spec]() {
		path = "" // their fields are named like keys of the configuration
	}
	for i := range t.NumField() {
		if f := t.Field(i); f.IsExported() && !slices.Contains(noLoss, t.Name()+"."+f.Name) {
			key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			l.compare(strings.Trim(path+"."+key, "."), owner, a.Field(i), b.Field(i))
		}
	}
}

// firstNameIn returns the first field of a struct, or of the structs in it, that is a Name.
func firstNameIn(v reflect.Value) rota.Name {
	if v.Type() == reflect.TypeFor[rota.Name]() {
		return rota.Name(v.String())
	}
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		if n := firstNameIn(v.Field(i)); n != "" {
			return n
		}
	}
	return ""
}

// addUnknownSettings adds what a fall below format 7 leaves in the state although older nodes do not know it, such as UDP checks.
func (l lostNames) addUnknownSettings(fallen *State) {
	const what = "newer settings of checks or registration"
	check := func(owner rota.Name, s rota.Spec) {
		if (&Event{Spec: &s}).Format() > fallen.Format() {
			l[what] = append(l[what], owner)
		}
	}
	check("", fallen.SpecWithoutServices())
	for v := range fallen.ServiceList().All() {
		check(v.Name, rota.Spec{Services: []rota.Service{*v}})
	}
}

func (l lostNames) sorted() (out []FormatLoss) {
	for _, path := range slices.Sorted(maps.Keys(l)) {
		names := slices.DeleteFunc(l[path], func(n rota.Name) bool { return n == "" })
		slices.Sort(names)
		names = slices.Compact(names)
		out = append(out, FormatLoss{cmp.Or(lossTitles[path], path), slices.Clone(names[:min(len(names), maxLossNames)]), len(names)})
	}
	return out
}
