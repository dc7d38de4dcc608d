package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/util/textfile"
)

// NodeFile is the included file with the keys of one node. With it, the other files can be the same on all nodes.
const NodeFile = "node.yaml"

// Keys of NodeFile that commands set.
const (
	KeyName          = "node.name"
	KeyElection      = "cluster.election"
	KeyAdvertise     = "cluster.advertise"
	KeyClusterListen = "cluster.listen"
	KeyDNSListen     = "dns.listen"
)

const keyAPIListen = "api.listen"

// nodeFileKeys are the keys that belong into NodeFile.
var nodeFileKeys = []string{
	KeyName, "node.site", "node.data_dir", KeyElection, KeyClusterListen, KeyAdvertise,
	KeyDNSListen, "dns.dot.listen", "dns.doh.listen", keyAPIListen, "vantage.agents.healthagent.listen",
}

// NodeKeys are the values of NodeFile, by keys such as dns.listen.
type NodeKeys map[string][]string

// readCheckout is read for a configuration whose NodeFile may be missing. All other includes must exist.
func readCheckout(name string, o Options, last *reloadCache, open func(*input) (string, error)) (*Config, *reloadCache, error) {
	isMissing := false
	o.Checkout = false
	o.standIn = func(root *syntax.Node, pattern string) string {
		if !isNodeFile(pattern) {
			return ""
		}
		isMissing = true
		return standIn(root, pattern)
	}
	c, next, err := read(name, o, last, open)
	if err == nil {
		c.LacksNodeFile = isMissing
		if c.Positions != nil {
			c.Positions.lacksNodeFile = isMissing
		}
	}
	return c, next, err
}

// SplitNodeKeys returns the keys of a valid configuration that belong to its node, and the text of the file at path without them. That text includes NodeFile;
// its other lines are unchanged. If the configuration includes NodeFile already, the text is the same.
func SplitNodeKeys(path string, text []byte, o Options) (shared []byte, own NodeKeys, err error) {
	b := newBuilder(o, nil)
	root := b.parser.Load(path, string(text))
	if err := b.Err(); err != nil {
		return nil, nil, err
	}
	nodeFile := filepath.Join(filepath.Dir(path), NodeFile)
	included := slices.Contains(b.Paths(), nodeFile)
	own, edited := NodeKeys{}, textfile.Decode(string(text))
	for _, key := range nodeFileKeys {
		steps, n := strings.Split(key, "."), root
		for _, step := range steps {
			n = n.Get(step)
		}
		if n == nil || n.Kind == syntax.Null {
			continue
		}
		for _, v := range elements(n) {
			own[key] = append(own[key], v.Text)
			if file := v.At.File.Name; file != nodeFile && key != KeyElection && (included || file != path) {
				return nil, nil, fmt.Errorf("%s: %s belongs to this node alone: move it to %s, and include that file in %s", v.At, key, nodeFile, path)
			}
		}
		switch {
		case key == KeyElection && n.At.File.Name != nodeFile && (included || n.At.File.Name != path):
			own[key] = nil // it stays in a file that all nodes have
		case !included:
			if edited, err = syntax.RemoveKey(edited, steps...); err != nil {
				return nil, nil, byHandError(path, key, err)
			}
		}
	}
	if _, written := own[KeyElection]; !written || len(own[KeyElection]) > 0 {
		own[KeyElection] = []string{Raft}
	}
	maps.DeleteFunc(own, func(_ string, values []string) bool { return len(values) == 0 })
	if included {
		return text, own, nil
	}
	if edited, err = syntax.AddInclude(edited, NodeFile); err != nil {
		return nil, nil, byHandError(path, "include", err)
	}
	return []byte(edited), own, nil
}

func byHandError(path, key string, err error) error {
	return fmt.Errorf("%s: rota cannot edit %s: %w. Create %s beside it with `cluster: {election: raft}`, move the node's name, site and listen addresses there, and add `include: %[4]s`",
		path, key, err, NodeFile)
}

// These stand for addresses of a machine in the result of ForOthers.
const (
	ownAddress   = "{}"
	otherAddress = "{other}" // of the other address family
)

