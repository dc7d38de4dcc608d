package node

import (
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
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
	p := replay.Past{Config: cfg, State: own.raft.State(), Records: own.raft.Records(0, 0), Local: n.local.Records(), WasDown: n.history.WasDown}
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
