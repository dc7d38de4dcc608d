package probe

import (
	"math"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

// Evidence returns what the probes of a target have seen. It returns the zero value for a target that is unknown or
// was not probed yet. It sends no probe, and holds the prober's lock only for one lookup.
//
// Last is as in LastProbes.Streak: if the trace of the last probe was removed, a success may have no reason.
func (p *Prober) Evidence(id rota.TargetID) readiness.Probe {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.list.find(id)
	if !ok {
		return readiness.Probe{}
	}
	out := p.list.evidence.at(i).unpack(p.list.plan(i).host)
	if streak, probed := p.lastStreak(i); probed {
		out.Last = streak.Last
	}
	return out
}

// EvidenceChanges counts the probes that may have changed the Evidence of their target, apart from its times.
func (p *Prober) EvidenceChanges() uint64 { return p.evidenceChanges.Load() }

// observeEvidence adds a probe to the evidence. last is the status of the probe before. Every failure counts as a
// change, because the reason of the last failure is not kept. The caller holds the prober's mu.
func (s *scheduler) observeEvidence(e *entry, t *Trace, last rota.Status) {
	hasNewDetails := s.list.evidence.observe(e, t, s.list.len())
	staysUp := last == rota.Up && t.Observation.Status == rota.Up
	if hasNewDetails || !staysUp {
		s.p.evidenceChanges.Add(1)
	}
}

// Evidence returns what this one probe has seen.
func (t *Trace) Evidence() readiness.Probe {
	return readiness.Probe{
		Last: t.Observation, HTTPStatus: t.httpStatus,
		Redirect: t.redirect, SawHTTPS: t.sawHTTPS, Unexamined: t.unexamined, Certificate: t.certificate,
		PageWasSilent: t.page == pageSilent,
	}
}

// storedEvidence is readiness.Probe without Last, in 16 bytes. Each service may have its own certificate, so the
// validity is stored for each target. Everything else is rare or equal for many targets, and is shared.
type storedEvidence struct {
	notBefore, notAfter uint32           // of an accepted certificate, as Unix times; 0: see details
	details             *evidenceDetails // never changed; nil: there are none
}

// evidenceDetails is the part of the evidence that targets share.
type evidenceDetails struct {
	httpStatus  int
	sawHTTPS    bool
	redirect    redirectTemplate
	unexamined  string
	certificate readiness.Certificate // if it was refused, or if its times do not fit storedEvidence
}

// redirectTemplate is a URL without the host name of the check. Many services redirect in the same way, for example
// from NAME to https://www.NAME/, and then have the same template.
type redirectTemplate struct {
	before, after string
	hasHost       bool // the host name stands between before and after
}

func newRedirectTemplate(url, host string) redirectTemplate {
	if host == "" {
		return redirectTemplate{before: url}
	}
	before, after, found := strings.Cut(url, host)
	return redirectTemplate{before, after, found}
}

func (t redirectTemplate) url(host string) string {
	if !t.hasHost {
		return t.before
	}
	return t.before + host + t.after
}

// unpack returns the evidence of a target whose check has this host name.
func (s storedEvidence) unpack(host string) readiness.Probe {
	var out readiness.Probe
	if d := s.details; d != nil {
		out.HTTPStatus, out.SawHTTPS = d.httpStatus, d.sawHTTPS
		out.Redirect, out.Unexamined, out.Certificate = d.redirect.url(host), d.unexamined, d.certificate
	}
	if s.notAfter != 0 {
		out.Certificate.NotBefore = time.Unix(int64(s.notBefore), 0).UTC()
		out.Certificate.NotAfter = time.Unix(int64(s.notAfter), 0).UTC()
	}
	return out
}

// evidenceList has the evidence of the targets of a targetList, by their places.
type evidenceList struct {
	stored []storedEvidence // empty until a target has evidence
	shared map[evidenceDetails]*evidenceDetails
}

// maxSharedDetails limits evidenceList.shared. Details that only one target has would otherwise stay there for ever.
const maxSharedDetails = 1024

func (l *evidenceList) at(i int) storedEvidence {
	if len(l.stored) == 0 {
		return storedEvidence{}
	}
	return l.stored[i]
}

func (l *evidenceList) changePlaces(c placeChange) {
	if len(l.stored) > 0 {
		l.stored = changePlaces(l.stored, c, storedEvidence{})
	}
}

// observe adds a probe of e to the evidence; targets is the length of the list. A probe replaces only what it has seen:
// the certificate if it made a handshake, and the redirect and the unexamined part if it was a success. The HTTP
// status belongs to the newest result, so every probe replaces it.
func (l *evidenceList) observe(e *entry, t *Trace, targets int) (changed bool) {
	old := l.at(int(e.place))
	next := old
	var oldDetails evidenceDetails
	if old.details != nil {
		oldDetails = *old.details
	}
	details := oldDetails
	details.httpStatus = t.httpStatus
	passed := t.Observation.Status == rota.Up
	pageKnowsMore := details.sawHTTPS && t.redirectsToPage && t.page == pageNotAsked
	if passed && !pageKnowsMore {
		details.redirect, details.sawHTTPS = newRedirectTemplate(t.redirect, e.plan.host), t.sawHTTPS
	}
	if passed && t.page.askedPort80() {
		details.unexamined = t.unexamined
	}
	switch c := t.certificate; {
	case c == readiness.Certificate{}:
	case c.Fault == readiness.CertificateAccepted && fitsUint32(c.NotBefore) && fitsUint32(c.NotAfter):
		next.notBefore, next.notAfter = uint32(c.NotBefore.Unix()), uint32(c.NotAfter.Unix())
		details.certificate = readiness.Certificate{}
	default:
		next.notBefore, next.notAfter = 0, 0
		details.certificate = c
	}
	if details != oldDetails {
		next.details = l.share(details)
	}
	if next == old {
		return false
	}
	if len(l.stored) == 0 {
		l.stored = make([]storedEvidence, targets)
	}
	l.stored[e.place] = next
	return true
}

// fitsUint32 reports whether a time is between 1970 and 2106. Some certificates are valid until the year 9999.
func fitsUint32(t time.Time) bool { return t.Unix() > 0 && t.Unix() <= math.MaxUint32 }

// share returns a pointer to details equal to d, if possible the same pointer as for other targets.
func (l *evidenceList) share(d evidenceDetails) *evidenceDetails {
	if d == (evidenceDetails{}) {
		return nil
	}
	if known := l.shared[d]; known != nil {
		return known
	}
	if l.shared == nil || len(l.shared) >= maxSharedDetails {
		l.shared = map[evidenceDetails]*evidenceDetails{}
	}
	l.shared[d] = new(d)
	return l.shared[d]
}
