//go:build linux

package answers

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	connections = 8
	pipelined   = 256 // queries that are sent at once
)

// loadTCP asks over a few connections with many queries at a time, or with a new connection for each query.
func loadTCP(j job, queries [][]byte) (outcome, error) {
	var answers, wrong atomic.Int64
	var failed atomic.Pointer[error]
	end := time.Now().Add(j.For)
	var all sync.WaitGroup
	for range connections {
		all.Go(func() {
			for time.Now().Before(end) && failed.Load() == nil {
				err := askTCP(j, queries, end, &answers, &wrong)
				if err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	all.Wait()
	if err := failed.Load(); err != nil {
		return outcome{}, *err
	}
	if answers.Load() == 0 {
		return outcome{}, errors.New("no answer")
	}
	return outcome{Answers: int(answers.Load()), Wrong: int(wrong.Load())}, nil
}

func askTCP(j job, queries [][]byte, end time.Time, answers, wrong *atomic.Int64) error {
	c, err := net.Dial("tcp", j.Address)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(end.Add(5 * time.Second))
	n := pipelined
	if j.Transport == "new" {
		n = 1
		c.(*net.TCPConn).SetLinger(0) // a closed connection would keep its port for a minute
	}
	var out []byte
	in := make([]byte, 0, 256<<10)
	for {
		out = out[:0]
		for range n {
			out = j.appendQuery(binary.BigEndian.AppendUint16(out, uint16(len(queries[0]))), queries)
		}
		if _, err := c.Write(out); err != nil {
			return err
		}
		for got := 0; got < n; {
			k, err := c.Read(in[len(in):cap(in)])
			if err != nil {
				return errors.Join(err, io.ErrUnexpectedEOF)
			}
			in = in[:len(in)+k]
			done := 0
			for len(in) >= done+2 {
				size := int(binary.BigEndian.Uint16(in[done:]))
				if len(in) < done+2+size {
					break
				}
				if int(in[done+2+7]) != j.Addresses {
					wrong.Add(1)
				}
				done += 2 + size
				got++
			}
			in = in[:copy(in, in[done:])]
		}
		answers.Add(int64(n))
		if n == 1 || time.Now().After(end) {
			return nil
		}
	}
}
