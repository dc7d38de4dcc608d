package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// otherWords are what other programs call keys that rota has, in lower case and without hyphens and underscores.
var otherWords = map[string][]string{
	"healthcheck": {"check", "checks"}, "healthchecks": {"checks"}, "health": {"check", "checks"}, "probe": {"check", "checks"}, "monitor": {"check"},
	"backends": {"endpoints"}, "servers": {"endpoints"}, "targets": {"endpoints"}, "hosts": {"endpoints"}, "addresses": {"endpoints"}, "ips": {"endpoints"},
	"ip": {"address"}, "addr": {"address"}, "host": {"address"}, "name": {"query"}, "nameservers": {"ns"},
	// HAProxy
	"inter": {"interval"}, "fastinter": {"fast_interval"}, "downinter": {"slow_interval"}, "backup": {"priority"}, "balance": {"policy"},
	"bind": {"listen"}, "uri": {"path"}, "sni": {"server_name"},
	// Kubernetes and Compose
	"readinessprobe": {"check"}, "livenessprobe": {"check"}, "periodseconds": {"interval"}, "timeoutseconds": {"timeout"},
	"failurethreshold": {"fall"}, "successthreshold": {"rise"}, "retries": {"fall"}, "test": {"command"},
	// OVH and Telegram
	"endpoint": {"url"}, "chatid": {"chat"},
}

// otherWord returns the one of keys that other programs call by the word key, or "".
func otherWord(key string, keys []string) string {
	for _, w := range otherWords[strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(key))] {
		if slices.Contains(keys, w) {
			return w
		}
	}
	return ""
}

// maxHomes limits the maps that a hint names for a key. A key that more of them have, such as name, says too little about what was meant.
const maxHomes = 3

// unknownKeyHint says what was probably meant by a key that a map with these fields does not take. missing are the keys that it could still have.
func (x *examiner) unknownKeyHint(e syntax.Entry, fields []field, missing []string) string {
	if isAddress(e.Key + ":") {
		return fmt.Sprintf("an address that ends with a colon needs quotes: %q", e.Key+":")
	}
	if i := strings.IndexAny(e.Key, ":= "); i > 0 && slices.Contains(missing, e.Key[:i]) {
		return "write a colon and a space after " + e.Key[:i]
	}
	if hint := standbyHint(e, fields); hint != "" {
		return hint
	}
	if w := otherWord(e.Key, missing); w != "" {
		return "write " + w
	}
	if hint := didYouMean(e.Key, missing); hint != "" {
		return hint
	}
	if strings.Contains(e.Key, ".") && e.Value.Has("endpoints") {
		return "a service belongs directly under services"
	}
	if below := nearest(homesOf(e.Key, object{fields: fields}, x.checks.typed)); len(below) > 0 && len(below) <= maxHomes {
		return "it belongs under " + humanize.OneOf(below)
	}
	if x.format == nil {
		x.format = grammar(x.checks, x.o.Publishers, x.o.Receivers)
	}
	homes := homesOf(e.Key, x.format, nil) // checks are found once, under checks
	if len(homes) > 0 && len(homes) <= maxHomes {
		var where []string
		for _, h := range homes {
			where = append(where, h.String())
		}
		return "it belongs " + humanize.OneOf(where)
	}
	var known []string
	for _, f := range fields {
		if f.supported() {
			known = append(known, f.key)
		}
	}
	if len(known) == 0 || len(known) > maxSuggested {
		return ""
	}
	return "want " + humanize.OneOf(known)
}

// supported reports whether this version acts on the key.
func (f field) supported() bool { return f.shape != nil }

// home is a map of the format that takes some key.
type home struct {
	path  []string
	types []string // that have the key; empty: all
}

func (h home) String() string {
	switch path := strings.Join(h.path, "."); {
	case path == "":
		return "at the top level"
	case len(h.types) == 0:
		return "under " + path
	default:
		return "under " + strings.TrimSuffix(path, ".NAME") + " of type " + strings.Join(h.types, "/")
	}
}

