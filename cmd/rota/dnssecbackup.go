package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const keysAreLocal = "%w; private keys are never sent through the API, so run this command on a node"

func newSaveKeysCommand(ui *console, g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "save FILE|-", Short: "Save the private keys of all zones from the data directory of a running node", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := g.LocalDirectory()
			if err != nil {
				return fmt.Errorf(keysAreLocal, err)
			}
			var zones api.List[api.SignedZoneView]
			if err := g.ask(cmd.Context(), http.MethodGet, dnssecPath, nil, nil, &zones); err != nil {
				return err
			}
			if len(zones.Items) == 0 {
				return errors.New(noSignedZone)
			}
			signing := map[rota.Name][]uint16{}
			for _, z := range zones.Items {
				zone, err := rota.ParseName(z.Zone)
				if err != nil {
					return err
				}
				for _, k := range z.Keys {
					if k.Step != dnssec.KeyNew {
						signing[zone] = append(signing[zone], k.Tag)
					}
				}
				if signing[zone] == nil {
					ui.say("warning: zone %s has no key to save yet: see `rota dnssec status`", zone.Short())
				}
			}
			if len(signing) == 0 {
				return errors.New("nothing was saved, because no zone has a key")
			}
			keys, err := zonekeys.Backup(dir, signing)
			if err != nil {
				return err
			}
			earlier, err := readReplacedFile(cmd, args[0])
			if err == nil && len(earlier) > 0 {
				err = zonekeys.CheckReplaceable(dir, earlier)
			}
			if err != nil {
				return fmt.Errorf("%s was not replaced: %w", args[0], err)
			}
			return writeSavedFile(ui, args[0], bytes.NewReader(keys))
		},
	}
}

func newRestoreKeysCommand(ui *console, g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "restore FILE|-", Short: "Add saved private keys to the data directory, for the next start", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := g.LocalDirectory()
			if err != nil && (dir == "" || !errors.Is(err, fs.ErrNotExist)) { // a new machine has no directory yet
				return fmt.Errorf(keysAreLocal, err)
			}
			content, name, err := readSavedFile(cmd, args[0])
			if err != nil {
				return err
			}
			zones, err := zonekeys.Restore(dir, content)
			if err != nil {
				return fmt.Errorf("%s was not restored: %w", name, err)
			}
			if _, err := os.Stat(filepath.Join(dir, zonekeys.KeysFile)); err == nil {
				ui.say("warning: if a zone already has a new key, rota switches to the restored key only if the parent has the restored key's DS record. To use the restored key anyway, restart rota, run `rota dnssec export ZONE DIRECTORY`, and set dnssec.key to that key's file")
			}
			return ui.printf("added the keys of %s to %s: start or restart rota\n", humanize.Count(len(zones), "zone"), dir)
		},
	}
}

// printPrivateKeys prints the private files one after the other. Their names go to the standard error, so that the output for one key is its file.
func printPrivateKeys(ui *console, keys []zonekeys.File) error {
	for _, k := range keys {
		if strings.HasSuffix(k.Name, ".private") {
			ui.say("%s", k.Name)
			if err := ui.printf("%s", k.Text); err != nil {
				return err
			}
		}
	}
	return nil
}
