package firststeps

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Service is a name with the addresses that share its work.
type Service struct {
	Name      rota.Name
	Addresses []netip.Addr
	Standbys  []netip.Addr
	Hosts     map[netip.Addr]rota.Name // host names that are written in place of their addresses
	Choice
	Provider    string // type of the publisher, if the zone is changed through an API
	ProviderURL string // of that API, if the user runs the server
	Insecure    bool   // ProviderURL may use plain HTTP to another machine
	Publisher   string // a publisher that the file has already, by name or as a URL; empty: one is written

	Zone     rota.Name     // that has the name now; empty: it is a local entry of a resolver
	Server   string        // accepts updates of Zone, HOST or HOST:PORT; empty: none does
	Key      string        // signs the updates, or is the token of Provider: file:PATH or credential:NAME; empty: none
	Interval time.Duration // 0: not written
	TTL      uint32        // in seconds; 0: not written
	Changes  []rota.Key    // the RRsets that rota may have to change for it
	Registry []rota.Name   // of its TXT records of ownership
	Derived  bool          // it also has HTTPS or SRV records
	SRVNames []rota.Name   // of those SRV records that are not below it
	DryRun   bool          // nothing is written to the DNS

	Proxied    bool // clients reach it through the proxy of Cloudflare
	PlainReads bool // its publisher gets plain_reads
}

// Delegated reports whether rota's own name server answers for the name.
func (s Service) Delegated() bool { return s.Server == "" && s.Provider == "" }

// Existing is what a configuration file has already. Its zero value stands for a new file.
type Existing struct {
	NameServer bool        // rota's own name server is configured
	OwnZones   []rota.Name // of that name server
	Publishers []string    // the names under publish
	Shared     []string    // the names under x-shared
	NoAnchors  bool        // the file has no place for an anchor, as in JSON, so nothing can be shared
}

// Serves reports whether a name is in a zone of rota's own name server.
func (e Existing) Serves(name rota.Name) bool { return slices.ContainsFunc(e.OwnZones, name.In) }

// Section is entries for one map of the configuration.
type Section struct {
	Path    []string // the keys that lead to the map
	Entries string   // YAML without a margin, indented by two spaces
}

// Sections returns what a file needs for these services, in the order of the file.
func Sections(services []Service, file Existing) []Section {
	services = slices.Clone(services)
	out := nameServerSections(services, file)
	var publishers strings.Builder
	name := ""
	for i, s := range services {
		if s.Provider == "" || s.Publisher != "" {
			continue
		}
		if name == "" { // all services have the same provider
			name = unusedName(s.Provider, file.Publishers)
			fmt.Fprintf(&publishers, "%s: %s\n", name, s.providerSettings())
		}
		services[i].Publisher = name
	}
	out = append(out, Section{[]string{"publish"}, publishers.String()})
	out = append(out, serviceSections(services, file)...)
	return slices.DeleteFunc(out, func(s Section) bool { return s.Entries == "" })
}

// Configuration returns the text of a new configuration file for these services.
func Configuration(services []Service) string {
	var b strings.Builder
	for _, s := range Sections(services, Existing{}) { // in a new file, each path has one key
		b.WriteString(s.Path[0] + ":\n" + indented(s.Entries))
	}
	return b.String()
}

// nameServerSections gives each delegated service a zone, unless the file has a zone for it.
func nameServerSections(services []Service, file Existing) []Section {
	own := slices.DeleteFunc(slices.Clone(services), func(s Service) bool { return !s.Delegated() || file.Serves(s.Name) })
	if len(own) == 0 {
		return nil
	}
	zones := delegation(own)
	for _, s := range own {
		if s.Zone == "" {
			zones += fmt.Sprintf("%s: {ns: [%s], delegated: false}\n", scalar(s.Name.Short()), scalar(nameServer(s.Name.Parent())))
		} else {
			zones += fmt.Sprintf("%s: {ns: [%s]}\n", scalar(s.Name.Short()), scalar(nameServer(s.Zone)))
		}
	}
	if file.NameServer {
		return []Section{{[]string{"dns", "zones"}, zones}}
	}
	const listen = `listen: ":53" # if a resolver or BIND runs here, name a free address: ADDRESS:53`
	return []Section{{[]string{"dns"}, listen + "\nzones:\n" + indented(zones)}}
}

func (s Service) providerSettings() string {
	form, name, _ := strings.Cut(s.Key, ":")
	if !IsSecretName(name) {
		name = strconv.Quote(name)
	}
	text := "{type: " + s.Provider
	if s.ProviderURL != "" {
		text += ", url: " + strconv.Quote(s.ProviderURL)
	}
	if s.Insecure {
		text += ", insecure: true"
	}
	text += fmt.Sprintf(", token: {%s: %s}", form, name)
	if s.DryRun {
		text += ", dry_run: true"
	}
	return text + "}"
}

// settings returns the keys of the service, the endpoints first.
func (s Service) settings() []setting {
	out := []setting{{"endpoints", s.endpointLines()}}
	add := func(key, value string) { out = append(out, setting{key, key + ": " + value + "\n"}) }
	switch {
	case strings.HasPrefix(s.Check, "["):
		add("checks", s.Check)
	case isFlow(s.Check):
		add("check", s.Check)
	case s.Check != "":
		add("check", scalar(s.Check))
	}
	for _, note := range slices.Backward(s.Notes) {
		check := &out[len(out)-1]
		check.text = "# " + note + "\n" + check.text
	}
	if s.Interval == fastInterval {
		add("interval", fmt.Sprintf("%v # faster failover, but five times as many probes as by default; each probe must finish within %[1]v", s.Interval))
	} else if s.Interval != 0 {
		add("interval", fmt.Sprintf("%.0fs # longer than by default, because many names share a server", s.Interval.Seconds()))
	}
	if s.TTL == lowTTL {
		add("ttl", fmt.Sprintf("%ds # faster failover, but up to six times as many DNS queries as by default", s.TTL))
	} else if s.TTL != 0 {
		add("ttl", fmt.Sprintf("%ds # a hosted DNS may refuse a lower TTL, or charge for the extra queries", s.TTL))
	}
	if s.mayPanic() {
		add("# safety", "{fail_open_below: 0%} # use this if one server can take all clients")
	}
	if s.Publisher != "" {
		add("publish", scalar(s.Publisher))
	} else if s.Server != "" {
		add("publish", scalar(s.publishURL()))
	}
	return out
}

func (s Service) endpointLines() string {
	var lines []string
	endpoint := func(a netip.Addr) string {
		if host, ok := s.Hosts[a]; ok {
			return scalar(host.Short())
		}
		return scalar(a.String())
	}
	for _, a := range s.Addresses {
		lines = append(lines, "  - "+endpoint(a)+"\n")
	}
	for _, a := range s.Standbys {
		lines = append(lines, "  - {address: "+endpoint(a)+", priority: 2} # standby\n")
	}
	return "endpoints:\n" + strings.Join(humanize.Distinct(lines), "") // a host name may have several addresses
}

// dryRun is the parameter of a publisher's URL that keeps it from writing.
const dryRun = "dry_run=true"

func (s Service) publishURL() string {
	var query []string
	if s.Key != "" {
		query = append(query, "key="+strings.NewReplacer("%", "%25", "&", "%26", " ", "%20").Replace(s.Key))
	}
	if s.PlainReads {
		query = append(query, "plain_reads=true")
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
		"# To end the dry run, set dry_run to false in %s. A running node applies that within 10 seconds.\n", config)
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
