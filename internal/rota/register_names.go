package rota

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// HostPattern finds the parts of a host name. It is text with the placeholders {id}, {service} and {env}, each at most once and never side by
// side; or {host} alone, which matches every name. A part ends before the first occurrence of the text that follows its placeholder; the last
// part is as long as possible. No part may be empty. For example, {id}-{service}-{env} finds in cyberdyne-web-sfo-prod the id cyberdyne, the
// service web and the env sfo-prod.
type HostPattern struct {
	text  string
	parts []piece
}

// piece is text or a placeholder.
type piece struct {
	text        string
	placeholder bool
}

// HostParts are the parts of a host name. Those that the pattern does not have are empty.
type HostParts struct {
	Host    string // the whole name, in lower case
	ID      string
	Service string
	Env     string
}

// maxPattern is the largest length of patterns and templates, in bytes.
const maxPattern = 512

// pieces splits a pattern or a template.
func pieces(s string) ([]piece, error) {
	if len(s) > maxPattern {
		return nil, fmt.Errorf("takes %d bytes, want at most %d", len(s), maxPattern)
	}
	var out []piece
	for s != "" {
		str, rest, open := strings.Cut(s, "{")
		if strings.Contains(str, "}") {
			return nil, errors.New("has a } without a {")
		}
		if str != "" {
			out = append(out, piece{text: str})
		}
		if !open {
			break
		}
		name, after, closed := strings.Cut(rest, "}")
		switch {
		case !closed:
			return nil, errors.New("has a { without a }")
		case name != "host" && name != "id" && name != "service" && name != "env":
			return nil, fmt.Errorf("has the placeholder {%s}: want {id}, {service}, {env} or {host}", text.CleanReason("%s", name))
		}
		out = append(out, piece{name, true})
		s = after
	}
	return out, nil
}

// ParseHostPattern reads a pattern of host names.
func ParseHostPattern(s string) (HostPattern, error) {
	bad := func(format string, args ...any) (HostPattern, error) {
		return HostPattern{}, fmt.Errorf("host name pattern %q %w", s, fmt.Errorf(format, args...))
	}
	parts, err := pieces(strings.ToLower(s))
	if err != nil {
		return bad("%w", err)
	}
	seen := map[string]bool{}
	for i, p := range parts {
		switch {
		case !p.placeholder && strings.Trim(p.text, hostLetters) != "":
			return bad("has %q: want letters, digits and hyphens between the placeholders", strings.Trim(p.text, hostLetters))
		case !p.placeholder:
		case p.text == "host" && len(parts) > 1:
			return bad("has {host} and other text: {host} is the whole name")
		case seen[p.text]:
			return bad("has {%s} twice", p.text)
		case i > 0 && parts[i-1].placeholder:
			return bad("has {%s}{%s} side by side: want text between them", parts[i-1].text, p.text)
		default:
			seen[p.text] = true
		}
	}
	if !slices.ContainsFunc(parts, func(p piece) bool { return p.placeholder }) {
		return bad("has no placeholder: want one of {id}, {service}, {env}, or {host} for any name")
	}
	return HostPattern{s, parts}, nil
}

// String returns the pattern as it was written.
func (p HostPattern) String() string { return p.text }

// hostLetters are the characters of host names (RFC 952, RFC 1123 §2.1).
const hostLetters = "abcdefghijklmnopqrstuvwxyz0123456789-"

// HostLabel returns the first label of a machine's name in lower case. The machine registers with it. Invalid host names are an error.
func HostLabel(name string) (string, error) {
	host, _, _ := strings.Cut(strings.ToLower(name), ".")
	switch {
	case host == "" || len(host) > maxLabel:
		return "", fmt.Errorf("%q is not a host name: want 1 to %d letters, digits and hyphens before the first dot", text.CleanReason("%s", name), maxLabel)
	case strings.Trim(host, hostLetters) != "" || host[0] == '-' || host[len(host)-1] == '-':
		return "", fmt.Errorf("%q is not a host name: want letters, digits and hyphens, and no hyphen at the beginning or the end", text.CleanReason("%s", host))
	}
	return host, nil
}

