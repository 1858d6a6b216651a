package joining

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"sluice/internal/durable/smallfile"
	"sluice/internal/keyfile"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/restore"
	"sluice/runtime/start/join"
	"sluice/server/access/redact"
	restorecmd "sluice/server/cli/restore"
	"sluice/server/config"
)

const (
	sourceSetting   = "initial-restore"
	flagsSetting    = "initial-restore-flags"
	passwordSetting = "initial-root-password-file"

	passwordBytesMax = 72 // bcrypt's limit
)

// Enabled reports whether c has --initial-cluster-state=auto.
func Enabled(c *config.Config) bool { return c.InitialClusterState == "auto" }

// StartsEmpty reports whether c asks for an empty cluster, whatever saved states there are.
func StartsEmpty(c *config.Config) bool { return restorecmd.IsNone(c.Text(sourceSetting)) }

// Options returns the runtime's options for c.
func Options(c *config.Config, t *Transport) *join.Options {
	o := &join.Options{
		Transport: t, ClientCertificates: c.ClientTLS.ClientCertAuth || c.ClientTLS.TrustedCAFile != "",
		Founded: c.Founded,
	}
	o.Empty = StartsEmpty(c)
	if c.Text(sourceSetting) != "" && !o.Empty {
		o.Restore = func() (restore.Config, error) { return source(c) }
		o.Source, o.Latest = redact.Text(c.Text(sourceSetting)), restorecmd.IsLatest(c.Text(sourceSetting))
		if s, err := source(c); err == nil { // CheckLatest reports the error
			o.IdentityFile = s.Archive.IdentityFile
		}
	}
	if c.Text(passwordSetting) != "" {
		o.RootPassword = func() (string, error) { return readPassword(c) }
	}
	return o
}

func source(c *config.Config) (restore.Config, error) {
	s, err := restorecmd.ParseSource(c.Text(sourceSetting), c.Text(flagsSetting),
		c.Text("archive-endpoint"), c.Text("archive-credentials"))
	if s.ResetRootPassword && c.Text(passwordSetting) == "" {
		err = fmt.Errorf("--reset-root-password needs --%s", passwordSetting)
	}
	if err == nil && restorecmd.IsLatest(c.Text(sourceSetting)) {
		err = checkPlaces(c)
	}
	return s, err
}

// checkPlaces returns an error if latest has nowhere to look, or would not look everywhere.
func checkPlaces(c *config.Config) error {
	if source := unusablePlace(c); source != "" {
		return fmt.Errorf("latest could miss the newest state, because %s is unusable", source)
	}
	if c.Text("archive-url") == "" && c.Text("backup-dir") == "" {
		return errors.New("latest needs --archive-url or --backup-dir")
	}
	return nil
}

// unusablePlace returns an ignored setting of the archive or the backups, or "".
func unusablePlace(c *config.Config) string {
	for _, ignored := range c.Ignored {
		if name := strings.ToLower(ignored.Source); strings.Contains(name, "archive") || strings.Contains(name, "backup") {
			return ignored.Source
		}
	}
	return ""
}

// CheckLatest returns an error if this member could not bring the cluster back with --initial-restore=latest. It is
// for a member with data too, because the mistake would otherwise show only after the loss.
func CheckLatest(c *config.Config) (err error) {
	if founds(c) && restorecmd.IsLatest(c.Text(sourceSetting)) {
		_, err = source(c)
	}
	return err
}

// Pinned reports whether none or the source of one restore is still set, although the cluster saves newer states.
func Pinned(c *config.Config) bool {
	from := c.Text(sourceSetting)
	if from == "" || restorecmd.IsLatest(from) || c.Text("archive-url") == "" && c.Text("backup-dir") == "" {
		return false
	}
	if StartsEmpty(c) {
		return Enabled(c) || c.IsNewCluster()
	}
	if !Enabled(c) {
		return false
	}
	s, err := source(c)
	ownArchive := s.Archive.URL != "" && strings.TrimRight(from, "/") == strings.TrimRight(c.Text("archive-url"), "/")
	return err != nil || !ownArchive || s.Archive.History != "" || s.Target != replay.Target{}
}

