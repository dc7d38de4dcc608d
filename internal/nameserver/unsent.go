package nameserver

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// sendFailure says why the system did not take an answer.
type sendFailure uint8

const (
	sendFirewall sendFailure = iota
	sendNoRoute
	sendBufferFull
	sendOther
	sendTCP
)

// sendFailures has the name of each sendFailure in Stats, and its line in the log.
var sendFailures = [...]struct {
	reason  string
	level   slog.Level
	message string
}{
	sendFirewall:   {"firewall", slog.LevelWarn, "answers cannot be sent, because the firewall of this machine drops them; look at its rules for outgoing packets, and whether its conntrack table is full"},
	sendNoRoute:    {"no_route", slog.LevelWarn, "answers cannot be sent, because this machine has no route to the client; look at `ip route get`"},
	sendBufferFull: {"buffer_full", slog.LevelWarn, "answers cannot be sent, because the send buffer is full; look at the load of the network interface, or raise net.core.wmem_max"},
	sendOther:      {"other", slog.LevelWarn, "answers cannot be sent"},
	sendTCP:        {"tcp", slog.LevelInfo, "answers cannot be sent, because a client closed its TCP connection or does not read them"},
}

// udpFailure returns the reason for an error of sendmsg(2).
func udpFailure(err error) sendFailure {
	var errno syscall.Errno
	errors.As(err, &errno)
	switch errno {
	case syscall.EPERM:
		return sendFirewall
	case syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.ENETDOWN, syscall.EACCES, syscall.EINVAL: // the last two: routes of the types prohibit and blackhole
		return sendNoRoute
	case syscall.EAGAIN, syscall.ENOBUFS, syscall.ENOMEM:
		return sendBufferFull
	}
	return sendOther
}

// unsentLogEvery is the time between two lines of the log with the same reason. Each reason has its own, because clients can cause some, and must not hide the others.
const unsentLogEvery = time.Minute

// reportUnsent counts and logs an answer that could not be sent. Its client asks again.
func (s *Server) reportUnsent(why sendFailure, to netip.Addr, err error) {
	total := s.counters.unsent[why].Add(1)
	if s.unsentLog[why].Allow() {
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err // without the exact address of the client
		}
		s.log.Log(context.Background(), sendFailures[why].level, sendFailures[why].message, "network", network(to), "err", err, "since_start", total)
	}
}
