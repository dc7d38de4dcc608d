package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Hosts takes what hosts say of themselves: their addresses and their health.
type Hosts struct {
	source  Source
	append  func(context.Context, state.Event) (state.Event, error)
	report  func(context.Context, state.EndpointReport) error
	judge   func(context.Context, string, map[string][]publish.NewName) []publish.Wait
	now     func() time.Time
	log     *slog.Logger
	changes auth.RateLimit[string] // of registrations, by host
}

// RegisterRequest registers a host.
type RegisterRequest struct {
	Host      string       `json:"host" minLength:"1" maxLength:"253" doc:"The host's name; what follows its first dot does not count." example:"cyberdyne-web-sfo-prod"`
	Addresses []netip.Addr `json:"addresses" minItems:"1" maxItems:"16" nullable:"false"`
	Whole     bool         `json:"whole,omitempty" doc:"The host has no other addresses. Without it a family that is not named stays as it was."`
	Template  string       `json:"template,omitempty" maxLength:"128" doc:"Name of the block to register by, when there are several."`
	DryRun    bool         `json:"dry_run,omitempty" doc:"Say what would come of it, and change nothing."`
}

// RegisterReply is the result of a registration.
type RegisterReply struct {
	state.Registered
	Event uint64        `json:"event,omitempty" doc:"Index of the event; none when nothing was new, or in a dry run."`
	Renew time.Duration `json:"renew_ns,omitempty" doc:"How soon to say so again, so that it does not end, or so that addresses that wait can follow; none: never."`
	Notes []string      `json:"notes,omitempty" doc:"Who else has one of its addresses, and why addresses are left out."`
}

// DeregisterReply is the result of removing a registration.
type DeregisterReply struct {
	state.Registered
	Event     uint64           `json:"event,omitempty" doc:"Index of the event; none in a dry run."`
	Leftovers []state.Leftover `json:"leftovers" nullable:"false" doc:"What publishers are to take out of the DNS now."`
}

type deregisterInput struct {
	Host     string `query:"host" required:"true" minLength:"1" maxLength:"253"`
	Template string `query:"template" maxLength:"128" doc:"Name of the block it registered by, when there are several."`
	DryRun   bool   `query:"dry_run" doc:"Say what would come of it, and change nothing."`
}

// Registrant is the caller that registers a host.
type Registrant struct {
	Actor string     // for the event log
	Host  string     // the only host that it may register; empty: any
	From  netip.Addr // source address of its request; invalid: unknown
}

// registrantOf returns which host the caller may register.
func registrantOf(c auth.Caller) Registrant {
	r := Registrant{Actor: c.Actor, From: c.From}
	if c.Role == auth.RoleAgent {
		_, name, _ := strings.Cut(c.Actor, "token:")
		r.Host = cmp.Or(name, c.Actor) // not a valid host name, so it matches none
	}
	return r
}

func (s *Hosts) listRegistrations(context.Context, *noInput) (*List[state.Registered], error) {
	st := s.source.State()
	return list(st, st.Hosts().Registrations()), nil
}

