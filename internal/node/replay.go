package node

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/scenario/replay"
)

// replay writes a part of what this node remembers as a test.
func (n *Node) replay(q api.ReplayQuery) (api.Replay, error) {
	own, err := n.mode.needOwnLog()
	if err != nil {
		return api.Replay{}, err
	}
	cfg := n.current.config()
	p := replay.Past{Config: cfg, State: own.raft.State(), Records: own.raft.Records(0, 0), Local: n.local.Records(), WasDown: n.history.wasDown}
	for _, m := range own.members.List() {
		p.Nodes = append(p.Nodes, scenario.Node{Name: m.Label(), Site: m.Site, Nonvoter: !m.Voter})
	}
	if cfg.Cluster.Election != config.Raft || len(p.Nodes) == 0 {
		p.Nodes = []scenario.Node{{Name: cfg.Node.Name, Site: cfg.Node.Site}}
	}
	for _, c := range n.history.Contacts() {
		p.Contacts = append(p.Contacts, replay.Contact(c))
	}
	files, err := replay.Write(p, replay.Options(q))
	return api.Replay(files), err
}

func (k *historyKeeper) wasDown(id rota.EndpointID, at time.Time) bool {
	return slices.ContainsFunc(k.Strips(id.Service, true, at, time.Second, 1), func(s history.Strip) bool {
		return s.Endpoint == id.Address && s.Vantage == "" && s.States[0] == history.Down.String()
	})
}
