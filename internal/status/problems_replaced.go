package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// After an edit has replaced all addresses of a service, the old addresses stay in the answer until a new endpoint is up.

// lastFailure returns when the last of the failing endpoints of a service has failed, or zero if none fails.
// Checks on trial count too.
func (v *View) lastFailure(svc *rota.Service) (last time.Time) {
	for i := range svc.Endpoints {
		if d, _, ok := v.State.DecidingVerdict(svc.Name, &svc.Endpoints[i]); ok && d.Status == rota.Down {
			last = laterOf(last, d.Since)
		}
	}
	return last
}

// newEndpointsAreOverdue reports whether the endpoints of a service have failed for longer than a boot usually takes.
// Before that, advice to publish them anyway would turn a correct replacement into an outage.
func (v *View) newEndpointsAreOverdue(n rota.Name) bool {
	svc, sel := v.State.Service(n), v.State.Selection(n)
	if svc == nil || sel == nil {
		return false
	}
	failed := v.lastFailure(svc)
	return !failed.IsZero() && waitLevel(laterOf(failed, sel.At), v.Now, restartTime) != LevelNote
}

// withoutReplacements returns a zone without the held changes that a problem of their service already reports.
func (in *situation) withoutReplacements(z *PublishedZone) *PublishedZone {
	if len(z.Unproven) == 0 {
		return z
	}
	rest := *z
	rest.Held = where(z.Held, func(h rota.HeldChange) bool {
		key := h.Change.Key()
		return !z.Unproven[key] || !in.hasFailingReplacements(key.Name)
	})
	return &rest
}

func (in *situation) hasFailingReplacements(n rota.Name) bool {
	svc := in.state.Service(n)
	if svc == nil {
		return false
	}
	t := in.view.examine(&serviceClass{Service: svc})
	kind, _ := t.judge()
	return kind == problemHeld
}

// writeReplaced describes services whose addresses were all replaced by the same failing addresses.
func (in *situation) writeReplaced(p *Problem, services ...serviceTrouble) {
	var seen []sight
	for _, e := range slices.Concat(services[0].failing, services[0].waiting) {
		if f := in.view.failure(e); f != nil {
			seen = append(seen, in.view.sight(e, f.verdict, f.votes))
		}
	}
	var old []string
	for i := range services {
		old = append(old, stringsOf(services[i].sel.Replaced())...)
	}
	p.addCause(sentence(replacedText(humanize.Distinct(old))))
	p.addSights(groupSights(seen))
	if p.Level == LevelNote {
		p.addEffect("rota changes the answer as soon as a new endpoint is up.")
		return
	}
	p.addAdvice(sentence(useAnywayText(forceUpCommand(cmp.Or(p.Service, "NAME")))))
}

func replacedText(addresses []string) string {
	return "clients still get " + humanize.Names(addresses, maxNamed) + " (no longer configured or checked), because none of the new endpoints is up"
}

func forceUpCommand(service string) string {
	return "rota force up " + text.ShellWord(service) + " --reason anyway"
}

func useAnywayText(command string) string {
	return "if the new servers are still starting, wait; if an address or a check is wrong, correct it and reload; " +
		"to use the new endpoints anyway: `" + command + "`"
}
