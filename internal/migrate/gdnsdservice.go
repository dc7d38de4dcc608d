package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// answers converts the resources that dynamic records ask for, by PLUGIN!RESOURCE. Those without an equivalent are missing.
func (g *gdnsdFile) answers(zones []*gdnsdZone) (map[string]*gdnsdAnswer, error) {
	out := map[string]*gdnsdAnswer{}
	for _, z := range zones {
		for _, r := range z.dynamic {
			if out[r.source()] != nil {
				continue
			}
			g.datacenters = 0
			a, err := g.answer(r.plugin, r.resource)
			switch why, lost := errors.AsType[noEquivalent](err); {
			case lost:
				g.doc.loseOne(r.name, string(why)+", so these names get no answer")
			case errors.Is(err, errNoResource):
				return nil, r.file.errorf(r.line, "%s asks for %s, which the configuration does not have", r.name, r.source())
			case err != nil:
				return nil, err
			default:
				out[r.source()] = a
			}
		}
	}
	return out, nil
}

// services writes a service for each dynamic record, or adds a static record to its zone.
func (g *gdnsdFile) services(zones []*gdnsdZone, answers map[string]*gdnsdAnswer) object {
	out := object{}
	first := map[string]int{} // services by what they answer with, for names that share it
	for _, z := range zones {
		for _, r := range z.dynamic {
			a := answers[r.source()]
			if a == nil {
				continue
			}
			if h := a.hosts[0]; a.static {
				if h.alias {
					h.address += "."
				}
				z.static = append(z.static, fmt.Sprintf("%s. %d %s %s", plainZoneText(r.name), r.most, h.recordType(), plainZoneText(h.address)))
				continue
			}
			service := g.service(a, r)
			text, _ := flow(service)
			out.addOnce(first, text, "service", field{r.name, service, r.kind + " " + r.source()})
		}
	}
	return out
}

// service writes the endpoints and what differs from rota's defaults.
func (g *gdnsdFile) service(a *gdnsdAnswer, r dynamicRecord) object {
	ttl := time.Duration(r.most) * time.Second
	used := func(h gdnsdHost) list {
		out := list{}
		switch {
		case h.ignore && !a.inOrder:
			g.doc.differ("Addresses with ignore_health have no check, because they are always in the answer.")
			return out
		case h.ignore:
			g.doc.loseOne(r.source(), "failover between datacenters needs the checks, so addresses that are down leave the answer in spite of ignore_health, in")
		case slices.Contains(h.types, "down"):
			g.doc.loseOne(h.address, "endpoints with the service type down are in the answer until `rota drain` takes them out")
		}
		for _, name := range h.types {
			kind := g.types[name]
			if !kind.constant {
				ttl = min(ttl, max(kind.lasting, time.Duration(r.least)*time.Second))
			}
			if kind.check && !slices.Contains(out, value(quote(name))) {
				out = append(out, quote(name))
			}
		}
		return out
	}
	same := !slices.ContainsFunc(a.hosts, func(h gdnsdHost) bool { return !slices.Equal(used(h), used(a.hosts[0])) })
	var endpoints list
	for _, h := range a.hosts {
		o, checks := h.endpoint(), used(h)
		if !same {
			o.add("checks", checks, "")
		}
		if h.alias && len(checks) > 0 {
			g.doc.change("gdnsd checked a CNAME by its name, and rota checks each address of that name. Commands and reports for an alias must work with addresses.")
		}
		if len(o) == 1 && !h.alias {
			endpoints = append(endpoints, o[0].value)
		} else {
			endpoints = append(endpoints, o)
		}
	}
	service := object{{"endpoints", endpoints, ""}}
	if checks := used(a.hosts[0]); same && len(checks) > 0 {
		service.add("checks", checks, "")
	}
	service.add("ttl", span(max(ttl, time.Duration(g.minTTL)*time.Second)), "")
	if policy := g.policy(a, r.source()); len(policy) > 0 {
		service.add("policy", policy, "")
	}
	safety := object{}
	if a.below != "" && a.below != "50%" {
		safety.add("fail_open_below", scalar(a.below), "")
	}
	if a.inOrder {
		safety.add("on_all_down", scalar("keep"), "")
		g.doc.differ("If all addresses of a simplefo, metafo or geoip resource are down, gdnsd answered with the first. rota keeps the last answer.")
	}
	if len(safety) > 0 {
		service.add("safety", safety, "")
	}
	return service
}

func (h gdnsdHost) endpoint() object {
	o := object{{"address", quote(h.address), ""}}
	if h.alias {
		o[0].key = "alias"
	}
	if h.site != "" {
		o.add("site", quote(h.site), "")
	}
	if h.priority > 1 {
		o.add("priority", scalar(strconv.Itoa(h.priority)), "")
	}
	if h.weight > 0 {
		o.add("weight", scalar(strconv.Itoa(h.weight)), "")
	}
	return o
}

func (g *gdnsdFile) policy(a *gdnsdAnswer, resource string) object {
	var o object
	if a.order != nil {
		o.add("place", scalar("nearest"), "")
	}
	if a.stay {
		o.add("stay", scalar("true"), "")
	}
	if a.one {
		o.add("answers", scalar("1"), "")
	}
	type rank struct {
		site     string
		priority int
	}
	ranks := map[string]map[rank]int{"A": {}, "AAAA": {}, "CNAME": {}}
	for _, h := range a.hosts {
		ranks[h.recordType()][rank{h.site, h.priority}]++
	}
	v4, v6 := ranks["A"], ranks["AAAA"]
	together := a.together && a.hasBothFamilies()
	for _, h := range a.hosts {
		at := rank{h.site, h.priority}
		if a.one && h.weight == 0 && ranks[h.recordType()][at] > 1 {
			g.doc.loseOne(resource, "beside a weighted datacenter, the others also answer with one address, in")
		}
		if together && (v4[at] == 0) != (v6[at] == 0) { // with families: together, rota would never use this datacenter
			together = false
			g.doc.loseOne(resource, "IPv4 and IPv6 fail over separately, and a family that a datacenter lacks is answered by the next one, in")
		}
	}
	if together {
		o.add("families", scalar("together"), "")
	}
	return o
}
