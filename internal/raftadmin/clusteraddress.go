package raftadmin

import (
	"context"
	"time"

	pb "github.com/Jille/raftadmin/proto"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	addressKey     = "cluster_address" // in the answer to Stats
	addressTimeout = 5 * time.Second
)

// MayListenAt reports whether an address can be that of a raftadmin server.
func MayListenAt(address string) bool {
	_, err := loopback(address)
	return err == nil
}

// ClusterAddress asks the node whose raftadmin server is at a loopback address for its cluster port. Other programs have both on one port, so
// their command lines name a node by that address. The answer is not authenticated, like an address that raftadmin sends: the node there still
// has to show a certificate of the cluster.
func ClusterAddress(ctx context.Context, admin string) (string, bool) {
	at, err := loopback(admin)
	if err != nil {
		return "", false
	}
	conn, err := grpc.NewClient("passthrough:///"+at.String(), grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return "", false
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	r, err := pb.NewRaftAdminClient(conn).Stats(ctx, &pb.StatsRequest{}, grpc.MaxCallRecvMsgSize(maxMessage))
	address := r.GetStats()[addressKey]
	return address, err == nil && validateWord("ADDRESS", address) == nil
}
