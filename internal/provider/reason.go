package provider

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Code is the kind of a Reason, for programs.
type Code string

// The codes do not change, because metrics and users of the API depend on them.
const (
	CodeUnreachable Code = "unreachable"     // no answer, or no connection
	CodeForged      Code = "unauthenticated" // an answer without a valid signature
	CodeMalformed   Code = "malformed"       // an answer that breaks the protocol
	CodeRefused     Code = "refused"
	CodeNotAuth     Code = "notauth"
	CodeNotZone     Code = "notzone"
	CodeServfail    Code = "servfail"
	CodeFormerr     Code = "formerr"
	CodeNotimp      Code = "notimp"
	CodeRcode       Code = "rcode" // any other rcode
	CodeBadKey      Code = "badkey"
	CodeBadSig      Code = "badsig"
	CodeBadTime     Code = "badtime"
	CodeNoZone      Code = "no-zone"      // the server has no zone for the name
	CodeLame        Code = "lame"         // the server is not authoritative
	CodeDelegated   Code = "delegated"    // the name is in another zone
	CodeDNAME       Code = "dname"        // a DNAME above the name redirects it
	CodeCNAME       Code = "cname"        // the name has a CNAME that rota did not write
	CodeOther       Code = "other-data"   // the name has other records, so it cannot get a CNAME
	CodeTooLarge    Code = "too-large"    // the records of one name do not fit into a message, or a list of a provider is too long
	CodeConflict    Code = "conflict"     // another installation owns the zone
	CodeFenced      Code = "fenced"       // another node of this installation has taken the fence
	CodeNotApplied  Code = "not-applied"  // the server accepted the change, but did not apply it
	CodeDamaged     Code = "damaged"      // after a write, a name had lost records or had wrong ones
	CodeMoving      Code = "moving"       // somebody else keeps changing the records, or the server still shows old ones
	CodeMismatch    Code = "mismatch"     // the server answers other records than it has stored, so it refuses the prerequisites
	CodeDenied      Code = "denied"       // the credentials are wrong or lack a permission
	CodeRateLimited Code = "rate-limited" // too many requests
	CodeUnsupported Code = "unsupported"  // the DNS does not accept this record type, name or value
	CodeQuota       Code = "quota"        // the account has its maximum number of records or zones
	CodeScript      Code = "script"       // a command failed
	CodeHeld        Code = "held"         // a safety limit delays the change
	CodeFrozen      Code = "frozen"       // somebody has frozen all automatic changes
	CodeDryRun      Code = "dry-run"      // only a dry run: nothing is written
	CodeNotOwned    Code = "not-owned"    // no registry record says that the records are rota's
	CodeReleased    Code = "released"     // somebody has released the zone
	CodeNotManaged  Code = "not-managed"  // the Kubernetes Service does not exist, or another controller manages it
	CodeGuard       Code = "guard"        // a bug in rota: the change would empty a name or add an address that is not configured
	CodeInternal    Code = "internal"     // an unexpected error
)

// Reason explains to the operator why the DNS does not have the wanted records, and what to do.
type Reason struct {
	Code      Code          `json:"code"`
	Transient bool          `json:"transient"`          // it may end without help, so rota tries again soon
	InDoubt   bool          `json:"in_doubt,omitempty"` // the write may have been applied, or may still be applied
	After     time.Duration `json:"after_ns,omitempty"` // how long to wait before the next try; at most MaxAfter
	Server    string        `json:"server,omitempty"`
	Zone      rota.Name     `json:"zone,omitempty"`
	Name      rota.Name     `json:"name,omitempty"` // if only one name is affected
	Text      string        `json:"text"`
	Advice    string        `json:"advice,omitempty"`

	Reserved bool `json:"-"` // the remaining requests are reserved for failovers, so After is not for them
	Absent   bool `json:"-"` // with CodeNoZone from Backend.Zone: the DNS accepts the credentials, and has no zone for the name
}

// MaxAfter limits Reason.After, even if a server asks for more.
const MaxAfter = 5 * time.Minute

// Error returns the reason and the advice in one line.
func (r *Reason) Error() string {
	s := r.Text
	switch {
	case r.Name != "":
		s = r.Name.Short() + ": " + s
	case r.Zone != "":
		s = r.Zone.Short() + ": " + s
	}
	if r.Server != "" {
		s += " (server " + r.Server + ")"
	}
	if r.Advice != "" {
		s += "; " + r.Advice
	}
	return s
}

// Is lets errors.Is find ErrFenced in a Reason with CodeFenced.
func (r *Reason) Is(target error) bool { return target == ErrFenced && r.Code == CodeFenced }

