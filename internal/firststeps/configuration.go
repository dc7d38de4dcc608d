package firststeps

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Service is a name with the addresses that share its work.
type Service struct {
	Name      rota.Name
	Addresses []netip.Addr
	Check     string      // a URL with {} for the address
	Zone      rota.Name   // that has the name now; empty: it is a local entry of a resolver
	Server    string      // accepts updates of Zone, HOST or HOST:PORT; empty: rota's own name server answers for the name
	Key       string      // signs the updates: file:PATH or credential:NAME; empty: none
	TTL       uint32      // in seconds; 0: not written
	Registry  []rota.Name // of its TXT records of ownership
	Derived   bool        // it also has HTTPS or SRV records
	DryRun    bool        // nothing is written to Server
}

// Configuration returns the text of a configuration file for these services.
func Configuration(services []Service) string {
	var b strings.Builder
	var own []Service
	for _, s := range services {
		if s.Server == "" {
			own = append(own, s)
		}
	}
	if len(own) > 0 {
		b.WriteString(delegation(own))
		b.WriteString("dns:\n  listen: \":53\"\n  zones:\n")
		for _, s := range own {
			if s.Zone == "" {
				fmt.Fprintf(&b, "    %s: {ns: [%s], delegated: false}\n", scalar(s.Name.Short()), scalar(nameServer(s.Name.Parent())))
			} else {
				fmt.Fprintf(&b, "    %s: {ns: [%s]}\n", scalar(s.Name.Short()), scalar(nameServer(s.Zone)))
			}
		}
	}
	b.WriteString("services:\n")
	for _, s := range services {
		addresses := humanize.Addresses(s.Addresses)
		for i, a := range addresses {
			addresses[i] = scalar(a)
		}
		fmt.Fprintf(&b, "  %s:\n    endpoints: [%s]\n    check: %s\n", scalar(s.Name.Short()), strings.Join(addresses, ", "), scalar(s.Check))
		if s.TTL != 0 {
			fmt.Fprintf(&b, "    ttl: %d\n", s.TTL)
		}
		if s.Server != "" {
			fmt.Fprintf(&b, "    publish: %s\n", scalar(s.publishURL()))
		}
	}
	return b.String()
}

// dryRun is the parameter of a publisher's URL that keeps it from writing.
const dryRun = "dry_run=true"

func (s Service) publishURL() string {
	var query []string
	if s.Key != "" {
		query = append(query, "key="+strings.NewReplacer("%", "%25", "&", "%26", " ", "%20").Replace(s.Key))
	}
	if s.DryRun {
		query = append(query, dryRun)
	}
	return strings.TrimSuffix(fmt.Sprintf("rfc2136://%s/%s?%s", s.Server, s.Zone.Short(), strings.Join(query, "&")), "?")
}

// DryRunSteps says how to end the dry run in a configuration file. It returns "" if there is none.
func DryRunSteps(services []Service, config string) string {
	if !slices.ContainsFunc(services, func(s Service) bool { return s.DryRun && s.Server != "" }) {
		return ""
	}
	return fmt.Sprintf("# This is a dry run: rota writes nothing to the DNS. `rota plan` shows what it would write.\n"+
		"# To end it, change %s to dry_run=false in %s, and run `rota reload`.\n", dryRun, config)
}

// nameServer returns the name under which rota's name server is found from the zone above.
func nameServer(zone rota.Name) string { return strings.TrimSuffix("rota1."+zone.Short(), ".") }

// delegation returns comments that say how to delegate names to rota's own name server.
func delegation(own []Service) string {
	var b strings.Builder
	b.WriteString("# rota's own name server answers for the names below dns.zones. To test it, start rota and ask the machine on which it runs:\n")
	for _, s := range own {
		fmt.Fprintf(&b, "#   dig @ADDRESS %s\n", s.Name.Short())
	}
	b.WriteString("# Clients use it after you have delegated the names. ADDRESS is the public address of the machine:\n")
	zones := map[rota.Name]bool{}
	for _, s := range own {
		if s.Zone == "" {
			fmt.Fprintf(&b, "#   in your resolver, remove the entries of %s, and forward that name to ADDRESS (docs/guides/resolvers.md)\n", s.Name.Short())
			continue
		}
		if !zones[s.Zone] {
			zones[s.Zone] = true
			fmt.Fprintf(&b, "#   in the zone %s, add     %s. A ADDRESS\n", s.Zone.Short(), nameServer(s.Zone))
		}
		fmt.Fprintf(&b, "#   in the zone %s, replace all records of %s by   %s. NS %s.\n", s.Zone.Short(), s.Name.Short(), s.Name.Short(), nameServer(s.Zone))
	}
	return b.String()
}

// scalar returns a text as a YAML value, with quotes only if it needs them.
func scalar(s string) string {
	plain := s != "" && !strings.Contains(s, ": ") && strings.Trim(s, "0123456789.") != "" && !strings.HasPrefix(s, ":")
	for i, r := range s {
		if !strings.ContainsRune("-._/:{}?=&%+@~", r) && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') || i == 0 && strings.ContainsRune("-?:{}&%@~=", r) {
			plain = false
		}
	}
	if _, err := netip.ParseAddr(s); err == nil {
		plain = !strings.Contains(s, ":")
	}
	if plain {
		return s
	}
	return strconv.Quote(s)
}
