package scenario_test

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// rotaFaults is the truth about rota's own machines and links. The maps are by vantage.
type rotaFaults struct {
	stopped, diskFull map[string]bool
	apart             map[string]bool // they reach each other, and no other vantage
	cut               string          // a site whose probes and hosts are cut from the other sites
	offline           bool            // from the clients, too
	withoutIPv6       string

	wasHit bool // by any of these
	hitAt  time.Time
	cutAt  time.Time // when a cut began or ended
}

func (w *world) inCutSite(vantage string) bool {
	return w.cut != "" && slices.ContainsFunc(w.vantages, func(v rota.Vantage) bool { return v.Name == vantage && v.Site == w.cut })
}

func (w *world) isOffline(vantage string) bool { return w.offline && w.inCutSite(vantage) }

func (w *world) isHidden(h *host, vantage string) bool {
	return w.cut != "" && w.inCutSite(vantage) != (h.Site == w.cut)
}

// isReached reports whether clients reach a name server.
func (w *world) isReached(d *dns) bool { return !w.stopped[d.node] && !w.isOffline(d.node) }

// committing returns the nodes that can commit together, if they are a majority.
func (w *world) committing() []string {
	sides := map[bool][]string{}
	for _, v := range w.vantages[:w.nodes] {
		if !w.stopped[v.Name] && !w.diskFull[v.Name] {
			sides[w.apart[v.Name]] = append(sides[w.apart[v.Name]], v.Name)
		}
	}
	for _, side := range sides {
		if 2*len(side) > w.nodes {
			return side
		}
	}
	return nil
}

// canOrder reports whether an order would reach all nodes.
func (w *world) canOrder() bool { return w.run.Leader() != "" && len(w.committing()) == w.nodes }

// needsLeader reports whether a DNS cannot change, because only a leader writes to it and none can.
func (w *world) needsLeader(d *dns) bool {
	nodes := w.committing()
	return d.node == "" && (nodes == nil || slices.ContainsFunc(nodes, w.isOffline))
}

func (w *world) timeToNotice() time.Duration {
	if w.run.Now().Sub(w.hitAt) < leaderLossTime || len(w.diskFull) > 0 {
		return noticeTime + leaderLossTime
	}
	return noticeTime
}

// limits is what cannot be expected of a DNS now.
type limits struct {
	cannotKnow  bool // it may have dead addresses
	missesHosts bool // it has no dead addresses, but may lack some that serve
}

// limitsOf looks only at the truth. For the name server of a node, a lost majority or disk is no reason to have a dead address.
func (w *world) limitsOf(d *dns) limits {
	if !w.wasHit || d.limitsAt == w.truths {
		return d.limits
	}
	d.limitsAt = w.truths
	nodes := w.committing()
	switch {
	case w.needsLeader(d):
		d.limits = limits{cannotKnow: true}
	case w.stopped[d.node]:
		d.limits = limits{missesHosts: true}
	case d.node == "" || slices.Contains(nodes, d.node):
		d.limits = w.limitsOfVotes(nodes[0])
	default: // it decides alone, from the first event that it misses
		d.limits = limits{cannotKnow: w.blind[d.node] || w.hidesTooMuch(d.node), missesHosts: true}
		d.limits.cannotKnow = d.limits.cannotKnow || len(w.diskFull) > 0 && w.limitsOfVotes(d.node).cannotKnow
	}
	return d.limits
}

// limitsOfVotes returns the limits of a leader beside a node: most of the vantages that count must report, and see the hosts.
func (w *world) limitsOfVotes(node string) limits {
	counted, right := 0, 0
	for _, v := range w.vantages {
		heard := !w.stopped[v.Name] && w.apart[v.Name] == w.apart[node]
		abstains := w.uplink && (w.blind[v.Name] || w.isOffline(v.Name))
		if heard && !abstains || !heard && v.Agent {
			counted++
		}
		if heard && !w.blind[v.Name] && !w.hidesTooMuch(v.Name) {
			right++
		}
	}
	return limits{cannotKnow: 2*right <= counted, missesHosts: w.cut != "" && !w.offline}
}

