package archive

import (
	"cmp"
	"crypto/fips140"
	"errors"
	"path"
	"strings"
	"time"
	"unicode"

	"filippo.io/age"

	"sluice/internal/keyfile"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

// Options are the archive's settings.
type Options struct {
	store.Location               // an empty URL turns the archive off
	Recipients     string        // comma-separated age public keys; empty or "none" for no encryption
	Keep           time.Duration // how far back a restore must reach; 0 keeps everything
	Interval       time.Duration // between uploads of the log; 0 is one second
}

func (o Options) keys() []string {
	if strings.TrimSpace(o.Recipients) == format.Plain {
		return nil
	}
	var keys []string
	for line := range strings.Lines(keyfile.Text([]byte(o.Recipients))) {
		line, _, _ = strings.Cut(line, "#")
		keys = append(keys, strings.FieldsFunc(line, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })...)
	}
	return keys
}

// Open validates the options and returns what they name. It neither writes nor uses the network.
func (o Options) Open() (s store.Store, recipients []age.Recipient, err error) {
	if o.Recipients != "" && strings.TrimSpace(o.Recipients) != format.Plain {
		if fips140.Enforced() {
			return nil, nil, errors.New("--archive-recipient cannot be used in FIPS mode, because age's algorithms are " +
				"not approved: --archive-sse has the store encrypt")
		}
		recipients, err = age.ParseRecipients(strings.NewReader(strings.Join(o.keys(), "\n")))
		if err == nil { // some kinds of keys cannot be combined
			err = (&format.Encoder{Recipients: recipients}).Begin()
		}
		if err != nil { // its text is left out, because it may quote a private key
			return nil, nil, errors.New("--archive-recipient must be public keys from age-keygen, all of one kind, or none")
		}
	}
	s, err = store.Open(o.Location)
	return s, recipients, err
}

// Check returns the error of Open, or nil if the archive is off.
func (o Options) Check() (err error) {
	if o.URL != "" {
		_, _, err = o.Open()
	}
	return err
}

// CheckFiles is a stricter Check, for a configuration that is not running yet. It also fails for a directory or
// credentials that a member would keep waiting for. writable checks a directory that may still have to be made.
func (o Options) CheckFiles(writable func(dir string) error) error {
	if err := o.Check(); err != nil || o.URL == "" {
		return err
	}
	return store.CheckFiles(o.Location, writable)
}

// Configure opens the options, and returns the part of a Config that they determine.
func Configure(o Options) (Config, error) {
	s, recipients, err := o.Open()
	return Config{
		Store: s, Create: func() error { return store.Create(o.Location) }, Location: path.Clean(o.URL),
		Recipients: recipients, Keys: format.Fingerprint(o.keys()), MayBePlain: o.Recipients != "" && recipients == nil,
		Keep: o.Keep, Interval: cmp.Or(o.Interval, tick),
		Wall: func(now time.Time) time.Time { return now.Round(0) },
	}, err
}
