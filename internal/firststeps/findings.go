package firststeps

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Finding is something about this machine that the user should know.
type Finding struct {
	Fault bool   `json:"fault"`           // the configuration does not work with it; else only a note
	Doubt bool   `json:"doubt,omitempty"` // a note: as things are now, a failover may not work
	About string `json:"about"`
	Text  string `json:"text"`
	Cure  string `json:"cure,omitempty"`
	Steps string `json:"steps,omitempty"` // instructions of several lines

	// The condition of a failover that the finding is about. They are empty for a finding about this machine.
	Condition rota.FailoverCondition `json:"condition,omitempty"`
	Cause     readiness.Cause        `json:"cause,omitempty"`
	Severity  readiness.Severity     `json:"severity,omitempty"`
	NotTried  bool                   `json:"not_tried,omitempty"`

	Publisher string `json:"-"` // whose trial has made the finding; empty: none

	// RightIsConfirmed marks a write that was not tried, but that the name server has said it would accept.
	RightIsConfirmed bool `json:"-"`

	delegation readiness.Evidence // that the finding shows; see evidence
	checkCure  string             // how a better check would notice a difference between servers; see advise
	firstName  string             // with which About begins, if About may be a list of names
}

// Label says how serious the finding is.
func (f Finding) Label() string {
	switch {
	case f.Fault:
		return "PROBLEM"
	case f.NotTried && !f.Doubt:
		return "not tried"
	}
	return "note"
}

// String returns the finding in one line, without its Steps.
func (f Finding) String() string {
	s := f.Label() + ": " + f.About + ": " + f.Text
	if f.Cure != "" {
		s += "; " + f.Cure
	}
	return strings.Join(strings.Fields(s), " ")
}

// Faulty reports whether a finding keeps the configuration from working.
func Faulty(findings []Finding) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool { return f.Fault })
}

// Doubtful reports whether a finding says that a failover may not work.
func Doubtful(findings []Finding) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool { return f.Doubt })
}

// Conclusion returns the last lines of a report.
func Conclusion(findings []Finding) string {
	const test = "`rota test` shows what clients get when something fails\n"
	var doubted []string
	faults := 0
	for _, f := range findings {
		if f.Fault {
			faults++
		}
		if f.Doubt {
			doubted = append(doubted, cmp.Or(f.firstName, f.About)) // whole lists would repeat the names that they share
		}
	}
	if faults > 0 {
		return humanize.Count(faults, "problem") + " found\n"
	}
	if len(doubted) == 0 {
		return test + "no problems found\n"
	}
	slices.Sort(doubted)
	return test + "rota can run, but a failover may not work: see the notes on " + humanize.Names(slices.Compact(doubted), 3) + "\n"
}

// SiteLoss says that the loss of a site was not tried, if an endpoint has a site. The judge lets only single machines
// fail, so it passes a primary name server that would be lost with the main site.
func SiteLoss(services []rota.Service) []Finding {
	hasSite := func(e rota.Endpoint) bool { return e.Site != "" }
	for _, v := range services {
		if slices.ContainsFunc(v.Endpoints, hasSite) {
			return []Finding{{
				NotTried: true, Condition: rota.ConditionDNS, About: "sites",
				Text: "this command does not simulate the loss of a whole site, with its name servers and rota's nodes",
				Cure: "run `rota test --nodes SITE,SITE` with the site of each node",
			}}
		}
	}
	return nil
}

// Process is a running program.
type Process struct {
	Name string // empty: unknown
	PID  int
}

// Port judges whether rota can listen on an address. key is the key of the configuration that has the address, err what listening has returned, and holder the
// program that has the port already.
func Port(key, address string, err error, holder Process) []Finding {
	f := Finding{Fault: true, About: key + " " + address}
	switch {
	case err == nil, errors.Is(err, syscall.EADDRINUSE) && holder.Name == "rota": // rota runs already
		return nil
	case errors.Is(err, syscall.EADDRINUSE):
		f.Text = "another program has this port"
		if holder.Name != "" {
			f.Text = fmt.Sprintf("%s (process %d) has this port", holder.Name, holder.PID)
		}
		f.Cure = fmt.Sprintf("stop that program, or set %s to another address or port", key)
		if strings.HasPrefix(holder.Name, "systemd-resolve") { // the kernel cuts names to 15 bytes
			f.Cure = fmt.Sprintf("set %s to the address of this machine instead of all addresses, or set DNSStubListener=no in /etc/systemd/resolved.conf and restart systemd-resolved", key)
		}
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		f.Text = "this user may not listen on a port below 1024"
		f.Cure = "use the systemd unit, which has this permission, or run `setcap cap_net_bind_service=+ep` on the program"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		f.Text, f.Cure = "this machine does not have the address", "use an address that `ip address` shows"
	default:
		f.Text, f.Cure = humanize.NetworkError(err), "correct the address"
	}
	return []Finding{f}
}

