package publish

import (
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

func TestOnlyProtectionsThatAFailoverMeetsCount(t *testing.T) {
	const zone, name = "example.test.", publishtest.AppName
	const v4, other4, v6, other6 = "192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"
	protect := func(k rota.Key) provider.Protections {
		return provider.Protections{NoChange: map[rota.Key]*provider.Reason{k: {}}}
	}
	protectType := func(t rota.Type) provider.Protections { return protect(rota.Key{Name: name, Type: t}) }
	guardrail := provider.Protections{NoDeletion: &provider.Reason{}}

	type edits = []func(*rota.Service)
	fallback := func(v *rota.Service) { *v = publishtest.WithFallback(*v) }
	none := func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownNone }
	keep := func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownWrittenKeep }
	manual := func(v *rota.Service) { v.Policy.Failback = rota.FailbackManual }
	lastIsStandby := func(v *rota.Service) { v.Endpoints[len(v.Endpoints)-1].Priority = 2 }
	noHints := func(v *rota.Service) { v.Records.HTTPS.Hints = false }

	for what, c := range map[string]struct {
		protections provider.Protections
		addresses   []string
		edits       edits
		isRefused   bool
	}{
		"guardrail, only IPv4":                {guardrail, []string{v4, other4}, nil, false},
		"guardrail, only IPv6":                {guardrail, []string{v6, other6}, nil, false},
		"guardrail, both families":            {guardrail, []string{v4, v6}, nil, true},
		"guardrail, dead IPv6 stays":          {guardrail, []string{v4, v6}, edits{keep}, false},
		"guardrail, fallback":                 {guardrail, []string{v4}, edits{fallback}, true},
		"guardrail, empty answer":             {guardrail, []string{v4}, edits{none}, true},
		"guardrail, only aliases":             {guardrail, nil, edits{publishtest.WithAliases}, false},
		"guardrail, aliases and addresses":    {guardrail, []string{v4}, edits{publishtest.WithAliases}, true},
		"guardrail, hold":                     {guardrail, []string{v4, other4}, edits{manual, lastIsStandby}, false},
		"guardrail, hold without IPv6":        {guardrail, []string{v4, v6, other4}, edits{keep, manual, lastIsStandby}, true},
		"A with two addresses":                {protectType(rota.TypeA), []string{v4, other4}, nil, true},
		"A that never changes":                {protectType(rota.TypeA), []string{v4, v6}, nil, false},
		"AAAA that can be lost":               {protectType(rota.TypeAAAA), []string{v4, v6}, nil, true},
		"AAAA of somebody else":               {protectType(rota.TypeAAAA), []string{v4, other4}, nil, false},
		"CNAME without a fallback":            {protectType(rota.TypeCNAME), []string{v4, other4}, nil, false},
		"CNAME of two aliases":                {protectType(rota.TypeCNAME), nil, edits{publishtest.WithAliases}, true},
		"HTTPS with hints":                    {protectType(rota.TypeHTTPS), []string{v4, other4}, edits{publishtest.WithDerived}, true},
		"HTTPS without hints":                 {protectType(rota.TypeHTTPS), []string{v4, other4}, edits{publishtest.WithDerived, noHints}, false},
		"the fence":                           {protect(provider.FenceKey(zone)), []string{v4, other4}, nil, true},
		"the fence, and nothing would change": {protect(provider.FenceKey(zone)), []string{v4}, nil, false},
	} {
		v := publishtest.Service(string(name), c.addresses...)
		for _, edit := range c.edits {
			edit(&v)
		}
		wants := []selection.Want{{Service: name, Set: rota.RRset{Name: name, Type: rota.TypeHTTPS}}}
		if got := protectionInTheWay(&v, wants, zone, c.protections); (got != nil) != c.isRefused {
			t.Errorf("%s: the refusal is foreseen: %v", what, got != nil)
		}
	}
}
