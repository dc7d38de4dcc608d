package cloudflare

import (
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

// markAliasesOfProxiedNames sets Proxied in each CNAME that leads to a proxied name, because Cloudflare proxies a whole
// chain of CNAMEs if any name in it is proxied. It does not follow a chain into another zone, or through a wildcard.
//
// See https://developers.cloudflare.com/dns/proxy-status/#mix-proxied-and-unproxied.
func markAliasesOfProxiedNames(records []rest.Record) {
	var proxied []rota.Name                   // whose aliases are not marked yet
	aliases := map[rota.Name][]*rest.Record{} // the CNAMEs that are not proxied themselves, by target
	for i := range records {
		switch r := &records[i]; {
		case r.Proxied:
			proxied = append(proxied, r.Key.Name)
		case r.Key.Type == rota.TypeCNAME:
			target := rota.Name(r.Data)
			aliases[target] = append(aliases[target], r)
		}
	}
	for len(proxied) > 0 {
		target := proxied[0]
		proxied = proxied[1:]
		for _, alias := range aliases[target] {
			alias.Proxied = true
			proxied = append(proxied, alias.Key.Name)
		}
		delete(aliases, target)
	}
}
