package initconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/util/text"
)

// writeFirstConfig checks and writes the configuration, and says what to do next.
func (r *run) writeFirstConfig(ctx context.Context, services []firststeps.Service) error {
	str := firststeps.Configuration(services)
	if _, err := parseWithoutSecrets(cmp.Or(strings.TrimPrefix(r.Output, "-"), DefaultOutput), str); err != nil {
		return fmt.Errorf("the configuration would not be valid: %w\n%s", err, str)
	}
	switch _, err := os.Stat(r.Output); {
	case r.Output == "-":
		if _, err := io.WriteString(r.Out, str); err != nil {
			return err
		}
	case err == nil && r.Force:
		if err := r.replaceConfig(ctx, str, services); err != nil {
			return err
		}
	default:
		r.moment = r.momentOf(ctx, str, services)
		r.warnOfLiveChange(services)
		f, err := os.OpenFile(r.Output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteString(str)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	r.sayDelegations(services)
	verdict := ""
	if r.Output != "-" {
		if r.Systemd {
			if err := os.Chmod(r.Output, 0o644); err != nil { // for the unit's user, whatever the umask is; the file has no secret
				return err
			}
		}
		verdict = fmt.Sprintf("%s is written. %s\n", text.ShellWord(r.Output), r.moment.effect())
	}
	return r.sayNextSteps(services, verdict)
}

func (r *run) sayDelegations(services []firststeps.Service) {
	needsNone := func(s firststeps.Service) bool { return !s.Delegated() || r.existing.Serves(s.Name) }
	switch own := slices.DeleteFunc(slices.Clone(services), needsNone); len(own) {
	case 0:
	case 1:
		r.say("rota's own name server answers for %s: comments in the file say how to delegate the name.", serviceNames(own))
	default:
		r.say("rota's own name server answers for %s: comments in the file say how to delegate the names.", serviceNames(own))
	}
}

// parseWithoutSecrets also reads a checkout, which has neither the secrets nor the file of a node.
func parseWithoutSecrets(path, text string) (*config.Config, error) {
	return config.Parse(path, []byte(text), build.WithKinds(config.Options{NoSecrets: true, Checkout: true}))
}