// Match finds the parts of a host name. It ignores everything after the first dot.
func (p HostPattern) Match(name string) (HostParts, error) {
	host, err := HostLabel(name)
	if err != nil {
		return HostParts{}, err
	}
	bad := func(format string, args ...any) (HostParts, error) {
		return HostParts{}, fmt.Errorf("host name %q does not match the pattern %s: %s", host, p.text, fmt.Sprintf(format, args...))
	}
	out := HostParts{Host: host}
	rest := host
	for i, part := range p.parts {
		if !part.placeholder {
			var ok bool
			if rest, ok = strings.CutPrefix(rest, part.text); !ok {
				return bad("it does not begin with %q", part.text) // only the first text can be missing here; later ones were found below
			}
			continue
		}
		value := rest
		switch {
		case i+1 == len(p.parts):
		case i+2 == len(p.parts):
			var ok bool
			if value, ok = strings.CutSuffix(rest, p.parts[i+1].text); !ok {
				return bad("it does not end in %q", p.parts[i+1].text)
			}
		default:
			at := strings.Index(rest, p.parts[i+1].text)
			if at < 0 {
				return bad("there is no %q after its {%s}", p.parts[i+1].text, part.text)
			}
			value = rest[:at]
		}
		if value == "" {
			return bad("its {%s} is empty", part.text)
		}
		rest = rest[len(value):]
		switch part.text {
		case "id":
			out.ID = value
		case "service":
			out.Service = value
		case "env":
			out.Env = value
		}
	}
	if rest != "" {
		return bad("the pattern has nothing for %q at its end", rest)
	}
	return out, nil
}

// offers reports whether the pattern has a placeholder.
func (p HostPattern) offers(placeholder string) bool {
	return placeholder == "host" || slices.Contains(p.parts, piece{placeholder, true})
}

// fill replaces the placeholders of a name template.
func fill(template string, h HostParts) (Name, error) {
	parts, err := pieces(template)
	if err != nil {
		return "", fmt.Errorf("name template %q %w", template, err)
	}
	values := h.values()
	var b strings.Builder
	for _, p := range parts {
		if !p.placeholder {
			b.WriteString(p.text)
			continue
		}
		if values[p.text] == "" {
			return "", fmt.Errorf("name template %q has {%s}, which the host name pattern does not find", template, p.text)
		}
		b.WriteString(values[p.text])
	}
	n, err := ParseName(b.String())
	if err != nil {
		return "", fmt.Errorf("name template %q: %w", template, err)
	}
	return n, nil
}

// Example returns a host name that matches the pattern and has the known parts. Each other part is a letter that the pattern does not contain.
func (p HostPattern) Example(known HostParts) string {
	letter := "x"
	for c := 'a'; c <= 'z'; c++ {
		if !slices.ContainsFunc(p.parts, func(x piece) bool { return !x.placeholder && strings.ContainsRune(x.text, c) }) {
			letter = string(c)
			break
		}
	}
	values := known.values()
	var b strings.Builder
	for _, x := range p.parts {
		if x.placeholder {
			x.text = cmp.Or(values[x.text], letter)
		}
		b.WriteString(x.text)
	}
	return b.String()
}

func (h HostParts) values() map[string]string {
	return map[string]string{"host": h.Host, "id": h.ID, "service": h.Service, "env": h.Env}
}

// MayRegister reports whether a host may register itself with the template.
func (t *RegisterTemplate) MayRegister(host string) bool {
	return t.Agents == nil || slices.ContainsFunc(t.Agents, func(x string) bool {
		if p, err := ParseHostPattern(x); err == nil {
			_, err := p.Match(host)
			return err == nil
		}
		return x == host
	})
}

// MakesRecord reports whether the template gives this name to some host as its own record.
func (t *RegisterTemplate) MakesRecord(n Name) bool {
	p, err := ParseHostPattern(t.HostName)
	if err != nil || t.HostRecord == "" {
		return false
	}
	parts, err := pieces(strings.ToLower(strings.TrimSuffix(t.HostRecord, ".") + "."))
	if err != nil {
		return false
	}
	found := map[string]string{}
	var fits func(parts []piece, rest string) bool
	fits = func(parts []piece, rest string) bool {
		if len(parts) == 0 {
			if rest != "" {
				return false
			}
			host := cmp.Or(found["host"], p.Example(HostParts{ID: found["id"], Service: found["service"], Env: found["env"]}))
			_, _, record, err := t.Names(host)
			return err == nil && record == n
		}
		text := parts[0].text
		if parts[0].placeholder {
			if text = found[parts[0].text]; text == "" {
				defer delete(found, parts[0].text)
				for i := 1; i <= len(rest) && strings.IndexByte(hostLetters, rest[i-1]) >= 0; i++ {
					if found[parts[0].text] = rest[:i]; fits(parts[1:], rest[i:]) {
						return true
					}
				}
				return false
			}
		}
		rest, ok := strings.CutPrefix(rest, text)
		return ok && fits(parts[1:], rest)
	}
	return fits(parts, n.String())
}

