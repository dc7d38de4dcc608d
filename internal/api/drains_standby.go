package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/rota-dns/rota/internal/api/progress"
)

// askLeader asks the holder of a Lease whether the servers of a pattern can be stopped, because a standby watches no
// name servers. It returns false if this node is no standby, or reaches no leader.
func (d *Drains) askLeader(ctx context.Context, match string) (_ progress.Stop, asked bool) {
	if d.toLeader == nil {
		return progress.Stop{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*drainsReplyWithin)
	defer cancel()
	query := url.Values{"match": {match}, "together": {"true"}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, DrainsPath+"?"+query.Encode(), nil)
	reply := &bufferedReply{statusOnly: statusOnly{header: http.Header{}}}
	if err != nil || !d.toLeader(reply, request, false) {
		return progress.Stop{}, false
	}
	var list List[HostDrain]
	if reply.status != http.StatusOK || json.Unmarshal(reply.body.Bytes(), &list) != nil || len(list.Items) != 1 {
		return progress.Stop{Missing: "the leader has not said what the name servers answer"}, true
	}
	return list.Items[0].Stop, true
}

// bufferedReply is a response in memory.
type bufferedReply struct {
	statusOnly
	body bytes.Buffer
}

func (r *bufferedReply) Write(b []byte) (int, error) { return r.body.Write(b) }
