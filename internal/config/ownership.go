package config

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Ownership says which records are rota's.
type Ownership struct {
	// Owner is who owns what is published, in fence records and the registry. Default: the node's name, and with several nodes the cluster's
	// id, which stands here as nothing. At most 128 bytes when URL-encoded.
	Owner    string
	Registry Registry
	Prefix   string // before the names of the registry's TXT records; default "_rota."
}

// Registry says how each RRset is marked as rota's.
type Registry string

// The registries.
const (
	RegistryNone Registry = "none" // not at all: a zone's fence record and the comparison before each write do
	RegistryTXT  Registry = "txt"  // by a TXT record beside it, as external-dns has them
)

var ownershipKeys = []field{
	{
		key: "registry", doc: "none (default): fence and compare; txt: external-dns' TXT records beside each RRset, too.",
		shape: word(string(RegistryNone), string(RegistryTXT)), bind: to(func(o *Ownership) any { return &o.Registry }),
	},
	{key: "owner", doc: "In the fence record and the registry. Default: the node's name; with raft the cluster's id.", shape: required, bind: to(func(o *Ownership) any { return &o.Owner })},
	{
		key: "prefix", doc: "Before the names of the registry's records. Default: _rota.",
		shape: scalar{want: "a prefix such as _rota.", json: "string", parse: parsePrefix}, bind: to(func(o *Ownership) any { return &o.Prefix }),
	},
}

// maxOwner is what the fence record has room for, in bytes.
const maxOwner = 128

// defaultPrefix stands before the names of the registry's TXT records.
const defaultPrefix = "_rota."

var (
	ownerForm  = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	prefixForm = regexp.MustCompile(`^([a-z0-9_][a-z0-9_-]*\.)*([a-z0-9_][a-z0-9_-]*[.-])$`)
)

// parsePrefix reads what stands before the names of the registry's TXT records.
func parsePrefix(s string) error {
	if len(s) > 60 || !prefixForm.MatchString(s) {
		return fmt.Errorf("%q is no prefix: want labels in lower case that end with a dot, such as _rota., or a part of one that ends with a hyphen, such as rota-", short(s))
	}
	return nil
}

func readOwnership(in *input, root *syntax.Node, c *Config) Ownership {
	o := root.Get("ownership")
	owner, name := o.Get("owner"), root.Get("node").Get("name")
	out := Ownership{Registry: RegistryNone, Prefix: defaultPrefix}
	in.readMap(ownershipKeys, o, &out)
	if out.Owner == "" && c.Cluster.Election == Singleton {
		out.Owner = c.Node.Name
	}
	n := len(url.QueryEscape(out.Owner))
	switch {
	case out.Registry == RegistryTXT && !ownerForm.MatchString(cmp.Or(out.Owner, "x")):
		in.Fail(cmp.Or(owner, name).PlaceOr(root.At), "write ownership: {owner: NAME}",
			"ownership: %q cannot be the owner in a registry's TXT record: want letters, digits, and . _ -", short(out.Owner))
	case n <= maxOwner:
	case owner != nil:
		in.Fail(owner.At, "", "ownership: owner takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	case len(c.Publishers) > 0:
		in.Fail(name.PlaceOr(root.At), "write ownership: {owner: NAME}", "node: name is the owner, too, and takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	}
	return out
}

// registryNames refuses services whose names leave no room for those of the registry's records.
func (x *crossChecker) registryNames() {
	for v := range x.c.Services.Like(nil) {
		kind := "aaaa"
		if cnameKey(v) != "" {
			kind = "cname"
		} else if hasHTTPS(v) {
			kind = "https"
		}
		_, err := rota.ParseName(x.c.Ownership.Prefix + kind + "-" + v.Name.String())
		for _, name := range longestSRVNames(v) {
			_, below := rota.ParseName(x.c.Ownership.Prefix + "aaaa-" + name)
			err = cmp.Or(err, below)
		}
		if err != nil && slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded }) {
			at, _ := x.placeOf(v.Name)
			x.Fail(at, "shorten the name or ownership.prefix, or leave the registry out", "service %q: the registry's record of it would have no valid name: %v", v.Name.Short(), err)
		}
	}
}
