package daemon

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"sluice/internal/keyfile"
	"sluice/runtime/address"
	"sluice/server/access/jwt"
	"sluice/server/admin/adminsocket"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
	"sluice/server/daemon/joining"
	"sluice/server/logging"
	"sluice/server/memory"
)

// CheckResult is the result of checking one thing that a configuration names.
type CheckResult struct {
	Subject string // the settings that name it
	Err     error
	Warning string
}

// Check finds the problems that would stop a member or make it ignore a setting, as far as that is possible without
// writing a file, opening the member's data or using the network. It completes c as Listen does.
func Check(c *config.Config, features []Feature, now time.Time) (results []CheckResult) {
	add := func(subject string, err error) { results = append(results, CheckResult{Subject: subject, Err: err}) }
	ignoreUnusable(c, features)
	for _, ignored := range c.Ignored {
		add(ignored.Source, ignored.Err)
	}
	initialized, err := inspectDataDir(c, zap.NewNop())
	if err == nil {
		err = checkDirectory(filepath.Join(c.DataDir, "member"))
	}
	add("data-dir", err)
	if c.WALDir != "" {
		add("wal-dir", checkDirectory(c.WALDir))
	}
	err = prepare(c, initialized)
	add("settings", errors.Join(err, checkPeerCertificate(c), checkAutoTLS(c)))
	if err == nil && !initialized && c.DiscoverySRV == "" {
		add("initial-cluster", checkInitialCluster(c))
		joining.CheckFiles(c, add)
	}
	if err := joining.CheckLatest(c); err != nil {
		add("initial-restore", err)
	}
	for _, output := range c.LogOutputs {
		if IsLogFile(output) {
			add("log-outputs", CheckLogFile(logging.FilePath(output), c.LogRotation))
		}
	}
	for _, f := range features {
		if f.Check == nil {
			continue
		}
		if result := f.Check(c); result.Subject != "" {
			results = append(results, result)
		}
	}
	if archive := archiveOptions(c); archive.URL != "" {
		subject := "archive-url"
		if archive.Credentials != "" {
			subject += ", archive-credentials"
		}
		add(subject, archive.CheckFiles(checkDirectory))
	}
	if dir := c.Text("backup-dir"); dir != "" {
		add("backup-dir", checkDirectory(dir))
	}
	if c.Text("admin-socket") != "" {
		add("admin-socket", cmp.Or(adminsocket.CheckPath(c.Text("admin-socket")), checkDirectory(filepath.Dir(c.Text("admin-socket")))))
	}
	if c.TokenKind == "jwt" {
		add("auth-token", checkTokenKeys(c))
	}
	return slices.Concat(results, checkSockets(c), checkTLSFiles(c, now))
}

// checkSockets checks the directories of the Unix sockets among the listen URLs. The member does not create them.
func checkSockets(c *config.Config) (results []CheckResult) {
	check := func(setting string, urls config.URLs) {
		for _, u := range urls {
			if path, ok := config.Unix(u); ok && !strings.HasPrefix(path, "@") {
				results = append(results, CheckResult{Subject: setting, Err: checkWritable(filepath.Dir(path))})
			}
		}
	}
	check("listen-peer-urls", c.ListenPeerURLs)
	check("listen-client-urls", c.ListenClientURLs)
	check("listen-client-http-urls", c.ListenClientHTTPURLs)
	check("listen-metrics-urls", c.ListenMetricsURLs)
	return results
}

// DerivedSettings returns the settings whose values a memory limit changes.
func DerivedSettings(c *config.Config, limit memory.Limit) map[string]int64 {
	return memoryPlan(c, limit).Derived
}

func prepare(c *config.Config, initialized bool) error {
	if initialized {
		return c.PrepareRestart()
	}
	return cmp.Or(c.Prepare(), joining.CheckSettings(c))
}

func checkPeerCertificate(c *config.Config) error {
	if slices.ContainsFunc(c.ListenPeerURLs, config.Secure) && c.PeerTLS.Empty() && !c.PeerAutoTLS {
		return errors.New("a peer URL uses TLS, but neither --peer-cert-file nor --peer-auto-tls is set")
	}
	return nil
}

// checkAutoTLS checks that the member can generate the certificates that it lacks.
func checkAutoTLS(c *config.Config) error {
	lacks := func(auto bool, given config.TLS, side string) bool {
		cert, key := certificateFiles(fixturesDir(c, side))
		return auto && given.Empty() && (!hasContent(cert) || !hasContent(key))
	}
	generates := lacks(c.ClientAutoTLS, c.ClientTLS, "client") || lacks(c.PeerAutoTLS, c.PeerTLS, "peer")
	if generates && c.SelfSignedCertValid == 0 {
		return errNoValidity
	}
	return nil
}

