package foundservices

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Unread returns the first cluster that this node is still reading for the first time, and of which the state has no
// services or only a part; or "". After an error it waits on only at a first start without other services. Of several
// nodes only the leader reads clusters.
func (ds *Sources) Unread(k *build.Kubernetes, st *state.State) string {
	if ds.o.Clustered && !ds.o.Leads() {
		return ""
	}
	waitsDespiteErrors := ds.o.IsFirstStart && st.ServiceList().Len() == 0
	for _, s := range k.All() {
		now := s.Status()
		if now.IsPartial {
			return now.Source
		}
		isStillReading := !now.Connected && (now.Error == "" || waitsDespiteErrors)
		if !isStillReading {
			continue
		}
		hasServices := slices.Contains(st.Catalog().Sources(), now.Source)
		if !hasServices && ds.mayFollow(ds.o.Current(), now.Source) {
			return now.Source
		}
	}
	return ""
}

// WasRead reports whether the state is past the first reading of the Kubernetes clusters. It stays true.
func (ds *Sources) WasRead() bool {
	if !ds.firstReadDone.Load() && (!ds.o.IsFirstStart || ds.Unread(ds.o.Current().Kubernetes, ds.o.Raft.State()) == "") {
		ds.firstReadDone.Store(true)
	}
	return ds.firstReadDone.Load()
}

// kubernetesTroubles says which clusters the leader cannot read, and which names they do not get.
func kubernetesTroubles(k *build.Kubernetes, state *state.State) []rota.Trouble {
	var out []rota.Trouble
	var taken []string
	for _, s := range k.All() {
		if st := s.Status(); !st.Connected && st.Error != "" {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleKubernetesUnreadable, Subject: st.Source, Concerns: &rota.Concerned{Source: st.Source},
				Cause: fmt.Sprintf("the Kubernetes cluster %q cannot be read, so the services concerned stay as they were: %s", st.Source, st.Error),
			})
		}
		source := s.Status().Source
		for name, owner := range state.Catalog().TakenNames(source) {
			taken = append(taken, fmt.Sprintf("%s of cluster %s belongs to %s", name.Short(), source, owner))
		}
	}
	if slices.Sort(taken); len(taken) > 0 {
		out = append(out, rota.Trouble{
			Kind: rota.TroubleKubernetesNamesTaken, Cause: "Kubernetes objects do not get their names: " + humanize.Listed(taken) + ";",
			Advice: "rename them, or use shared: true and namespaces of the same name",
		})
	}
	return out
}

// reconsiderTargets shows a source each new state until ctx ends, because any service can be a target of its objects.
func (ds *Sources) reconsiderTargets(ctx context.Context, s *kube.Source) {
	lifecycle.AwaitState(ctx, ds.o.Raft, func(st *state.State) bool {
		s.ReconsiderTargets(st)
		return false
	})
}

// refusalsOfTarget says why Kubernetes objects cannot point to a name of rota.
func (ds *Sources) refusalsOfTarget(target rota.Name) (out []string) {
	for _, s := range ds.o.Current().Kubernetes.All() {
		for _, refused := range s.RefusedTargets() {
			if refused.Target == target {
				out = append(out, refused.Text)
			}
		}
	}
	return out
}

// lookAtHeld is how often writeKubernetesEvents asks the publishers what they hold back.
const lookAtHeld = 10 * time.Second

// writeKubernetesEvents writes a Kubernetes Event for each change of the addresses of a Service, and for each change that a publisher holds back.
func (ds *Sources) writeKubernetesEvents(ctx context.Context, s *kube.Source, source string) {
	last := ds.o.Raft.State().Index()
	held, reasons := map[rota.Name]string{}, map[rota.Name]string{} // reasons: for the present answers
	for {
		changed := ds.o.DecisionsChanged.Wait()
		for _, r := range ds.o.Raft.Records(last, 0) {
			last = max(last, r.Event.Index)
			for _, t := range r.Transitions {
				if ds.o.Raft.State().Catalog().SourceOf(t.Service) == source {
					reasons[t.Service] = strings.Join(t.Why, "; ")
				} else {
					delete(reasons, t.Service)
				}
			}
			if p := r.Event.Published; p != nil && p.Zone == rota.Name(source+".") {
				for _, c := range p.Changes {
					s.Event(c.Key().Name, "AddressesChanged", describeAddresses(c.New.Data, reasons[c.Key().Name]))
				}
			}
		}
		now := ds.heldServices(source)
		for service, why := range now {
			if held[service] != why {
				s.Event(service, "ChangeHeld", why+"; `rota plan` shows the change, and `rota apply` makes it")
			}
		}
		held = now
		if clock.Pause(ctx, lookAtHeld, changed) != nil { // a publisher holds a change back some time after the decision
			return
		}
	}
}

func describeAddresses(addresses []string, why string) string {
	s := "no address"
	if len(addresses) > 0 {
		s = strings.Join(addresses, ", ")
	}
	if why != "" {
		s += ": " + why
	}
	return text.Clean(s)
}

// heldServices returns the Services of a source whose changes are held back, with the reasons.
func (ds *Sources) heldServices(source string) map[rota.Name]string {
	out := map[rota.Name]string{}
	for _, p := range ds.o.Current().Publishers {
		addHeld(out, p.Status().Zones, func(name rota.Name) bool {
			return name.In(rota.Name(source+".")) || ds.o.Raft.State().Catalog().SourceOf(name) == source
		})
	}
	return out
}

// addHeld adds the names whose changes are held back, with the reasons.
func addHeld(out map[rota.Name]string, zones []publish.ZoneStatus, ofSource func(rota.Name) bool) {
	for _, z := range zones {
		for _, h := range z.Held {
			if name := h.Change.Key().Name; ofSource(name) {
				out[name] = h.Why
			}
		}
	}
}