// homesOf returns the maps in a shape that take a key. check is the shape of an inlineCheck; nil: these are left out.
func homesOf(key string, root, check shape) []home {
	var out []home
	var walk func(s shape, at home)
	walk = func(s shape, at home) {
		below := func(name string) home { return home{append(slices.Clip(at.path), name), at.types} }
		switch s := s.(type) {
		case object:
			for _, f := range s.fields {
				if !f.supported() {
					continue
				}
				if f.key == key {
					out = addHome(out, at)
				}
				walk(f.shape, below(f.key))
			}
		case variants:
			walk(object{fields: s.common}, at)
			for _, v := range s.of {
				walk(object{fields: v.fields}, home{at.path, []string{v.word}})
			}
		case dict:
			walk(s.of, below("NAME"))
		case list:
			walk(s.of, at)
		case either:
			for _, one := range s {
				walk(one, at)
			}
		case inlineCheck:
			walk(check, at)
		}
	}
	walk(root, home{})
	return out
}

// addHome adds a home, or only its types if its path is there already.
func addHome(homes []home, h home) []home {
	i := slices.IndexFunc(homes, func(o home) bool { return slices.Equal(o.path, h.path) })
	if i < 0 {
		return append(homes, h)
	}
	homes[i].types = slices.Concat(homes[i].types, h.types)
	return homes
}

// nearest returns the shortest paths of some homes.
func nearest(homes []home) []string {
	slices.SortStableFunc(homes, func(a, b home) int { return len(a.path) - len(b.path) })
	var paths []string
	for _, h := range homes {
		if len(h.path) == len(homes[0].path) {
			paths = append(paths, strings.Join(h.path, "."))
		}
	}
	return paths
}

// maxSuggested bounds how many names a hint lists.
const maxSuggested = 20

// closest returns the word that was probably meant, or "".
func closest(word string, words []string) string {
	best, distance := "", 1+max(1, utf8.RuneCountInString(word)/3)
	for _, w := range slices.Sorted(slices.Values(words)) {
		if d := text.EditDistance(strings.ToLower(word), strings.ToLower(w), distance); d < distance {
			best, distance = w, d
		}
	}
	return best
}

// didYouMean is the hint that names the closest word, or "".
func didYouMean(word string, words []string) string {
	if w := closest(word, words); w != "" {
		return fmt.Sprintf("did you mean %q?", w)
	}
	return ""
}

// People write values as zone files, shells and other programs take them. A value that is valid here too, but with another meaning, gets a warning. For
// one that is not valid, the error says what to write.

// doubt judges a valid value. It returns a warning and its hint, or empty texts.
type doubt func(text string) (warning, hint string)

// relativeName doubts a name of one label without a last dot, to which a zone file would add the zone.
func relativeName(s string) (warning, hint string) {
	if strings.ContainsAny(s, ".@") || s == "localhost" {
		return "", ""
	}
	return fmt.Sprintf("%q is taken as a top-level domain: rota adds no zone to it", s), fmt.Sprintf("write the full name, such as %s.example.org, or %q if that is meant", s, s+".")
}

var (
	shellVariable   = regexp.MustCompile(`^\$(\(\w+\)|[A-Z_][A-Z0-9_]*)(/|$)`)
	secretReference = regexp.MustCompile(`^(file|env|credential):`)
	fileName        = regexp.MustCompile(`^[\w./-]*[./][\w-]+$`)
	mistypedAddress = regexp.MustCompile(`^(\d+\.){3}[\dxX][^.]*$`)
)

// unexpanded doubts a text whose beginning a shell would replace. It does not repeat the text, which may be a secret.
func unexpanded(s string) (warning, hint string) {
	switch {
	case strings.HasPrefix(s, "~/"):
		return "~ is not replaced by the home directory", "write the full path"
	case shellVariable.MatchString(s):
		return "a variable without braces is not replaced", `write "${NAME}"`
	}
	return "", ""
}

// literalSecret doubts a secret that looks like a reference to one.
func literalSecret(s string) (warning, hint string) {
	if m := secretReference.FindStringSubmatch(s); m != nil {
		return "this text is taken as the secret itself", "write {" + m[1] + ": …} with braces and a space"
	}
	return unexpanded(s)
}

// almostAddress doubts the host name of an endpoint that is probably a range of addresses, or an address with a typing error.
func almostAddress(s string) (warning, hint string) {
	if !mistypedAddress.MatchString(s) {
		return "", ""
	}
	return fmt.Sprintf("%q is no address, so it is looked up as a host name", s), "write each address in full"
}

