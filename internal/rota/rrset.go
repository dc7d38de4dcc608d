package rota

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Type is the type of a DNS record, by its number.
type Type uint16

// The types that rota knows by name.
const (
	TypeA     Type = 1
	TypeNS    Type = 2
	TypeCNAME Type = 5
	TypeSOA   Type = 6
	TypePTR   Type = 12
	TypeMX    Type = 15
	TypeTXT   Type = 16
	TypeAAAA  Type = 28
	TypeSRV   Type = 33
	TypeHTTPS Type = 65
)

// AnswerTypes are the types of the records that lead clients to an endpoint, in the order in which rota shows them.
var AnswerTypes = []Type{TypeA, TypeAAAA, TypeCNAME}

var typeNames = map[Type]string{
	TypeA: "A", TypeNS: "NS", TypeCNAME: "CNAME", TypeSOA: "SOA", TypePTR: "PTR", TypeMX: "MX", TypeTXT: "TXT", TypeAAAA: "AAAA",
	TypeSRV: "SRV", TypeHTTPS: "HTTPS",
}

// String returns the mnemonic, or TYPEn (RFC 3597 §5).
func (t Type) String() string {
	if s, ok := typeNames[t]; ok {
		return s
	}
	return "TYPE" + strconv.Itoa(int(t))
}

// MarshalText writes the mnemonic.
func (t Type) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText reads a mnemonic or TYPEn.
func (t *Type) UnmarshalText(b []byte) (err error) {
	*t, err = ParseType(string(b))
	return err
}

// ParseType reads the name of a type that rota knows, or TYPEn. Upper and lower case are the same.
func ParseType(s string) (Type, error) {
	up := strings.ToUpper(s)
	for t, name := range typeNames {
		if name == up {
			return t, nil
		}
	}
	if num, ok := strings.CutPrefix(up, "TYPE"); ok {
		if n, err := strconv.ParseUint(num, 10, 16); err == nil {
			return Type(n), nil
		}
	}
	return 0, fmt.Errorf("unknown record type %q", s)
}

// Key identifies an RRset.
type Key struct {
	Name Name `json:"name"`
	Type Type `json:"type"`
}

func (k Key) String() string { return k.Name.Short() + " " + k.Type.String() }

// RRset has all records of one name and type. Data is in canonical presentation form (addresses as netip.Addr.String writes them, names as
// Name), sorted and without duplicates. Without data there is no such RRset.
type RRset struct {
	Name Name     `json:"name"`
	Type Type     `json:"type"`
	TTL  uint32   `json:"ttl"` // seconds
	Data []string `json:"data"`

	// Variants are the answers of a DNS that chooses by area or by weight, sorted by area and data. Data has the records of all of them.
	Variants []Variant `json:"variants,omitempty"`
}

// Variant is the part of an RRset that the clients of an area get, or one record with its weight.
type Variant struct {
	Area   Area     `json:"area,omitempty"`
	Weight uint8    `json:"weight,omitempty"` // only without Area
	TTL    uint32   `json:"ttl,omitempty"`    // only if somebody has made it longer than that of the RRset
	Data   []string `json:"data"`             // sorted
}

// Equal reports whether all fields are equal.
func (v Variant) Equal(o Variant) bool {
	return v.Area == o.Area && v.Weight == o.Weight && v.TTL == o.TTL && slices.Equal(v.Data, o.Data)
}

func (v Variant) String() string {
	return fmt.Sprintf("(%s: %s)", cmp.Or(string(v.Area), fmt.Sprint("weight ", v.Weight)), strings.Join(v.Data, " "))
}

// WithVariants returns the RRset that consists of these variants.
func (s RRset) WithVariants(variants []Variant) RRset {
	s.Data = nil
	s.Variants = slices.SortedFunc(slices.Values(variants), func(a, b Variant) int { return cmp.Or(cmp.Compare(a.Area, b.Area), slices.Compare(a.Data, b.Data)) })
	for _, v := range variants {
		s.Data = append(s.Data, v.Data...)
	}
	return s.Normalized()
}

// Key returns the name and type of the RRset.
func (s RRset) Key() Key { return Key{s.Name, s.Type} }

// Equal reports whether name, type, TTL, data and variants are equal.
func (s RRset) Equal(o RRset) bool {
	return s.Key() == o.Key() && (len(s.Data) == 0 || s.TTL == o.TTL) && slices.Equal(s.Data, o.Data) && slices.EqualFunc(s.Variants, o.Variants, Variant.Equal)
}

// String returns the records on one line.
func (s RRset) String() string {
	return fmt.Sprintf("%s %d %s %s", s.Name.Short(), s.TTL, s.Type, strings.Join(s.Data, " "))
}

// Normalized returns s with sorted data without duplicates.
func (s RRset) Normalized() RRset {
	s.Data = slices.Clone(s.Data)
	slices.Sort(s.Data)
	s.Data = slices.Compact(s.Data)
	return s
}

// AddressTypes has the record type of each address family.
var AddressTypes = [...]Type{TypeA, TypeAAAA}

// AddressType returns the type of a record with this address.
func AddressType(a netip.Addr) Type {
	if a.Is4() {
		return TypeA
	}
	return TypeAAAA
}

// FamilyName returns IPv4 or IPv6 for the type of an address record.
func FamilyName(t Type) string {
	if t == TypeAAAA {
		return "IPv6"
	}
	return "IPv4"
}