// Pin identifies the setting while it is Pinned, and is empty otherwise.
func Pin(c *config.Config) restorable.Pin {
	if !Pinned(c) {
		return ""
	}
	return restorable.PinOf(redact.Text(c.Text(sourceSetting)), c.Text(flagsSetting))
}

// founds reports whether this member is certain to be the one that founds its cluster.
func founds(c *config.Config) bool {
	peers, _ := c.InitialPeers() // an error is reported elsewhere
	return Enabled(c) && len(peers) > 0 && c.Text("learner-role") == "voter" &&
		slices.Min(slices.Collect(maps.Keys(peers))) == c.Name
}

func readPassword(c *config.Config) (string, error) {
	path := c.Text(passwordSetting)
	content, err := smallfile.Settings.Read(path)
	password := strings.TrimRight(keyfile.Text(content), "\n")
	if c.ExactRootPassword && password != "" {
		password = string(content)
	}
	switch {
	case err != nil:
	case password == "":
		err = fmt.Errorf("%s is empty", path)
	case !c.ExactRootPassword && strings.ContainsAny(password, "\n\x00"):
		err = fmt.Errorf("%s must be one line of UTF-8 text", path)
	case len(password) > passwordBytesMax:
		err = fmt.Errorf("the password in %s is longer than %d bytes", path, passwordBytesMax)
	}
	return password, err
}

var errNeedsAuto = errors.New("needs --initial-cluster-state=auto")

// CheckState returns an error if c has a setting of the first state that --initial-cluster-state=new would not apply.
func CheckState(c *config.Config) error {
	for _, name := range []string{sourceSetting, flagsSetting, passwordSetting} {
		if c.IsNewCluster() && c.Text(name) != "" && (name != sourceSetting || !StartsEmpty(c)) {
			return fmt.Errorf("--%s %w", name, errNeedsAuto)
		}
	}
	return nil
}

// CheckSettings returns an error if a member without data would found another cluster than c asks for.
func CheckSettings(c *config.Config) error {
	switch {
	case !Enabled(c):
		err := CheckState(c)
		for _, ignored := range c.Ignored { // only a member with data may ignore these
			if errors.Is(ignored.Err, errNeedsAuto) {
				err = fmt.Errorf("%s %w", ignored.Source, errNeedsAuto)
			}
		}
		if err != nil {
			return fmt.Errorf("%w: set that, or remove the setting to found a cluster without it", err)
		}
	case c.ForceNewCluster: // it would join now, and split off at its next start
		return errors.New("--force-new-cluster is set, but this member has no data to continue from; " +
			"set it on one survivor only")
	case c.DiscoverySRV != "" || len(c.Discovery.Endpoints) > 0:
		return errors.New("--initial-cluster-state=auto needs all members in --initial-cluster, and cannot use discovery")
	case c.Text(flagsSetting) != "" && c.Text(sourceSetting) == "":
		return fmt.Errorf("--%s needs --%s", flagsSetting, sourceSetting)
	case c.Text(sourceSetting) == "" && unusablePlace(c) != "":
		return fmt.Errorf("this member cannot look for a saved state, because %s is unusable: correct it, or allow an "+
			"empty cluster with --initial-restore=none", unusablePlace(c))
	}
	return nil
}

// CheckFiles reports on the files that a member without data needs if it founds the cluster.
func CheckFiles(c *config.Config, report func(setting string, err error)) {
	if !founds(c) {
		return
	}
	if c.Text(passwordSetting) != "" {
		_, err := readPassword(c)
		report(passwordSetting, err)
	}
	if from := c.Text(sourceSetting); from != "" && !restorecmd.IsLatest(from) && !StartsEmpty(c) {
		// latest is left out, because it waits for its key.
		s, err := source(c)
		report(sourceSetting, errors.Join(err, checkReadable(s.File), checkReadable(s.Archive.IdentityFile)))
	}
}

func checkReadable(path string) error {
	if path == "" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}
