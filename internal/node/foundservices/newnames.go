package foundservices

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// eventReasons has the reasons of Kubernetes Events. A name that is being read for the first time gets no Event.
var eventReasons = map[publish.WaitCause]string{
	publish.WaitUnreadable: kube.ReasonDNSUnreadable,
	publish.WaitForeign:    kube.ReasonNameInUse,
	publish.WaitProxy:      kube.ReasonNotProxied,
}

// runKubernetes runs a source, and lets the publishers judge its new names.
func (ds *Sources) runKubernetes(ctx context.Context, s *kube.Source, source string, publishers []*publish.Publisher) error {
	judge := func(names []kube.NewName) map[rota.Name]kube.HeldName {
		held := map[rota.Name]kube.HeldName{}
		for _, p := range publishers {
			for _, wait := range p.JudgeNewNames(source, namesFor(p.Name(), names), s.ReconsiderNewNames) {
				if held[wait.Name].Reason == "" {
					held[wait.Name] = kube.HeldName{Reason: eventReasons[wait.Cause], Text: wait.Text}
				}
			}
		}
		return held
	}
	s.SetNameJudge(judge)
	defer judge(nil) // The publishers stop reading the names.
	return s.Run(ctx, ds.o.Log.With("component", "kubernetes"))
}

// namesFor returns the new names that a publisher would write.
func namesFor(publisher string, names []kube.NewName) (out []publish.NewName) {
	for _, n := range names {
		if slices.Contains(n.Service.Publish, publisher) {
			name := publish.NewNameOf(n.Service)
			name.Data = slices.Concat(name.Data, n.Status, n.Targets)
			name.Proxied = n.Proxied
			name.Family = n.Family
			out = append(out, name)
		}
	}
	return out
}

// reconsiderAfterImports tells a source of each `rota import` until ctx ends.
func (ds *Sources) reconsiderAfterImports(ctx context.Context, s *kube.Source) {
	var seen uint64
	lifecycle.AwaitState(ctx, ds.o.Raft, func(st *state.State) bool {
		for _, x := range st.Publishing().Instructed() {
			if x.Verb == state.VerbImport && x.Index > seen {
				seen = x.Index
				s.ReconsiderNewNames()
			}
		}
		return false
	})
}

// waitingNameTroubles says which names of Kubernetes objects the publishers hold back.
func waitingNameTroubles(publishers []*publish.Publisher) (out []rota.Trouble) {
	for _, p := range publishers {
		waits, _ := p.WaitingNames()
		if len(waits) == 0 {
			continue
		}
		out = append(out, rota.Trouble{
			Kind: rota.TroubleKubernetesNamesTaken, Subject: p.Name(),
			Cause:  "the publisher " + p.Name() + " holds back names of Kubernetes objects, so these do not fail over: " + namesOf(waits) + ";",
			Advice: "`rota plan` on the leader shows the reasons, and so do the Events of the objects",
		})
	}
	return out
}

// refusedHostTroubles says for which names this node has refused registrations. Any node may have done so.
func refusedHostTroubles(publishers []*publish.Publisher) (out []rota.Trouble) {
	for _, p := range publishers {
		_, waits := p.WaitingNames()
		if len(waits) == 0 {
			continue
		}
		advice := waits[0].Text + ". Then register the hosts again"
		if len(waits) > 1 {
			advice += ". `rota plan` on that node shows what the other names need"
		}
		out = append(out, rota.Trouble{
			Kind: rota.TroubleKubernetesNamesTaken, Subject: "hosts of " + p.Name(),
			Cause:  "addresses of registering hosts were refused, so these names do not fail over: " + namesOf(waits) + ".",
			Advice: advice,
		})
	}
	return out
}

func namesOf(waits []publish.Wait) string {
	var names []string
	for _, wait := range waits {
		name := wait.Subject()
		if wait.Family != 0 {
			name += " (its other address family still fails over)"
		}
		names = append(names, name)
	}
	return humanize.Listed(names)
}
