package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
)

// SignedZoneView has the public keys of a zone, and what its parent says.
type SignedZoneView struct {
	Zone     string             `json:"zone"`
	Trust    dnssec.Trust       `json:"trust" enum:"secure,no-ds,wrong-ds,no-parent,unknown" doc:"The worst among the parent's servers that answered. no-ds: resolvers ignore the signatures; wrong-ds: they refuse the answers; no-parent: the zone is not delegated."`
	Keys     []ZoneKeyView      `json:"keys" nullable:"false" doc:"The newest last."`
	Keep     []string           `json:"keep,omitempty" doc:"Data of the DS records of other providers, which the parent needs beside the wanted one; only with ask_parent."`
	KeepKeys []string           `json:"keep_keys,omitempty" doc:"Data of their DNSKEY records."`
	Expires  time.Time          `json:"expires,omitzero" doc:"No signature expires earlier. Absent: the zone is not signed yet."`
	Parent   []ParentServerView `json:"parent" nullable:"false"`
	Servers  []ZoneServerView   `json:"servers,omitempty" doc:"The servers in the delegation; only with ask_parent."`
	Unknown  string             `json:"unknown,omitempty" doc:"Why the parent may have further servers."`
	WaitsFor string             `json:"waits_for,omitempty" doc:"What the next step of the keys waits for. Absent: no step follows."`
	Advice   string             `json:"advice,omitempty" doc:"What a person must do now; only with ask_parent."`
}

// ZoneKeyView is the public part of a key.
type ZoneKeyView struct {
	Tag    uint16         `json:"tag"`
	Step   dnssec.KeyStep `json:"step" enum:"new,published,active,retiring" doc:"From published on, it signs."`
	Wanted bool           `json:"wanted" doc:"The parent should have its DS record now. With ask_parent it is false while a delegated server answers without the key."`
	DS     string         `json:"ds" doc:"Data of the record, as in a zone file."`
	DNSKEY string         `json:"dnskey" doc:"Data of the record, as in a zone file."`
}

// ZoneServerView is the answer of one address in the delegation.
type ZoneServerView struct {
	Server  string   `json:"server"`
	Signers []uint16 `json:"signers,omitempty" doc:"Tags of the keys that sign its DNSKEY records."`
	Error   string   `json:"error,omitempty"`
}

// ParentServerView is the answer of one address of the parent's servers.
type ParentServerView struct {
	Server string       `json:"server"`
	Trust  dnssec.Trust `json:"trust" enum:"secure,no-ds,wrong-ds,unknown"`
	DS     []string     `json:"ds" nullable:"false"`
	TTL    uint32       `json:"ttl,omitempty"`
	Error  string       `json:"error,omitempty"`
}

func signedZoneView(st *state.State, z *dnssec.SignedZone, p dnssec.ParentView) SignedZoneView {
	out := SignedZoneView{Zone: z.Name.Short(), Trust: z.Trust(p), Unknown: p.Unknown, WaitsFor: z.WaitsFor(p, st.Frozen() != nil)}
	if len(z.Signing()) > 0 {
		out.Expires = z.Expires()
	}
	offer := z.Offer(p)
	dnskey := func(k dnssec.PublicKey) string { return fmt.Sprintf("%d 3 %d %s", dnssec.KeyFlags, k.Algorithm, k.Key) }
	for _, k := range offer[min(1, len(offer)):] {
		out.Keep, out.KeepKeys = append(out.Keep, k.DS(z.Name).String()), append(out.KeepKeys, dnskey(k))
	}
	for _, s := range p.Serving {
		server := ZoneServerView{Server: s.Name, Error: s.Silent}
		for _, k := range s.Signers {
			server.Signers = append(server.Signers, k.Tag())
		}
		out.Servers = append(out.Servers, server)
	}
	for _, k := range z.Keys {
		out.Keys = append(out.Keys, ZoneKeyView{
			Tag: k.Tag(), Step: k.Step, Wanted: slices.Contains(offer, k.PublicKey),
			DS: k.DS(z.Name).String(), DNSKEY: dnskey(k.PublicKey),
		})
	}
	for _, s := range p.Servers {
		server := ParentServerView{Server: s.Name, Trust: z.TrustAt(s, p), TTL: s.TTL, Error: s.Silent}
		for _, ds := range s.DS {
			server.DS = append(server.DS, ds.String())
		}
		out.Parent = append(out.Parent, server)
	}
	return out
}

