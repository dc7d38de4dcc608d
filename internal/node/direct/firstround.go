package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Once is ProbeOnce, or replaces it in tests.
type Once = func(context.Context, *config.Config, rota.Target) status.Probe

const (
	probesAtOnce = 32               // as many programs as a node runs at once
	probingTime  = 40 * time.Second // leaves most of ProviderTimeout to the publishers
)

// probeAll probes each target once.
func probeAll(ctx context.Context, cfg *config.Config, targets []rota.Target, once Once) map[rota.TargetID]firststeps.Result {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(probingTime, cancel).Stop() // a probe would take a deadline for a timeout of its target
	probes := make([]status.Probe, len(targets))
	var group errgroup.Group
	group.SetLimit(probesAtOnce)
	for i, t := range targets {
		group.Go(func() error {
			switch {
			case t.Check.Kind == rota.KindAgent:
				probes[i].Reason = "the endpoint reports by itself"
			case ctx.Err() != nil:
				probes[i].Reason = "the time for probes was over"
			default:
				probes[i] = once(ctx, cfg, t)
			}
			return nil
		})
	}
	_ = group.Wait() // they return no error
	out := make(map[rota.TargetID]firststeps.Result, len(targets))
	for i, p := range probes {
		lacksMetrics := targets[i].Check.Kind == rota.KindNodeExporter && p.Evidence.Unexamined != ""
		out[targets[i].ID] = firststeps.Result{Observation: p.Observation, Evidence: p.Evidence, Partial: lacksMetrics}
	}
	return out
}

// firstRound runs the checks and the selection. The round has the state that rota would publish.
func firstRound(ctx context.Context, cfg *config.Config, st *state.State, once Once) (*firststeps.Round, []firststeps.Finding, error) {
	round, err := firststeps.NewRound(st, probeAll(ctx, cfg, st.Targets(), once))
	if err != nil {
		return nil, nil, err
	}
	out := round.Findings()
	if cfg.Offer != nil || len(cfg.Kubernetes)+len(cfg.Spec.Registers) > 0 {
		out = append(out, firststeps.Finding{
			NotTried: true, About: "discover", Text: "endpoints from the API, Kubernetes or registered hosts were not tried", Cure: "`rota status` shows them",
		})
	} else if st.ServiceList().Len() == 0 {
		out = append(out, firststeps.Finding{Doubt: true, About: "configuration", Text: "it publishes no name", Cure: "`rota init NAME` writes one that does"})
	}
	return round, out, nil
}

// fixedState is a publish.Source that never changes.
type fixedState struct{ state *state.State }

func (s fixedState) State() *state.State    { return s.state }
func (fixedState) Changed() <-chan struct{} { return nil }

// planFindings says what a publisher would write for a state, and what it could not. The zones have been read.
func planFindings(ctx context.Context, cfg *config.Config, p *Provider, zones []*ProviderZone, st *state.State) (out []firststeps.Finding) {
	// Only a running node knows all its former names. So the plan is made as each zone's owner, and ownerFindings says if that may be somebody else.
	var owners []string
	for _, z := range zones {
		if fence, err := provider.ParseFence(provider.FindRRset(z.Sets, provider.FenceKey(z.Zone))); err == nil && fence.Owner != "" {
			owners = append(owners, fence.Owner, cmp.Or(fence.ID, fence.Owner))
		}
	}
	ctx = provider.WithPurpose(ctx, provider.PurposeThorough) // Only such a read asks for everything that would be in the way of a failover.
	plan, err := publish.New(publish.Options{
		Name: p.Name, Backend: p.Backend, Source: fixedState{st}, Registry: p.registry, SameType: build.SameType(cfg, p.Publisher),
		MaxRecords: p.MaxRecords,
		Owner:      func() string { return cmp.Or(cfg.Ownership.Owner, cfg.Node.Name) }, FormerOwners: func() []string { return owners },
	}).Plan(ctx)
	about := "publisher " + p.Name
	if err != nil {
		return append(out, firststeps.Finding{Doubt: true, About: about, Text: "its plan could not be made: " + err.Error()})
	}
	for _, z := range plan.Zones {
		out = append(out, zonePlanFindings(about, z, st)...)
	}
	return out
}

