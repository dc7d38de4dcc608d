package eventtext

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// grouped collects values by a key, and remembers the order in which the keys came.
type grouped[K comparable, V any] struct {
	keys   []K
	values map[K][]V
}

func (g *grouped[K, V]) add(key K, value V) {
	if g.values == nil {
		g.values = map[K][]V{}
	}
	if g.values[key] == nil {
		g.keys = append(g.keys, key)
	}
	g.values[key] = append(g.values[key], value)
}

// verdictClauses says what the checks have found, the failures first. Servers with the same result share a clause.
func verdictClauses(e *state.Event) []string {
	var failed, others grouped[string, string]
	for i := range e.Verdicts {
		v := &e.Verdicts[i]
		server, port := serverOf(v.Target)
		group := &others
		if v.Status == rota.Down {
			group = &failed
		}
		isOld := !v.Since.IsZero() && e.At.Sub(v.Since) > lateAfter // only a detail of the verdict has changed
		group.add(verdictPredicate(v, port, isOld), server)
	}
	var out []string
	for _, group := range []*grouped[string, string]{&failed, &others} {
		for _, predicate := range group.keys {
			servers := humanize.Distinct(group.values[predicate])
			out = append(out, humanize.Clause(humanize.Names(servers, humanize.MaxInSentence), predicate))
		}
	}
	return atMost(out, "check result")
}

// serverOf returns the address that a check asks, and its port if it has one.
func serverOf(id rota.TargetID) (server, port string) {
	_, rest, found := strings.Cut(id.Question(), "://")
	if !found {
		return id.Question(), ""
	}
	if end := strings.IndexAny(rest, "/? "); end >= 0 {
		rest = rest[:end]
	}
	if server, port, err := net.SplitHostPort(rest); err == nil {
		return server, port
	}
	return strings.Trim(rest, "[]"), ""
}

// verdictPredicate names the port, because a verdict says nothing about the other checks of the server. A server that
// responds is not called down, because other names and paths may work at the same port.
func verdictPredicate(v *rota.Verdict, port string, isOld bool) string {
	predicate := "is "
	if isOld {
		predicate += "still "
	}
	gotResponse := func(vote rota.Vote) bool { return vote.Class != rota.ClassNone && !vote.Class.Unreachable() }
	switch {
	case v.Status == rota.Unknown:
		predicate += "without a check result"
	case v.Status == rota.Down && slices.ContainsFunc(v.Votes, gotResponse):
		predicate += "failing a check"
	default:
		predicate += v.Status.String()
	}
	if port != "" {
		predicate += " on port " + port
	}
	switch {
	case v.Disputed:
		return predicate + ", but the votes are tied"
	case v.Status == rota.Down || v.Status == rota.Draining:
		return predicate + becauseOf(v.Votes)
	case len(v.UnreachableFrom) > 0:
		return predicate + ", but cannot be reached from " + humanize.Names(v.UnreachableFrom, humanize.MaxInSentence)
	case v.Weight > 0:
		return fmt.Sprintf("%s, at %d %% of the weight", predicate, v.Weight)
	}
	return predicate
}

// becauseOf gives the reason that most votes have.
func becauseOf(votes []rota.Vote) string {
	reason := DownReason(votes)
	isRefusal := func(v rota.Vote) bool { return v.Class == rota.ClassRefused && explain.FailureOf(v) == reason }
	if slices.ContainsFunc(votes, isRefusal) {
		return " because connections are refused"
	}
	return humanize.InBrackets(reason)
}

// answerClauses says how an event has changed answers. Names with the same change share a clause.
func answerClauses(r *explain.Record) []string {
	var changes grouped[answerPhrase, rota.Name]
	for i := range r.Transitions {
		if phrase := phraseOf(&r.Transitions[i]); phrase != (answerPhrase{}) {
			changes.add(phrase, r.Transitions[i].Service)
		}
	}
	var out []string
	for _, phrase := range changes.keys {
		names := namesOrCount(changes.values[phrase])
		if r.Omitted.Transitions > 0 {
			names = "at least " + names
		}
		out = append(out, phrase.before+names+phrase.after)
	}
	return atMost(out, "change")
}

// answerPhrase is a clause without the names that it is about.
type answerPhrase struct{ before, after string }

// phraseOf returns the zero value if neither the addresses nor the way in which rota chooses them have changed.
func phraseOf(t *explain.Transition) answerPhrase {
	c := rota.Change{Old: rota.RRset{Data: t.Before}, New: rota.RRset{Data: t.After}}
	removed, added := humanize.Names(c.Removed(), humanize.MaxInSentence), humanize.Names(c.Added(), humanize.MaxInSentence)
	answer := cmp.Or(humanize.Names(t.After, humanize.MaxInSentence), "no address")
	switch {
	case t.Mode == selection.ModeFallback && t.Was != t.Mode: // a CNAME, which the transition does not have
		return answerPhrase{"too few endpoints of ", " are up (panic), and the answer is the fallback"}
	case t.Mode.Panic() && !t.Was.Panic():
		return answerPhrase{"too few endpoints of ", " are up (panic), and the answer is " + answer}
	case t.Mode == selection.ModeWarmup && t.Was != t.Mode:
		return answerPhrase{"the answer of ", " waits for the first checks"}
	case t.Was == selection.ModeWarmup && t.Mode != t.Was: // rota had not chosen the addresses before, so it removes none
		return answerPhrase{"the first checked answer of ", " is " + answer}
	case t.Was.Panic() && !t.Mode.Panic():
		return answerPhrase{"the panic of ", " ended, and the answer is " + answer}
	case removed != "" && len(t.After) == 0:
		return answerPhrase{removed + " left the answer of ", ", and no " + t.Type.String() + " record remains"}
	case removed != "" && len(c.Added()) == len(t.After):
		return answerPhrase{"", " went to " + added}
	case removed != "" && added != "":
		return answerPhrase{added + " replaced " + removed + " in the answer of ", ""}
	case removed != "":
		return answerPhrase{removed + " left the answer of ", ""}
	case added != "":
		return answerPhrase{added + " joined the answer of ", ""}
	}
	return answerPhrase{}
}

// DownReason returns the reason that most votes against an endpoint have.
func DownReason(votes []rota.Vote) string {
	most, count := "", map[string]int{}
	for i := range votes {
		if v := &votes[i]; v.Status == rota.Down || v.Status == rota.Draining {
			reason := explain.FailureOf(*v)
			count[reason]++
			if most == "" || count[reason] > count[most] {
				most = reason
			}
		}
	}
	return most
}
