//go:build linux

package size

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// A change returns the arguments of a command, which makes another change at each call.
type change func(*node) []string

func override(n *node) []string {
	return []string{"drain", name(n.count()) + "/" + address(ams, n.changes%n.services), "--reason", "measured"}
}

func registration(n *node) []string {
	return []string{"register", "--name", "a-" + label(n.count()), "--address", fmt.Sprintf("192.0.2.%d", n.changes%250+1)}
}

func editedLine(n *node) []string {
	n.lastTTL = 100 + n.count()
	n.writeConfig()
	return []string{"reload"}
}

func explanation(n *node) []string { return []string{"explain", name(n.count())} }

// count returns the number of another service at each call. It is never the first one, which the queries ask for.
func (n *node) count() int {
	if n.changes++; n.changes%n.services == 0 {
		n.changes++
	}
	return n.changes % n.services
}

func (n *node) command(args []string) *exec.Cmd {
	return exec.Command(n.binary, append(args, "--config", n.config())...)
}

// run runs a command of rota, and returns how long it took and its processor time.
func (n *node) run(args []string) (wall, processor time.Duration) {
	n.b.Helper()
	c, begun := n.command(args), time.Now()
	if out, err := c.CombinedOutput(); err != nil && !bytes.HasPrefix(out, []byte("WARNING: ")) { // that of a plugin for Nagios
		n.b.Fatalf("rota %s: %v\n%.500s", args, err, out)
	}
	return time.Since(begun), c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}

// cost returns the medians of several changes. The processor time is that of the command, and of the node meanwhile.
func cost(of change) func(*node) string {
	return func(n *node) string {
		times, after := 5, 500*time.Millisecond
		if testing.Short() {
			times, after = 1, 0
		}
		var walls, processors []time.Duration
		for range times {
			args := of(n)
			before := n.used()
			wall, processor := n.run(args)
			walls, processors = append(walls, wall), append(processors, n.used()-before+processor)
			time.Sleep(after)
		}
		return took(median(walls), median(processors))
	}
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

// delay returns within which time 99 of 100 answers come while a change is made each second, and at rest. Both take turns, because the speed of a shared
// machine changes.
func delay(of change) func(*node) string {
	return func(n *node) string {
		rounds, length := 5, time.Second
		if testing.Short() {
			rounds, length = 1, 100*time.Millisecond
		}
		var changing, resting []time.Duration
		for range rounds {
			args := of(n)
			changing = append(changing, n.during(func() {
				wall, _ := n.run(args)
				time.Sleep(length - wall)
			}))
			resting = append(resting, n.during(func() { time.Sleep(length) }))
		}
		return fmt.Sprintf("%s, at rest %s", median(changing), median(resting))
	}
}

// during asks for a name about each millisecond while f runs, and returns within which time 99 of 100 answers came.
func (n *node) during(f func()) time.Duration {
	n.b.Helper()
	c, err := net.Dial("udp", n.dns)
	if err != nil {
		n.b.Fatal(err)
	}
	defer c.Close()
	query, err := new(dns.Msg).SetQuestion(name(0)+".", dns.TypeA).Pack()
	if err != nil {
		n.b.Fatal(err)
	}
	end, taken := make(chan struct{}), make(chan []time.Duration, 1)
	go func() {
		var all []time.Duration
		for answer := make([]byte, 512); ; time.Sleep(time.Millisecond) {
			begun := time.Now()
			_ = c.SetDeadline(begun.Add(time.Second))
			_, _ = c.Write(query)
			_, _ = c.Read(answer) // without an answer, the time limit counts
			all = append(all, time.Since(begun))
			select {
			case <-end:
				taken <- all
				return
			default:
			}
		}
	}()
	func() {
		defer close(end)
		f()
	}()
	all := <-taken
	slices.Sort(all)
	return all[len(all)*99/100].Round(time.Microsecond)
}

// reloadAll changes the TTL of all services.
func (n *node) reloadAll() string {
	n.ttl++
	n.writeConfig()
	n.forgetPeak()
	before, begun, c := n.used(), time.Now(), n.command([]string{"reload"})
	failure := ""
	if out, err := c.CombinedOutput(); err != nil { // on a slow machine the command gives up before the node is done
		failure = fmt.Sprintf("; the command failed after %s: %.200q", round(time.Since(begun)), out)
		n.await("the new TTL", 100*time.Millisecond, func() bool {
			r, err := dns.Exchange(new(dns.Msg).SetQuestion(name(0)+".", dns.TypeA), n.dns)
			return err == nil && len(r.Answer) > 0 && r.Answer[0].Header().Ttl == uint32(n.ttl)
		})
	}
	processor := n.used() - before + c.ProcessState.UserTime() + c.ProcessState.SystemTime()
	return fmt.Sprintf("%s, at most %s%s", took(time.Since(begun), processor), n.memory("VmHWM"), failure)
}

func (n *node) get(path string) string {
	n.b.Helper()
	before, begun := n.used(), time.Now()
	r, err := n.request(path)
	if err != nil {
		return fmt.Sprintf("failed after %s: %v", round(time.Since(begun)), err)
	}
	defer r.Body.Close()
	size, err := io.Copy(io.Discard, r.Body)
	wall := time.Since(begun)
	if err != nil || r.StatusCode != http.StatusOK {
		return fmt.Sprintf("failed after %s: %s %v", round(wall), r.Status, err)
	}
	return fmt.Sprintf("%s, %.1f MB", took(wall, n.used()-before), float64(size)/1e6)
}
