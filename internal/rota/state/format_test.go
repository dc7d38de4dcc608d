package state_test

import (
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An agent that ignores a part of a check must compute another key, so that it does not vote.
func TestNewChecksAndOlderVantages(t *testing.T) {
	for _, c := range []rota.Check{
		{PathFrom: "file:/a"},
		{DataFrom: "file:/a"},
		{SendFrom: "file:/a"},
		{Header: []rota.Header{{Name: "C", From: "file:/a"}}},
		{Kind: rota.KindTCP, Source: []string{"eth0"}},
		{Kind: rota.KindHTTP, Upgrade: true},
		{Kind: rota.KindTCP, SendHex: "d2"},
		{Kind: rota.KindTCP, ExpectHex: "d2"},
		{Kind: rota.KindTLS, StartTLS: "smtp"},
	} {
		if plain := (rota.Check{Kind: c.Kind}); plain.Key() == c.Key() {
			t.Errorf("%+v has the key of a plain check", c)
		}
	}
}

// fieldFormats has each JSON key of an Event and a Snapshot, by its type and the format that added it. The keys of earlier
// formats count as those of format 14. A path has the highest format of its keys.
var fieldFormats = map[string]map[int]string{
	"Added":             {14: "service"},
	"AddedChange":       {14: "of of_spec"},
	"AddedEndpoint":     {14: "key text"},
	"AppliedEvent":      {14: "id index"},
	"Auth":              {14: "user secret"},
	"Authority":         {14: "roots signs next begun since author without_agents"},
	"Balance":           {14: "service by shares spills"},
	"Candidate":         {14: "address health step cause weight priority new left asks back share takes fell flaps unreachable site_lost until alias shift"},
	"storedCandidate":   {14: "newer_cause disputed"},
	"Change":            {14: "old new why derived_from"},
	"Check":             {14: "name kind port method path host header status expect_header body follow max_body data json auth http2 drain_header reuse watch server_name verify cert_days client_cert client_key ca rules on_error no_ping query query_type rcode transport recurse service tls command max_age_ns send expect count loss path_from data_from send_from accept_refused body_not greeting proxy_protocol source upgrade send_hex expect_hex starttls unknown_if_silent"},
	"ClientShift":       {14: "author reason began state share from step next_step ended why failed_endpoint acknowledged"},
	"DNSSECPolicy":      {14: "algorithm compact public_key"},
	"Conditions":        {14: "unready draining lost pending name_fails"},
	"Definition":        {14: "settings endpoints size former"},
	"DerivedRecords":    {14: "https srv"},
	"Discovered":        {14: "source services gone ended leave inputs"},
	"DiscoveredService": {14: "source service since added"},
	"EndedByPerson":     {14: "endpoint at"},
	"Endpoint":          {14: "address monitor weight priority site labels agent checks name family conditions alias flattened monitor_name state"},
	"EndpointID":        {14: "service address"},
	"Event":             {14: "index id at kind actor reason spec verdicts overrides lift lead published vantages nodes removed registrations instruction frozen instructed author guarded keys join authority discovered resolved planned told edit added update updated lacks_marks failback signed balances zones shared_zones backup ends given failovers following serial shift requested", 15: "secret_texts"},
	"Failover":          {14: "service began held ended_shift primaries"},
	"KeptHold":          {14: "place ipv6 priority standbys held until"},
	"KeptHolds":         {14: "service holds"},
	"FamilyPick":        {14: "mode since members failed_over_to"},
	"Freeze":            {14: "at actor reason"},
	"HTTPSRecord":       {14: "alpn port hints"},
	"Header":            {14: "name value from"},
	"Held":              {14: "place addresses"},
	"Instructed":        {14: "index at actor reason"},
	"Instruction":       {14: "verb publisher zone names from to until replace"},
	"JSONRule":          {14: "pointer want"},
	"Join":              {14: "agent id at"},
	"Key":               {14: "name type"},
	"LastOrder":         {14: "given"},
	"Lead":              {14: "node term format downgrade"},
	"Leftover":          {14: "publisher zone key ttl data since host derived_from max_change"},
	"LoadShare":         {14: "address permille load"},
	"MaxChange":         {14: "share per_ns min_records"},
	"Node":              {14: "id name site gone unmet"},
	"NodeKey":           {14: "node hash"},
	"NodeZones":         {14: "node edited zones known keys serials"},
	"Override":          {14: "endpoint action author reason set expires match ends_with_server host server_gone"},
	"PlaceSelection":    {14: "v4 v6 alias"},
	"Policy":            {14: "answers pick slow_start_ns families failback expect_up place stay balance spill_above without_leader"},
	"Prerequisite":      {14: "absent data others equal"},
	"PublicKey":         {14: "algorithm key"},
	"Published":         {14: "publisher zone epoch changes took_ns"},
	"Quorum":            {14: "need of max_age_ns dynamic written"},
	"RRset":             {14: "name type ttl data variants"},
	"RegisterTemplate":  {14: "name host_name service_name host_record reverse expire_after_ns networks service endpoint host_publish host_zone agents"},
	"Registration":      {14: "template host addresses at renewed actor"},
	"Removed":           {14: "id name at given_up"},
	"ResolvedName":      {14: "name addresses failing"},
	"Reverse":           {14: "zone publish"},
	"Root":              {14: "id cert"},
	"Rule":              {14: "name want"},
	"SRVRecord":         {14: "name port domain to_hosts"},
	"Safety":            {14: "min_published fail_open_below on_all_down fallback min_hold_ns max_change max_sites fail_open_below_set max_change_set"},
	"Selection":         {14: "service at index v4 v6 hidden next alias pinned places"},
	"storedSelection":   {14: "shifted"},
	"Service":           {14: "name ttl endpoints publish zone safety policy labels disabled same_as by_name namespace shared removal_delay_ns records accept_risks"},
	"SignedZone":        {14: "name version at policy removing roll keys day wait_ns ttl_ns former_ttl_ns ds_ttl_ns lacking give_up hold others others_ttl_ns"},
	"SharedZone":        {14: "nodes former"},
	"Shift":             {14: "run seconds"},
	"ShiftOrder":        {14: "service to percent over_ns for_ns back"},
	"Site":              {14: "name networks areas next vantages publishers"},
	"Snapshot":          {14: "index at lead serial spec verdicts overrides selections nodes removed seen recoveries frozen pinned instructed trials registrations leftovers revived weaker_overrides keys joins authority discovered resolved ended_maintenance unmanaged told zone_serials other_zones_serial spec_index updates source_inputs signed lacks_marks balances shared_zones last_orders shifts ended_shifts kept_holds", 15: "secret_texts"},
	"SourceInput":       {14: "source file path hash index"},
	"Spec":              {14: "services vantages quorum registers static maintenance sites offer"},
	"SpecEdit":          {14: "of services gone rest"},
	"Spill":             {14: "place from to percent load"},
	"Stamp":             {14: "author at version"},
	"StaticZone":        {14: "name hash records dnssec transferred"},
	"StatusRange":       {14: "from to"},
	"Subject":           {14: "kind service address of"},
	"Timing":            {14: "interval_ns fast_interval_ns slow_interval_ns timeout_ns fall rise ok"},
	"Told":              {14: "receiver memory"},
	"Trial":             {14: "service keys"},
	"Update":            {14: "zone prerequisites changes serial"},
	"UpdateChange":      {14: "delete ttl data text"},
	"UpdateID":          {14: "key signed hash"},
	"UpdateResult":      {14: "rcode why"},
	"UpdatedRecord":     {14: "zone ttl data by expires"},
	"Updates":           {14: "records results"},
	"Use":               {14: "check observe monitor monitor_name"},
	"Vantage":           {14: "name site agent said"},
	"Variant":           {14: "area weight ttl data"},
	"Verdict":           {14: "target status since need votes weight awaited unreachable unreachable_from disputed withdrawn starting closed"},
	"Vote":              {14: "vantage site status class reason since weight cause"},
	"Window":            {14: "match from for_ns every_ns action reason time_zone shifts"},
	"ZoneKey":           {14: "step no_ds"},
	"ZoneSerial":        {14: "zone serial"},
}

// jsonPath is a way from an Event or a Snapshot to a key.
type jsonPath struct {
	text   string   // such as Event.spec.services.ttl
	keys   []string // with their types, such as Service.ttl
	fields []int    // the position of each field in its struct, embedded ones too
	leaf   bool
}

// element returns the type of the values in pointers, lists and maps, and whether JSON has it as an object with keys.
func element(t reflect.Type) (reflect.Type, bool) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Array || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	return t, t.Kind() == reflect.Struct && !t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func jsonPaths(t reflect.Type, to jsonPath) (out []jsonPath) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || !f.IsExported() && !f.Anonymous {
			continue
		}
		inner, object := element(f.Type)
		p := jsonPath{to.text, to.keys, append(slices.Clip(to.fields), i), !object}
		if name == "" && (!f.Anonymous || !object) {
			name = f.Name
		}
		if name != "" {
			p.text, p.keys = p.text+"."+name, append(slices.Clip(p.keys), t.Name()+"."+name)
			out = append(out, p)
		}
		if object && inner != t { // Event.following has events
			out = append(out, jsonPaths(inner, p)...)
		}
	}
	return out
}

