// Package statsd sends a node's metrics to a StatsD server.
//
// The metrics are those for Prometheus, read every ten seconds. A counter is sent as what was added since the last time, and a histogram as one timing:
// the mean, with the sample rate that gives the server the right count.
//
// # Files
//
//   - Sending: statsd.go
//   - Formats: encode.go, rrdnsd.go
package statsd

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/util/resolve"
)

// Dialect says how the labels of a metric are written.
type Dialect string

// The dialects.
const (
	Plain     Dialect = "plain"     // in the name, as NAME.LABEL.VALUE
	DogStatsD Dialect = "dogstatsd" // as tags
)

// RRDNSD is a value of Options.Compat: the names of rrdnsd.
const RRDNSD = "rrdnsd"

// Options says what to send, and where to.
type Options struct {
	Address string // HOST:PORT, by UDP
	Dialect Dialect
	Prefix  string // of all names, before a dot
	Compat  string // RRDNSD: the eight metrics of that program instead of rota's own
	Metrics prometheus.Gatherer
	Log     *slog.Logger
}

const (
	interval  = 10 * time.Second
	maxPacket = 1432 // bytes that fit into one packet in Ethernet, also by IPv6
	burst     = 20   // packets after which the sender pauses, so that the server's receive buffer does not overflow
)

// Run sends metrics until ctx ends and returns nil.
func Run(ctx context.Context, o Options) error {
	e := encoder{dialect: o.Dialect, prefix: o.Prefix}
	if o.Prefix != "" {
		e.prefix += "."
	}
	lines := e.lines
	if o.Compat == RRDNSD {
		lines = e.rrdnsdLines
	}
	t := time.NewTicker(interval)
	defer t.Stop()
	failed := false
	var hosts resolve.Hosts
	for ctx.Err() == nil {
		families, err := o.Metrics.Gather()
		if err != nil {
			o.Log.Warn("some metrics cannot be read", "err", err)
		}
		err = send(ctx, &hosts, o.Address, lines(families))
		switch {
		case ctx.Err() != nil:
		case err != nil && !failed:
			o.Log.Warn("metrics cannot be sent to the StatsD server; this is tried again every 10 s", "address", o.Address, "err", err)
		case err == nil && failed:
			o.Log.Info("metrics are sent to the StatsD server again", "address", o.Address)
		}
		failed = err != nil
		select {
		case <-ctx.Done():
		case <-t.C:
		}
	}
	return nil
}

// send sends lines in as few packets as possible.
func send(ctx context.Context, hosts *resolve.Hosts, address string, lines []string) error {
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()
	c, err := hosts.DialContext(ctx, "udp", address)
	if err != nil {
		return err
	}
	defer c.Close()
	for i, p := range packets(lines) {
		if i%burst == burst-1 {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(5 * time.Millisecond):
			}
		}
		if _, err := c.Write([]byte(p)); err != nil {
			return err
		}
	}
	return nil
}

// packets joins lines to packets of at most maxPacket bytes. A longer line is a packet of its own.
func packets(lines []string) []string {
	var out []string
	var p strings.Builder
	for _, l := range lines {
		if p.Len() > 0 && p.Len()+1+len(l) > maxPacket {
			out = append(out, p.String())
			p.Reset()
		}
		if p.Len() > 0 {
			p.WriteByte('\n')
		}
		p.WriteString(l)
	}
	if p.Len() > 0 {
		out = append(out, p.String())
	}
	return out
}