// hidesTooMuch reports whether, with the hosts behind a cut, so many seem to fail that it looks like a broken check.
func (w *world) hidesTooMuch(vantage string) bool {
	return w.cut != "" && slices.ContainsFunc(w.measured, func(s *service) bool {
		right, believable := s.rightHosts(func(h *host) bool { return h.serves() && !w.isHidden(h, vantage) }, wholeSite)
		return len(right) == 0 || !believable
	})
}

// hit changes the truth about rota. Clients that are lost already may stay so while rota starts or elects; no others may be lost by it.
func (w *world) hit(do func()) {
	var lost []float64
	var reached []bool
	for _, d := range w.dns {
		lost, reached = append(lost, w.sharesAt(d).lost), append(reached, w.isReached(d))
	}
	do()
	w.truths++
	w.wasHit, w.hitAt = true, w.run.Now()
	for i, d := range w.dns {
		if !reached[i] && w.isReached(d) { // it has an old state
			lost[i] = w.sharesAt(d).lost
		}
		if lost[i] > 0 {
			w.allowLoss(d, lost[i], w.timeToNotice())
		}
	}
	w.expectMissing(w.timeToNotice())
}

// stop stops a vantage, or starts it anew.
func (w *world) stop(name string, stopped bool) {
	w.tell("%s is stopped: %v", name, stopped)
	if stopped || w.diskFull[name] { // then it forgets what it has decided alone
		w.hit(func() { w.stopped[name] = true; w.run.Stop(name) })
	}
	if !stopped {
		w.hit(func() { w.stopped[name] = false; w.run.Restart(name) })
	}
}

func (w *world) stopSite(site string, stopped bool) {
	for _, v := range w.vantages {
		if v.Site == site && w.stopped[v.Name] != stopped {
			w.stop(v.Name, stopped)
		}
	}
}

func (w *world) fillDisk(node string, full bool) {
	w.tell("the disk of %s is full: %v", node, full)
	w.hit(func() {
		if w.diskFull[node] = true; !full {
			delete(w.diskFull, node)
		}
		w.run.SetDiskFull(node, full)
	})
}

func (w *world) setBlind(vantage string, blind bool) {
	w.tell("%s reaches no host: %v", vantage, blind)
	w.hit(func() { w.blind[vantage] = blind })
	w.allSeemToFail()
}

// allSeemToFail notes a fault of the network, which makes holds longer as a failure does.
func (w *world) allSeemToFail() {
	for _, h := range w.byAddress {
		h.failures++
		w.mostFailures = max(w.mostFailures, h.failures)
	}
}

// partition separates vantages from the others. They still reach all hosts.
func (w *world) partition(names ...string) {
	w.tell("%v reach no other vantage", names)
	w.hit(func() {
		for _, name := range names {
			w.apart[name] = true
		}
		w.run.Partition(names...)
	})
}

// cutSite cuts a site with its vantages from the other sites, and if it is offline also from the clients.
func (w *world) cutSite(site string, offline bool) {
	var names []string
	for _, v := range w.vantages {
		if v.Site == site {
			names = append(names, v.Name)
		}
	}
	w.partition(names...)
	w.cutHosts(site, offline)
}

func (w *world) cutHosts(site string, offline bool) {
	w.tell("%s is cut from the other sites; from the clients: %v", site, offline)
	w.allSeemToFail()
	w.hit(func() { w.cut, w.offline, w.cutAt = site, offline, w.run.Now() })
	w.change(func() {
		for _, h := range w.byAddress {
			h.offline = offline && h.Site == site
		}
	})
}

