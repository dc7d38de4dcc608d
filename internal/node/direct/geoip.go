package direct

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// CheckGeoIP reads the database of dns.geoip, if there is one. The warning names the areas of sites that can match no client.
func CheckGeoIP(cfg *config.Config) (warning string, err error) {
	if cfg.DNS == nil || cfg.DNS.GeoIP == "" {
		return "", nil
	}
	db, err := geo.Read(cfg.DNS.GeoIP)
	if err != nil {
		return "", err
	}
	var missing []string
	hint := ""
	for _, a := range db.Locations.Missing(cfg.WrittenSites) {
		missing = append(missing, string(a))
		if len(a) > 2 && a.Continent() != "" {
			hint = "; regions need a database of cities with codes of ISO 3166-2, such as GeoLite2-City"
		}
	}
	if missing == nil {
		return "", nil
	}
	return fmt.Sprintf("sites serve %s, but %s has no address there%s", humanize.Names(missing, 10), cfg.DNS.GeoIP, hint), nil
}

func geoIPFindings(cfg *config.Config) (out []firststeps.Finding) {
	switch warning, err := CheckGeoIP(cfg); {
	case err != nil:
		return []firststeps.Finding{{Fault: true, About: "dns.geoip", Text: err.Error()}}
	case warning != "":
		out = append(out, firststeps.Finding{About: "dns.geoip", Text: warning})
	}
	if cfg.DNS != nil && filepath.IsAbs(cfg.DNS.GeoIP) && UnitInstalled() {
		if info, err := os.Stat(cfg.DNS.GeoIP); err == nil {
			out = append(out, firststeps.UnitReads(cfg.DNS.GeoIP, info.Mode())...)
		}
	}
	return out
}