// ReasonOf returns the Reason of an error. If there is none, it returns one with CodeInternal, or CodeUnreachable
// after a timeout.
func ReasonOf(err error) *Reason {
	if r, ok := errors.AsType[*Reason](err); ok {
		return r
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return &Reason{Code: CodeUnreachable, Transient: true, InDoubt: true, Text: err.Error()}
	}
	return &Reason{Code: CodeInternal, Transient: true, InDoubt: true, Text: fmt.Sprint(err)}
}

// FenceNotApplied is the reason for a zone whose DNS has ignored a write of the fence. It is transient, because the
// fence may only be late.
func FenceNotApplied(zone rota.Name) *Reason {
	return &Reason{
		Code: CodeNotApplied, Transient: true, Zone: zone, Text: "the server accepted the fence record, but does not have it",
		Advice: "see its log; check that it is the primary, and that its policy lets rota change " + FenceKey(zone).String(),
	}
}

// Redirected returns the reason for a name below a DNAME.
func Redirected(name, at rota.Name, target, server string) *Reason {
	return &Reason{
		Code: CodeDNAME, Name: name, Server: server,
		Text:   fmt.Sprintf("a DNAME at %s redirects it to %s", at.Short(), text.CleanReason("%s", target)),
		Advice: "remove the DNAME, or take the service out of rota",
	}
}

// Delegated returns the reason for a name in another zone.
func Delegated(name, at rota.Name, server string) *Reason {
	return &Reason{
		Code: CodeDelegated, Name: name, Server: server, Text: fmt.Sprintf("%s is delegated to other name servers", at.Short()),
		Advice: "publish it to the servers of that zone, or remove the delegation",
	}
}

// CNAMEBeside returns the reason for a name that cannot get a CNAME because of its other records.
func CNAMEBeside(zone, name rota.Name, other rota.Type) *Reason {
	return &Reason{
		Code: CodeOther, Zone: zone, Name: name,
		Text:   fmt.Sprintf("a CNAME cannot stand beside the %s records there (RFC 1034 §3.6.2)", Mnemonic(other)),
		Advice: "remove those records, or use no alias, fallback or Kubernetes target for this name",
	}
}

// InDoubt returns the Reason of an error that happened after something was written.
func InDoubt(err error) *Reason {
	r := *ReasonOf(err)
	r.InDoubt = true
	return &r
}

// Disallowed reports whether the server does not permit the change. BIND answers REFUSED. Knot answers NOTAUTH with
// BADKEY, unsigned, if its ACL does not let the key change a name.
func (r *Reason) Disallowed() bool {
	return r.Code == CodeRefused || r.Code == CodeNotAuth || r.Code == CodeBadKey
}

// IsRefusal reports whether the DNS has said no to the credentials, the zone or the request.
func (r *Reason) IsRefusal() bool {
	return r.Code == CodeDenied || r.Code == CodeNoZone || r.Code == CodeUnsupported || r.Code == CodeMismatch || r.Disallowed()
}

// RefusesCredentials reports whether other credentials, or a right clock, may get another answer. A token that may
// not see a zone gets the answer that there is no such zone.
func (r *Reason) RefusesCredentials() bool {
	switch r.Code {
	case CodeDenied, CodeNoZone, CodeBadSig, CodeBadTime:
		return true
	}
	return r.Disallowed()
}

// MayBeAboutNames reports whether the fault may be in single names and not in the whole zone.
func (r *Reason) MayBeAboutNames() bool {
	switch r.Code {
	case CodeServfail, CodeRefused, CodeNotAuth, CodeBadKey, CodeFormerr, CodeRcode, CodeTooLarge, CodeOther, CodeNotZone,
		CodeUnsupported, CodeQuota, CodeScript, CodeDenied, CodeMismatch:
		return true
	}
	return false
}

// RefusesName reports whether the DNS refuses one name for now, and may take others. A transient fault counts, too: the errors of scripts and of
// libdns modules do not say whether they will last.
func (r *Reason) RefusesName() bool { return r.Name != "" && r.MayBeAboutNames() }

// NamesRefused is the error of a Write that has written all other names. An atomic backend has then left the refused
// names out of its transaction, and the DNS has confirmed that transaction.
type NamesRefused []*Reason

func (e NamesRefused) Error() string { return e[0].Error() }

// Unwrap lets ReasonOf find the first one.
func (e NamesRefused) Unwrap() error { return e[0] }

// OrNil returns nil if no name was refused.
func (e NamesRefused) OrNil() error {
	if len(e) == 0 {
		return nil
	}
	return e
}
