package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// answersFile has the last answers of the name server. The next process gives them until it has read its configuration and its state, which takes seconds with
// thousands of services. They are used only if the configuration is the same, and if no event was applied after they were stored.
const answersFile = "answers"

const answersEvery = 5 * time.Second // at most

// answersHeader is the first line of answersFile. Answers as in nameserver.StoreAnswers and the CRC-32C of everything before follow.
type answersHeader struct {
	Format        int               `json:"format"`
	Index         uint64            `json:"index"` // of the last event before
	Configuration config.SourceList `json:"configuration"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// StartInterim answers as the last process did, until the name server of a new Node takes over. The error says why it cannot; then the Node itself gives the first
// answers.
func StartInterim(configuration string, getenv func(string) (string, bool)) (*nameserver.Interim, error) {
	if info, err := os.Stat(configuration); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return nil, errors.Join(err, fmt.Errorf("%s is no file", configuration))
	}
	dir := config.DataDir(configuration, WithKinds(config.Options{NoSecrets: true}))
	if dir == "" {
		dir = config.DefaultDataDir(getenv)
	}
	dir = files.DataDir(dir)
	text, err := os.ReadFile(filepath.Join(dir, answersFile))
	if err != nil {
		return nil, err
	}
	line, answers, ok := bytes.Cut(text, []byte("\n"))
	end := len(answers) - crc32.Size
	if !ok || end < 0 || binary.BigEndian.Uint32(answers[end:]) != crc32.Checksum(text[:len(text)-crc32.Size], castagnoli) {
		return nil, errors.New("the stored answers are damaged")
	}
	var h answersHeader
	switch err := json.Unmarshal(line, &h); {
	case err != nil:
		return nil, err
	case h.Format != nameserver.StoredFormat:
		return nil, errors.New("another version stored the answers")
	case h.Index != cluster.AppliedIndex(dir):
		return nil, errors.New("the process ended before it could store its last answers")
	case !h.Configuration.Unchanged(configuration, getenv):
		return nil, errors.New("the configuration has changed")
	}
	return nameserver.StartInterim(bytes.NewReader(answers[:end]))
}

// manyServices need seconds for the first state of a node. With fewer, all queries wait for it in the socket.
const manyServices = 1000

// StartFirstInterim answers for many services from the configuration, if this is the first start of a single node, until the name server of the new Node takes over. It
// returns nil if nobody has to answer until then, or if the addresses cannot be used; the Node then says why.
func StartFirstInterim(cfg *config.Config) *nameserver.Interim {
	if cfg.DNS == nil || cfg.Cluster.Election != config.Singleton || cfg.CountServices() < manyServices {
		return nil
	}
	if _, err := cluster.ReadIdentity(cfg.Node.DataDir); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, services, err := cfg.Split()
	if err != nil {
		return nil
	}
	interim, err := nameserver.StartFirst(nameserver.Options{Listen: cfg.DNS.Listen, Zones: nameserverZones(cfg.DNS), Guards: nameserverGuards(cfg.DNS)}, services.Service)
	if err != nil {
		return nil
	}
	return interim
}

// stopOutdatedInterim stops the interim name server if this node has just joined a cluster: its last answers are those of another one.
func (n *Node) stopOutdatedInterim() {
	select {
	case <-n.raft.CaughtUp():
	default:
		if n.environment.interim != nil {
			n.environment.interim.Stop()
		}
	}
}

// storeAnswers writes answersFile after changes, and when ctx ends.
func (n *Node) storeAnswers(ctx context.Context) {
	failed, stored, of := false, (*rota.State)(nil), (*config.Config)(nil)
	for {
		changed, now, begun := n.decisionsChanged.wait(), n.current.Load(), time.Now() // it also changes when the node is frozen or thawed
		if st := n.answeredState(); st != stored || now.cfg != of {
			before := n.raft.State().Index()
			n.dns.Refresh() // the name server may still answer from an earlier state
			err := n.writeAnswers(answersHeader{nameserver.StoredFormat, before, now.cfg.Sources.List()})
			if err != nil && !failed {
				n.log.Warn("the answers cannot be stored, so the next start answers later", "err", err)
			}
			failed, stored, of = err != nil, st, now.cfg
		}
		if clock.Pause(ctx, max(answersEvery, 20*time.Since(begun)), nil) != nil && n.answeredState() == stored && n.current.Load().cfg == of {
			return
		}
		select {
		case <-changed:
		case <-now.replaced:
		case <-ctx.Done():
		}
	}
}

// writeAnswers writes answersFile. If it cannot, it removes the file, because its answers are outdated.
func (n *Node) writeAnswers(h answersHeader) error {
	head, err := json.Marshal(h)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	go func() {
		sum := crc32.New(castagnoli)
		out := io.MultiWriter(w, sum)
		_, err := out.Write(append(head, '\n'))
		if err == nil {
			err = n.dns.StoreAnswers(out)
		}
		if err == nil {
			_, err = w.Write(binary.BigEndian.AppendUint32(nil, sum.Sum32()))
		}
		w.CloseWithError(err)
	}()
	path := filepath.Join(n.dir, answersFile)
	if _, err = files.Write(path, r); err != nil {
		_ = os.Remove(path) // there may be none
	}
	return errors.Join(err, r.Close())
}