func signedZoneNamed(st *state.State, text string) (*dnssec.SignedZone, error) {
	name, err := rota.ParseName(text)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	z := st.Revision().Signed().Zone(name)
	if z == nil {
		for above := name; len(above) > len("."); above = above.Parent() {
			if st.Revision().Signed().Zone(above) != nil {
				return nil, statusError(http.StatusNotFound, "%s is not a signed zone: did you mean the zone %s?", name.Short(), above.Short())
			}
		}
		return nil, statusError(http.StatusNotFound, "rota does not sign %s: that needs dnssec: true at the zone in dns.zones", name.Short())
	}
	return z, nil
}

type signedZonesInput struct {
	Zone      string `query:"zone" maxLength:"300" doc:"Only this one."`
	AskParent bool   `query:"ask_parent" doc:"Ask the servers of the parent for the DS records."`
}

// Limits of one request.
const (
	parentsAtOnce = 16
	maxParentTime = writeTimeout - 10*time.Second
)

func (s *Diagnostics) signedZones(ctx context.Context, in *signedZonesInput) (*List[SignedZoneView], error) {
	st := s.view().State
	zones := st.Revision().Signed()
	if in.Zone != "" {
		z, err := signedZoneNamed(st, in.Zone)
		if err != nil {
			return nil, err
		}
		zones = dnssec.SignedZones{*z}
	}
	out := make([]SignedZoneView, len(zones))
	if !in.AskParent || s.askParent == nil {
		for i := range zones {
			out[i] = signedZoneView(st, &zones[i], dnssec.ParentView{})
		}
		return list(st, out), nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxParentTime)
	defer cancel()
	select {
	case s.asking <- struct{}{}:
		defer func() { <-s.asking }()
	case <-ctx.Done():
		return nil, statusError(http.StatusServiceUnavailable, "the servers are being asked for another name")
	}
	var g errgroup.Group
	g.SetLimit(parentsAtOnce)
	for i, z := range zones {
		g.Go(func() error {
			p := s.askParent(ctx, z.Name)
			out[i] = signedZoneView(st, &z, p)
			out[i].Advice = z.Advice(p)
			return nil
		})
	}
	err := g.Wait()
	return list(st, out), err
}

// KeysRequest names the zone whose keys a person changes.
type KeysRequest struct {
	Zone   string `json:"zone" minLength:"1" maxLength:"300"`
	Author string `json:"author,omitempty" maxLength:"64"`
}

// ConfirmRequest says that the servers or resolvers which a zone waits for are as it needs them.
type ConfirmRequest struct {
	KeysRequest
	TTL string `json:"ttl" minLength:"1" maxLength:"20" doc:"Of the old DS or NS records, such as 1h or 2d. The next step waits for so long."`
}

func (s *Writer) rollKey(ctx context.Context, in KeysRequest) (*SignedZoneView, error) {
	return s.changeKeys(ctx, in, "rollover ordered", dnssec.SignedZone.Rolled)
}

func (s *Writer) startSigning(ctx context.Context, in KeysRequest) (*SignedZoneView, error) {
	return s.changeKeys(ctx, in, "missing keys given up", func(z dnssec.SignedZone) (dnssec.SignedZone, error) { return z.Started(), nil })
}

func (s *Writer) confirmParent(ctx context.Context, in ConfirmRequest) (*SignedZoneView, error) {
	ttl, err := parseLife(in.TTL)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "ttl %q: want a duration such as 3600s, 1h or 2d, at most 366d", in.TTL)
	}
	return s.changeKeys(ctx, in.KeysRequest, "DS records confirmed", func(z dnssec.SignedZone) (dnssec.SignedZone, error) { return z.Confirmed(ttl) })
}

// changeKeys appends the next version of a signed zone. It tries again if the leader has changed the zone meanwhile.
func (s *Writer) changeKeys(ctx context.Context, in KeysRequest, what string, change func(dnssec.SignedZone) (dnssec.SignedZone, error)) (*SignedZoneView, error) {
	ctx = withAuthor(ctx, in.Author)
	if err := s.takesOrders(); err != nil {
		return nil, err
	}
	for c := auth.CallerOf(ctx); ; {
		st := s.source.State()
		z, err := signedZoneNamed(st, in.Zone)
		if err != nil {
			return nil, err
		}
		next, err := change(*z)
		if err != nil {
			return nil, statusError(http.StatusUnprocessableEntity, "zone %s: %v", z.Name.Short(), err)
		}
		next.At = s.now().UTC().Round(0)
		_, err = s.append(ctx, state.Event{At: next.At, Kind: state.EventDNSSEC, Actor: c.Actor, Reason: what + " by " + c.Author(in.Author), Signed: dnssec.SignedZones{next}})
		if err == nil {
			return new(signedZoneView(st, &next, dnssec.ParentView{})), nil
		}
		if !errors.Is(err, dnssec.ErrKeysChanged) || s.source.State() == st {
			return nil, appendProblem(err)
		}
	}
}
