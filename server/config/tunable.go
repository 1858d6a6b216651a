package config

import (
	"errors"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/resolver"

	"sluice/runtime/shares"
)

// CheckTunable returns why text is no value that --tune or sluice tune can give the named text setting.
func (c *Config) CheckTunable(name, text string) (err error) {
	switch name {
	case sharesSetting:
		_, err = shares.Parse(text)
	case "auto-compaction-retention":
		_, err = c.ParseRetention(text)
	case "distributed-tracing-address":
		err = checkCollector(text)
	case "log-level":
		if _, invalid := zapcore.ParseLevel(text); invalid != nil || text == "" {
			err = errors.New("want debug, info, warn, error, panic or fatal")
		}
	}
	return err
}

// hoursMax is the largest number of hours that a time.Duration holds.
const hoursMax = int64(math.MaxInt64 / time.Hour)

// ParseRetention reads a new value of auto-compaction-retention in this member's mode. Unlike the flag, it takes no
// duration for a number of revisions.
func (c *Config) ParseRetention(text string) (time.Duration, error) {
	d, err := parseRetention(c.AutoCompactionMode, text)
	if c.AutoCompactionMode == ModeRevision {
		if _, notCount := strconv.ParseUint(text, 10, 63); notCount != nil {
			return 0, errors.New("want a number of revisions, because --auto-compaction-mode is revision")
		}
	} else if hours, _ := strconv.ParseInt(text, 10, 64); err != nil || d < 0 || text == "" || hours > hoursMax {
		return 0, errors.New("want a duration such as 30m, or a number of hours")
	}
	return d, err
}

// addressBytesMax bounds the address of a collector that is set while the member runs.
const addressBytesMax = 512

// checkCollector returns why a running member cannot send its spans to address. Unlike a flag, it cannot name a socket
// file or hold a secret.
func checkCollector(address string) error {
	errForm := errors.New("want HOST:PORT, or an http or https URL without a user or a query, of at most 512 bytes")
	if !strings.Contains(address, "://") {
		if _, port, err := net.SplitHostPort(address); err != nil || port == "" {
			return errForm
		}
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || len(address) > addressBytesMax || u.Scheme != "http" && u.Scheme != "https" ||
		u.Hostname() == "" || u.User != nil || u.RawQuery != "" {
		return errForm
	}
	if _, err := strconv.ParseUint(u.Port(), 10, 16); err != nil && u.Port() != "" {
		return errForm
	}
	if resolver.Get(strings.ToLower(u.Hostname())) != nil {
		return errors.New("gRPC would take this host name for a kind of address")
	}
	return nil
}