// maxClockDifference is what signed messages tolerate (RFC 8945 §10).
const maxClockDifference = 5 * time.Minute

// Clock judges how far the clock of a name server is ahead of ours. It reports a difference long before the server refuses messages.
func Clock(server string, ahead time.Duration) []Finding {
	if ahead.Abs() < maxClockDifference/5 {
		return nil
	}
	way := "ahead of"
	if ahead < 0 {
		way = "behind"
	}
	return []Finding{{
		Fault: true, About: "clock", Text: fmt.Sprintf("the clock of the name server of %s is %s %s this machine's clock; the server refuses updates if the difference reaches %v", server, humanize.Span(ahead.Abs()), way, maxClockDifference),
		Cure: "synchronize both clocks with NTP, for example with `timedatectl set-ntp true`",
	}}
}

// OpenFiles judges whether this process may open enough files for the checks. Each target needs a connection, and rota some files more.
func OpenFiles(limit, targets int) []Finding {
	const others = 200
	if limit >= targets+others {
		return nil
	}
	return []Finding{{
		Fault: true, About: "open files", Text: fmt.Sprintf("this process may open %d files, which is not enough for %s", limit, humanize.Count(targets, "check")),
		Cure: fmt.Sprintf("set LimitNOFILE=%d in the systemd unit, or run `ulimit -n %[1]d` before rota", 2*(targets+others)),
	}}
}

// KeyFile judges the permissions of a file with a secret: excess is what should not be set.
func KeyFile(path string, excess fs.FileMode) []Finding {
	if excess == 0 {
		return nil
	}
	return []Finding{{Fault: true, About: path, Text: "other users can read this secret", Cure: "run `chmod 600 " + text.ShellWord(path) + "`"}}
}

// DataDir judges the data directory: err is why a file could not be created in it, or in the directory above if it does not exist yet.
func DataDir(path string, err error) []Finding {
	if err == nil {
		return nil
	}
	return []Finding{{
		Fault: true, About: "data directory " + path, Text: "this user cannot write to it: " + text.CleanReason("%v", err),
		Cure: "start rota as the owner of the directory, or set node.data_dir to another directory",
	}}
}

// TTLChange says that rota will change the TTL of a name, both in seconds. It returns "" if they are the same.
func TTLChange(from, to uint32) string {
	if from == to {
		return ""
	}
	span := func(ttl uint32) string { return humanize.Span(time.Duration(ttl) * time.Second) }
	text := fmt.Sprintf("rota will change the TTL from %s to %s", span(from), span(to))
	if to < from {
		text += ", which gives a faster failover but more queries"
	}
	return text + fmt.Sprintf(". To keep the old TTL, set ttl: %d", from)
}

// TTLs notes the records of a zone whose TTL is not the wanted one. Names with the same change share a finding.
func TTLs(have []rota.RRset, wanted map[rota.Name]uint32) []Finding {
	names := map[string][]string{}
	for _, s := range have {
		if to, ok := wanted[s.Name]; ok && len(s.Data) > 0 && s.TTL != to {
			change := TTLChange(s.TTL, to)
			names[change] = append(names[change], s.Name.Short())
		}
	}
	var out []Finding
	for _, change := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[change])
		out = append(out, Finding{About: humanize.Names(slices.Compact(names[change]), 3), Text: change})
	}
	return out
}

// DS judges the DS records of a zone of rota's own name server. keys are those on this machine, and signed says that the zone has dnssec.
func DS(zone rota.Name, records []dnssec.DS, keys []dnssec.PublicKey, signed bool) []Finding {
	if len(records) == 0 || slices.ContainsFunc(keys, func(k dnssec.PublicKey) bool { return k.In(zone, records) }) {
		return nil
	}
	f := Finding{
		Fault: true, About: "zone " + zone.Short(), Cure: "set dnssec.key to the file of that key, or remove the DS record",
		Text: fmt.Sprintf("the parent zone has a DS record for key %d, which was not found here, and validating resolvers reject answers that are not signed with that key", records[0].Tag),
	}
	if signed && len(keys) == 0 { // another node may have it, or the data directory that systemd gives to the service
		f.Fault, f.Cure = false, "unless `rota dnssec status` says secure on a running node, "+f.Cure
	}
	return []Finding{f}
}