// notAHostName explains what people write instead of a host name. It returns nil for any other text.
func notAHostName(s string) error {
	switch {
	case s == "@":
		return fmt.Errorf("%q means the zone only in a zone file: write the zone's name", s)
	case strings.Contains(s, "://"):
		return fmt.Errorf("%q is a URL: write only the host name", short(syntax.Mask(s)))
	case strings.HasPrefix(s, "$"):
		return fmt.Errorf(`%q is not replaced: a variable is written "${NAME}", and only in values, not in keys`, short(s))
	}
	return nil
}

// notAFileName refuses the name of a zone file where its text belongs.
func notAFileName(s string) error {
	if fileName.MatchString(s) {
		return fmt.Errorf("%q is no record: for a zone file, write {file: %[1]s}", short(s))
	}
	return nil
}

// listenHint says what to write for an address to listen on as other servers write it: 53, *:53, 192.0.2.1@53. It returns "" for any other text.
func listenHint(s string) string {
	host, port := "", strings.TrimPrefix(s, "*:")
	if h, p, ok := strings.Cut(s, "@"); ok {
		host, port = h, p
	}
	if !isInteger(port) {
		return ""
	}
	return fmt.Sprintf("write %q", joinHostPort(host, port))
}

// kindHint says how to write a value that has the wrong kind for a shape, or returns "".
func kindHint(s shape, n *syntax.Node) string {
	switch s.(type) {
	case list:
		if addresses := addressList(n.Text); addresses != "" {
			return "write " + addresses
		}
		if n.Kind == syntax.Map || strings.HasPrefix(n.Text, "-") {
			return "begin each entry with a hyphen and a space"
		}
	case dict:
		if n.Kind == syntax.List {
			return "write each entry as NAME: …, without a hyphen before it"
		}
	case inlineCheck:
		return "a list of checks belongs directly under checks"
	default:
		if accepts(s, syntax.Scalar) && n.Kind == syntax.Map && len(n.Entries) == 0 {
			return `{} needs quotes: "{}"`
		}
	}
	return ""
}

// standbyWords are the keys with which people try to name a standby.
var standbyWords = []string{"standby", "standbys", "backup", "backups"}

// endpointForm returns an endpoint with one setting, as it is written in a list.
func endpointForm(address, key, value string) string {
	if strings.Contains(address, ":") {
		address = strconv.Quote(address)
	}
	return fmt.Sprintf("{address: %s, %s: %s}", address, key, value)
}

// longEndpoint returns how to write an endpoint whose bare address is followed by a setting. It returns "" for other
// lists, and for keys that may be settings of the service with a wrong indentation.
func longEndpoint(list, address, key, value string) string {
	switch {
	case list != "endpoints":
		return ""
	case slices.Contains(standbyWords, key):
		return endpointForm(address, "priority", "2")
	case key == "priority", key == "weight", key == "site":
		return endpointForm(address, key, cmp.Or(short(value), "…"))
	}
	return ""
}

// standbyHint shows how to write a standby, if an unknown key of a service or an endpoint is an attempt at that.
func standbyHint(e syntax.Entry, fields []field) string {
	takes := func(key string) bool { return slices.ContainsFunc(fields, func(f field) bool { return f.key == key }) }
	isEndpoint := takes("address") && takes("priority")
	if !isEndpoint && !takes("endpoints") {
		return ""
	}
	if isEndpoint && isAddress(e.Key) && e.Value.Has("priority") {
		return "write " + endpointForm(e.Key, "priority", short(e.Value.Get("priority").Text))
	}
	if e.Key != "priority" && !slices.Contains(standbyWords, e.Key) {
		return ""
	}
	address := "ADDRESS"
	if isAddress(e.Value.Text) {
		address = e.Value.Text
	}
	return "a standby is an entry of endpoints with a higher priority number: write " + endpointForm(address, "priority", "2")
}

func isAddress(s string) bool {
	_, err := netip.ParseAddr(s)
	return err == nil
}

// checkURLOf returns the URL that is probably meant by a check without a scheme, such as {}:443 or {}/health. It is empty
// when there is none.
func checkURLOf(text string) string {
	port, path, err := portAndPath("https", text)
	switch {
	case err != nil:
		return ""
	case port != 0 && strings.Trim(path, "/") == "":
		return "tcp://" + text
	case webPath(&rota.Check{}, path) != nil:
		return ""
	}
	return "https://" + text
}
