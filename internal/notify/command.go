package notify

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Command is a command that internal/util/process runs.
type Command struct {
	Argv  []string // absolute path of the program, and arguments
	Env   []string
	Stdin []byte
}

// Run runs a command. code is its exit code, and stderr the beginning of its error output.
type Run func(ctx context.Context, c Command) (code int, stderr []byte, err error)

// CommandSender runs a command for each message, which is JSON on its standard input.
type CommandSender struct {
	Argv []string
	Run  Run
}

func newCommand() settings.Receiver { return &CommandSender{} }

// Keys declares the configuration keys.
func (s *CommandSender) Keys(k settings.ReceiverKeys) {
	k.Command(&s.Argv, "command", settings.Required,
		"Program and arguments; no shell reads them. The message is JSON on its standard input.")
}

func (s *CommandSender) open(run Run) Sender { return &CommandSender{Argv: s.Argv, Run: run} }

// Send runs the command. Any exit code but 0 is an error.
func (s *CommandSender) Send(ctx context.Context, m Message) (string, error) {
	code, stderr, err := s.Run(ctx, Command{Argv: s.Argv, Stdin: encode(m), Env: []string{
		"ROTA_EVENT=" + m.Event, "ROTA_TITLE=" + m.Title, "ROTA_NODE=" + m.Node,
	}})
	if err == nil && code != 0 {
		str := fmt.Sprintf("%s ended with exit code %d", s.Argv[0], code)
		if said := strings.TrimSpace(string(stderr)); said != "" {
			str += ": " + cut(said, maxReply)
		}
		err = errors.New(text.CleanReason("%s", str))
	}
	return "", err
}
