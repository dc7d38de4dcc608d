package migrate

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const nodeAnnotation = "dnslb.loadworks.com/address"

// CoreDNS' Corefile says which names there are. It is in a ConfigMap, and variables in it are those of the DaemonSet.
var (
	externalZone    = regexp.MustCompile(`\bk8s_external((?:[ \t]+(?:\{\$\w+\}|[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)+\.?))+)`)
	externalTTL     = regexp.MustCompile(`\bk8s_external[ \t]+\S+(?:[ \t]*\{[^}]*?|[^\n{]*?)\bttl[ \t]+(\d+)`)
	corednsVariable = regexp.MustCompile(`\b(DOMAIN|NAMESPACE)=([\w.-]+)`)
)

// cluster is what manifests say of a cluster with loadworks' dnslb.
type cluster struct {
	domain    string // that CoreDNS answers for
	namespace string // whose Services have a short name, too
	ttl       int
	sync      int // seconds; 0: none
	config    string
	nodes     []node
	services  []*tree
}

type node struct{ address, monitor string }

func loadworks(s *source) (*document, error) {
	k := &cluster{ttl: 5}
	d := &document{}
	c, err := s.command(d, "dnslb")
	if err != nil {
		return nil, err
	}
	if c != nil {
		if err := k.flags(s, c.args); err != nil {
			return nil, err
		}
	}
	if c == nil || c.inside {
		docs, err := s.documents()
		if err != nil {
			return nil, err
		}
		if len(docs) == 0 || docs[0].get("apiVersion") == nil {
			return nil, s.errorf(0, "there is neither a Kubernetes manifest nor a call of dnslb, which has the flags -sync and -kubeconfig")
		}
		k.manifests(docs)
	}
	k.names(s, d)
	if c == nil && len(k.nodes) > 0 && len(k.services) > 0 {
		return d, k.fixed(s, d)
	}
	k.watched(d)
	return d, nil
}

func (k *cluster) flags(s *source, args []word) error {
	known := []flag{{"sync", false}, {"kubeconfig", false}}
	settings, err := s.flags("loadworks' dnslb", args, known, func(name string) string {
		if slices.ContainsFunc(nectFlags, func(f flag) bool { return f.name == name }) {
			return "nectgmbh"
		}
		return ""
	})
	for _, v := range settings {
		if v.name == "kubeconfig" {
			k.config = v.text
			continue
		}
		n, err := strconv.Atoi(v.text)
		if err != nil || n < 0 || n > 1<<30 {
			return s.errorf(v.line, "-sync is %q; want a whole number of seconds", v.text)
		}
		k.sync = n
	}
	return err
}

// manifests collects nodes, Services and the variables of CoreDNS.
func (k *cluster) manifests(docs []*tree) {
	for _, doc := range docs {
		doc.each(func(t *tree) {
			switch t.str("kind") {
			case "Node":
				k.addNode(t)
			case "Service":
				if t.str("spec", "type") == "LoadBalancer" {
					k.services = append(k.services, t)
				}
			}
			if name, _, _ := strings.Cut(t.str("image"), ":"); !strings.HasSuffix(name, "coredns") {
				return
			}
			if env := t.get("env"); env != nil {
				for _, v := range env.items {
					switch v.str("name") {
					case "DOMAIN":
						k.domain = v.str("value")
					case "NAMESPACE":
						k.namespace = v.str("value")
					}
				}
			}
		})
	}
}

func (k *cluster) addNode(t *tree) {
	n := node{address: t.str("metadata", "annotations", nodeAnnotation)}
	if addresses := t.get("status", "addresses"); addresses != nil {
		for _, a := range addresses.items {
			if a.str("type") == "InternalIP" && n.monitor == "" {
				n.monitor = a.str("address")
			}
		}
	}
	if n.address == "" || n.address == n.monitor {
		n = node{address: n.monitor}
	}
	if n.address != "" {
		k.nodes = append(k.nodes, n)
	}
}

// names finds the zone and the namespace of short names.
func (k *cluster) names(s *source, d *document) {
	text := s.text
	if corefile := s.take(func(f *source) bool { return externalZone.MatchString(f.text) }); corefile != nil {
		text += "\n" + corefile.text
	}
	for _, m := range corednsVariable.FindAllStringSubmatch(text, -1) {
		if m[1] == "DOMAIN" && k.domain == "" {
			k.domain = m[2]
		} else if m[1] == "NAMESPACE" && k.namespace == "" {
			k.namespace = m[2]
		}
	}
	var zones []string
	for _, m := range externalZone.FindAllStringSubmatch(text, -1) {
		zones = append(zones, strings.Fields(m[1])...)
	}
	if len(zones) > 0 && zones[0][0] != '{' {
		k.domain = zones[0]
	}
	for _, zone := range zones {
		if zone != zones[0] && zone != k.domain {
			d.lose("CoreDNS also answers for %s. Only the first zone of k8s_external is converted.", zone)
		}
	}
	if m := externalTTL.FindStringSubmatch(text); m != nil {
		if n, err := strconv.Atoi(m[1]); err == nil && n > 0 && n < 1<<30 {
			k.ttl = n
		}
	}
	k.domain = strings.TrimSuffix(k.domain, ".")
	if k.domain == "" {
		k.domain = "example.org"
		d.change("replace example.org: the input does not say which zone CoreDNS answers for (k8s_external in its Corefile, or DOMAIN).")
	}
	if k.namespace != "" {
		return
	}
	k.namespace = "default"
	var all []string
	for _, t := range k.services {
		all = append(all, namespaceOf(t))
	}
	slices.Sort(all)
	if all = slices.Compact(all); len(all) == 1 {
		k.namespace = all[0]
	}
}

