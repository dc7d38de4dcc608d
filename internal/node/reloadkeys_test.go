package node

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// reloaded has the fields of a configuration that need no restart, by what puts a new value in force. Lists count as a whole, since they are replaced as a whole.
var reloaded = map[string]string{
	"configfile.Next":       "Spec Services NodesVote Agents",
	"fileUser.Admit":        "API.CertFile API.KeyFile API.AutoTLS API.ACME.Email API.ACME.Names API.ACME.Directory API.ACME.CAFile API.AnonymousRead API.AnonymousLocal API.Tokens API.Proxy.Secret API.Proxy.UserHeader API.Proxy.GroupsHeader API.Proxy.Roles Healthagent.CertFile Healthagent.KeyFile Healthagent.ClientCAFile",
	"reconfigureNameServer": "DNS.Zones DNS.Packed DNS.Earlier DNS.Keys DNS.RateLimit.PerSecond DNS.RateLimit.Slip DNS.ExemptClients DNS.NoCookies DNS.ECS DNS.GeoIP",
	"a new activeConfig":    "Publishers Keys Ownership.Owner Ownership.Registry Ownership.Prefix Kubernetes TargetFiles Receivers",
	"read at each use":      "Node.ProgramUser Uplink.Checks Uplink.Need Places Commands Offer.Publish Offer.Checks Offer.Networks",
	"no key that acts":      "DNS.KeyNames Idle IdleChecks WrittenSites SiteCountries Files Warnings Notes API.AnonymousActs",
}

// A key that is read only at the start, and that UntilRestart does not know, would seem to be in force after a reload.
func TestEachKeyIsReloadedOrNeedsARestart(t *testing.T) {
	var listed []string
	for _, names := range reloaded {
		listed = append(listed, strings.Fields(names)...)
	}
	empty := func() *config.Config {
		return &config.Config{
			API: config.API{ACME: &config.ACME{}, Proxy: &config.APIProxy{}}, DNS: &config.DNS{DoT: &config.Encrypted{}, DoH: &config.Encrypted{}},
			Healthagent: &config.Healthagent{}, Uplink: &config.Uplink{}, Offer: &config.Offer{},
		}
	}
	all := configFields(reflect.TypeFor[config.Config](), "")
	for _, path := range all {
		old, next := empty(), empty()
		makeNonZero(t, fieldAt(next, path))
		now, _, restart := configfile.UntilRestart(old, next)
		switch isListed := slices.Contains(listed, path); {
		case restart == nil && !isListed:
			t.Errorf("Config.%s: let a reload put it in force and add it to reloaded, or add it to UntilRestart", path)
		case restart != nil && isListed:
			t.Errorf("Config.%s is listed as reloaded, but: %v", path, restart)
		case fieldAt(now, path).IsZero() == isListed:
			t.Errorf("Config.%s is %v after a reload; needs a restart: %v", path, fieldAt(now, path), restart)
		}
	}
	for _, path := range listed {
		if !slices.Contains(all, path) {
			t.Errorf("Config.%s is listed as reloaded, but does not exist", path)
		}
	}
}

// configFields returns the exported fields of a type, and in place of a struct of package config or its subfolders its fields.
func configFields(t reflect.Type, prefix string) (paths []string) {
	for f := range t.Fields() {
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case !f.IsExported():
		case inner.Kind() == reflect.Struct && strings.HasPrefix(inner.PkgPath(), t.PkgPath()):
			paths = append(paths, configFields(inner, prefix+f.Name+".")...)
		default:
			paths = append(paths, prefix+f.Name)
		}
	}
	return paths
}

func fieldAt(c *config.Config, path string) reflect.Value {
	v := reflect.ValueOf(c)
	for name := range strings.SplitSeq(path, ".") {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

func makeNonZero(t *testing.T, v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[state.ServiceList]():
		list, _ := state.ListOf([]rota.Service{{Name: "www.example.org."}})
		v.Set(reflect.ValueOf(list))
	case v.Type() == reflect.TypeFor[config.Secret]():
		v.Set(reflect.ValueOf(text.NewSecret("x", "")))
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
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case v.Kind() == reflect.Struct && v.Field(0).CanSet():
		makeNonZero(t, v.Field(0))
	default:
		t.Fatalf("this test has no value of the type %v", v.Type())
	}
}
