package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Timing of `rota top`.
const (
	topRedraw  = time.Second      // shortest time between two requests for the state, and the time between two redraws of ages
	topRefresh = 10 * time.Second // time after which the state is read again without an event, because latencies and silent nodes are no events
)

// screen is what `rota top` shows.
type screen struct {
	state   topState
	failure error // of the last request; nil: none
	all     bool  // also show services and endpoints that are up
	byName  bool  // sort by name, not by severity
}

// topState is what `rota top` reads from the node.
type topState struct {
	*view.Selection
	digest *status.Digest // nil: only some services are selected
}

func readTopState(ctx context.Context, cl *client.Client, match string) (s topState, err error) {
	if s.Selection, err = view.ReadSelection(ctx, cl, match); err != nil || match != "" {
		return s, err
	}
	err = cl.Get(ctx, "/api/v1/digest", nil, &s.digest)
	return s, err
}

func newTopCommand(ui *console, g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "top [MATCH]", Short: "Show problems, services and endpoints live in the terminal", Args: cobra.MaximumNArgs(1),
		Long: "Show a live view with the headline of `rota status`, each failing server, and as many names as fit. " +
			"Press `a` to hide everything that is up, `n` to sort by name, or `q` to quit.\n\n" +
			"If the output is not a terminal, the command prints the overview once and exits." + matchHelp,
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := g.client()
		if err != nil {
			return err
		}
		match := strings.Join(args, "")
		s := &screen{all: true}
		if !ui.terminal {
			if s.state.Selection, err = view.ReadSelection(cmd.Context(), cl, match); err != nil {
				return err
			}
			return ui.println(strings.Join(s.linesForScripts(ui.now()), "\n"))
		}
		if s.state, err = readTopState(cmd.Context(), cl, match); err != nil {
			return err
		}
		out, ok := ui.out.(*os.File)
		if !ok || ui.in == nil { // nobody could press a key
			return ui.verbatim(strings.Join(s.lines(view.Screen{Width: ui.screen.Width}, ui.now()), "\n") + "\n")
		}
		return runTop(cmd.Context(), ui, cl, match, s, out)
	}
	return c
}

// runTop redraws the screen until the user quits, and leaves the terminal as it was.
func runTop(ctx context.Context, ui *console, cl *client.Client, match string, s *screen, out *os.File) error {
	before, err := term.MakeRaw(int(os.Stdin.Fd()))
	if err != nil {
		return fmt.Errorf("terminal: %w", err)
	}
	const begin, end = "\x1b[?1049h\x1b[?25l", "\x1b[?25h\x1b[?1049l" // another screen without a cursor, and back
	defer func() {
		_, _ = io.WriteString(out, end)
		_ = term.Restore(int(os.Stdin.Fd()), before)
	}()
	if _, err := io.WriteString(out, begin); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cl.Stale = nil // a warning would be written into the screen; the list of problems has it
	keys, events, resized := make(chan byte), make(chan struct{}, 1), make(chan os.Signal, 1)
	signal.Notify(resized, syscall.SIGWINCH)
	defer signal.Stop(resized)
	go readKeys(ctx, os.Stdin, keys) // its last read ends with the process
	go func() {
		for ctx.Err() == nil { // without a node, the state is read again after topRefresh
			_ = cl.FollowEvents(ctx, url.Values{"limit": {"1"}}, func([]byte) error {
				select {
				case events <- struct{}{}:
				default: // it will be read again anyway
				}
				return nil
			})
			time.Sleep(topRedraw)
		}
	}()
	type answer struct {
		state topState
		err   error
	}
	answers := make(chan answer, 1)
	tick := time.NewTicker(topRedraw)
	defer tick.Stop()
	asked, asking, due := time.Now(), false, false
	for {
		if width, height, err := term.GetSize(int(out.Fd())); err == nil {
			text := strings.Join(s.lines(view.Screen{Width: width, Height: height}, ui.now()), "\x1b[K\r\n")
			if _, err := io.WriteString(out, "\x1b[H"+text+"\x1b[K\x1b[J"); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-resized:
		case <-events:
			due = true
			continue
		case k := <-keys:
			switch k {
			case 'q', 'Q', 3, 4: // Ctrl-C and Ctrl-D
				return nil
			case 'a':
				s.all = !s.all
			case 'n':
				s.byName = !s.byName
			}
		case x := <-answers:
			asking = false
			if s.failure = x.err; x.err == nil {
				s.state = x.state
			}
		case <-tick.C:
			if since := time.Since(asked); !asking && (due || since >= topRefresh) {
				asked, asking, due = time.Now(), true, false
				go func() {
					state, err := readTopState(ctx, cl, match)
					answers <- answer{state, err}
				}()
			}
		}
	}
}