// ForOthers returns what other nodes take over: the ports, but not the name or the addresses of this node.
func (k NodeKeys) ForOthers() NodeKeys {
	out := NodeKeys{}
	for key, values := range k {
		if key == KeyElection {
			out[key] = values
		}
		if !strings.HasSuffix(key, ".listen") {
			continue
		}
		var first netip.Addr
		for _, at := range values {
			host, port, _ := splitHostPort(at)
			switch a, err := netip.ParseAddr(host); {
			case err != nil || a.IsUnspecified() || a.IsLoopback():
			case key == keyAPIListen: // this address may be in a private network, and that of the other machine a public one
				at = net.JoinHostPort("127.0.0.1", port)
			case first.IsValid() && first.Is4() != a.Is4():
				at = net.JoinHostPort(otherAddress, port)
			default:
				first, at = a, net.JoinHostPort(ownAddress, port)
			}
			out[key] = append(out[key], at)
		}
	}
	return out
}

// At completes the result of ForOthers for a machine. addresses returns its address, and the one of the other family if that is known; it is called only if a
// key needs it. A key gets fewer values than it had if these addresses are not enough.
func (k NodeKeys) At(addresses func() (own, other netip.Addr, err error)) (NodeKeys, error) {
	out := NodeKeys{}
	for key, values := range k {
		for _, at := range values {
			if host, port, _ := strings.Cut(at, ":"); host == ownAddress || host == otherAddress {
				a, other, err := addresses()
				if err != nil {
					return nil, err
				}
				if host == otherAddress {
					a = other
				}
				if !a.IsValid() {
					continue
				}
				at = net.JoinHostPort(a.String(), port)
			}
			if !slices.Contains(out[key], at) {
				out[key] = append(out[key], at)
			}
		}
	}
	return out, nil
}

// Text returns the content of NodeFile.
func (k NodeKeys) Text() []byte {
	b := bytes.NewBufferString("# The settings of this node alone. Do not copy this file to other nodes.\n")
	var open []string
	for _, key := range nodeFileKeys {
		if len(k[key]) == 0 {
			continue
		}
		steps := strings.Split(key, ".")
		last := len(steps) - 1
		for depth, step := range steps[:last] {
			if depth >= len(open) || open[depth] != step {
				open = append(open[:depth], step)
				fmt.Fprintf(b, "%*s%s:\n", 2*depth, "", step)
			}
		}
		var quoted []string
		for _, v := range k[key] {
			quoted = append(quoted, strconv.Quote(strings.ReplaceAll(v, "${", "$${")))
		}
		value := strings.Join(quoted, ", ")
		if len(quoted) > 1 {
			value = "[" + value + "]"
		}
		fmt.Fprintf(b, "%*s%s: %s\n", 2*last, "", steps[last], value)
	}
	return b.Bytes()
}

// SharedFiles returns the files that a configuration needs on every node, and the folders that it searches: not NodeFile, and not what only that file names.
// own are its keys; it need not exist.
func SharedFiles(path string, text []byte, own NodeKeys, o Options) ([]string, error) {
	o = o.withDefaults()
	nodeFile := filepath.Join(filepath.Dir(path), NodeFile)
	disk := &otherNodeFS{FS: o.filesystem, path: nodeFile, text: string(own.Text())}
	o.filesystem = disk
	c, err := Parse(path, text, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("other nodes need more of %s than its listen addresses: move these keys to %s", nodeFile, path), err)
	}
	return slices.DeleteFunc(append(c.Files, disk.searched...), func(f string) bool { return f == nodeFile }), nil
}

// otherNodeFS is a file system in which NodeFile has another text. It notes the folders that patterns search.
type otherNodeFS struct {
	source.FS
	path, text string
	searched   []string
}

// Read returns the other text for the file.
func (r *otherNodeFS) Read(path string, limit int) (string, fs.FileMode, error) {
	if path == r.path {
		return r.text, 0, nil
	}
	return r.FS.Read(path, limit)
}

// Glob finds the file, also if it does not exist.
func (r *otherNodeFS) Glob(pattern string) ([]string, error) {
	if pattern == r.path {
		return []string{r.path}, nil
	}
	if i := strings.IndexAny(pattern, "*?["); i >= 0 {
		r.searched = append(r.searched, filepath.Dir(pattern[:i]))
	}
	return r.FS.Glob(pattern)
}
