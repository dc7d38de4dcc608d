package notify

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// Run runs a command. It returns an error if the command was not started or was killed, but not for exit codes.
type Run func(context.Context, process.Command) (process.Output, error)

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
	out, err := s.Run(ctx, process.Command{Argv: s.Argv, Stdin: encode(m), Env: []string{
		"ROTA_EVENT=" + m.Event, "ROTA_TITLE=" + m.Title, "ROTA_NODE=" + m.Node,
	}})
	if err == nil && out.Code != 0 {
		str := fmt.Sprintf("%s ended with exit code %d", s.Argv[0], out.Code)
		if said := strings.TrimSpace(string(out.Stderr)); said != "" {
			str += ": " + cutAtSpace(text.HideArgumentsIn(said, s.Argv), maxReply)
		}
		err = errors.New(text.CleanReason("%s", str))
	}
	return "", err
}
