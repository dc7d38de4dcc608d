package config

import (
	"fmt"
	"reflect"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// binding says to which field of a struct a key belongs. The zero value is of a key that is read and written by hand.
type binding struct {
	read func(s *scope, n *syntax.Node, into any)
	// write returns the value as Effective writes it, and false when into is of another type.
	write func(from any) (any, bool)
}

// scope is what the keys of a map are read in. Most of it is for the checks of one service, or of the uplink.
type scope struct {
	*input
	b        *checkBuilder        // nil in a map that has no checks
	what     string               // in messages
	service  string               // what a web server is asked for unless a check says otherwise; empty: the endpoint's own address
	wildcard bool                 // the service is one, so it has no name to ask for
	layers   []*syntax.Node       // service, defaults: where timing comes from when a check does not say
	refused  bool                 // a check was refused, so its lack is no oversight
	loopback []*syntax.Node       // endpoints that have such an address
	own      []rota.Use           // the service's, which endpoints share that have none of their own
	ports    map[rota.Kind]uint16 // of rota.FileSource; nil: each check has its port

	configured bool      // the service is no template
	monitor    rota.Name // of the endpoint whose checks are read
}

// to binds a key to a field of a T, whose type says how it is read and written. of returns a pointer to the field.
func to[T any](of func(*T) any) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { setField(of(v), n) }, func(v *T) any { return reflect.ValueOf(of(v)).Elem().Interface() })
}

// by is for a key whose value is not simply that of one field: read reads it into a T, and write returns it from there. read gets only values that were found
// right.
func by[T any](read func(s *scope, n *syntax.Node, v *T), write func(v *T) any) binding {
	return binding{
		read: func(s *scope, n *syntax.Node, into any) {
			if v, ok := into.(*T); ok {
				read(s, n, v)
			}
		},
		write: func(from any) (any, bool) {
			v, ok := from.(*T)
			if !ok {
				return nil, false
			}
			return write(v), true
		},
	}
}

// toSecretPath binds a key to the path at which this process reads a file with a secret.
func toSecretPath[T any](of func(*T) *string) binding {
	return by(func(s *scope, n *syntax.Node, v *T) { *of(v) = s.o.secretFile(n.At.Path(n.Text)) }, func(v *T) any { return *of(v) })
}

// toPath binds a key to the path of a file or directory.
func toPath[T any](of func(*T) *string) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { *of(v) = n.At.Path(n.Text) }, func(v *T) any { return *of(v) })
}

// toParsed binds a key to a text that parse writes in one form.
func toParsed[T any](parse func(string) (string, error), of func(*T) *string) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { *of(v), _ = parse(n.Text) }, func(v *T) any { return *of(v) })
}

// toTexts binds a key to a list of texts.
func toTexts[T any](of func(*T) *[]string) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { *of(v) = textsOf(n) }, func(v *T) any { return *of(v) })
}

// toSecret binds a key to a secret, which stays empty when it cannot be read.
func toSecret[T any](of func(*T) *Secret) binding {
	return by(func(s *scope, n *syntax.Node, v *T) {
		if secret, ok := s.secret(n); ok {
			*of(v) = secret
		}
	}, func(v *T) any { return *of(v) })
}

// inside binds a key whose value is a map to a struct in a T. keys are bound to fields of that struct, and of returns a pointer to it.
func inside[T any](keys []field, of func(*T) any) binding {
	return by(func(s *scope, n *syntax.Node, v *T) { s.read(keys, []*syntax.Node{n}, of(v)) }, func(v *T) any { return mapOf().write(keys, of(v)) })
}

// byHand is for a key that is read by hand; write returns its value.
func byHand[T any](write func(v *T) any) binding {
	b := by(nil, write)
	b.read = nil
	return b
}

// toCertificate binds a key to the files of a listener's certificate. keys are those of certificateKeys.
func toCertificate[T any](keys []field, use certificateUse) binding {
	return by(func(s *scope, n *syntax.Node, v *T) {
		if checkCertificate(s.input, n, keys, use) {
			s.read(keys, []*syntax.Node{n}, v)
		}
	}, func(v *T) any { return mapOf().write(keys, v) })
}

// writeOnly binds a key whose value is a map to a struct in a T that is read by hand. keys are bound to fields of that struct, and of returns a pointer to it.
func writeOnly[T any](keys []field, of func(*T) any) binding {
	return byHand(func(v *T) any { return mapOf().write(keys, of(v)) })
}

// unlessTrue has Effective write a boolean only when it is false.
func unlessTrue(v bool) any {
	if v {
		return nil
	}
	return false
}

// setField reads a value into the field that p points to.
func setField(p any, n *syntax.Node) {
	switch p := p.(type) {
	case *string:
		*p = textOr(n, *p)
	case *bool:
		*p = boolOr(n, *p)
	case *int:
		*p = intOr(n, *p)
	case *uint16:
		*p = uint16(intOr(n, int(*p)))
	case *uint32: // in seconds where it is a time
		*p = ttlOr(n, *p)
	case *float64: // a share
		*p = percentOr(n, *p)
	case *time.Duration:
		*p = durationOr(n, *p)
	case *rota.Name:
		*p = nameOr(n, *p)
	case *map[string]string:
		*p = pairs(n)
	default:
		v := reflect.ValueOf(p).Elem()
		if v.Kind() != reflect.String {
			panic(fmt.Sprintf("config: no value is read into a %s: bind the key with by", v.Type()))
		}
		v.SetString(textOr(n, v.String()))
	}
}

// readMap reads a map that has no checks into v, which holds the defaults.
func (in *input) readMap(fields []field, n *syntax.Node, v any) {
	(&scope{input: in}).read(fields, []*syntax.Node{n}, v)
}

// first returns the value of a key in the first map that has it.
func first(from []*syntax.Node, key string) *syntax.Node {
	for _, n := range from {
		if n == nil || n.Kind != syntax.Map {
			continue
		}
		for i := range n.Entries {
			if e := &n.Entries[i]; e.Key == key {
				if e.Value.Bad {
					return nil
				}
				return e.Value
			}
		}
	}
	return nil
}

// read reads the keys of a map into v, a pointer to a struct, as far as they are bound to its fields. When several maps are given, the first that has a
// key counts.
func (s *scope) read(fields []field, from []*syntax.Node, v any) {
	for i := range fields {
		f := &fields[i]
		if f.bind.read == nil {
			continue
		}
		if n := first(from, f.key); n != nil {
			f.bind.read(s, n, v)
		}
	}
}

// write adds the keys that are bound to fields of v, a pointer to a struct or nil. What is nil is left out, and what is empty or zero unless that says
// something.
func (m *mapping) write(fields []field, v any) *mapping {
	if reflect.ValueOf(v).IsNil() {
		return m
	}
	for _, f := range fields {
		if f.bind.write == nil {
			continue
		}
		if value, ok := f.bind.write(v); ok && value != nil && (f.zero || !isEmpty(value)) {
			m.set(f.key, value)
		}
	}
	return m
}

// mapsOf writes each of vs as a map.
func mapsOf[T any](fields []field, vs []T) []*mapping {
	var out []*mapping
	for i := range vs {
		out = append(out, mapOf().write(fields, &vs[i]))
	}
	return out
}

func isEmpty(value any) bool {
	if m, ok := value.(*mapping); ok {
		return m == nil || len(m.Content) == 0
	}
	v := reflect.ValueOf(value)
	return !v.IsValid() || v.IsZero() || (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0
}
