package readiness

import (
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Delay has the parts of the time that clients need to follow a failover. A caller that has measured the time until the
// write leaves Notice and Write at zero.
type Delay struct {
	Notice time.Duration // from the failure until rota's verdict
	Write  time.Duration // from the verdict until the DNS has the new answer
	TTL    uint32        // of the answer that fails, in seconds

	// OldTTLLeft is the time from the failure until records with an earlier, longer TTL have left all caches.
	OldTTLLeft time.Duration
}

// Total returns the time from a failure until no resolver has the failed answer. An old TTL runs out while rota notices
// the failure, so the two times overlap.
func (d Delay) Total() time.Duration {
	return max(d.Notice+d.Write+duration(d.TTL), d.OldTTLLeft)
}

func duration(ttl uint32) time.Duration { return time.Duration(ttl) * time.Second }

// OldTTL is a TTL that a name has had, and that is longer than its configured TTL. The zero value means that there is none.
type OldTTL struct {
	Seconds uint32
	Until   time.Time // when all caches have dropped the records; zero: the DNS still has this TTL
}

// Left returns how long after a time resolvers may still hold records with the old TTL.
func (o OldTTL) Left(at time.Time) time.Duration {
	if o.Until.IsZero() {
		return duration(o.Seconds)
	}
	return max(o.Until.Sub(at), 0)
}

// OldTTLs returns the old TTL of a name at a publisher. It is nil if no name has an old TTL.
type OldTTLs func(publisher string, name rota.Name) OldTTL

// Longest returns the old TTL of a name that lasts longest after a time, among some publishers.
func (find OldTTLs) Longest(name rota.Name, publishers []string, at time.Time) (longest OldTTL) {
	if find == nil {
		return longest
	}
	for _, p := range publishers {
		if old := find(p, name); old.Left(at) > longest.Left(at) {
			longest = old
		}
	}
	return longest
}

// judgeDelay asks whether clients would follow a failover soon.
func (s *service) judgeDelay() {
	timing := s.slowestTiming()
	for _, o := range s.published {
		d := Delay{Notice: timing.DetectionTime(), Write: o.WriteTime, TTL: s.ttlAt(o)}
		if d.Notice > rota.LongestNotice {
			s.add(slowCheck(timing, d))
		}
		s.judgeTTL(o, d.TTL)
		old := s.facts.OldTTLs.Longest(s.Name, []string{o.Name}, s.facts.Now)
		if old.Left(s.facts.Now) > duration(d.TTL) {
			s.add(notTried(rota.ConditionTTL, "", old.text()))
		}
	}
}

// ttlAt returns the TTL with which the DNS of an outlet answers for the service.
func (s *service) ttlAt(o *outlet) uint32 {
	ttl := max(s.TTL, o.MinTTL, o.zone.MinTTL)
	for _, t := range rota.AnswerTypes {
		ttl = max(ttl, o.zone.ChangedTTLs[rota.Key{Name: s.Name, Type: t}])
	}
	return ttl
}

// slowestTiming returns the timing of the check that rota would wait for longest, among the endpoints that clients get.
func (s *service) slowestTiming() (slowest rota.Timing) {
	for i := range s.endpoints {
		e := &s.endpoints[i]
		if !e.answered {
			continue
		}
		if t := e.noticingTiming(); t.DetectionTime() > slowest.DetectionTime() {
			slowest = t
		}
	}
	return slowest
}

// noticingTiming returns the timing of the first check that would notice the death of the application. A fast ping does
// not make up for a slow request. The result is zero if no check would fail.
func (e *endpoint) noticingTiming() (fastest rota.Timing) {
	notices := func(c check) bool { return !e.IsDependency(c.Use) && c.failsOnSilence() }
	seesApplication := func(c check) bool { return notices(c) && c.reach() >= reachesOwnRedirect }
	counts := notices
	if slices.ContainsFunc(e.checks, seesApplication) {
		counts = seesApplication
	}
	for _, c := range e.checks {
		isFaster := fastest == rota.Timing{} || c.timing().DetectionTime() < fastest.DetectionTime()
		if counts(c) && isFaster {
			fastest = c.timing()
		}
	}
	return fastest
}

// timing returns the timing of the check. Nobody probes for a check of type agent, so it has only max_age as its interval.
func (c check) timing() rota.Timing {
	if c.Check.Kind == rota.KindAgent {
		return rota.Timing{Interval: c.Check.MaxAge}
	}
	return c.Check.Timing
}

// slowCheck names the key that adds most to the time to notice a failure.
func slowCheck(t rota.Timing, d Delay) Finding {
	retries := time.Duration(t.Fall) * t.FastInterval
	key := "`timeout`"
	switch max(t.Interval, retries, t.Timeout) {
	case t.Interval:
		key = "`interval`"
	case retries:
		key = "`fall` or `fast_interval`"
	}
	if t.Fall == 0 { // see check.timing
		key = "`max_age`"
	}
	evidence := fmt.Sprintf("rota would need up to %.0f seconds to notice a failure, and clients up to %.0f seconds to follow",
		d.Notice.Seconds(), d.Total().Seconds())
	return risk(SlowCheck, "", evidence, "lower "+key+" of the check")
}

func (s *service) judgeTTL(o *outlet, ttl uint32) {
	row := rota.RiskOfTTL(ttl)
	if !row.Doctor.Counts {
		return
	}
	evidence := fmt.Sprintf("resolvers would keep a dead address for up to %d seconds", ttl)
	switch ttl {
	case s.TTL:
		s.add(risk(LongTTL, "", evidence, row.Cure))
	case o.zone.MinTTL:
		s.add(risk(LongTTL, o.Name, evidence+", because publisher "+o.Name+" takes no shorter TTL in this zone",
			"ask the DNS host for a lower minimum, or move the name or its whole zone to rota's own name server"))
	case o.MinTTL:
		s.add(risk(LongTTL, o.Name, evidence+", because publisher "+o.Name+" takes no shorter TTL",
			"lower min_ttl if the DNS host allows it, or move the name or its whole zone to rota's own name server"))
	default:
		s.add(risk(LongTTL, o.Name, evidence+", because the DNS of publisher "+o.Name+" raises the configured `ttl`",
			"lower the limit in that DNS, or move the name or its whole zone to rota's own name server"))
	}
}

// text rounds the end up to a minute, so that the names of one write share a finding.
func (o OldTTL) text() string {
	if o.Until.IsZero() {
		return fmt.Sprintf("the DNS still has a TTL of %d seconds, so some clients will not follow a failover "+
			"for that long after rota's first write", o.Seconds)
	}
	end := o.Until.Add(time.Minute - 1).Truncate(time.Minute)
	return fmt.Sprintf("resolvers may keep the former TTL of %d seconds until %s, "+
		"so some clients will not follow a failover before then", o.Seconds, end.UTC().Format("2006-01-02 15:04 UTC"))
}
