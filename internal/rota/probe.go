package rota

import (
	"slices"
	"time"
)

// Observation is the result of one probe.
type Observation struct {
	Status Status        `json:"status"`
	Class  Class         `json:"class,omitempty"`
	Cause  VoteCause     `json:"cause,omitempty"`
	Reason string        `json:"reason,omitempty"` // one line for people, at most MaxReason bytes, no control characters
	Sure   bool          `json:"sure,omitempty"`   // with Down: the endpoint announced it, so it counts at once, without waiting for Fall
	Weight uint8         `json:"weight,omitempty"` // percent of its weight that the endpoint asks for, 1 to 100; 0: not reported
	At     time.Time     `json:"at"`               // when the probe ended
	Took   time.Duration `json:"took_ns"`
}

// Class is the reason of an observation for machines, such as metrics and filters. People read Reason.
type Class string

// The classes of observations. ClassOK goes with Up; those that are Inconclusive go with Unknown; the others go with Down.
const (
	ClassNone        Class = ""
	ClassOK          Class = "ok"
	ClassTimeout     Class = "timeout"
	ClassRefused     Class = "refused"
	ClassReset       Class = "reset"
	ClassUnreachable Class = "unreachable" // an ICMP error from a router or the target, or a route that is gone
	ClassTLS         Class = "tls"         // handshake failed
	ClassCertificate Class = "certificate" // not trusted, wrong name, expired, or expires soon
	ClassStatus      Class = "status"
	ClassHeader      Class = "header"
	ClassBody        Class = "body"
	ClassRedirect    Class = "redirect"
	ClassProtocol    Class = "protocol" // the answer breaks the protocol
	ClassLoss        Class = "loss"
	ClassThreshold   Class = "threshold"
	ClassDNS         Class = "dns"      // wrong response code or data
	ClassExit        Class = "exit"     // the command's exit code
	ClassSaid        Class = "said"     // reported by the endpoint or by somebody else for it
	ClassExporter    Class = "exporter" // the metrics cannot be read or compared: Unknown, unless the check says that this means down
	ClassStale       Class = "stale"    // the last report is too old: Unknown, unless SilenceMeansDown
	ClassPermission  Class = "permission"
	ClassResource    Class = "resource" // no file descriptor, port or memory on this machine
	ClassUnroutable  Class = "unroutable"
	ClassCancelled   Class = "cancelled"
)

// OwnFailure reports whether the probe failed because of the machine that probes, so it says nothing about the target.
func (c Class) OwnFailure() bool {
	switch c {
	case ClassPermission, ClassResource, ClassUnroutable, ClassCancelled:
		return true
	}
	return false
}

// Inconclusive reports whether the probe has ended without a result about the target.
func (c Class) Inconclusive() bool { return c.OwnFailure() || c == ClassExporter || c == ClassStale }

// Unreachable reports whether the probe failed because nothing answered at the address, or nothing listens there.
func (c Class) Unreachable() bool {
	return c == ClassTimeout || c == ClassRefused || c == ClassUnreachable || c == ClassLoss
}

// ProbeStep is one phase of a probe.
type ProbeStep struct {
	Name string        `json:"name" doc:"connect, tls, request, first byte, body, send, expect, echo, …"`
	At   time.Duration `json:"at_ns" doc:"From the start of the probe."`
	Took time.Duration `json:"took_ns"`
	Note string        `json:"note,omitempty"`
}

// ProbeTLS describes a TLS handshake.
type ProbeTLS struct {
	Version           string             `json:"version"`
	Cipher            string             `json:"cipher"`
	ServerName        string             `json:"server_name,omitempty" doc:"Sent as SNI."`
	ClientCertificate bool               `json:"client_certificate" doc:"The server asked for one."`
	Chain             []ProbeCertificate `json:"chain" nullable:"false" doc:"As sent, leaf first."`
}

// ProbeCertificate describes a certificate.
type ProbeCertificate struct {
	Subject   string    `json:"subject"`
	Issuer    string    `json:"issuer"`
	Names     []string  `json:"names" nullable:"false"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
}

// ProbeTime is how long successful probes take, in steps of about 25 %. So it needs one byte and seldom changes. The zero value means unknown.
// No decision uses it.
type ProbeTime uint8

// MaxProbeTime is the longest ProbeTime, 80 seconds. It also stands for longer times.
const MaxProbeTime ProbeTime = 63

// probeTimes has the duration of each ProbeTime: 50 µs, 63 µs, 80 µs, 100 µs and so on (the preferred numbers R10 of ISO 3).
var probeTimes = func() (out [MaxProbeTime + 1]time.Duration) {
	steps := [...]time.Duration{10_000, 12_500, 16_000, 20_000, 25_000, 31_500, 40_000, 50_000, 63_000, 80_000}
	const first = 7 // 50 µs
	for i, scale := first, time.Duration(1); i < first+int(MaxProbeTime); i++ {
		if i%len(steps) == 0 {
			scale *= 10
		}
		out[i-first+1] = steps[i%len(steps)] * scale
	}
	return out
}()

// ProbeTimeOf returns the nearest ProbeTime; never 0.
func ProbeTimeOf(d time.Duration) ProbeTime {
	i, _ := slices.BinarySearch(probeTimes[1:], d)
	above := ProbeTime(i + 1)
	switch {
	case above > MaxProbeTime:
		return MaxProbeTime
	case above > 1 && d-probeTimes[above-1] < probeTimes[above]-d:
		return above - 1
	}
	return above
}

// Duration returns the time; 0 if it is unknown.
func (p ProbeTime) Duration() time.Duration { return probeTimes[min(p, MaxProbeTime)] }

// Milliseconds returns the time in milliseconds; 0 if it is unknown.
func (p ProbeTime) Milliseconds() float64 { return float64(p.Duration()) / float64(time.Millisecond) }