func listedFormats() map[string]int {
	out := map[string]int{}
	for name, formats := range fieldFormats {
		for format, keys := range formats {
			for key := range strings.FieldsSeq(keys) {
				out[name+"."+key] = format
			}
		}
	}
	return out
}

// An older node drops a key that it does not know, and then has another state than the others.
func TestEachFieldHasAFormat(t *testing.T) {
	listed, seen := listedFormats(), map[string]bool{}
	for _, root := range []reflect.Type{reflect.TypeFor[state.Event](), reflect.TypeFor[state.Snapshot]()} {
		for _, p := range jsonPaths(root, jsonPath{text: root.Name()}) {
			key := p.keys[len(p.keys)-1]
			if listed[key] == 0 && !seen[key] {
				t.Errorf("%s is new (%s): add it to fieldFormats with a format that no release has, and let Event.Format and Apply refuse or drop it before that format", key, p.text)
			}
			seen[key] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(listed)) {
		if !seen[key] {
			t.Errorf("%s of format %d is gone, but stored data and older nodes have it", key, listed[key])
		}
		if listed[key] > rota.NewestFormat {
			t.Errorf("%s has format %d, and NewestFormat is %d", key, listed[key], rota.NewestFormat)
		}
	}
}

// An event with only one path has the format of this path. With a lower one, older nodes would get it; with a higher one, it would be refused without need.
func TestEventFormatKnowsEachField(t *testing.T) {
	listed := listedFormats()
	for _, p := range jsonPaths(reflect.TypeFor[state.Event](), jsonPath{text: "Event"}) {
		want, newest := rota.OldestFormat, "fieldFormats"
		for _, key := range p.keys {
			if listed[key] > want {
				want, newest = listed[key], key
			}
		}
		if !p.leaf {
			continue
		}
		var e state.Event
		setPath(t, reflect.ValueOf(&e).Elem(), p.fields)
		if got := e.Format(); got != want {
			t.Errorf("an event with %s has format %d, want %d because of %s", p.text, got, want, newest)
		}
	}
}

// setPath gives the field at the end of a path a value that is not zero.
func setPath(t *testing.T, v reflect.Value, fields []int) {
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		setPath(t, v.Elem(), fields)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setPath(t, v.Index(0), fields)
	case v.Kind() == reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		setPath(t, value, fields)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), value)
	case len(fields) > 0:
		setPath(t, v.Field(fields[0]), fields[1:])
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	default:
		u, ok := v.Addr().Interface().(encoding.TextUnmarshaler)
		reads := func(text string) bool { return u.UnmarshalText([]byte(text)) == nil }
		if !ok || !slices.ContainsFunc([]string{"2026-01-01T00:00:00Z", "192.0.2.1", "192.0.2.0/24"}, reads) {
			t.Fatalf("this test has no value of the type %v", v.Type())
		}
	}
}

// In format 11, the type HTTPS is stored by its number.
func TestHTTPSIsStoredByNumber(t *testing.T) {
	set := rota.RRset{Name: "www.example.org.", Type: rota.TypeHTTPS}
	for _, v := range []any{state.Event{Published: &state.Published{Changes: []rota.Change{{Old: set, New: set}}}}, state.Snapshot{Leftovers: []state.Leftover{{Key: set.Key()}}}} {
		if text, err := json.Marshal(v); err != nil || strings.Contains(string(text), "HTTPS") || !strings.Contains(string(text), "TYPE65") {
			t.Errorf("%s, %v", text, err)
		}
	}
}