// checkInitialCluster looks for this member in the initial cluster. It compares URLs only if none needs DNS.
func checkInitialCluster(c *config.Config) error {
	peers, err := c.InitialPeers()
	if err != nil {
		return err
	}
	listed, ok := peers[c.Name]
	if !ok {
		return fmt.Errorf("no member is named %q", c.Name)
	}
	needsDNS := func(u url.URL) bool {
		_, err := netip.ParseAddr(u.Hostname())
		_, socket := config.Unix(u)
		return err != nil && !socket && address.Host(u.Hostname()) != "localhost"
	}
	if c.InitialClusterState == "existing" || slices.ContainsFunc(slices.Concat(listed, c.AdvertisePeerURLs), needsDNS) {
		return nil
	}
	if !slices.Equal(address.URLs(listed.Strings()), address.URLs(c.AdvertisePeerURLs.Strings())) {
		return fmt.Errorf("member %q has %s, but --initial-advertise-peer-urls is %s",
			c.Name, listed, c.AdvertisePeerURLs)
	}
	return nil
}

// checkDirectory checks that the member can use or create a directory.
func checkDirectory(path string) error {
	for {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist) && filepath.Dir(path) != path:
			if _, err := os.Lstat(path); err == nil {
				return fmt.Errorf("%s is a link to a missing directory", path)
			}
			path = filepath.Dir(path)
		case err != nil:
			return err
		case !info.IsDir():
			return fmt.Errorf("%s is not a directory", path)
		default:
			return checkWritable(path)
		}
	}
}

// checkWritable checks that the member can create files in an existing directory.
func checkWritable(dir string) error {
	if holdsNoFiles(dir) {
		return fmt.Errorf("cannot write to %s: its file system holds no ordinary files", dir)
	}
	return checkAccess(dir, unix.W_OK|unix.X_OK)
}

func checkAccess(path string, mode uint32) error {
	if err := unix.Access(path, mode); err != nil {
		return fmt.Errorf("cannot write to %s: %w", path, err)
	}
	return nil
}

// CheckLogOutputs returns an error if one of the log outputs cannot be opened. It creates no file.
func CheckLogOutputs(c *config.Config) (err error) {
	for _, output := range c.LogOutputs {
		if IsLogFile(output) {
			err = errors.Join(err, CheckLogFile(logging.FilePath(output), c.LogRotation))
		} else if output == config.JournalOutput {
			err = errors.Join(err, logging.CheckJournal())
		}
	}
	return err
}

// IsLogFile reports whether one of --log-outputs names a file.
func IsLogFile(output string) bool {
	return !slices.Contains([]string{"default", "stderr", "stdout", config.JournalOutput}, output)
}

// CheckLogFile returns an error if a log cannot be opened at path. It creates no file.
func CheckLogFile(path string, rotated bool) error {
	switch info, err := os.Stat(path); {
	case path == "":
		return errors.New("an output is empty")
	case err == nil && info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	case err == nil:
		return checkAccess(path, unix.W_OK)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case rotated: // rotation creates missing directories
		return checkDirectory(filepath.Dir(path))
	}
	return checkWritable(filepath.Dir(path))
}

func checkTLSFiles(c *config.Config, now time.Time) (results []CheckResult) {
	file := func(setting string) string {
		path, _ := c.Effective(setting)
		return path
	}
	for _, pair := range [][2]string{
		{"cert-file", "key-file"}, {"peer-cert-file", "peer-key-file"},
		{"peer-client-cert-file", "peer-client-key-file"}, {"discovery-cert", "discovery-key"},
		{"trace-cert-file", "trace-key-file"},
	} {
		if cert, key := file(pair[0]), file(pair[1]); cert != "" || key != "" {
			results = append(results, CheckResult{Subject: pair[0] + ", " + pair[1], Err: checkKeyPair(cert, key, now)})
		}
	}
	for _, setting := range []string{
		"trusted-ca-file", "peer-trusted-ca-file", "discovery-cacert", "trace-trusted-ca-file",
	} {
		if path := file(setting); path != "" {
			results = append(results, CheckResult{Subject: setting, Err: keyfile.AddCAs(x509.NewCertPool(), path)})
		}
	}
	for _, setting := range []string{"client-crl-file", "peer-crl-file"} {
		if path := file(setting); path != "" {
			results = append(results, CheckResult{Subject: setting, Err: checkRevocations(path)})
		}
	}
	return results
}

func checkRevocations(path string) error {
	file, err := keyfile.Read(path)
	if err == nil {
		_, err = file.RevocationLists()
	}
	return err
}

// checkTokenKeys is stricter than a start, which skips the unusable parts of a file.
func checkTokenKeys(c *config.Config) error {
	privatePath, publicPath := c.TokenOptions["priv-key"], c.TokenOptions["pub-key"]
	_, err := jwt.New(c.TokenOptions, time.Now)
	if err != nil || !usesPEMKeys(c) || !tlsconfig.Rereadable(privatePath, publicPath) {
		return err
	}
	private, errPrivate := keyfile.Read(privatePath)
	public, errPublic := keyfile.Read(publicPath)
	_, _, err = keyfile.SigningKeys(private, public)
	return cmp.Or(errPrivate, errPublic, err)
}

func checkKeyPair(certFile, keyFile string, now time.Time) error {
	pair, err := keyfile.ReadKeyPair(certFile, keyFile)
	switch {
	case err != nil:
		return err
	case now.After(pair.Leaf.NotAfter):
		return fmt.Errorf("%s expired at %s", certFile, pair.Leaf.NotAfter.Format(time.RFC3339))
	case now.Before(pair.Leaf.NotBefore):
		return fmt.Errorf("%s is not valid before %s", certFile, pair.Leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}