// MergePointers returns the PTR records that an address should have. have are its records now, want those of registered hosts. It replaces
// names that one of the templates makes. Others, for example of a mail server, stay; if there are only such names, nothing is added.
func MergePointers(templates []RegisterTemplate, have, want []string) (next, others []string) {
	for _, x := range have {
		n, err := ParseName(x)
		if !slices.Contains(want, x) && (err != nil || !slices.ContainsFunc(templates, func(t RegisterTemplate) bool { return t.MakesRecord(n) })) {
			others = append(others, x)
		}
	}
	if len(others) > 0 && len(others) == len(have) {
		return have, others
	}
	return slices.Sorted(slices.Values(slices.Concat(want, others))), others
}

// ReverseName returns the name of an address under in-addr.arpa (RFC 1035 §3.5) or ip6.arpa (RFC 3596 §2.5).
func ReverseName(a netip.Addr) Name {
	var b strings.Builder
	if a = a.Unmap(); a.Is4() {
		for _, octet := range slices.Backward(a.AsSlice()) {
			b.WriteString(strconv.Itoa(int(octet)) + ".")
		}
		return Name(b.String() + "in-addr.arpa.")
	}
	for _, octet := range slices.Backward(a.AsSlice()) {
		fmt.Fprintf(&b, "%x.%x.", octet&15, octet>>4)
	}
	return Name(b.String() + "ip6.arpa.")
}

// Owner returns the name of the PTR record of an address, and false if the address does not belong to the zone. In a zone for a part of a /24
// (RFC 2317), such as 0/25.2.0.192.in-addr.arpa, 0-25.… or 0-127.…, it is the target of the provider's CNAME.
func (r Reverse) Owner(a netip.Addr) (Name, bool) {
	name := ReverseName(a)
	if r.Zone == "" || name.In(r.Zone) {
		return name, true
	}
	if a = a.Unmap(); !a.Is4() || r.Zone.Parent() != name.Parent() {
		return "", false
	}
	first, last, ok := part24(r.Zone.Label())
	host := int(a.As4()[3])
	if !ok || host < first || host > last {
		return "", false
	}
	return Name(strconv.Itoa(host)+".") + r.Zone, true
}

// part24 reads the label of a zone for a part of a /24: FIRST/BITS, FIRST-BITS or FIRST-LAST. FIRST-BITS and FIRST-LAST look alike; it is the
// latter if FIRST to LAST is a possible network.
func part24(label string) (first, last int, ok bool) {
	slash := strings.Contains(label, "/")
	a, b, both := strings.Cut(strings.Replace(label, "/", "-", 1), "-")
	first, err1 := strconv.Atoi(a)
	last, err2 := strconv.Atoi(b)
	block := func(size int) bool { return size > 0 && size&(size-1) == 0 && first%size == 0 }
	if !both || err1 != nil || err2 != nil || first < 0 || first > 255 {
		return 0, 0, false
	}
	if !slash && last <= 255 && block(last-first+1) {
		return first, last, true
	}
	if bits := last; bits >= 25 && bits <= 32 && block(1<<(32-bits)) {
		return first, first + 1<<(32-bits) - 1, true
	}
	return 0, 0, false
}

// Pointer returns the most specific reverse zone for an address, and the name of its PTR record.
func (t *RegisterTemplate) Pointer(a netip.Addr) (Reverse, Name, bool) {
	var best Reverse
	var owner Name
	found := false
	for _, r := range t.Reverse {
		if n, ok := r.Owner(a); ok && (!found || r.Zone.Labels() > best.Zone.Labels()) {
			best, owner, found = r, n, true
		}
	}
	return best, owner, found
}

// Names returns the parts of a host's name, and the names of its service and of its own record. Names that the template does not have are
// empty.
func (t *RegisterTemplate) Names(host string) (h HostParts, service, record Name, err error) {
	p, err := ParseHostPattern(t.HostName)
	if err != nil {
		return h, "", "", err
	}
	if h, err = p.Match(host); err != nil {
		return h, "", "", err
	}
	if t.ServiceName != "" {
		if service, err = fill(t.ServiceName, h); err != nil {
			return h, "", "", err
		}
	}
	if t.HostRecord != "" {
		if record, err = fill(t.HostRecord, h); err != nil {
			return h, "", "", err
		}
	}
	if service != "" && service == record {
		return h, "", "", fmt.Errorf("the record of host %s would have the same name as its service, %s", h.Host, record.Short())
	}
	return h, service, record, nil
}