func readKeys(ctx context.Context, in io.Reader, keys chan<- byte) {
	b := make([]byte, 1)
	for {
		if n, err := in.Read(b); err != nil || n == 0 {
			b[0] = 'q' // the terminal is gone
		}
		select {
		case keys <- b[0]:
		case <-ctx.Done():
			return
		}
	}
}

// linesForScripts returns the overview in the layout and with the words of earlier releases.
func (s *screen) linesForScripts(now time.Time) []string {
	var problems []string
	for i := range s.state.Problems {
		p := &s.state.Problems[i]
		problems = append(problems, topProblemLabel(p.Word())+topProblemText(p, now))
	}
	word := func(x *status.ServiceView) string { return view.ServiceStatusText(*x) }
	wholeAnswer := func(addresses []string) string { return strings.Join(addresses, " ") }
	services := topServiceTable(s.services(), view.Screen{}, word, wholeAnswer, now)

	endpoints := &view.Table{Head: []string{"ENDPOINT", "STATUS", "LATENCY", "SINCE", "SERVICE", "WHY"}}
	for _, e := range slices.SortedStableFunc(slices.Values(s.state.Endpoints), worstEndpointFirst) {
		endpoints.Add(e.AddressText(), view.EndpointStatusText(&e), view.LatencyText(&e), view.Age(e.Since, now), e.Service, e.Why)
	}
	out := []string{view.RememberedText(s.state.Problems) + view.TotalsText(s.state.Services)}
	for _, part := range [][]string{problems, services.Lines(), endpoints.Lines()} {
		if len(part) > 0 {
			out = append(append(out, ""), part...)
		}
	}
	for i := range out {
		out[i] = strings.ReplaceAll(view.Printable(out[i]), "\n", " ")
	}
	return out
}

func topProblemLabel(word string) string { return fmt.Sprintf("%-11s ", word) }

func topProblemText(p *problem.Problem, now time.Time) string {
	if p.Since.IsZero() {
		return p.Subject + ": " + p.Text
	}
	return p.Subject + ", for " + view.Age(p.Since, now) + ": " + p.Text
}

// services returns the services that the user wants to see, in the chosen order.
func (s *screen) services() []status.ServiceView {
	services := slices.Clone(s.state.Services)
	if !s.all {
		services = slices.DeleteFunc(services, func(x status.ServiceView) bool { return !status.IsBad(x) })
	}
	slices.SortStableFunc(services, func(x, y status.ServiceView) int {
		if s.byName {
			return cmp.Compare(x.Service, y.Service)
		}
		return status.CompareServices(x, y)
	})
	return services
}

func topServiceTable(
	services []status.ServiceView, window view.Screen, word func(*status.ServiceView) string, answer func([]string) string, now time.Time,
) *view.Table {
	t := &view.Table{
		Head:   []string{"SERVICE", "STATUS", "UP", "CHANGED", "ANSWER"},
		Screen: window, Spare: []string{"CHANGED"}, Long: "ANSWER",
	}
	for i := range services {
		x := &services[i]
		up := fmt.Sprintf("%d/%d", x.Up, x.Endpoints)
		t.Add(x.Service, word(x), up, view.Age(x.LastChange(), now), answer(x.ShownClients())+view.WantedMark(x))
	}
	return t
}

func isFine(e status.EndpointView) bool {
	return (e.Verdict == rota.Up || e.Expected) && e.Override == nil
}

// worstEndpointFirst sorts endpoints with the same state by latency, the slowest first.
func worstEndpointFirst(x, y status.EndpointView) int {
	return cmp.Or(cmp.Compare(view.EndpointRank(&x), view.EndpointRank(&y)), cmp.Compare(y.Took, x.Took))
}
