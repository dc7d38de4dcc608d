// Package zoneread gives the entries of a zone file their meaning, as BIND does (RFC 1035 §5.1, RFC 2308 §4). The
// configuration, the publisher of zone files and `rota migrate` all use it, so that they accept the same files. It reads
// one entry at a time, because its callers must know which text a record came from. It opens no files, so $INCLUDE and
// the limits of a whole file are left to the callers.
//
// # Files
//
//   - Directives, owners and the parts of a record: zoneread.go
//   - TTLs: ttl.go
//   - The data of records: data.go
//   - $GENERATE: generate.go
package zoneread

import (
	"errors"
	"fmt"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/zonelex"
)

// Reader remembers what an entry takes from the entries before it.
type Reader struct {
	Origin string // with the last dot; empty: a relative name is an error
	Owner  string // of the previous record, with the last dot; empty: there is none
	TTL    DefaultTTL
}

// CheckPairs returns an error, and its line, if the entry has a quote or a parenthesis without a partner.
func CheckPairs(e zonelex.Entry) (line int, err error) {
	switch e.Unmatched {
	case '"':
		err = errors.New("the quote that opens here is never closed")
	case '(':
		err = errors.New("the parenthesis that opens here is never closed")
	case ')':
		err = errors.New("a parenthesis that ends here was never opened")
	}
	return e.UnmatchedLine, err
}

// IsDirective reports whether an entry is a directive, such as $TTL.
func IsDirective(e zonelex.Entry) bool { return strings.HasPrefix(e.Text, "$") }

// HasOwner reports whether the record in an entry names its owner. Otherwise it belongs to the previous owner.
func HasOwner(e zonelex.Entry) bool { return !strings.ContainsAny(e.Text[:1], " \t") }

// Directive is a directive that is not about origins or TTLs, so the caller has to follow it.
type Directive struct {
	Name      string // in capitals; empty: nothing is left to do
	Arguments []zonelex.Word
}

// The directives of BIND that Follow leaves to its caller.
const (
	Include  = "$INCLUDE"
	Generate = "$GENERATE"
)

// Follow applies $ORIGIN and $TTL, and returns any other directive. Every directive needs a value.
func (r *Reader) Follow(words []zonelex.Word) (Directive, error) {
	d := Directive{Name: strings.ToUpper(words[0].Raw), Arguments: words[1:]}
	if len(d.Arguments) == 0 || d.Value() == "" {
		return Directive{}, fmt.Errorf("%s has no value", short(d.Name))
	}
	switch d.Name {
	case "$ORIGIN":
		origin, err := r.Absolute(d.Arguments[0].Raw)
		if err == nil {
			r.Origin = origin
		}
		return Directive{}, err
	case "$TTL":
		ttl, err := ParseTTL(d.Value())
		if err == nil {
			r.TTL.Fix(ttl)
		}
		return Directive{}, err
	}
	return d, nil
}

// Value returns the first argument, without quotes.
func (d Directive) Value() string { return strings.Trim(d.Arguments[0].Raw, `"`) }

// Unknown returns the error for a directive that BIND does not have.
func (d Directive) Unknown() error {
	return fmt.Errorf("%s is no directive: want $ORIGIN, $TTL, $INCLUDE or $GENERATE", short(d.Name))
}

// Absolute returns a name with its last dot. The name may be in quotes.
func (r *Reader) Absolute(name string) (string, error) {
	name = unquoteName(name)
	switch {
	case name == "":
		return "", errors.New("the name is empty")
	case dns.IsFqdn(name):
		return name, nil
	case r.Origin == "":
		return "", fmt.Errorf("the name %s is relative, and the origin is not known", short(name))
	case name == "@":
		return r.Origin, nil
	case r.Origin == ".":
		return name + ".", nil
	}
	return name + "." + r.Origin, nil
}

// unquoteName removes the quotes around a name, and escapes the characters that the quotes have protected.
func unquoteName(name string) string {
	isQuoted := len(name) >= 2 && name[0] == '"' && name[len(name)-1] == '"'
	if !isQuoted {
		return name
	}
	return quotedCharacters.Replace(name[1 : len(name)-1])
}

// quotedCharacters keeps existing escapes, because a Replacer prefers the pairs that come first.
var quotedCharacters = strings.NewReplacer(
	`\\`, `\\`, `\ `, `\ `, `\;`, `\;`, `\(`, `\(`, `\)`, `\)`,
	" ", `\ `, ";", `\;`, "(", `\(`, ")", `\)`, "\t", `\009`,
)

// Record has the parts of a record, before its data is parsed.
type Record struct {
	Owner string         // with the last dot
	Head  []zonelex.Word // the TTL and the class, as far as the record states them
	TTL   string         // empty: the record states none
	Type  zonelex.Word
	Data  []zonelex.Word
}

// SerialPosition is the index of the serial in the Data of a SOA record.
const SerialPosition = 2

// ErrNoOwner is the error of a first record that does not name its owner.
var ErrNoOwner = errors.New("a record that begins with a space belongs to the one before, and there is none")

var errIncomplete = errors.New("the record is incomplete: want a name, a type and data")

// Split divides the words of a record into its parts. The TTL and the class may come in either order.
func (r *Reader) Split(words []zonelex.Word, hasOwner bool) (Record, error) {
	if hasOwner {
		owner, err := r.Absolute(words[0].Raw)
		if err != nil {
			return Record{}, err
		}
		r.Owner, words = owner, words[1:]
	}
	if r.Owner == "" {
		return Record{}, ErrNoOwner
	}
	x := Record{Owner: r.Owner}
	for i, w := range words {
		switch {
		case '0' <= w.Raw[0] && w.Raw[0] <= '9':
			x.TTL = w.Raw
		case !isClass(w.Raw):
			x.Head, x.Type, x.Data = words[:i], w, words[i+1:]
			return x, x.checkData()
		}
	}
	return Record{}, errIncomplete
}

// checkData refuses a record without data, which the DNS library would accept as part of an update. Only APL may be
// empty (RFC 3123 §4).
func (x Record) checkData() error {
	if len(x.Data) == 0 && x.TypeName() != "APL" {
		return errIncomplete
	}
	return nil
}

// TypeName returns the type in capitals.
func (x Record) TypeName() string { return strings.ToUpper(x.Type.Raw) }

// TTLOffset returns the place in the entry where a TTL can be inserted.
func (x Record) TTLOffset() int {
	if len(x.Head) > 0 {
		return x.Head[0].Offset
	}
	return x.Type.Offset
}

func isClass(word string) bool {
	word = strings.ToUpper(word)
	_, isKnown := dns.StringToClass[word]
	return isKnown || strings.HasPrefix(word, "CLASS")
}

// Texts returns the words as they are written.
func Texts(words []zonelex.Word) []string {
	out := make([]string, len(words))
	for i, w := range words {
		out[i] = w.Raw
	}
	return out
}

func short(s string) string { return humanize.Shorten(s, 60) }
