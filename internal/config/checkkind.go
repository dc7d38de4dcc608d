package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// checkFormat says how checks are written, which follows from the kinds that there are.
type checkFormat struct {
	kinds   []rota.CheckKind
	schemes map[string]rota.CheckKind // of URLs
	typed   variants                  // {type: KIND, …}
	use     object                    // {use: NAME, …}
}

func newCheckFormat(kinds []rota.CheckKind) *checkFormat {
	f := &checkFormat{kinds: kinds, schemes: checkSchemes(kinds), typed: variants{name: "check", tag: "type", kind: "check"}}
	for _, k := range kinds {
		f.typed.of = append(f.typed.of, variant{word: string(k.Kind), fields: keysOfKind(k)})
	}
	f.use = object{name: "use", fields: useFields(f.typed.of)}
	return f
}

// checkSchemes returns the schemes of checks that are written as URLs, each with its kind.
func checkSchemes(kinds []rota.CheckKind) map[string]rota.CheckKind {
	out := map[string]rota.CheckKind{}
	for _, k := range kinds {
		if k.NoURL {
			continue
		}
		out[string(k.Kind)] = k
		if k.TLS == rota.MaybeTLS {
			out[string(k.Kind)+"s"] = k
		}
	}
	return out
}

// CheckSchemes returns the schemes of URLs that a check of these kinds can be, sorted.
func CheckSchemes(kinds []rota.CheckKind) []string { return sortedKeys(checkSchemes(kinds)) }

// kind returns the description of a kind, and false when there is no such kind.
func (f *checkFormat) kind(kind rota.Kind) (rota.CheckKind, bool) {
	i := slices.IndexFunc(f.kinds, func(k rota.CheckKind) bool { return k.Kind == kind })
	if i < 0 {
		return rota.CheckKind{}, false
	}
	return f.kinds[i], true
}

// keys returns the keys of a kind, and false when there is no such kind.
func (f *checkFormat) keys(kind rota.Kind) ([]field, bool) {
	i := slices.IndexFunc(f.typed.of, func(v variant) bool { return v.word == string(kind) })
	if i < 0 {
		return nil, false
	}
	return f.typed.of[i].fields, true
}

// usesTLS reports whether the check connects over TLS.
func (f *checkFormat) usesTLS(c rota.Check) bool {
	kind, _ := f.kind(c.Kind)
	return c.TLS || kind.TLS == rota.AlwaysTLS
}

// urlPaths say how the paths of URLs are read into a check, and how they are written in messages.
var urlPaths = map[rota.URLPath]struct {
	read    func(*rota.Check, string) error
	example string
}{
	rota.RequestPath: {webPath, "/PATH"},
	rota.QueryPath:   {queryPath, "/NAME"},
	rota.ServicePath: {servicePath, "/SERVICE"},
}

func webPath(c *rota.Check, path string) error {
	if path == "" {
		return nil
	}
	if path[0] == '?' {
		path = "/" + path
	}
	c.Path = path
	return parsePath(path)
}

func queryPath(c *rota.Check, path string) error {
	name := strings.TrimPrefix(path, "/")
	if name == "" {
		return fmt.Errorf("a check of type %s needs a name to ask for: %[1]s://{}/NAME", c.Kind)
	}
	n, err := parseName(name)
	if strings.ContainsAny(name, "/?#") {
		err = fmt.Errorf("%q is no name: want %s://{}/NAME, or a map: {type: %[2]s, query: NAME, query_type: TYPE}", short(name), c.Kind)
	}
	c.Query = n.String()
	return err
}

func servicePath(c *rota.Check, path string) error {
	c.Service = strings.TrimPrefix(path, "/")
	return parseGRPCService(c.Service)
}

// parseURL reads a check written as a URL with {} for the address.
func (f *checkFormat) parseURL(t string) (rota.Check, error) {
	scheme, rest, ok := strings.Cut(t, "://")
	if !ok {
		return rota.Check{}, fmt.Errorf("%q is no URL: want one such as https://{}/health", short(t))
	}
	c := rota.Check{Kind: rota.Kind(scheme)}
	kind, known := f.schemes[scheme]
	if !known {
		if _, other := f.kind(c.Kind); other {
			return c, fmt.Errorf("a check of type %s is written as a map: {type: %s, …}", scheme, scheme)
		}
		schemes := sortedKeys(f.schemes)
		if w := closest(scheme, schemes); w != "" {
			return c, fmt.Errorf("unknown scheme %q: did you mean %q?", short(scheme), w)
		}
		return c, fmt.Errorf("unknown scheme %q: want %s", short(scheme), humanize.OneOf(schemes))
	}
	c.Kind, c.TLS = kind.Kind, scheme != string(kind.Kind)
	port, path, err := portAndPath(scheme, rest)
	if err != nil {
		return c, err
	}
	c.Port = port
	after, hasPath := urlPaths[kind.Path]
	switch {
	case !hasPath && strings.Trim(path, "/") != "":
		return c, fmt.Errorf("a check of type %s has no path", scheme)
	case kind.NoPort && port != 0:
		return c, fmt.Errorf("a check of type %s has no port", scheme)
	case !kind.NoPort && kind.Port == 0 && port == 0:
		return c, fmt.Errorf("a check of type %s needs a port: %s://{}:PORT%s", scheme, scheme, after.example)
	case !hasPath:
		return c, nil
	}
	return c, after.read(&c, path)
}

// portAndPath splits what follows the scheme in the URL of a check. The port is 0 when there is none.
func portAndPath(scheme, rest string) (port uint16, path string, err error) {
	hostport := rest
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		hostport, path = rest[:i], rest[i:]
	}
	if strings.Contains(hostport, "@") {
		return 0, "", errors.New("a check takes no user and password in its URL: write a map with auth")
	}
	host, digits, hasPort := strings.Cut(strings.Replace(strings.Replace(hostport, "[{}]", "{}", 1), "{}", "\x00", 1), ":")
	if host != "\x00" {
		return 0, "", fmt.Errorf("%q would check the same address for every endpoint: write %s, where {} stands for the endpoint's address, and put the name into host, or into monitor to check that host", short(scheme+"://"+rest), scheme+"://{}")
	}
	if hasPort {
		p, err := parseInteger(digits, 1, 65535)
		if err != nil {
			return 0, "", fmt.Errorf("port %w", err)
		}
		port = uint16(p)
	}
	return port, path, nil
}
