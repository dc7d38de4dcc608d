package node

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An accepted agent can report only for agents. Under the name of a node its reports are refused.
func TestAgentWithTheNameOfANode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a := startFirstNode(c)
		packed := inside(a).own.Load().raft.Table().Pack(&rota.Report{Vantage: "n0", Incarnation: 1, Seq: 1}, reportwire.Compact)
		for name, want := range map[string]bool{"n0": false, "nobody": false, "far": true} {
			b := slices.Clone(packed)
			if name == "far" {
				b = inside(a).own.Load().raft.Table().Pack(&rota.Report{Vantage: "far", Incarnation: 1, Seq: 1}, reportwire.Compact)
			}
			r := httptest.NewRequest("POST", agent.ReportPath, strings.NewReader(string(b)))
			r.Header.Set("Content-Type", agent.ReportType)
			r = r.WithContext(link.WithPeer(r.Context(), link.Identity{Role: link.Agent, ID: name, Name: name}))
			rw := httptest.NewRecorder()
			inside(a).own.Load().net.ServeHTTP(rw, r)
			if ok := rw.Code == 204; ok != want {
				t.Errorf("%s: %d %s", name, rw.Code, rw.Body)
			}
		}
		if _, err := inside(a).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Address: "127.0.0.1:1", Node: "x"}); err == nil {
			t.Error("who does not answer was added")
		}
		err := inside(a).own.Load().raft.Membership.AddNonvoter(t.Context(), cluster.Member{ID: "x", Name: "far", Address: "127.0.0.1:1"})
		if err == nil || len(inside(a).own.Load().raft.Members()) != 1 {
			t.Errorf("a node with an agent's name: %v, %v", err, inside(a).own.Load().raft.Members())
		}
	})
}

// Agents that wait for changes are woken by a change of the state, not by reports of others.
func TestAgentsSleepWhileOthersReport(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a := startFirstNode(c)
		for seq := uint64(1); ; seq++ {
			st, told := a.State(), inside(a).own.Load().reporting.agentsChanged.Wait()
			heard := inside(a).own.Load().raft.ReportsChanged()
			r := &rota.Report{Vantage: "far", Incarnation: 1, Seq: seq}
			if err := inside(a).own.Load().reporting.inbox.Receive("far", "", 0, reportwire.TableOfSet(st.TargetSet(), nil).Pack(r, reportwire.Compact)); err != nil {
				t.Fatal(err)
			}
			<-heard
			news := inside(a).decisionsChanged.Wait()
			inside(a).selfCheck.Changed.Fire() // followState runs again
			<-news
			select {
			case <-told:
				if a.State() == st && seq > 10 {
					t.Fatal("a report woke them")
				}
				continue // for an earlier change
			default:
			}
			if _, err := inside(a).own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventTick}); err != nil {
				t.Fatal(err)
			}
			<-told
			return
		}
	})
}

// A join token for an agent works only for the agent that it names, and the list of tokens shows the name.
func TestTokenIsForOneAgent(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a := startFirstNode(c)
		o := inside(a).own.Load().members
		if _, err := o.Token(t.Context(), api.TokenRequest{Role: "agent", Name: "stranger"}); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a token for nobody: %v", err)
		}
		made, err := o.Token(t.Context(), api.TokenRequest{Role: "agent", Name: "far", Author: "me"})
		if err != nil {
			t.Fatal(err)
		}
		list, err := o.Tokens(t.Context())
		if err != nil || len(list) != 1 || fmt.Sprint(list[0].ID, list[0].Name, list[0].Note) != fmt.Sprint(made.ID, "far", "me") {
			t.Errorf("%+v, %v", list, err)
		}
		token, err := link.ParseToken(made.Token)
		if err != nil {
			t.Fatal(err)
		}
		refused := &link.JoinError{}
		if _, err := link.Join(t.Context(), link.JoinOptions{Network: c.Network(), Token: token, Name: "near"}); !errors.As(err, &refused) || refused.Reason != link.JoinNotAdmitted {
			t.Errorf("another agent: %v", err)
		}
		if _, err := link.Join(t.Context(), link.JoinOptions{Network: c.Network(), Token: token, Name: "far"}); err != nil {
			t.Error(err)
		}
	})
}
