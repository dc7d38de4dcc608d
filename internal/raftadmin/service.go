package raftadmin

import (
	"context"
	"maps"
	"strconv"
	"sync"
	"time"

	pb "github.com/Jille/raftadmin/proto"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// service implements RaftAdmin.
type service struct {
	node  Node
	ops   *operations
	state *health.Server

	mu sync.Mutex // held while the state is read and announced, so that the last announcement is right
}

var _ pb.RaftAdminServer = (*service)(nil)

// start starts an operation and returns its token.
func (s *service) start(t task) (*pb.Future, error) {
	token, err := s.ops.start(t)
	if err != nil {
		return nil, err
	}
	return &pb.Future{OperationToken: token}, nil
}

// change starts a change of the cluster. prepare checks and completes it.
func (s *service) change(c Change, prepare func(*Change) error) (*pb.Future, error) {
	moves := s.leads() && c.Op != AddVoter && c.Op != AddNonvoter // the leader itself may be demoted or removed
	about := []any{"id", clean(c.ID), "address", clean(c.Address), "previous_index", c.PreviousIndex}
	return s.start(task{name: string(c.Op), logArgs: about, mayMoveLeadership: moves, do: func(ctx context.Context) (uint64, error) {
		if err := prepare(&c); err != nil {
			return 0, err
		}
		index, err := s.node.Change(ctx, c)
		if moves && err == nil {
			s.waitForNewLeader(ctx)
		}
		return index, err
	}})
}

// How long to wait after a change that may have moved the leadership.
const (
	newLeaderTimeout = 3 * time.Second        // until the new leader is known
	announceTime     = 250 * time.Millisecond // until it has reported itself to its clients
)

// waitForNewLeader returns when this node is the leader, or when another leader is known and has had time to report
// itself.
func (s *service) waitForNewLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, newLeaderTimeout)
	defer cancel()
	for {
		changed := s.node.Changed()
		if s.leads() {
			return
		}
		if _, ok := s.node.Leader(); ok {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	select {
	case <-time.After(announceTime):
	case <-ctx.Done():
	}
}

func (s *service) leads() bool { return s.node.Status().State == Leader }

// validateJoin checks a change for a node that may be new; its ID is passed on unchanged.
func validateJoin(c *Change) error { return validateNewServer(c.ID, c.Address) }

// resolveMember replaces the name or id of a member by its id.
func (s *service) resolveMember(c *Change) error {
	if err := validateWord("ID", c.ID); err != nil {
		return err
	}
	m, err := find(s.node.Servers(), c.ID)
	c.ID = m.ID
	return err
}

func (s *service) AddVoter(_ context.Context, r *pb.AddVoterRequest) (*pb.Future, error) {
	return s.change(Change{AddVoter, r.GetId(), r.GetAddress(), r.GetPreviousIndex()}, validateJoin)
}

func (s *service) AddNonvoter(_ context.Context, r *pb.AddNonvoterRequest) (*pb.Future, error) {
	return s.change(Change{AddNonvoter, r.GetId(), r.GetAddress(), r.GetPreviousIndex()}, validateJoin)
}

func (s *service) DemoteVoter(_ context.Context, r *pb.DemoteVoterRequest) (*pb.Future, error) {
	return s.change(Change{Op: Demote, ID: r.GetId(), PreviousIndex: r.GetPreviousIndex()}, s.resolveMember)
}

func (s *service) RemoveServer(_ context.Context, r *pb.RemoveServerRequest) (*pb.Future, error) {
	return s.change(Change{Op: Remove, ID: r.GetId(), PreviousIndex: r.GetPreviousIndex()}, s.resolveMember)
}

func (s *service) LeadershipTransfer(context.Context, *pb.LeadershipTransferRequest) (*pb.Future, error) {
	return s.change(Change{Op: Transfer}, func(*Change) error { return nil })
}

func (s *service) LeadershipTransferToServer(_ context.Context, r *pb.LeadershipTransferToServerRequest) (*pb.Future, error) {
	return s.change(Change{Op: Transfer, ID: r.GetId(), Address: r.GetAddress()}, func(c *Change) error {
		if c.Address != "" {
			if err := validateWord("ADDRESS", c.Address); err != nil {
				return err
			}
		}
		return s.resolveMember(c)
	})
}

func (s *service) Barrier(context.Context, *pb.BarrierRequest) (*pb.Future, error) {
	return s.start(task{name: "barrier", do: s.node.Barrier})
}

func (s *service) VerifyLeader(context.Context, *pb.VerifyLeaderRequest) (*pb.Future, error) {
	return s.start(task{name: "verify-leader", do: func(ctx context.Context) (uint64, error) { return 0, s.node.VerifyLeader(ctx) }})
}

func (s *service) Snapshot(context.Context, *pb.SnapshotRequest) (*pb.Future, error) {
	return s.start(task{name: "snapshot", do: func(ctx context.Context) (uint64, error) { return 0, s.node.Snapshot(ctx) }})
}

// Shutdown answers before the process stops.
func (s *service) Shutdown(context.Context, *pb.ShutdownRequest) (*pb.Future, error) {
	return s.start(task{name: "shutdown", do: func(context.Context) (uint64, error) { return 0, nil }, afterwards: s.node.Shutdown})
}

// ApplyLog returns an error at once, so that raftadmin exits with 1.
func (*service) ApplyLog(context.Context, *pb.ApplyLogRequest) (*pb.Future, error) {
	return nil, status.Error(codes.Unimplemented, "rota's log holds decisions, which only rota writes; tell rota what to do by its own commands: rota --help lists them")
}

func (s *service) Await(ctx context.Context, r *pb.Future) (*pb.AwaitResponse, error) {
	index, text, err := s.ops.await(ctx, r.GetOperationToken())
	if err != nil {
		return nil, err
	}
	return &pb.AwaitResponse{Index: index, Error: text}, nil
}

func (s *service) Forget(_ context.Context, r *pb.Future) (*pb.ForgetResponse, error) {
	s.ops.forget(r.GetOperationToken())
	return &pb.ForgetResponse{}, nil
}

func (s *service) AppliedIndex(context.Context, *pb.AppliedIndexRequest) (*pb.AppliedIndexResponse, error) {
	return &pb.AppliedIndexResponse{Index: s.node.Status().Applied}, nil
}

func (s *service) LastIndex(context.Context, *pb.LastIndexRequest) (*pb.LastIndexResponse, error) {
	return &pb.LastIndexResponse{Index: s.node.Status().Last}, nil
}

func (s *service) LastContact(context.Context, *pb.LastContactRequest) (*pb.LastContactResponse, error) {
	var r pb.LastContactResponse
	if at := s.node.Status().LastContact; !at.IsZero() {
		r.UnixNano = at.UnixNano()
	}
	return &r, nil
}

func (s *service) Leader(context.Context, *pb.LeaderRequest) (*pb.LeaderResponse, error) {
	l, _ := s.node.Leader()
	return &pb.LeaderResponse{Address: l.Address}, nil
}

func (s *service) GetConfiguration(context.Context, *pb.GetConfigurationRequest) (*pb.GetConfigurationResponse, error) {
	var r pb.GetConfigurationResponse
	servers := s.node.Servers()
	for _, m := range servers {
		shown := &pb.GetConfigurationResponse_Server{Id: label(servers, m), Address: m.Address, Suffrage: pb.GetConfigurationResponse_Server_NONVOTER}
		if m.Voter {
			shown.Suffrage = pb.GetConfigurationResponse_Server_VOTER
		}
		r.Servers = append(r.Servers, shown)
	}
	return &r, nil
}

// states has the names in the protocol and in raft's statistics.
var states = map[State]struct {
	state pb.StateResponse_State
	word  string
}{
	Follower:  {pb.StateResponse_FOLLOWER, "Follower"},
	Candidate: {pb.StateResponse_CANDIDATE, "Candidate"},
	Leader:    {pb.StateResponse_LEADER, "Leader"},
	Shutdown:  {pb.StateResponse_SHUTDOWN, "Shutdown"},
}

func (s *service) State(context.Context, *pb.StateRequest) (*pb.StateResponse, error) {
	st := s.node.Status()
	known, ok := states[st.State]
	if !ok {
		return nil, status.Errorf(codes.Internal, "raftadmin has no word for a node that is %q", st.State)
	}
	return &pb.StateResponse{State: known.state}, nil
}

// Stats returns the keys of hashicorp/raft that every node knows.
func (s *service) Stats(context.Context, *pb.StatsRequest) (*pb.StatsResponse, error) {
	st := s.node.Status()
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	out := map[string]string{
		"state": states[st.State].word, "term": number(st.Term),
		"last_log_index": number(st.Last), "commit_index": number(st.Commit), "applied_index": number(st.Applied),
	}
	if st.Address != "" {
		out[addressKey] = st.Address
	}
	maps.Copy(out, st.Stats)
	return &pb.StatsResponse{Stats: out}, nil
}

// announce reports to clients whether this node is the leader.
func (s *service) announce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	is := healthpb.HealthCheckResponse_NOT_SERVING
	if s.leads() || s.ops.leadershipMoving() {
		is = healthpb.HealthCheckResponse_SERVING
	}
	s.state.SetServingStatus(leaderService, is)
}

// follow announces each change until ctx ends.
func (s *service) follow(ctx context.Context) {
	for {
		changed := s.node.Changed()
		s.announce()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