// heal mends all links.
func (w *world) heal() {
	w.tell("all links work")
	w.hit(func() {
		if w.cut != "" {
			w.cut, w.offline, w.cutAt = "", false, w.run.Now()
		}
		for _, h := range w.byAddress {
			h.offline = false
		}
		var names []string
		for _, v := range w.vantages {
			names = append(names, v.Name)
		}
		clear(w.apart)
		w.run.Reconnect(names...)
	})
	w.expectMissing(w.returnTime())
}

func (w *world) expectAgreement() {
	for _, d := range w.dns {
		if w.stateOf(d) != w.run.State() {
			w.failAt(d, "%s does not answer from the committed state", d)
		}
	}
}

// nodesInTwoSites is mainAndStandby with the larger half of the nodes at the main site. A single node is at the standby.
func nodesInTwoSites(w *world) (main, standby []*host) {
	for i := range w.vantages {
		if w.vantages[i].Site = "fra"; 2*i < w.nodes && w.nodes > 1 {
			w.vantages[i].Site = "ams"
		}
	}
	main, standby = mainAndStandby(w)
	w.start()
	return main, standby
}

var outagesOfRota = []outage{
	{"the main site dies with most nodes", false, func(w *world) {
		main, standby := nodesInTwoSites(w)
		w.set(dead, main...)
		w.stopSite("ams", true)
		w.wait(time.Minute)
		w.expectOnly(standby)
		w.stop(w.vantages[w.nodes-1].Name, false) // a restart brings no dead address back
		w.wait(time.Minute)
		w.stopSite("ams", false) // nor do the nodes, which return before the hosts
		w.wait(time.Minute)
		w.expectOnly(standby)
		w.expectAgreement()
	}},
	{"the main site loses all its links", false, func(w *world) {
		main, standby := nodesInTwoSites(w)
		w.cutSite("ams", true)
		w.wait(time.Minute)
		w.expectOnly(standby)
		w.set(dead, main...) // now its nodes find nothing up, and soon probe slowly
		w.wait(rota.SlowAfter + time.Minute)
		w.heal()
		w.wait(3 * time.Minute)
		w.expectOnly(standby)
		w.expectAgreement()
	}},
	{"the main site loses its uplink, and keeps its private line", false, func(w *world) {
		w.uplink = true
		_, standby := nodesInTwoSites(w)
		w.cutHosts("ams", true)
		w.wait(noticeTime)
		w.expectOnly(standby)
	}},
	{"two sites lose the link between them", false, func(w *world) {
		main, _ := nodesInTwoSites(w)
		w.cutSite("ams", false)
		w.wait(2 * time.Minute)
		w.heal()
		w.wait(2 * time.Minute)
		w.expectOnly(main)
		w.expectAgreement()
		w.expectSums(0, 4*time.Minute.Seconds())
	}},
	{"all disks are full, and the main site dies", false, func(w *world) {
		main, standby := nodesInTwoSites(w)
		for _, v := range w.vantages[:w.nodes] {
			w.fillDisk(v.Name, true)
		}
		w.set(dead, main...)
		w.wait(time.Minute)
		w.expectOnly(standby)
		for _, v := range w.vantages[:w.nodes] {
			w.fillDisk(v.Name, false)
		}
		w.wait(time.Minute)
		w.expectAgreement()
	}},
	{"the last node has no IPv6, and the main site dies with the first", true, func(w *world) {
		main, standby := w.hosts(2, "ams", 1), w.hosts(1, "fra", 2)
		main6, standby6 := w.withIPv6(main), w.withIPv6(standby)
		s := w.names(1, main, standby, main6, standby6)
		if w.nodes > 2 {
			w.withoutIPv6 = w.vantages[w.nodes-1].Name
		}
		w.start()
		if w.set(dead, slices.Concat(main, main6)...); w.nodes > 2 {
			w.stop("v1", true)
		}
		w.wait(noticeTime + leaderLossTime)
		for _, d := range w.dns {
			if got := sortedAddresses(w.answer(d, s.Name, rota.TypeAAAA)); !slices.Equal(got, addresses(standby6)) {
				w.failAt(d, "%s has %v", d, got)
			}
		}
	}},
}
