// Package restore is the command sluice restore, which creates a member's data directory from a backup or an
// archive.
package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"sluice/internal/text"
	"sluice/runtime/restore"
)

// Command returns sluice restore.
func Command() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use: "restore", Short: "Create a member's data directory from a backup or an archive.", Long: introduction,
		Args: func(cmd *cobra.Command, _ []string) error { return o.resolve(cmd.Flags()) },
		RunE: func(cmd *cobra.Command, _ []string) error { return run(cmd, o.Config) },
	}
	o.addFlags(cmd.Flags())
	return cmd
}

func run(cmd *cobra.Command, cfg restore.Config) error {
	stopping := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		stopping = append(stopping, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), stopping...)
	defer stop()
	// With a handler, a closed pipe only loses the output, and does not end the process with the database staged.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	defer signal.Stop(pipe)
	context.AfterFunc(ctx, stop) // a second signal ends the process
	cfg.Progress = (&progress{out: cmd.ErrOrStderr(), now: time.Now}).report
	result, err := restore.Run(ctx, cfg)
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted; nothing was restored")
	}
	if err == nil {
		cmd.Print(summary(cfg, result)) // the restore has succeeded even if this fails
	}
	return err
}

func summary(cfg restore.Config, r restore.Result) string {
	out := fmt.Sprintf("Restored revision %d to %s as member %x of the new cluster %x.\n",
		r.BackupRevision, text.Printable(cfg.DataDir), r.MemberID, r.ClusterID)
	source := "file"
	if a := r.Archived; a.History != "" {
		source = "target"
		point := a.Stamp()
		if cfg.Target.Revision > 0 { // the archive's time can be one at which a later revision was current
			point = fmt.Sprint("revision ", r.BackupRevision)
		}
		out += fmt.Sprintf("This is the state of history %s at %s.\n", a.History, point)
	}
	if r.Revision > r.BackupRevision {
		out += fmt.Sprintf("The revision is now %d, and all earlier revisions are compacted.\n", r.Revision)
	} else {
		out += "The revision was not bumped: restart all clients that watch or cache keys.\n"
	}
	if r.Members > 1 {
		out += fmt.Sprintf("Restore all %d members with the same %s, initial cluster, token and bump.\n",
			r.Members, source)
		out += "Each must report the same new cluster.\n"
	}
	flags := []string{"--name", text.Quote(cfg.Name), "--data-dir", text.Quote(cfg.DataDir)}
	if cfg.WALDir != "" {
		flags = append(flags, "--wal-dir", text.Quote(cfg.WALDir))
	}
	return out + "Start the member with its usual settings and " + strings.Join(flags, " ") + "\n"
}

// progress prints a line when a step begins, and then at most one per second. Whole lines suit logs and terminals.
type progress struct {
	out     io.Writer
	now     func() time.Time
	step    string
	printed time.Time
}

func (p *progress) report(step string, done, total int64) {
	now := p.now()
	if step == p.step && done < total && now.Sub(p.printed) < time.Second {
		return
	}
	p.step, p.printed = step, now
	if total > 0 {
		step = fmt.Sprintf("%s: %d%%", step, done*100/total)
	}
	_, _ = fmt.Fprintln(p.out, text.Printable(step))
}
