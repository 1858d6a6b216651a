package browser

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

// changeValue changes one byte of a value in the last member's file. The value lies between other large ones in a
// defragmented file, so it has one copy, which no commit moves.
func changeValue(t *testing.T, l *lab) func() {
	for i := range 9 {
		l.retry(t, clientv3.OpPut(fmt.Sprint("padded/", i), fmt.Sprint("padded value ", i, strings.Repeat(".", 8<<10))))
	}
	l.awaitApplied(t)
	wait := testkit.Wait{Limit: waitTimeout, Pause: 200 * time.Millisecond, Attempt: waitTimeout}
	wait.Until(t, func(ctx context.Context) error {
		_, err := l.client.Defragment(ctx, l.last.Client)
		return err
	})
	replace := func(old, with string) {
		path := filepath.Join(l.last.Dir, "member", "snap", "db")
		content, err := os.ReadFile(path)
		testkit.Check(t, err)
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		testkit.Check(t, err)
		_, err = f.WriteAt([]byte(with), int64(bytes.Index(content, []byte(old)))) // a negative offset is an error
		testkit.Check(t, errors.Join(err, f.Close()))
	}
	replace("padded value 4", "Padded value 4")
	return func() { replace("Padded value 4", "padded value 4") }
}
