package rota

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota/rule"
)

// Key is the question without the address: checks with equal keys ask the same thing in the same way, and services whose
// targets have equal keys and addresses share one probe. It is readable and leaves out what is at its default.
//
// Every field of a Check but its name is in it, so that a new field needs nothing here.
func (c *Check) Key() string {
	b := append(make([]byte, 0, 128), c.Kind...)
	b = append(b, "://{}"...)
	if c.Port != 0 {
		b = strconv.AppendUint(append(b, ':'), uint64(c.Port), 10)
	}
	b = append(b, c.pathInKey()...)
	before := byte('#')
	add := func(name, value string) {
		b = append(append(append(b, before), name...), '=')
		b = strconv.AppendQuote(b, value)
		before = '&'
	}
	check := reflect.ValueOf(c.stored()).Elem()
	for i := range keyFields {
		f := &keyFields[i]
		v := check
		for _, j := range f.index {
			v = v.Field(j)
		}
		switch v.Kind() {
		case reflect.String: // most are, and keys are made often
			if text := v.String(); text != "" && text != f.usual.String() && (f.name != "server_name" || text != c.Host) {
				add(f.name, text)
			}
		case reflect.Slice:
			if f.name == "status" && slices.Equal(c.Status, usualCheck.Status) {
				continue
			}
			for j := range v.Len() {
				add(textInKey(f.name, v.Index(j).Interface()))
			}
		default:
			if (f.zero || !v.IsZero()) && !v.Equal(f.usual) && (f.name != "slow_interval" || c.SlowInterval != 0) {
				add(textInKey(f.name, v.Interface()))
			}
		}
	}
	return string(b)
}

// textInKey returns the name and text of a value in a key. A header's name with a colon, which no header has, cannot pass for another header.
func textInKey(name string, value any) (string, string) {
	switch v := value.(type) {
	case Header:
		field := strings.ReplaceAll(v.Name, ":", "::") + ": "
		if v.From != "" {
			return name + "_from", field + string(v.From)
		}
		return name, field + v.Value
	case rule.JSONRule:
		return name, v.Pointer + " " + v.Want
	case rule.Rule:
		return name, v.Name + " " + v.Want
	}
	return name, fmt.Sprint(value)
}

// pathInKey is / when an HTTP check says nothing, and quoted when it holds what would end it in a key.
func (c *Check) pathInKey() string {
	switch {
	case c.Path == "" && (c.Kind == KindHTTP || c.Kind == KindHTTPS):
		return "/"
	case strings.Contains(c.Path, "#") || strings.HasPrefix(c.Path, "\"") || strings.HasPrefix(c.Path, ":"):
		return strconv.Quote(c.Path)
	}
	return c.Path
}

// usualCheck has what counts when nothing is said. Keys leave it out, and FillDefaults writes it.
var usualCheck = Check{
	Method: "GET", Status: []StatusRange{{200, 399}}, MaxBody: DefaultMaxBody, DrainHeader: DefaultDrainHeader, Verify: VerifyStrict,
	QueryType: "A", RCode: "NOERROR", Transport: "udp", MaxAge: DefaultMaxAge, Count: 1, Timing: DefaultTiming(),
}

// FillDefaults writes what counts for a check of its kind where nothing is said, but for port, timing, rules and the name of the service. overTLS says
// whether the check connects over TLS.
func (c *Check) FillDefaults(overTLS bool) {
	path := ""
	switch usual := &usualCheck; c.Kind {
	case KindHTTP, KindHTTPS:
		c.Method, c.MaxBody, c.DrainHeader = cmp.Or(c.Method, usual.Method), cmp.Or(c.MaxBody, usual.MaxBody), cmp.Or(c.DrainHeader, usual.DrainHeader)
		if c.Upgrade && len(c.Status) == 0 {
			c.Status = []StatusRange{{101, 101}}
		}
		if path = "/"; len(c.Status) == 0 {
			c.Status = slices.Clone(usual.Status)
		}
	case KindTCP, KindTLS:
		if c.Expect != "" || c.ExpectHex != "" || c.Greeting != "" {
			c.MaxBody = cmp.Or(c.MaxBody, usual.MaxBody)
		}
	case KindICMP:
		c.Count = cmp.Or(c.Count, usual.Count)
	case KindNodeExporter:
		c.MaxBody, path = cmp.Or(c.MaxBody, LimitMaxBody), "/metrics"
	case KindDNS:
		c.QueryType, c.RCode, c.Transport = cmp.Or(c.QueryType, usual.QueryType), cmp.Or(c.RCode, usual.RCode), cmp.Or(c.Transport, usual.Transport)
	case KindAgent:
		c.MaxAge = cmp.Or(c.MaxAge, usual.MaxAge)
	}
	if c.PathFrom == "" {
		c.Path = cmp.Or(c.Path, path)
	}
	if overTLS {
		c.Verify = cmp.Or(c.Verify, usualCheck.Verify)
	}
}

// keyOrder is the order of fields in keys. Ids of targets are made of keys and stored, so that it never changes. A field that does not stand here
// comes after these.
const keyOrder = "method host header status expect_header body follow max_body server_name verify cert_days send expect data json path_from data_from send_from " +
	"user secret http2 drain_header reuse watch client_cert client_key ca rule on_error no_ping query query_type rcode transport recurse service tls command " +
	"max_age count loss interval fast_interval slow_interval timeout fall rise ok"

// keyField is a field of a check that stands in keys.
type keyField struct {
	name  string
	index []int // of the field, and before it those of the structs that it is in
	usual reflect.Value
	zero  bool // its zero value is none that counts as nothing said
}

var keyFields = orderedKeyFields()

func orderedKeyFields() []keyField {
	order := strings.Fields(keyOrder)
	place := func(f keyField) int {
		if i := slices.Index(order, f.name); i >= 0 {
			return i
		}
		return len(order)
	}
	fields := keyFieldsOf(reflect.TypeFor[Check](), nil)
	slices.SortStableFunc(fields, func(a, b keyField) int { return cmp.Compare(place(a), place(b)) })
	return fields
}

// keyFieldsOf lists the fields of Check, or of a struct that is found in it by index. They are called as in JSON, without the unit.
func keyFieldsOf(t reflect.Type, index []int) []keyField {
	var out []keyField
	for i := range t.NumField() {
		f := t.Field(i)
		at := append(slices.Clone(index), i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch name = strings.TrimSuffix(name, "_ns"); {
		case f.Type.Kind() == reflect.Struct:
			out = append(out, keyFieldsOf(f.Type, at)...)
			continue
		case name == "name": // not part of the question
			continue
		case name == "-": // a stored check has it in another field
			continue
		case name == "kind" || name == "port" || name == "path": // Key begins with them
			continue
		case name == "rules":
			name = "rule"
		}
		out = append(out, keyField{name, at, reflect.ValueOf(usualCheck).FieldByIndex(at), options == ""})
	}
	return out
}
