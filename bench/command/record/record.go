// Package record is the command sluice bench record.
package record

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/command/remote"
	"sluice/bench/load/builtin"
	"sluice/bench/load/recording"
	"sluice/bench/process"
	"sluice/bench/report/term"
	"sluice/internal/text"
)

const usage = `Usage: %[1]s record --endpoints URLS --out FILE [flags]

Records the traffic of a running etcd or Sluice cluster, for %[1]s --replay. It only reads: the keys and their sizes, ` +
	`the writes from a watch, and the rates of reads, watchers and renewals from /metrics. Give every voter's ` +
	`endpoint, because each counts only its own clients. The file holds no values. Ctrl-C ends the recording early.`

type options struct {
	remote   remote.Options
	out      string
	duration time.Duration
	rename   bool
}

// Flags returns the command's flags, for its documentation.
func Flags(h host.Host) *flags.Set { return new(options).define(h) }

func (o *options) define(h host.Host) *flags.Set {
	f := flags.New(h.Bench+" record", fmt.Sprintf(usage, h.Bench))
	o.remote.Register(f)
	f.Lookup("endpoints").Usage = "comma-separated client `URLs` of the cluster to record; also --endpoint"
	prefix := f.Lookup("prefix")
	o.remote.Prefix, prefix.DefValue, prefix.Usage = "", "", "record only the keys that begin with this `key`"
	f.StringVar(&o.out, "out", "", "write the recording to this new `file`")
	f.DurationVar(&o.duration, "duration", 5*time.Minute, "watch the writes for this `duration`, of up to 24h")
	f.BoolVar(&o.rename, "rename", false, "replace the keys' names, but keep their lengths, slashes and shared prefixes")
	return f
}

func parse(h host.Host, args []string) (*options, error) {
	o := new(options)
	f := o.define(h)
	if err := f.Read(args, h.Stdout); err != nil {
		return nil, err
	}
	switch {
	case !f.Given("endpoints") || o.out == "":
		return nil, errors.New("--endpoints and --out are required")
	case o.duration < time.Second || o.duration > recording.DurationMax:
		return nil, errors.New("--duration must be between 1s and 24h")
	}
	return o, o.remote.Finish(f, h.Getenv, h.Stderr)
}

// Run records a cluster. It leaves no file unless that can be replayed.
func Run(ctx context.Context, h host.Host, args []string) error {
	o, err := parse(h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	file, err := os.OpenFile(o.out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists: remove it, or choose another --out", o.out)
	}
	if err != nil {
		return err
	}
	summary, err := o.record(ctx, h, file)
	if err == nil && builtin.OpsPerSecond(&recording.Recording{Summary: summary}) == 0 {
		err = fmt.Errorf("there is nothing to replay, because %s", text.Printable(whyEmpty(summary)))
	}
	err = errors.Join(err, file.Close())
	if err != nil {
		return errors.Join(err, os.Remove(o.out))
	}
	w := term.NewWriter(h.Stdout)
	for _, line := range summary.Describe() {
		w.Linef("%s", line)
	}
	w.Linef("To replay it on a temporary member:")
	w.Command(append(strings.Fields(h.Bench), "--replay", o.out)...)
	return w.Err()
}

func whyEmpty(s recording.Summary) string {
	switch {
	case s.Short != "":
		return "no request was seen before the recording ended: " + s.Short
	case s.Rates == nil:
		return "no key was written, and the metrics could not be read: " + s.Unmetered
	case s.Share == 0:
		return "no key with this prefix was written, so its share of the reads is unknown: record a wider prefix"
	}
	return "no request was seen: record for longer"
}

func (o *options) record(ctx context.Context, h host.Host, file *os.File) (recording.Summary, error) {
	client, members, err := o.remote.ConnectToRead(ctx)
	if err != nil {
		return recording.Summary{}, err
	}
	defer func() { _ = client.Close() }() // nothing is in flight
	progress := term.NewProgress(h.Stderr)
	defer progress.Clear()
	source := recording.Source{
		Conn: client.ActiveConnection(), Prefix: o.remote.Prefix, Duration: o.duration, Timeout: o.remote.CommandTimeout,
		Rename: o.rename, Progress: func(line string) { progress.Showf("%s", line) },
	}
	for _, m := range members {
		source.Metrics = append(source.Metrics, process.Remote(m.ID, m.Name, m.URL, o.remote.TLS).Scrape)
	}
	call, cancel := context.WithTimeout(ctx, o.remote.CommandTimeout)
	defer cancel()
	list, err := client.MemberList(call)
	if err == nil { // it may need a permission
		source.ClusterSize = len(slices.DeleteFunc(list.Members, (*pb.Member).GetIsLearner))
	}
	return recording.Record(ctx, source, file)
}
