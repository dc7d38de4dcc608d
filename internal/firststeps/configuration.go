package firststeps

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Service is a name with the addresses that share its work.
type Service struct {
	Name      rota.Name
	Addresses []netip.Addr
	Standbys  []netip.Addr
	Choice
	Provider string      // type of the publisher, if the zone is changed through an API
	Zone     rota.Name   // that has the name now; empty: it is a local entry of a resolver
	Server   string      // accepts updates of Zone, HOST or HOST:PORT; empty: none does
	Key      string      // signs the updates, or is the token of Provider: file:PATH or credential:NAME; empty: none
	Fast     bool        // it is checked every fastInterval
	TTL      uint32      // in seconds; 0: not written
	Registry []rota.Name // of its TXT records of ownership
	Derived  bool        // it also has HTTPS or SRV records
	SRVNames []rota.Name // of those SRV records that are not below it
	DryRun   bool        // nothing is written to the DNS
}

// Delegated reports whether rota's own name server answers for the name.
func (s Service) Delegated() bool { return s.Server == "" && s.Provider == "" }

// With these, clients lose about a third as many requests in an outage as with the defaults.
const (
	fastInterval = 2 * time.Second
	lowTTL       = 5
)

// hostedTTL is for a DNS that may charge for each query.
const hostedTTL = 60

// SetTiming chooses interval and TTL. servers are the name servers of the zone, the primary first, and minTTL is the lowest that the DNS allows.
func (s *Service) SetTiming(servers []string, minTTL uint32) {
	s.Fast, s.TTL = !s.Slow, lowTTL
	if s.Provider != "" || s.Server != "" && hasHostedSecondary(s.Zone, servers) {
		s.TTL = max(hostedTTL, minTTL)
	}
}

// hasHostedSecondary reports whether a name server seems to be somebody else's: it is neither in the zone nor in the domain of the primary.
func hasHostedSecondary(zone rota.Name, servers []string) bool {
	return slices.ContainsFunc(servers, func(server string) bool {
		primary, err := rota.ParseName(servers[0])
		n, err2 := rota.ParseName(server)
		return err != nil || err2 != nil || !n.In(zone) && n.Parent() != primary.Parent()
	})
}

// Configuration returns the text of a configuration file for these services.
func Configuration(services []Service) string {
	var b strings.Builder
	var own []Service
	for _, s := range services {
		if s.Delegated() {
			own = append(own, s)
		}
	}
	if len(own) > 0 {
		b.WriteString(delegation(own))
		b.WriteString("dns:\n  listen: \":53\" # if a resolver or BIND runs here, name a free address: ADDRESS:53\n  zones:\n")
		for _, s := range own {
			if s.Zone == "" {
				fmt.Fprintf(&b, "    %s: {ns: [%s], delegated: false}\n", scalar(s.Name.Short()), scalar(nameServer(s.Name.Parent())))
			} else {
				fmt.Fprintf(&b, "    %s: {ns: [%s]}\n", scalar(s.Name.Short()), scalar(nameServer(s.Zone)))
			}
		}
	}
	if len(services) > 0 && services[0].Provider != "" { // all have the same one
		services[0].writeProvider(&b)
	}
	b.WriteString("services:\n")
	for _, s := range services {
		fmt.Fprintf(&b, "  %s:\n", scalar(s.Name.Short()))
		s.writeEndpoints(&b)
		s.writeCheck(&b)
		s.writeTiming(&b)
		if s.mayPanic() {
			b.WriteString("    # safety: {fail_open_below: 0%} # use this if one server can take all clients\n")
		}
		if s.Provider != "" {
			fmt.Fprintf(&b, "    publish: %s\n", s.Provider)
		} else if s.Server != "" {
			fmt.Fprintf(&b, "    publish: %s\n", scalar(s.publishURL()))
		}
	}
	return b.String()
}

func (s Service) writeProvider(b *strings.Builder) {
	form, name, _ := strings.Cut(s.Key, ":")
	if !IsSecretName(name) {
		name = strconv.Quote(name)
	}
	fmt.Fprintf(b, "publish:\n  %s: {type: %[1]s, token: {%s: %s}", s.Provider, form, name)
	if s.DryRun {
		b.WriteString(", dry_run: true")
	}
	b.WriteString("}\n")
}

func (s Service) writeEndpoints(b *strings.Builder) {
	b.WriteString("    endpoints:\n")
	for _, a := range s.Addresses {
		fmt.Fprintf(b, "      - %s\n", scalar(a.String()))
	}
	for _, a := range s.Standbys {
		fmt.Fprintf(b, "      - {address: %s, priority: 2} # standby\n", scalar(a.String()))
	}
}

func (s Service) writeCheck(b *strings.Builder) {
	for _, note := range s.Notes {
		fmt.Fprintf(b, "    # %s\n", note)
	}
	switch {
	case strings.HasPrefix(s.Check, "["):
		fmt.Fprintf(b, "    checks: %s\n", s.Check)
	case isFlow(s.Check):
		fmt.Fprintf(b, "    check: %s\n", s.Check)
	case s.Check != "":
		fmt.Fprintf(b, "    check: %s\n", scalar(s.Check))
	}
}

func (s Service) writeTiming(b *strings.Builder) {
	if s.Fast {
		fmt.Fprintf(b, "    interval: %v # faster failover, but five times as many probes as by default; each probe must finish within %[1]v\n", fastInterval)
	}
	if s.TTL == lowTTL {
		fmt.Fprintf(b, "    ttl: %ds # faster failover, but up to six times as many DNS queries as by default\n", s.TTL)
	} else if s.TTL != 0 {
		fmt.Fprintf(b, "    ttl: %ds # a hosted DNS may refuse a lower TTL, or charge for the extra queries\n", s.TTL)
	}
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
	if !slices.ContainsFunc(services, func(s Service) bool { return s.DryRun && !s.Delegated() }) {
		return ""
	}
	return fmt.Sprintf("# This is a dry run: rota writes nothing to the DNS. `rota plan` shows what it would write.\n"+
		"# To end the dry run, set dry_run to false in %s, and run `rota reload`.\n", config)
}

// nameServer returns the name under which rota's name server is found from the zone above.
func nameServer(zone rota.Name) string { return strings.TrimSuffix("rota1."+zone.Short(), ".") }

// delegation returns comments that say how to delegate names to rota's own name server.
func delegation(own []Service) string {
	var b strings.Builder
	b.WriteString("# rota's own name server answers for the names listed in dns.zones. To test it, start rota and query the machine that runs rota:\n")
	for _, s := range own {
		fmt.Fprintf(&b, "#   dig @ADDRESS %s\n", s.Name.Short())
	}
	b.WriteString("# Clients use this name server after you have delegated the names. ADDRESS is the public address of the machine:\n")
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

// isFlow reports whether a check is a map or a list.
func isFlow(check string) bool { return strings.HasPrefix(check, "{") || strings.HasPrefix(check, "[") }

// inList returns a check as an element of a list in brackets, where a URL needs quotes.
func inList(check string) string {
	if isFlow(check) {
		return check
	}
	return strconv.Quote(check)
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
