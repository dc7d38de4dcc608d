package view

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
)

func TestStatusWords(t *testing.T) {
	for want, s := range map[string]status.ServiceView{
		"up":                     {Status: "up", ModeA: selection.ModeNormal},
		"DOWN, PANIC (keep)":     {Status: "down", ModeA: selection.ModeKeep},
		"PANIC (all)":            {Status: "panic", ModeA: selection.ModeNormal, ModeAAAA: selection.ModeAll},
		"PANIC (keep, all)":      {Status: "panic", ModeA: selection.ModeKeep, ModeAAAA: selection.ModeAll},
		"DOWN, PANIC (fallback)": {Status: "down", ModeA: selection.ModeFallback},
	} {
		if got := ServiceStatusText(s); got != want {
			t.Errorf("%+v reads %q, want %q", s, got, want)
		}
	}
}

// If the details of the last probe are gone, --last still shows its result, so that an older probe does not look like the last one.
func TestMissingProbeNote(t *testing.T) {
	last := rota.Observation{Status: rota.Down, Reason: "connect: refused", At: t0}
	older := status.Probe{Observation: rota.Observation{Status: rota.Up, At: t0.Add(-time.Hour)}}
	for _, c := range []struct {
		recent  []status.Probe
		missing bool
	}{{nil, true}, {[]status.Probe{older}, true}, {[]status.Probe{older, {Observation: last}}, false}} {
		got := MissingProbeNote(status.CheckView{Probes: &status.TargetProbes{Streak: rota.Streak{Last: last}, Recent: c.recent}}, "www.example.org")
		complete := strings.Contains(got, "DOWN, connect: refused") && strings.Contains(got, "`rota check www.example.org`")
		if c.missing && !complete || !c.missing && got != "" {
			t.Errorf("with %d probes: %q", len(c.recent), got)
		}
	}
}

func TestPanicText(t *testing.T) {
	for _, x := range []struct {
		v4, v6 selection.Mode
		up     int
		want   string
	}{
		{selection.ModeKeep, selection.ModeAbsent, 0, "no endpoint is up, so clients still get the last good answer"},
		{selection.ModeAbsent, selection.ModeAll, 1, "too few endpoints are up (panic mode), so clients get all endpoints"},
	} {
		if got := panicText(&status.ServiceView{ModeA: x.v4, ModeAAAA: x.v6, Up: x.up, Answer: []string{"192.0.2.10"}}); !strings.HasPrefix(got, x.want) {
			t.Errorf("%s and %s: %q, want %q", x.v4, x.v6, got, x.want)
		}
	}
}

// The detailed exit code counts what prevents that clients get the answer, but neither a change that is about to be written nor a dry run.
func TestBadService(t *testing.T) {
	other := []string{"192.0.2.9"}
	for _, x := range []struct {
		status, blocked string
		clients         []string
		want            bool
	}{
		{"up", "", []string{"192.0.2.1"}, false},
		{"degraded", "", []string{"192.0.2.1"}, true},
		{"disabled", "", []string{"192.0.2.1"}, false},
		{"up", "failing", other, true},
		{"up", "held", other, true},
		{"up", "frozen", other, true},
		{"up", "pending", other, false},
		{"up", "dry-run", other, false},
		{"up", "standby", nil, false},
	} {
		if got := status.IsBad(status.ServiceView{Status: selection.ServiceState(x.status), Blocked: status.ZoneState(x.blocked), Clients: x.clients, Answer: []string{"192.0.2.1"}}); got != x.want {
			t.Errorf("%s, %q: %v, want %v", x.status, x.blocked, got, x.want)
		}
	}
}

// An address family that has left a name is no panic, and neither are addresses that serve until their replacements are up.
func TestNoPanic(t *testing.T) {
	for want, s := range map[string]status.ServiceView{
		"degraded (no IPv6)":              {Status: "degraded", ModeA: selection.ModeNormal, ModeAAAA: selection.ModeNone, Lost: "IPv6"},
		"degraded (no IPv4, fallback)":    {Status: "degraded", ModeA: selection.ModeFallback, ModeAAAA: selection.ModeFallback, Lost: "IPv4"},
		"DOWN (old addresses, unchecked)": {Status: "down", ModeA: selection.ModeKeep, Replaced: []string{"192.0.2.1"}},
	} {
		if got := ServiceStatusText(s) + panicText(&s); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// After a shift, the last good answer may have only working addresses.
func TestPanicNamesDeadAddressesOnlyIfClientsGetThem(t *testing.T) {
	for _, dead := range [][]string{nil, {"192.0.2.1"}} {
		got := panicText(&status.ServiceView{Status: "panic", Up: 1, ModeA: selection.ModeKeep, Dead: dead})
		if strings.Contains(got, "addresses that are down") != (dead != nil) {
			t.Errorf("dead addresses %v: %q", dead, got)
		}
	}
}
