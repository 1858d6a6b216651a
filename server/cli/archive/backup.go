package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice/internal/text"
	"sluice/runtime/backup"
	"sluice/runtime/dbcheck"
	"sluice/runtime/restore"
	"sluice/runtime/start/bootstrap"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/stages/apply/mvcc"
)

// proof is the result of verify for a backup.
type proof struct {
	OK              bool      `json:"ok"`
	Error           string    `json:"error,omitempty"`
	File            string    `json:"file"`
	Taken           time.Time `json:"taken"`
	Revision        int64     `json:"revision"`
	CompactRevision int64     `json:"compact_revision"`
	Keys            int64     `json:"keys"`
	Hash            uint32    `json:"hash"`
}

// backupIn returns the backup that verify's argument means: a file, or the newest one in a backup directory. It returns
// "" for anything that may be an archive, whose timelines are directories.
func backupIn(arg string) (path string) {
	if info, err := os.Stat(arg); err != nil {
		return ""
	} else if !info.IsDir() {
		return arg
	}
	entries, _ := os.ReadDir(arg) // verifying the archive reports an error
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() && e.Name() != "lost+found" }) {
		return ""
	}
	_ = backup.Each(arg, time.Now(), func(name string, _ time.Time, _ int64) { path = filepath.Join(arg, name) })
	return path
}

// verifyBackup restores a backup to a temporary directory, and describes the result.
func verifyBackup(ctx context.Context, o options, path string, out io.Writer) error {
	if s := o.source; !o.since.IsZero() || s.History != "" || s.BaseBefore != 0 {
		return cmdline.UsageError{Err: errors.New("--since, --timeline and --base-before do not apply to a backup")}
	}
	p := proof{File: path, Taken: backup.TakenAt(path)}
	if info, err := os.Stat(path); err == nil && p.Taken.IsZero() {
		p.Taken = info.ModTime()
	}
	err := p.restore(ctx)
	restored := err == nil
	if age := time.Since(p.Taken); restored && o.maxAge > 0 && age > o.maxAge {
		err = fmt.Errorf("the backup is %s old, which exceeds --max-age", text.Duration(age))
	}
	if p.OK = err == nil; !p.OK {
		p.Error = err.Error()
	}
	if o.output == adminclient.JSON {
		return cmp.Or(err, adminclient.PrintJSON(out, p))
	}
	if restored {
		_, errWrite := io.WriteString(out, p.text())
		err = cmp.Or(err, errWrite)
	}
	return err
}

// restore fills in what a member would serve after a restore.
func (p *proof) restore(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "sluice-verify-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	const name, peerURL = "default", "http://127.0.0.1:2380" // nothing listens on it
	_, err = restore.Run(ctx, restore.Config{
		File: p.File, DataDir: dir, Name: name, AdvertisePeerURLs: []string{peerURL}, InitialCluster: name + "=" + peerURL,
		QuotaBytes: -1, // a defragmentation would need room for a second copy
	})
	if err != nil {
		return fmt.Errorf("%s does not restore: %w", p.File, err)
	}
	return dbcheck.View(ctx, bootstrap.Layout(dir, "").Backend.Path, func(v *mvcc.View) (err error) {
		p.Revision, p.Keys = v.Revision(), v.Keys()
		p.Hash, p.CompactRevision, _, err = v.HashKVContext(ctx, 0)
		return err
	})
}

func (p *proof) text() string {
	return fmt.Sprintf("%s restores. It is %s old.\nRevision: %d\nKeys:     %d\nHash:     %d\n"+
		"Until its next compaction, the cluster has the same hash: etcdctl endpoint hashkv --rev %[3]d\n",
		text.Printable(p.File), text.Duration(max(time.Since(p.Taken), 0).Round(time.Second)), p.Revision, p.Keys, p.Hash)
}
