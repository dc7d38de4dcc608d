package cluster

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// tcpStreams is a StreamLayer over TCP.
type tcpStreams struct{ net.Listener }

func (tcpStreams) Dial(to Address, within time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(to), within)
}

// The sender of each message is checked against its connection, also for heartbeats and snapshots. Correct messages are
// answered.
func TestTransportChecksSender(t *testing.T) {
	open := func(check func(net.Conn, string) error) (raft.Transport, Address) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		tr, err := NewTransport(func() StreamLayer { return tcpStreams{l} }, check, func(net.Conn, string) error { return nil }, check)(Identity{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = tr.(raft.WithClose).Close() })
		return tr, Address(l.Addr().String())
	}
	takes, to := open(func(from net.Conn, id string) error {
		if from.RemoteAddr() == nil || id != "a" {
			return errors.New("speaks for another")
		}
		return nil
	})
	answer := func(rpc raft.RPC) {
		switch c := rpc.Command.(type) {
		case *raft.InstallSnapshotRequest:
			b, _ := io.ReadAll(rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Success: string(b) == "whole"}, nil)
		case *raft.AppendEntriesRequest:
			rpc.Respond(&raft.AppendEntriesResponse{Term: c.Term, Success: true}, nil)
		}
	}
	a, _ := open(nil)
	header := func(id string) raft.RPCHeader {
		return raft.RPCHeader{ProtocolVersion: 3, ID: []byte(id), Addr: []byte("x")}
	}
	heartbeat := func(id string) error {
		return a.AppendEntries("b", to, &raft.AppendEntriesRequest{RPCHeader: header(id), Term: 1}, &raft.AppendEntriesResponse{})
	}
	if err := heartbeat("a"); err == nil {
		t.Error("a heartbeat was taken before raft ran")
	}
	beats := make(chan struct{}, 10)
	takes.SetHeartbeatHandler(func(rpc raft.RPC) { beats <- struct{}{}; answer(rpc) })
	go func() {
		for {
			select {
			case rpc := <-takes.Consumer():
				answer(rpc)
			case <-t.Context().Done():
				return
			}
		}
	}()
	for id, want := range map[string]string{"a": "", "b": "speaks for another", "": "speaks for another"} {
		snapshot := &raft.InstallSnapshotResponse{}
		for what, err := range map[string]error{
			"heartbeat": heartbeat(id),
			"entries":   a.AppendEntries("b", to, &raft.AppendEntriesRequest{RPCHeader: header(id), Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{}),
			"snapshot":  a.InstallSnapshot("b", to, &raft.InstallSnapshotRequest{RPCHeader: header(id), Term: 1, Size: 5}, snapshot, strings.NewReader("whole")),
		} {
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s in the name of %q: %v", what, id, err)
			}
		}
		if snapshot.Success != (want == "") {
			t.Errorf("a snapshot in the name of %q was taken: %v", id, snapshot.Success)
		}
	}
	if len(beats) != 1 {
		t.Errorf("%d heartbeats were handed on", len(beats))
	}
}

// When a node moves to the address of another one, it does not get the connection to that one. Otherwise the other node
// would answer for both, and raft would count its answer twice.
func TestConnectionLeadsToOneNode(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	anybody := func(net.Conn, string) error { return nil }
	isB := func(_ net.Conn, id string) error {
		if id != "b" {
			return errors.New("this is b")
		}
		return nil
	}
	tr, err := NewTransport(func() StreamLayer { return tcpStreams{l} }, anybody, isB, anybody)(Identity{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tr.(raft.WithClose).Close() }()
	tr.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	heartbeat := func(id raft.ServerID) error {
		return tr.AppendEntries(id, Address(l.Addr().String()), &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("a"), Addr: []byte("x")}, Term: 1,
		}, &raft.AppendEntriesResponse{})
	}
	if err := heartbeat("b"); err != nil {
		t.Fatal(err)
	}
	if err := heartbeat("c"); err == nil || !strings.Contains(err.Error(), "this is b") {
		t.Errorf("b answers for c: %v", err)
	}
}

// A message with two different senders is refused.
func TestMessageWithTwoSenders(t *testing.T) {
	for message, ok := range map[any]bool{
		&raft.AppendEntriesRequest{Leader: []byte("a")}:   true, //lint:ignore SA1019 as below
		&raft.AppendEntriesRequest{}:                      true,
		&raft.AppendEntriesRequest{Leader: []byte("b")}:   false, //lint:ignore SA1019 as below
		&raft.InstallSnapshotRequest{Leader: []byte("b")}: false,
		&raft.RequestVoteRequest{Candidate: []byte("b")}:  false, //lint:ignore SA1019 raft reads it all the same
		&raft.TimeoutNowRequest{}:                         true,
	} {
		if err := checkSender(message, []byte("a")); (err == nil) != ok {
			t.Errorf("%+v: %v", message, err)
		}
	}
}
