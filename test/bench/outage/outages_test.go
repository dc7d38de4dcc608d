//go:build linux

package outage

import (
	"slices"
	"time"
)

// The sites. If a whole site fails, it is ams.
const ams, fra, lon = "ams", "fra", "lon"

// table is some outages with a bound for their sum.
type table struct {
	name    string
	check   string  // tcp or http
	part    float64 // of gdnsd's sum, which rota may lose; 0: any
	outages []outage
}

var tables = []table{
	{"the nodes stay well", "tcp", 2.0 / 5, ofHosts}, // the wait for a restart makes it nearly a third on average
	{"the nodes stand in the sites", "http", 1.0 / 2, ofSites},
}

// outage is a row of a table.
type outage struct {
	name     string
	nodes    []string // the site of each; the first one leads
	bind     bool     // rota writes to BIND by RFC 2136, instead of answering itself
	ipv6     bool     // hosts have both kinds of addresses, and clients use IPv6, which lon does not have
	fullDisk bool     // of the first node
	loss     loss
	line     lineFault
	interval time.Duration // of the checks; 0: the default

	bindAt        string // the site of BIND; empty: lon
	bindOnHost    bool   // it runs on the first host
	nodeOnHost    bool   // the first node does
	nodeStops     bool   // the first node
	noUplinkCheck bool

	services []service
	allowed  float64 // seconds: the share of clients that the outage hits at first, times 19 s, or 25 s if the nodes lose their leader or disk
}

// loss is what ams loses. With any loss, clients reach neither its hosts nor its name servers.
type loss int

const (
	nothing       loss = iota
	power              // it is silent, and its processes end
	powerAndRoute      // and fra has no route to it any more
	uplink             // its processes go on, and only the connections of the cluster pass, as by a private line
	firewall           // its processes go on and their own connections work, but no connection from outside comes in
)

// lineFault says when ams and fra lose each other. Clients and lon still reach both.
type lineFault int

const (
	lineWorks lineFault = iota
	lineFails
	lineFailedBefore
)

// service is one or several names with the same hosts.
type service struct {
	names  int
	groups []group
}

// group is some hosts that are alike.
type group struct {
	hosts   int
	site    string // empty: they stand in ams, and the configuration names no site
	standby bool
	drained bool // before the outage
	fate    fate
}

// fate is what happens to a host in the outage.
type fate int

const (
	lives      fate = iota
	dies            // it refuses all connections
	failsCheck      // it refuses the connections of the check, and serves clients on another port
	answers503
	losesPower // it is silent, with all that runs on it
	isClosed   // a firewall drops all connections to it from other sites
)

// ofHosts are outages in which the nodes stay well.
var ofHosts = []outage{
	{name: "one host of four", nodes: []string{lon, lon, lon}, allowed: 5, services: []service{
		{1, []group{{hosts: 1, fate: dies}, {hosts: 3}}},
	}},
	{name: "the main site, 18 hosts; 2 stand by", nodes: []string{lon}, allowed: 19, services: []service{
		{1, []group{{hosts: 18, site: ams, fate: dies}, {hosts: 2, site: fra, standby: true}}},
	}},
	{name: "the main site, 27 hosts; 3 stand by", nodes: []string{lon, lon, lon}, allowed: 19, services: []service{
		{1, []group{{hosts: 27, site: ams, fate: dies}, {hosts: 3, site: fra, standby: true}}},
	}},
	{name: "the larger of two active sites, 12 of 20", nodes: []string{lon, lon, lon}, allowed: 11, services: []service{
		{1, []group{{hosts: 12, site: ams, fate: dies}, {hosts: 8, site: fra}}},
	}},
	{name: "another service's 30 hosts, and one of two here", nodes: []string{lon, lon, lon}, allowed: 10, services: []service{
		{1, []group{{hosts: 30, fate: dies}}},
		{1, []group{{hosts: 1, fate: dies}, {hosts: 1}}},
	}},
	{name: "one of three hosts that carry 20 names, in BIND", nodes: []string{lon}, bind: true, allowed: 6, services: []service{
		{20, []group{{hosts: 1, fate: dies}, {hosts: 2}}},
	}},
	{name: "one of two sites that carry 20 names, in BIND", nodes: []string{lon}, bind: true, allowed: 10, services: []service{
		{20, []group{{hosts: 2, site: ams, fate: dies}, {hosts: 2, site: fra}}},
	}},
	{name: "the check of all 8 hosts fails, and they serve (missing)", nodes: []string{lon, lon, lon}, allowed: 10, services: []service{
		{1, []group{{hosts: 8, fate: failsCheck}}},
	}},
}

var mainAndStandby = []service{{1, []group{{hosts: 2, site: ams}, {hosts: 2, site: fra, standby: true}}}}

