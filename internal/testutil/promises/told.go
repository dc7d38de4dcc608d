package promises

import (
	"slices"
	"strings"
	"time"
)

// The time limits for messages, with rota's default settings. They count only the time of Record.tellable.
const (
	wait            = 15 * time.Second
	outageTold      = wait + 25*time.Second
	furtherNameTold = outageTold + time.Minute
	nameServersTold = 5*time.Minute + 2*time.Minute // proof.every, and two minutes
	faultNamed      = 5 * time.Minute
	rebootNamed     = 17 * time.Minute

	messagesPerEvent = 3
)

// deadline returns the moment at which a trouble has lasted for a limit, or never if it ends earlier.
func (j *judge) deadline(trouble span, limit time.Duration) time.Duration {
	return j.tellable().within(trouble.from, min(trouble.to, j.Length)).reach(limit)
}

// checkOutagesAreTold is promise 3 for a name with a bad answer.
func (j *judge) checkOutagesAreTold(n Name) {
	for _, s := range j.badAnswer(n) {
		j.checkKnown(n.Name, s, outageTold, j.knew(alert.isOutage))
		j.checkKnown(n.Name, s, furtherNameTold, j.knewOutageOf(n.Name))
	}
}

// checkNameServersAreTold is promise 3 for dead name servers.
func (j *judge) checkNameServersAreTold() {
	f := j.deadNameServers()
	for _, s := range f.lasts {
		j.checkKnown("", s, nameServersTold, j.knew(func(a alert) bool { return a.isOutage() && f.isToldBy(a, s.from) }))
	}
}

func (j *judge) checkKnown(name string, outage span, limit time.Duration, known times) {
	due := j.deadline(outage, limit)
	if due == never || known.touches(outage.from, due) {
		return
	}
	told := "it was never told"
	if later := known.within(due, outage.to); len(later) > 0 {
		told = "it was told at " + seconds(later[0].from)
	}
	j.breach(OutagesAreTold, name, "the outage from %s to %s was due at %s, but %s",
		seconds(outage.from), seconds(outage.to), seconds(due), told)
}

// checkFaultsAreNamed is promise 5.
func (j *judge) checkFaultsAreNamed() {
	for _, f := range j.faults() {
		for _, s := range f.lasts {
			if reboot := j.when(f.server, Rebooting).within(longAgo, s.to); reboot.has(s.from) {
				j.checkReboot(f, span{reboot[len(reboot)-1].from, s.to})
				continue
			}
			unexcused := j.tellable().without(j.when(f.server, Drained))
			j.checkNamed(f, s, unexcused.within(s.from, s.to).reach(faultNamed))
		}
	}
}

// checkReboot is promise 5 for a server that may not return from its reboot.
func (j *judge) checkReboot(f fault, reboot span) {
	j.checkNamed(f, reboot, j.deadline(reboot, rebootNamed))
	if reboot.length() < rebootNamed {
		return
	}
	for _, n := range j.Nodes {
		for _, m := range j.Messages {
			isAboutNode := n.Machine == f.server && slices.ContainsFunc(m.Problems, func(p Problem) bool {
				return p.New && mentions(p.Subject+" "+p.Text, n.Name)
			})
			isDead := f.lasts.within(reboot.from, reboot.to).has(m.Received - noticeBound)
			if isAboutNode && isDead && m.Received < reboot.to && !f.isNamedIn(m) {
				j.breach(LostProtectionIsTold, "", "the message at %s is about %s, but does not name %s",
					seconds(m.Received), n.Name, f.what)
			}
		}
	}
}

func (j *judge) checkNamed(f fault, s span, due time.Duration) {
	names := func(m Message) bool { return s.from <= m.Received && m.Received <= due && f.isNamedIn(m) }
	if due != never && !slices.ContainsFunc(j.Messages, names) {
		j.breach(LostProtectionIsTold, "", "no message from %s to %s names %s", seconds(s.from), seconds(due), f.what)
	}
}

// checkEnd is promise 7.
func (j *judge) checkEnd() {
	if ids := j.unresolved(); len(ids) > 0 {
		j.breach(EverythingEnds, "", "in the end, these alerts are open and name no command: %s", strings.Join(ids[:min(len(ids), 3)], ", "))
	}
}

// checkFlood is promise 8.
func (j *judge) checkFlood() {
	if most := messagesPerEvent * j.Events; len(j.Messages) > most {
		j.breach(NoFlood, "", "%d messages, but at most %d are allowed", len(j.Messages), most)
	}
}