func namespaceOf(t *tree) string {
	if n := t.str("metadata", "namespace"); n != "" {
		return n
	}
	return "default"
}

// watched lets rota watch the cluster, as dnslb did.
func (k *cluster) watched(d *document) {
	d.head = []string{"From loadworks' dnslb. rota runs in the cluster: the Helm chart in docs/guides/kubernetes.md takes this file as `config`."}
	block := object{{"type", scalar("kubernetes"), ""}}
	if k.config != "" && !strings.HasSuffix(k.config, "/.kube/config") { // found by itself
		block.add("kubeconfig", quote(k.config), "")
	}
	block.add("node_address", object{{"annotation", scalar(nodeAnnotation), ""}}, "")
	block.add("name", quote("{service}.{namespace}."+k.domain), "")
	block.add("alias", object{{"namespace", quote(k.namespace), ""}, {"name", quote("{service}." + k.domain), ""}}, "the rewrite in CoreDNS")
	block.add("ttl", span(time.Duration(k.ttl)*time.Second), "")
	if k.sync > 0 {
		block.add("resync", span(time.Duration(k.sync)*time.Second), "-sync "+strconv.Itoa(k.sync))
	}
	d.fields.add("discover", list{block}, "")
	d.fields.add("dns", object{{"zones", object{{k.domain, object{{"ns", list{quote("ns1.dns." + k.domain)}, ""}, {"ttl", span(time.Duration(k.ttl) * time.Second), ""}}, ""}}, ""}}, "instead of CoreDNS")
	d.change("ns1.dns.%s needs an address: add `records: \"ns1.dns A ADDRESS\"` to the zone, or write the names of your name servers in `ns`.", k.domain)
	d.differ("Only nodes with a ready pod count, and they are checked. dnslb published a node as long as a pod was Running, for minutes after the node had died.")
	d.differ("Without the annotation, a node's ExternalIP comes first, then its InternalIP. dnslb had only the second: for that, add `fallback: InternalIP` to node_address.")
	d.differ("Services with a loadBalancerClass belong to another controller, and are left alone. dnslb took all.")
	d.differ("rota needs other permissions than dnslb; the Helm chart has them. Remove dnslb before rota starts: both write the status of the Services.")
}

// fixed writes the nodes of a listing as endpoints.
func (k *cluster) fixed(s *source, d *document) error {
	d.head = []string{"From loadworks' dnslb, without a controller: the nodes and Services are those in the listing, checked at the nodePort."}
	d.fields.add("dns", object{{"zones", object{{k.domain, object{{"ns", list{scalar("ns1.dns.example.net")}, ""}}, ""}}, ""}}, "")
	d.change("replace ns1.dns.example.net by the name of this name server.")
	var endpoints list
	for _, n := range k.nodes {
		if n.monitor == "" {
			endpoints = append(endpoints, quote(n.address))
		} else {
			endpoints = append(endpoints, object{{"address", quote(n.address), ""}, {"monitor", quote(n.monitor), ""}})
		}
	}
	services := object{}
	for i, t := range k.services {
		name, namespace := t.str("metadata", "name"), namespaceOf(t)
		if name == "" {
			return s.errorf(t.line, "this Service has no name")
		}
		var checks list
		if ports := t.get("spec", "ports"); ports != nil {
			for _, p := range ports.items {
				if port := p.str("nodePort"); port != "" && p.str("protocol") != "UDP" {
					checks = append(checks, quote("tcp://{}:"+port))
				}
			}
		}
		nodes := value(endpoints)
		switch {
		case i > 0:
			nodes = scalar("*nodes")
		case len(k.services) > 1:
			nodes = anchored{"nodes", endpoints}
		}
		service := object{{"ttl", span(time.Duration(k.ttl) * time.Second), ""}, {"endpoints", nodes, ""}}
		switch len(checks) {
		case 0:
			d.change("%s has no nodePort for TCP in the listing, so its nodes are not checked: add `check: \"tcp://{}:PORT\"`.", name)
		case 1:
			service.add("check", checks[0], "")
		default:
			service.add("checks", checks, "")
		}
		full := name + "." + namespace + "." + k.domain
		if namespace != k.namespace {
			services.add(full, service, "")
			continue
		}
		anchor := "service" + strconv.Itoa(i+1)
		services.add(full, anchored{anchor, service}, "")
		services.add(name+"."+k.domain, scalar("*"+anchor), "the short name")
	}
	d.fields.add("services", services, "")
	d.differ("New nodes and Services are not found. For that, run rota in the cluster with `discover: [{type: kubernetes}]`: see docs/guides/kubernetes.md.")
	d.differ("rota does not see the pods. A node without a pod leaves only if the Service has externalTrafficPolicy: Local, which closes its port there.")
	d.differ("kubectl shows no addresses for the Services: rota without `discover` does not write their status.")
	return nil
}