// ofSites are outages of installations whose nodes stand beside the hosts.
var ofSites = []outage{
	{name: "three sites; the main site dies with the leader", nodes: []string{ams, fra, lon}, loss: power, allowed: 25, services: mainAndStandby},
	{name: "two sites, 2 + 1 nodes; the larger dies", nodes: []string{ams, ams, fra}, loss: power, allowed: 25, services: mainAndStandby},
	{name: "two sites, 1 + 1 nodes; the main site dies", nodes: []string{ams, fra}, loss: power, allowed: 25, services: mainAndStandby},
	{name: "two active sites, 2 + 1 nodes; the larger loses its uplink", nodes: []string{ams, ams, fra}, loss: uplink, allowed: 19.0 / 2, services: []service{
		{1, []group{{hosts: 2, site: ams}, {hosts: 2, site: fra}}},
	}},
	{name: "the only node's disk is full, and the main site dies", nodes: []string{fra}, fullDisk: true, loss: power, allowed: 25, services: mainAndStandby},
	{name: "the third node has no IPv6, and the main site dies", nodes: []string{ams, fra, lon}, ipv6: true, loss: power, allowed: 25, services: mainAndStandby},
	{name: "the route to the main site goes with it", nodes: []string{fra}, loss: powerAndRoute, allowed: 19, services: mainAndStandby},
	{name: "one of two active sites answers 503, 2 of 3 hosts", nodes: []string{ams, ams, fra}, allowed: 19.0 * 2 / 3, services: []service{
		{1, []group{{hosts: 2, site: ams, fate: answers503}, {hosts: 1, site: fra}}},
	}},
	{name: "a host dies beside a drained one, no site", nodes: []string{ams}, allowed: 19, services: []service{
		{1, []group{{hosts: 1, fate: dies}, {hosts: 1, drained: true}}},
	}},
}

// ofPairs has two servers with a node on each. An address that the other node has written leaves after the first wait, one read and one write.
var ofPairs = table{"two nodes and BIND", "http", 0, []outage{
	pair("the main server dies with the leader", outage{loss: power, allowed: 25}, lives, true),
	pair("one of two active servers dies with the follower", outage{nodes: []string{fra, ams}, loss: power, allowed: 25.0 / 2}, lives, false),
	pair("only the line between two active servers fails", outage{line: lineFails}, lives, false),
	pair("without the line, the main server dies", outage{line: lineFailedBefore, loss: power, allowed: 123}, lives, true),
	pair("without the line, the application on one of two dies", outage{line: lineFailedBefore, allowed: 123.0 / 2}, dies, false),
	pair("a firewall closes the main server", outage{loss: firewall, allowed: 25 + dispute}, lives, true),
	pair("a firewall closes the main server's application", outage{allowed: 19 + dispute}, isClosed, true),
	{name: "a pair: the same, with rota's own name servers", nodes: []string{ams, fra}, allowed: 19 + dispute, services: []service{
		{1, []group{{hosts: 1, site: ams, fate: isClosed}, {hosts: 1, site: fra, standby: true}}},
	}},
}}

// ofManyNames has a server whose names are checked rarely, to spare it. rota checks each name, and gdnsd the address.
var ofManyNames = table{"a server with 200 names, each checked every 40 s", "http", 0, []outage{
	manyNames("the server refuses connections", dies),
	manyNames("the server is silent", losesPower),
}}

func manyNames(name string, main fate) outage {
	hosts := []group{{hosts: 1, site: ams, fate: main}, {hosts: 1, site: fra, standby: true}}
	return outage{
		name:     "200 names: " + name,
		nodes:    []string{lon},
		interval: 40 * time.Second,
		services: []service{{200, hosts}},
		allowed:  10,
	}
}

// dispute is for how many seconds votes must be tied before clients move: interval + timeout.
const dispute = 13

func pair(name string, o outage, inAms fate, standby bool) outage {
	if o.name, o.bind = "a pair: "+name, true; o.nodes == nil {
		o.nodes = []string{ams, fra}
	}
	o.services = []service{{1, []group{{hosts: 1, site: ams, fate: inAms}, {hosts: 1, site: fra, standby: standby}}}}
	return o
}

// reached reports whether clients reach a site during the outage.
func (o *outage) reached(site string) bool { return site != ams || o.loss == nothing }

// onlyChecksFail reports whether all hosts go on serving. Then no client can be lost, and missing seconds count instead.
func (o *outage) onlyChecksFail() bool {
	return slices.ContainsFunc(o.services, func(s service) bool {
		return slices.ContainsFunc(s.groups, func(g group) bool { return g.fate == failsCheck })
	})
}

// hasFirewall reports whether the nodes disagree about a host, because it is closed from outside.
func (o *outage) hasFirewall() bool {
	return o.loss == firewall || o.services[0].groups[0].fate == isClosed
}

// losesFirstNode reports whether the first node ends by itself, or with its host.
func (o *outage) losesFirstNode() bool {
	return o.nodeStops || o.nodeOnHost && o.services[0].groups[0].fate == losesPower
}
