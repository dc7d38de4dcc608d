package migrate

import (
	"cmp"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// externalFlags is the command line of external-dns while it is converted.
type externalFlags struct {
	*source
	doc      *document
	settings map[string][]word // by flag, without its hyphens
	command  *command
	used     map[string]bool
}

var (
	placeholder = regexp.MustCompile(`^\$(?:\((\w+)\)|\{(\w+)\}|(\w+))$`)
	prefixForm  = regexp.MustCompile(`^([a-z0-9_][a-z0-9_-]*\.)*([a-z0-9_][a-z0-9_-]*[.-])$`)
	ownerForm   = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	secretForm  = regexp.MustCompile(`secret|password|passwd|token|key|credential`)

	// tuningForm matches the flags that only say how external-dns does its work. Any other flag that is not converted is lost.
	tuningForm = regexp.MustCompile(`batch-change|cache|retries|timeout|per-page|^kube-api-|^metrics-address$|^txt-new-format-only$|^aws-(?:evaluate-target-health|prefer-cname)$`)
)

func externalDNS(s *source) (*document, error) {
	d := &document{head: []string{"From external-dns. For rota's Helm chart (docs/guides/kubernetes.md), put this file under `config` and set `kubernetes.enabled: false`. Otherwise rota also gives addresses to Services of type LoadBalancer."}}
	c, err := s.externalChart(d)
	if c == nil && err == nil {
		c, err = s.command(d, "external-dns")
	}
	if c == nil && err == nil {
		c, err = s.externalRelease(d)
	}
	if err != nil {
		return nil, err
	}
	if c == nil {
		return nil, s.refuseWithoutRelease()
	}
	e := &externalFlags{source: s, doc: d, settings: map[string][]word{}, command: c, used: map[string]bool{}}
	if err := e.flags(c.args); err != nil {
		return nil, err
	}
	return e.doc, e.convert()
}

// flags parses arguments as external-dns does. A flag without a value is true, and one that begins with no- is false.
func (e *externalFlags) flags(args []word) error {
	for name, v := range e.command.env { // EXTERNAL_DNS_TXT_PREFIX is --txt-prefix; a flag comes before its variable
		if name, ok := strings.CutPrefix(name, "EXTERNAL_DNS_"); ok && !v.local {
			name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
			for text := range strings.SplitSeq(v.text, "\n") {
				if v.from != "" || text != "" {
					e.settings[name] = append(e.settings[name], word{text: text, line: v.line, from: v.from})
				}
			}
		}
	}
	given := map[string]bool{}
	for i := 0; i < len(args); i++ {
		a := args[i]
		name, ok := strings.CutPrefix(a.text, "--")
		if !ok || name == "" {
			return e.errorf(a.line, "external-dns has flags that begin with --, and no other arguments; this is %q", a.text)
		}
		name, value, hasValue := strings.Cut(name, "=")
		if end := strings.IndexFunc(name, unicode.IsSpace); end >= 0 { // what follows may be a secret
			return e.errorf(a.line, "--%s is followed by a blank inside one argument; write = before its value", name[:end])
		}
		v := word{text: value, line: a.line, from: a.from}
		switch {
		case hasValue:
		case i+1 < len(args) && !strings.HasPrefix(args[i+1].text, "--"):
			i++
			v = args[i]
		default:
			v.text = "true"
			if positive, negative := strings.CutPrefix(name, "no-"); negative {
				name, v.text = positive, "false"
			}
		}
		if !given[name] {
			e.settings[name] = nil
		}
		given[name] = true
		e.settings[name] = append(e.settings[name], v)
	}
	return nil
}

// all returns the values of a flag. Those with commas have several.
func (e *externalFlags) all(name string) []string {
	e.used[name] = true
	var out []string
	for _, v := range e.settings[name] {
		for part := range strings.SplitSeq(v.text, ",") {
			if part = strings.TrimSpace(part); part != "" && !slices.Contains(out, part) {
				out = append(out, part)
			}
		}
	}
	return out
}

// one returns the last value of a flag.
func (e *externalFlags) one(name string) word {
	e.used[name] = true
	if all := e.settings[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return word{}
}

func (e *externalFlags) on(name string) bool {
	on, _ := strconv.ParseBool(e.one(name).text) // variables often have 1
	return on
}

// duration returns the value of a flag, or 0 if it is not given.
func (e *externalFlags) duration(name string) (time.Duration, error) {
	v := e.one(name)
	if v.text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(v.text)
	if err != nil || d < 0 {
		return 0, e.errorf(v.line, "--%s is %q; want a duration such as 1m", name, v.text)
	}
	return d, nil
}

func (e *externalFlags) convert() error {
	d := e.doc
	e.resolveFilters()
	log := object{}
	if level := e.one("log-level").text; level != "" && level != "info" {
		log.add("level", scalar(cmp.Or(map[string]string{"debug": "debug", "trace": "debug", "warning": "warn"}[level], "error")), "--log-level="+level)
	}
	if e.one("log-format").text == "json" {
		log.add("format", scalar("json"), "")
	}
	if len(log) > 0 {
		d.fields.add("log", log, "")
	}
	e.used["events"], e.used["min-event-sync-interval"] = true, true // rota always watches
	if err := e.ownership(); err != nil {
		return err
	}
	name, publisher, err := e.publisher()
	if err != nil {
		return err
	}
	every, err := e.duration("interval")
	if err != nil {
		return err
	}
	if every > 0 {
		publisher.add("read_every", span(max(every, time.Second)), "--interval")
	}
	if e.on("dry-run") {
		publisher.add("dry_run", scalar("true"), "")
	}
	d.fields.add("publish", object{{name, publisher, ""}}, "")
	block, err := e.block(name)
	if err != nil {
		return err
	}
	d.fields.add("discover", list{block}, "")
	e.lostFilters()
	e.differences()
	return nil
}

// ownership keeps the owner and the names of the TXT records, so that rota owns what external-dns wrote.
func (e *externalFlags) ownership() error {
	d, registry := e.doc, cmp.Or(e.one("registry").text, "txt")
	owner, prefix := cmp.Or(e.one("txt-owner-id").text, "default"), e.one("txt-prefix")
	suffix := e.one("txt-suffix").text
	switch {
	case registry == "noop":
		d.differ("--registry=noop: rota takes over the records of its names, and writes the record _rota.ZONE TXT, with which it owns the zone.")
	case registry != "txt":
		d.lose("--registry=%s has no equivalent. rota takes over the records of its names, and writes the record _rota.ZONE TXT, with which it owns the zone.", registry)
	case !ownerForm.MatchString(owner) || suffix != "" || !prefixForm.MatchString(prefix.text) || e.on("txt-encrypt-enabled"):
		d.change("the TXT records of external-dns, such as a-www.example.org with external-dns/owner=%s, stay and have no use for rota, which needs a prefix like edns- for them: remove them when rota runs. If other programs keep such records in the zone, add `ownership: {registry: txt, owner: NAME}` and see `rota import`.", owner)
	default:
		d.fields.add("ownership", object{{"registry", scalar("txt"), ""}, {"owner", quote(owner), ""}, {"prefix", quote(prefix.text), ""}}, "--txt-owner-id, --txt-prefix")
		d.differ("rota also writes the record _rota.ZONE TXT, with which it owns the zone. Records that it does not own by their TXT record stay until `rota import`.")
	}
	return nil
}

// secretOf returns the reference to a secret: a variable of the environment, or a file beside the configuration.
func (e *externalFlags) secretOf(v word, variable, file, what string) object {
	if m := placeholder.FindStringSubmatch(v.text); m != nil {
		variable = cmp.Or(m[1], m[2], m[3])
		v = word{}
	}
	if v.text != "" && v.from == "" {
		e.doc.head = append(e.doc.head, "First write "+what+" beside this file:", e.secretCommand("external-dns", file))
		e.doc.differ("With the Helm chart, put %s into a Secret, add its NAME to `secrets`, and write /secrets/NAME/%[1]s as `file`.", file)
		return e.doc.secret(file, v.text)
	}
	e.doc.differ("%s must be in the environment of rota, as it was for external-dns: see `env` in the values of the Helm chart.", variable)
	return object{{"env", quote(variable), ""}}
}

const noSidecar = "rota's Helm chart has no value for a second container: add it with a patch."

// publisher returns how the DNS is updated, with a name.
func (e *externalFlags) publisher() (string, object, error) {
	provider, d := e.one("provider"), e.doc
	out := func(kind string) object { return object{{"type", scalar(kind), "--provider=" + provider.text}} }
	switch provider.text {
	case "":
		return "", nil, e.errorf(provider.line, "--provider is missing; external-dns does not start without")
	case "aws":
		p := out("route53")
		if v := e.one("aws-assume-role").text; v != "" {
			p.add("role", quote(v), "")
		}
		if v := e.one("aws-profile").text; v != "" {
			p.add("profile", quote(v), "")
		}
		if e.one("aws-zone-type").text == "private" {
			p.add("private", scalar("true"), "")
		}
		if ids := e.all("zone-id-filter"); len(ids) == 1 {
			p.add("zone_id", quote(strings.TrimPrefix(ids[0], "/hostedzone/")), "")
		} else if len(ids) > 1 {
			e.used["zone-id-filter"] = false
		}
		d.differ("The credentials for AWS are those of the environment, as for external-dns: rota's service account needs the same role. rota writes A and AAAA records, never ALIAS.")
		return "route53", p, nil
	case "cloudflare":
		p := out("cloudflare")
		p.add("token", e.secretOf(word{}, "CF_API_TOKEN", "", ""), "")
		if e.on("cloudflare-proxied") {
			p.add("proxied", scalar("on"), "")
		} else {
			d.change("the annotation cloudflare-proxied does not turn the proxy on. If objects have it, add `proxied: on` to the publisher, or rota holds their new names back.")
		}
		if _, ok := e.command.env["CF_API_KEY"]; ok {
			d.change("replace CF_API_KEY and CF_API_EMAIL: rota needs a token instead, in CF_API_TOKEN, with Zone: Read and DNS: Edit.")
		}
		return "cloudflare", p, nil
	case "digitalocean":
		p := out("digitalocean")
		p.add("token", e.secretOf(word{}, "DO_TOKEN", "", ""), "")
		return "digitalocean", p, nil
	case "pdns":
		p := out("powerdns")
		e.url(&p, cmp.Or(e.one("pdns-server").text, "http://localhost:8081"))
		p.add("token", e.secretOf(e.one("pdns-api-key"), "EXTERNAL_DNS_PDNS_API_KEY", "pdns.token", "the API key"), "")
		if v := e.one("pdns-server-id").text; v != "" {
			p.add("server_id", quote(v), "")
		}
		return "pdns", p, nil
	case "webhook":
		p := out("external-dns-webhook")
		e.url(&p, cmp.Or(e.one("webhook-provider-url").text, "http://localhost:8888"))
		if e.one("webhook-provider-url").text == "" {
			d.change("run the container of the webhook in the pod of rota, or change `url`. %s", noSidecar)
		}
		return "webhook", p, nil
	case "rfc2136":
		p, err := e.rfc2136(out("rfc2136"))
		return "ns", p, err
	}
	d.change("the settings for %s are not converted. Use its type if docs/guides/providers.md has one, or let external-dns write: run it beside rota, in the same pod, with its present flags and --webhook-server. %s", provider.text, noSidecar)
	d.differ("With --webhook-server external-dns only writes what rota decides, and listens at 127.0.0.1:8888.")
	p := out("external-dns-webhook")
	p.add("url", quote("http://127.0.0.1:8888"), "")
	for name := range e.settings { // they stay with external-dns
		if strings.HasPrefix(name, strings.SplitN(provider.text, "-", 2)[0]+"-") {
			e.used[name] = true
		}
	}
	return "webhook", p, nil
}

// url adds the URL of an API. http to another machine needs `insecure`.
func (e *externalFlags) url(p *object, url string) {
	p.add("url", quote(url), "")
	rest, plain := strings.CutPrefix(url, "http://")
	host, _, _ := strings.Cut(rest, "/")
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if plain && host != "localhost" && !strings.HasPrefix(host, "127.") && host != "::1" {
		p.add("insecure", scalar("true"), "http without TLS to another machine")
	}
}

func (e *externalFlags) rfc2136(p object) (object, error) {
	d, port := e.doc, cmp.Or(e.one("rfc2136-port").text, "53")
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return nil, e.errorf(e.one("rfc2136-port").line, "--rfc2136-port is %q; want a port", port)
	}
	if port == "0" {
		port = "53"
	}
	var servers list
	for _, host := range e.all("rfc2136-host") {
		servers = append(servers, quote(net.JoinHostPort(strings.Trim(host, "[]"), port)))
	}
	if len(servers) == 0 {
		return nil, e.errorf(0, "--rfc2136-host is missing")
	}
	p.add("servers", servers, "")
	if zones := e.all("rfc2136-zone"); len(zones) > 0 {
		p.add("zones", quoteAll(zones), "")
	}
	e.used["rfc2136-tsig-axfr"], e.used["rfc2136-axfr"] = true, true // rota finds out
	if e.on("rfc2136-gss-tsig") || e.on("rfc2136-use-tls") {
		e.used["rfc2136-gss-tsig"], e.used["rfc2136-use-tls"] = false, false
		d.lose("rota signs updates with a TSIG key, and has neither GSS-TSIG nor DNS over TLS. Give it a key under `keys`.")
		return p, nil
	}
	secret, name := e.one("rfc2136-tsig-secret"), strings.TrimSuffix(e.one("rfc2136-tsig-keyname").text, ".")
	algorithm := strings.ToLower(strings.TrimSuffix(e.one("rfc2136-tsig-secret-alg").text, "."))
	if e.on("rfc2136-insecure") {
		return p, nil
	}
	if m := placeholder.FindStringSubmatch(name); m != nil || name == "" {
		d.change("replace ddns under `keys` and in `key` by the name of the TSIG key: the input does not have it.")
		name = "ddns"
	}
	key := keyWith(algorithm)
	key.add("secret", e.secretOf(secret, "EXTERNAL_DNS_RFC2136_TSIG_SECRET", "tsig.key", "the TSIG key"), "")
	d.fields.add("keys", object{{name, key, "--rfc2136-tsig-…"}}, "")
	p.add("key", quote(name), "")
	return p, nil
}

// block returns which names rota publishes.
func (e *externalFlags) block(publisher string) (object, error) {
	d := e.doc
	out := object{{"type", scalar("kubernetes"), ""}}
	if v := e.one("kubeconfig").text; v != "" {
		out.add("kubeconfig", quote(v), "")
	}
	if v := e.all("namespace"); len(v) > 0 {
		out.add("namespaces", quoteAll(v), "--namespace")
	}
	domains := e.all("domain-filter")
	for i, domain := range domains {
		if domains[i] = strings.TrimPrefix(domain, "."); domains[i] != domain {
			d.lose("--domain-filter=%s allowed only the names below %s. rota also publishes that name itself, if an object asks for it.", domain, domains[i])
		}
	}
	comment := "--domain-filter"
	if len(domains) == 0 {
		domains, comment = e.all("rfc2136-zone"), "--rfc2136-zone"
	}
	if len(domains) == 0 || slices.Contains(domains, unknownValue) {
		d.change("replace example.org by the domains whose names may be published: rota needs them, and the input does not have them.")
		domains, comment = []string{"example.org"}, ""
	}
	out.add("hostnames", list{object{{"domains", quoteAll(domains), ""}}}, comment)
	if err := e.filters(&out); err != nil {
		return nil, err
	}
	e.annotationPrefix(&out)
	if name := e.nameTemplate(domains); name != "" {
		out.add("name", quote(name), "--fqdn-template")
	} else {
		out.add("load_balancer_class", scalar("rota-dns.org/lb"), "others are left to their controllers, and the addresses in their status are published")
	}
	ttl, err := e.duration("rfc2136-min-ttl")
	if err != nil {
		return nil, err
	}
	if ttl >= time.Second {
		out.add("ttl", span(ttl.Truncate(time.Second)), "--rfc2136-min-ttl")
	}
	out.add("publish", quote(publisher), "only names: the status of Services stays as it is")
	return out, nil
}

// shownFlag returns a flag for a comment, without its value if that may be a secret or a URL with one.
func shownFlag(name string, v word) string {
	if secretForm.MatchString(strings.ToLower(name)) || v.from != "" || strings.Contains(v.text, "://") {
		return "--" + name
	}
	return "--" + name + "=" + v.text
}

func (e *externalFlags) differences() {
	d := e.doc
	switch policy := cmp.Or(e.one("policy").text, "sync"); policy {
	case "sync":
	default:
		d.lose("--policy=%s never removed records. rota removes those of Services that are gone, and of addresses that are down. Their number is limited: see `max_change` in docs/reference/config.md.", policy)
	}
	d.differ("external-dns published addresses of load balancers without checks. rota checks each one and removes it while it is down, but never the last one. The annotation rota-dns.org/check of a Service sets another check, or `none`.")
	d.differ("If a target or a load balancer is a host name, as at AWS, rota looks it up and publishes its addresses. " +
		"rota writes a CNAME only to a name that it publishes itself. Such a name must be the only target, and cannot be the target of a zone's apex.")
	d.differ("These annotations of external-dns still work: hostname, ttl, target, controller, access, ingress-hostname-source and gateway-hostname-source.")
	d.differ("To keep the annotations aws-weight and aws-failover working, list them in `foreign_annotations` of the discover block, " +
		"and write `shared: true` in `hostnames`. rota ignores any other annotation of external-dns, and records an Event for it.")
	var lost, needless []string
	for name, all := range e.settings {
		if e.used[name] {
			continue
		}
		for _, v := range all {
			if tuningForm.MatchString(name) || narrowingForm.MatchString(name) { // lostFilters has taken the filters with an effect
				needless = append(needless, shownFlag(name, v))
			} else {
				lost = append(lost, shownFlag(name, v))
			}
		}
	}
	if slices.Sort(lost); len(lost) > 0 {
		d.lose("these flags have no equivalent: %s.", strings.Join(slices.Compact(lost), " "))
	}
	if slices.Sort(needless); len(needless) > 0 {
		d.differ("rota does not need these flags: %s.", strings.Join(slices.Compact(needless), " "))
	}
}
