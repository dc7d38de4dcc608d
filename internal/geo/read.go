package geo

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"
	"unicode/utf8"

	"github.com/oschwald/maxminddb-golang/v2"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits of a database. The size does not limit the networks, because nodes of the search tree can share their children.
const (
	maxSize     = 512 << 20
	maxNetworks = 50_000_000
)

// Database is the content of a file.
type Database struct {
	Locations *clients.Locations
	Hash      string // SHA-256 of the file
	Built     time.Time
}

// Read reads a database. The error names the file.
func Read(path string) (Database, error) { return readUnless(path, Database{}) }

// readUnless returns known if the file has that content.
func readUnless(path string, known Database) (Database, error) {
	content, err := readWhole(path)
	if err != nil {
		return Database{}, err
	}
	hash := fmt.Sprintf("%x", sha256.Sum256(content))
	if hash == known.Hash {
		return known, nil
	}
	db, err := parse(content)
	if err != nil {
		return Database{}, fmt.Errorf("%s %w", path, err)
	}
	db.Hash = hash
	return db, nil
}

func readWhole(path string) ([]byte, error) {
	info, err := os.Stat(path) // opening a pipe would block
	switch {
	case err != nil:
		return nil, &fs.PathError{Op: "open", Path: path, Err: errors.Unwrap(err)}
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is no regular file: want the path of a .mmdb file", path)
	case info.Size() > maxSize:
		return nil, fmt.Errorf("%s is larger than %d MiB: use a database of countries", path, maxSize>>20)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content := make([]byte, info.Size())
	_, err = io.ReadFull(f, content)
	if after, _ := f.Stat(); !sameVersion(info, after) {
		return nil, fmt.Errorf("%s changed while it was read: write a new file, and rename it", path)
	}
	return content, err
}

// sameVersion reports whether a file looks unchanged. Nil stands for a missing file.
func sameVersion(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// parse returns errors that continue the name of the file.
func parse(content []byte) (Database, error) {
	if err := checkUnpacked(content); err != nil { // an archive may contain the mark by which the library knows a database
		return Database{}, err
	}
	r, err := maxminddb.OpenBytes(content)
	if err != nil {
		return Database{}, whyNoDatabase(content)
	}
	locations, hasCountries, err := readNetworks(r)
	switch {
	case err != nil:
		return Database{}, fmt.Errorf("is damaged, or has an unknown layout (%s): download it again", text.CleanReason("%v", err))
	case !hasCountries:
		return Database{}, fmt.Errorf("has no countries (its type is %.60q): want a database of countries or cities, with country.iso_code or country_code", r.Metadata.DatabaseType)
	}
	db := Database{Locations: locations}
	if built := r.Metadata.BuildTime().UTC(); built.Unix() > 0 && built.Year() <= 9999 { // JSON has no later years
		db.Built = built
	}
	return db, nil
}

func checkUnpacked(content []byte) error {
	for _, archive := range []struct {
		at           int
		mark, unpack string
	}{
		{0, "\x1f\x8b\x08", "gunzip, or a .tar.gz with tar -xf"},
		{0, "\xfd7zXZ", "unxz"},
		{0, "PK\x03\x04", "unzip"},
		{257, "ustar", "tar -xf"},
	} {
		if len(content) > archive.at && bytes.HasPrefix(content[archive.at:], []byte(archive.mark)) {
			return fmt.Errorf("is an archive: unpack it with %s, and use the .mmdb file", archive.unpack)
		}
	}
	return nil
}

// whyNoDatabase recognizes the usual wrong downloads. It does not quote text: the path may name a secret by mistake, and the status is shown to others.
func whyNoDatabase(content []byte) error {
	line, _, _ := bytes.Cut(bytes.TrimSpace(content[:min(len(content), 1024)]), []byte("\n"))
	switch {
	case len(content) == 0:
		return errors.New("is empty: download it again")
	case bytes.HasPrefix(line, []byte("<")):
		return errors.New("is a web page, not a database: check the address of the download, and follow redirects (curl -fL)")
	case utf8.Valid(line) && !bytes.Contains(line, []byte{0}):
		return errors.New("is text, such as CSV or the error message of a download: want a database in MaxMind format (.mmdb)")
	case bytes.HasPrefix(content, []byte{1, 0, 0}): // the first pointer of a tree, in little-endian order
		return errors.New("has the old format of GeoIP.dat: want a database in MaxMind format (.mmdb)")
	}
	return errors.New("is incomplete, or not in MaxMind format (.mmdb): download it again")
}

func readNetworks(r *maxminddb.Reader) (_ *clients.Locations, hasCountries bool, _ error) {
	b, count := clients.NewLocationsBuilder(), 0
	numbers := map[uintptr]uint16{} // by the offset of a record, which many networks share
	for network := range r.Networks(maxminddb.IncludeNetworksWithoutData()) {
		if count++; count > maxNetworks {
			return nil, false, fmt.Errorf("more than %d networks", maxNetworks)
		}
		if err := network.Err(); err != nil {
			return nil, false, err
		}
		if !network.Found() {
			continue
		}
		number, known := numbers[network.Offset()]
		if !known {
			l, err := locationOf(network)
			if err == nil {
				number, err = b.Number(l)
			}
			if err != nil {
				return nil, false, err
			}
			numbers[network.Offset()], hasCountries = number, hasCountries || l.Country != ""
		}
		b.Add(network.Prefix(), number)
	}
	return b.Locations(), hasCountries, nil
}

// flatRecord is the layout of ip-location-db.
type flatRecord struct {
	Country   string `maxminddb:"country_code"`
	Continent string `maxminddb:"continent_code"`
}

// nestedRecord is the layout of MaxMind.
type nestedRecord struct {
	Continent struct {
		Code string `maxminddb:"code"`
	} `maxminddb:"continent"`
	Country      isoCode   `maxminddb:"country"`
	Subdivisions []isoCode `maxminddb:"subdivisions"` // the largest first
}

type isoCode struct {
	Code string `maxminddb:"iso_code"`
}

func locationOf(network maxminddb.Result) (l clients.Location, err error) {
	var flat flatRecord
	var nested nestedRecord
	if err = network.Decode(&flat); err == nil && flat == (flatRecord{}) { // a flat record may have a name under the key "country"
		err = network.Decode(&nested)
	}
	code := cmp.Or(flat.Country, nested.Country.Code)
	if len(code) == 2 {
		l.Country, _ = rota.ParseArea(code) // databases also have codes such as ZZ for unknown, and EU
	}
	l.Continent = cmp.Or(rota.ContinentOfCode(cmp.Or(flat.Continent, nested.Continent.Code)), l.Country.Continent(), rota.ContinentOfCode(code))
	for i, region := range []*rota.Area{&l.Region, &l.Subregion} {
		if i < len(nested.Subdivisions) && l.Country != "" {
			*region, _ = rota.ParseArea(code + "-" + nested.Subdivisions[i].Code) // some have only a name
		}
	}
	return l, err
}
