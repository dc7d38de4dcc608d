package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

const acceptingRisks = `
defaults: {accept_risks: [ttl, node, ttl]}
dns: {listen: "127.0.0.1:0", zones: {example.org: {ns: [ns.example.net]}}}
services:
  inherits.example.org: {endpoints: [192.0.2.1]}
  own.example.org: {endpoints: [192.0.2.1], accept_risks: dns}
  none.example.org: {endpoints: [192.0.2.1], accept_risks: []}
discover: [{type: register, host_name: "{id}-{service}", service_name: "{service}.hosts.example.org"}]
`

func TestAcceptRisks(t *testing.T) {
	c := parse(t, acceptingRisks)
	for name, want := range map[rota.Name]string{
		"inherits.example.org.": "[node ttl]", "own.example.org.": "[dns]", "none.example.org.": "[]",
	} {
		if got := fmt.Sprint(c.Services.Service(name).AcceptRisks); got != want {
			t.Errorf("%s accepts %s, want %s", name, got, want)
		}
	}
	if got := fmt.Sprint(c.Spec.Registers[0].Service.AcceptRisks); got != "[node ttl]" {
		t.Errorf("the template accepts %s", got)
	}
	got := said(problems(t, strings.Replace(acceptingRisks, "accept_risks: dns", "accept_risks: [nodes]", 1)))
	if !strings.Contains(got, "check, standby, node, dns, write, delegation or ttl") {
		t.Errorf("an unknown condition: %s", got)
	}
}

func TestAcceptRisksOfAddedServices(t *testing.T) {
	r := newRequester(t, "{ttl: 20s}", "{ttl: 20s, accept_risks: node}")
	r.do("shop {endpoints: [192.0.2.1]}")
	if !r.st.Service("shop.example.org.").AcceptsRisk(rota.ConditionNode) {
		t.Error("defaults do not reach a service from the API")
	}

	r = newRequester(t)
	r.do("shop {endpoints: [192.0.2.1], accept_risks: [dns]}")
	if !r.st.Service("shop.example.org.").AcceptsRisk(rota.ConditionDNS) {
		t.Error("the key of a request is lost")
	}
}