// registrationOf returns the host and the template of a request, if the caller may use them.
func (s *Hosts) registrationOf(by Registrant, host, template string) (rota.Registration, error) {
	label, err := rota.HostLabel(host)
	if err != nil {
		return rota.Registration{}, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	if mine, _ := rota.HostLabel(by.Host); by.Host != "" && mine != label {
		return rota.Registration{}, statusError(http.StatusForbidden, "%s may speak of host %s only, not of %s", by.Actor, by.Host, label)
	}
	t, err := rota.TemplateOf(s.source.State().SpecWithoutServices().Registers, template)
	if err != nil {
		return rota.Registration{}, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	return rota.Registration{Template: t.Name, Host: label}, nil
}

func (s *Hosts) registerCaller(ctx context.Context, req RegisterRequest) (*RegisterReply, error) {
	return s.Register(ctx, registrantOf(auth.CallerOf(ctx)), req)
}

// Register registers a host. Its errors are errors of the API. It appends an event only if something changed.
func (s *Hosts) Register(ctx context.Context, who Registrant, req RegisterRequest) (*RegisterReply, error) {
	r, err := s.registrationOf(who, req.Host, req.Template)
	if err != nil {
		return nil, err
	}
	st, now := s.source.State(), s.now()
	if t, err := rota.TemplateOf(st.SpecWithoutServices().Registers, r.Template); err == nil && who.Host != "" && !t.MayRegister(r.Host) {
		return nil, statusError(http.StatusForbidden, "%s may not register itself: `agents` of discover %q does not name it; add it there, or let an operator register it", r.Host, t.Name)
	}
	r.Addresses = req.Addresses
	if was, ok := st.Hosts().Registration(r.Template, r.Host); ok && !req.Whole {
		for _, a := range was.Addresses {
			if !slices.ContainsFunc(req.Addresses, func(b netip.Addr) bool { return b.Is4() == a.Is4() }) {
				r.Addresses = append(r.Addresses, a)
			}
		}
	}
	out := &RegisterReply{}
	var waits []publish.Wait
	if st.Hosts().NeedsEvent(r, now) {
		if err := s.limitHost(who, req.DryRun); err != nil {
			return nil, err
		}
		if out.Notes, err = s.shared(who, r, st.Taken(r, now)); err != nil {
			return nil, err
		}
		e := state.Event{At: now.UTC().Round(0), Kind: state.EventRegister, Actor: who.Actor, Reason: "register " + r.Host, Registrations: []rota.Registration{r}}
		waits = s.judgeNewNames(ctx, st, e)
		if err := refuseHost(r, waits); err != nil {
			return nil, err
		}
		r.Addresses = acceptedAddresses(r.Addresses, waits)
		if st.Hosts().NeedsEvent(r, now) { // The accepted addresses may be those that the host already has.
			e.Registrations = []rota.Registration{r}
			if st, out.Event, err = s.appendOrTry(ctx, e, req.DryRun); err != nil {
				return nil, err
			}
		}
	}
	var known bool
	if out.Registered, known = st.Hosts().Registration(r.Template, r.Host); !known {
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "host %s was registered, and this node does not know it yet; say it again", r.Host))
	}
	if !out.Expires.IsZero() {
		out.Renew = max(out.Expires.Sub(now)/3, time.Second)
	}
	if len(waits) > 0 {
		if err := out.noteWaitingFamily(waits); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// shared returns notes about other hosts that have the same addresses. A host that registers itself gets an error,
// except for the address from which it sent the request: that one is now its own.
func (s *Hosts) shared(who Registrant, r rota.Registration, taken []state.TakenAddress) (notes []string, err error) {
	verb := func(verb, template, host string) string {
		text := "rota " + verb + " --name " + host
		if len(s.source.State().SpecWithoutServices().Registers) > 1 {
			text += " --discover " + template
		}
		return text
	}
	for _, t := range taken {
		switch {
		case who.Host == "":
			notes = append(notes, t.String()+", too")
			continue
		case t.Address == who.From:
			continue
		}
		then := "if the host is that endpoint"
		if t.Host != "" {
			then = fmt.Sprintf("if %s is gone, take it out with `%s`; if both have the address", t.Host, verb("deregister", t.Template, t.Host))
		}
		again := verb("register", r.Template, r.Host)
		for _, a := range r.Addresses {
			again += " --address " + a.String()
		}
		str := fmt.Sprintf("%s, and this request does not come from there: %s, an operator registers it once with `%s`", t, then, again)
		return nil, huma.NewError(http.StatusForbidden, text.Clean(str))
	}
	return notes, nil
}

// A host that registers itself may make hostBurst changes at once and then one each hostEvery: each change is an event
// that all nodes store and apply.
const (
	hostBurst = 10
	hostEvery = 6 * time.Second
)

// limitHost returns an error if a host that registers itself does so too often.
func (s *Hosts) limitHost(who Registrant, dry bool) error {
	if dry || who.Host == "" {
		return nil
	}
	wait := s.changes.Take(who.Host, s.now())
	if wait == 0 {
		return nil
	}
	err := statusError(http.StatusTooManyRequests, "%s changes what it says too often: want %d changes at once and one every %v after that", who.Actor, hostBurst, hostEvery)
	return huma.ErrorWithHeaders(err, http.Header{"Retry-After": {strconv.Itoa(int(wait/time.Second) + 1)}})
}

// appendOrTry appends an event, or only applies it to a copy of the state if dry is set. It returns the state after the
// event, and its index.
func (s *Hosts) appendOrTry(ctx context.Context, e state.Event, dry bool) (*state.State, uint64, error) {
	if f := s.source.State().Frozen(); f != nil {
		return nil, 0, statusError(http.StatusConflict, "held: %v; hosts come and go again when it is thawed", f)
	}
	if dry {
		next, err := stateAfter(s.source.State(), e)
		if err != nil {
			return nil, 0, statusError(http.StatusUnprocessableEntity, "%v", errors.Unwrap(err))
		}
		return next, 0, nil
	}
	e, err := s.append(ctx, e)
	if err == nil && e.Kind == state.EventDeregister { // hosts register by themselves, again and again
		logOrder(ctx, s.log, e, false, nil)
	}
	if err != nil {
		return nil, 0, appendProblem(err)
	}
	return s.source.State(), e.Index, nil
}

func (s *Hosts) deregister(ctx context.Context, in *deregisterInput) (*DeregisterReply, error) {
	who := registrantOf(auth.CallerOf(ctx))
	r, err := s.registrationOf(who, in.Host, in.Template)
	if err != nil {
		return nil, err
	}
	was, ok := s.source.State().Hosts().Registration(r.Template, r.Host)
	if !ok {
		return nil, statusError(http.StatusNotFound, "host %s has not registered by %q; `rota get registrations` lists those that have", r.Host, r.Template)
	}
	if err := s.limitHost(who, in.DryRun); err != nil {
		return nil, err
	}
	st, index, err := s.appendOrTry(ctx, state.Event{
		At: s.now().UTC().Round(0), Kind: state.EventDeregister, Actor: who.Actor, Reason: "deregister " + r.Host, Registrations: []rota.Registration{r},
	}, in.DryRun)
	if err != nil {
		return nil, err
	}
	left := immutable.Filter(st.Publishing().Leftovers(), func(l state.Leftover) bool { return l.Host == r.Host })
	return &DeregisterReply{Registered: was, Event: index, Leftovers: left}, nil
}

// claimsAt returns the claims of hosts to a name, by record type.
func claimsAt(st *state.State, name string) map[rota.Type]*state.Claim {
	n, err := rota.ParseName(name)
	if err != nil {
		return nil
	}
	out := map[rota.Type]*state.Claim{}
	for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypePTR} {
		if c := st.Hosts().Claim(rota.Key{Name: n, Type: t}); c != nil {
			out[t] = c
		}
	}
	return out
}
