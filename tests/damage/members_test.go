//go:build integration || long

package damage

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// startMember starts a new single member. The fixture tracks the data that putKeys writes to it.
func startMember(t *testing.T, program string, flags ...string) (*process.Daemon, *fixture) {
	t.Helper()
	d := testkit.MemberIn(t, tempDir(t), program, flags...)
	testkit.Start(t, d)
	return d, &fixture{dir: d.Dir, data: map[string]string{}, revision: 1}
}

func startThreeMembers(t *testing.T, flags ...string) (*process.Cluster, *fixture) {
	t.Helper()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Dir: tempDir(t), Flags: flags})
	return c, &fixture{data: map[string]string{}, revision: 1}
}

func numberedKey(i int) string { return fmt.Sprintf("numbered-%05d", i) }

// putKeys writes n new keys from 16 concurrent callers and adds them to the fixture.
func (f *fixture) putKeys(t *testing.T, d *process.Daemon, n int) {
	t.Helper()
	client, first, value := testkit.Connect(t, d), len(f.data), strings.Repeat("v", 200)
	var callers sync.WaitGroup
	errs := make([]error, 16)
	for caller := range errs {
		callers.Go(func() {
			for i := caller; i < n && errs[caller] == nil; i += len(errs) {
				_, errs[caller] = client.Put(t.Context(), numberedKey(first+i), value)
			}
		})
	}
	callers.Wait()
	must(t, errors.Join(errs...))
	for i := range n {
		f.data[numberedKey(first+i)] = value
	}
	f.revision += int64(n)
}

// flushDatabase makes the member commit its database by taking a backup, and returns the backup.
func flushDatabase(t *testing.T, d *process.Daemon) []byte {
	t.Helper()
	response, err := testkit.Connect(t, d).SnapshotWithVersion(t.Context())
	must(t, err)
	backup, err := io.ReadAll(response.Snapshot)
	must(t, errors.Join(err, response.Snapshot.Close()))
	return backup
}