func zonePlanFindings(about string, z publish.ZonePlan, st *state.State) (out []firststeps.Finding) {
	var changes []string
	for _, c := range z.Changes {
		if k := c.Key(); k.Type != rota.TypeTXT && !slices.Equal(c.Old.Data, c.New.Data) {
			changes = append(changes, fmt.Sprintf("%s %v to %s", k.Name.Short(), k.Type, cmp.Or(humanize.Few(c.New.Data, " "), "nothing")))
		}
	}
	if len(changes) > 0 {
		out = append(out, firststeps.Finding{About: about, Text: "by the checks alone, rota would set " + humanize.Names(changes, 5)})
	}
	for _, s := range z.Unmanaged {
		v := st.Service(s.Name)
		isAccepted := v != nil && v.AcceptsRisk(rota.RiskInDoctor(string(readiness.UnmanagedRecord)).Condition)
		out = append(out, firststeps.Finding{Doubt: !isAccepted, About: about, Text: publish.DescribeUnmanaged(s)})
	}
	for _, name := range slices.Sorted(maps.Keys(z.Foreseen)) {
		out = append(out, firststeps.CannotWrite(about, text.Clean(publish.DescribeForeseen(z.Foreseen[name])), "").Passing())
	}
	if r := z.ProtectionsNotTried; r != nil {
		out = append(out, firststeps.Finding{
			NotTried: true, About: about, Cure: r.Advice,
			Text: "rota could not ask whether records of " + z.Zone.Short() + " are protected: " + text.Clean(r.Text),
		})
	}
	return append(out, reasonFindings(about, z.Reasons)...)
}

// reasonFindings has a finding for each reason of a plan. Names with the same cause share their finding.
func reasonFindings(about string, reasons []*provider.Reason) (out []firststeps.Finding) {
	add := func(why string, code provider.Code, isTransient bool) {
		// These end by themselves, or by a command that needs a running rota.
		passes := isTransient || slices.Contains([]provider.Code{provider.CodeHeld, provider.CodeNotOwned, provider.CodeConflict}, code)
		f := firststeps.CannotWrite(about, text.Clean(why), "")
		if passes {
			f = f.Passing()
		}
		out = append(out, f)
	}
	var lasting []*provider.Reason
	for _, r := range reasons {
		if r.Name == "" || r.Transient {
			add(r.Error(), r.Code, r.Transient)
		} else {
			lasting = append(lasting, r)
		}
	}
	for _, r := range provider.GroupByCause(lasting) {
		add(r.String(), r.Code, false)
	}
	return out
}

// ownerFindings compares the owner of a zone with the installation whose data is on this machine.
func ownerFindings(cfg *config.Config, z *ProviderZone) []firststeps.Finding {
	fence, err := provider.ParseFence(provider.FindRRset(z.Sets, provider.FenceKey(z.Zone)))
	if err != nil || fence.ID == "" && fence.Owner == cfg.Ownership.Owner {
		return nil
	}
	f := firststeps.CannotWrite("zone "+z.Zone.Short(),
		text.Clean("it belongs to the installation "+fence.Owner+", whose data is not on this machine"),
		"rota writes nothing there until this node joins that cluster, or takes the zone with `rota import`").Passing()
	for _, dir := range []string{files.DataDir(cfg.Node.DataDir), cmp.Or(UnitEnvironment()["STATE_DIRECTORY"], cfg.Node.DataDir)} {
		switch id, err := cluster.ReadIdentity(dir); {
		case err == nil && strings.HasPrefix(cmp.Or(fence.ID, fence.Owner), id.Cluster): // a recovery adds a suffix
			return nil
		case err != nil && !errors.Is(err, fs.ErrNotExist), cfg.Cluster.Election == config.Kubernetes:
			f.Text, f.Cure = text.Clean("whether its owner "+fence.Owner+" is this installation could not be read"), "`rota plan` shows it"
			f.Cause, f.Severity = "", ""
			f.Doubt, f.NotTried = false, true
		}
	}
	return []firststeps.Finding{f}
}
