//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

const auto = "--initial-cluster-state=auto"

// autoMembers describes members that have auto and list each other.
func autoMembers(t *testing.T, size int, flags ...string) []*process.Daemon {
	t.Helper()
	programs := slices.Repeat([]string{testkit.Sluice(t)}, size)
	return newQuickCluster(t, programs, append([]string{auto, "--strict-reconfig-check"}, flags...)...).Members
}

// listFirst gives each of members an --initial-cluster with the first n of all.
func listFirst(all []*process.Daemon, n int, members ...*process.Daemon) {
	for _, d := range members {
		d.Others = nil
		for _, other := range all[:n] {
			if other != d {
				d.Others = append(d.Others, other.Name+"="+other.Peer)
			}
		}
	}
}

func giveFlags(members []*process.Daemon, flags ...string) {
	for _, d := range members {
		d.Extra = slices.Concat(d.Extra, flags)
	}
}

func writtenFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func rootPasswordFlag(t *testing.T, content string) string {
	return "--initial-root-password-file=" + writtenFile(t, content)
}

func requireClientCertificates(t *testing.T, ca *pki.Identity, members []*process.Daemon) {
	giveFlags(members, testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member"))...)
	for _, d := range members {
		d.Client, d.TLS = https(d.Client), ca.Issue(t, "client").TLS(ca)
	}
}

func requirePeerCertificates(t *testing.T, ca *pki.Identity, members []*process.Daemon) {
	giveFlags(members, testkit.TLSFlags(t, "--peer-", ca, ca.Issue(t, "peer"))...)
	for _, d := range members {
		d.Peer = https(d.Peer)
	}
	listFirst(members, len(members), members...)
}

// loseDisks kills members and deletes their data.
func loseDisks(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		d.Kill()
		check(t, os.RemoveAll(d.Dir))
	}
}

// awaitVoters waits until members are all ready, and are exactly the members of one cluster. It returns their IDs.
func awaitVoters(t *testing.T, user string, members ...*process.Daemon) (cluster uint64, ids []uint64) {
	t.Helper()
	for _, d := range members {
		awaitReadyz(t, d, "\nok\n")
	}
	for _, d := range members {
		client := connect(t, user, d)
		eventually(t, func(ctx context.Context) error {
			list, err := client.MemberList(ctx)
			if err != nil {
				return err
			}
			if len(list.Members) != len(members) || cluster != 0 && list.Header.ClusterId != cluster {
				return fmt.Errorf("%s lists %v, want %d members of cluster %d", d.Name, list, len(members), cluster)
			}
			cluster, ids = list.Header.ClusterId, append(ids, list.Header.MemberId)
			return nil
		})
		_ = client.Close()
	}
	return cluster, ids
}

// awaitReadyz waits until the member's /readyz?verbose has text, and returns the page.
func awaitReadyz(t *testing.T, d *process.Daemon, text string) (page string) {
	t.Helper()
	eventually(t, func(ctx context.Context) (err error) {
		if hasExited(d) {
			t.Fatalf("%s has exited:\n%s", d.Name, d.Log())
		}
		if _, page, err = fetch(ctx, d.Client+"/readyz?verbose", d.TLS); !strings.Contains(page, text) {
			return fmt.Errorf("/readyz of %s lacks %q: %q, %v\n%s", d.Name, text, page, err, d.Log())
		}
		return nil
	})
	return page
}

// awaitFinding waits until sluice status fails with text, which may be wrapped.
func awaitFinding(t *testing.T, text string, args ...string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		out, err := exec.CommandContext(bounded(t), testkit.Sluice(t), append([]string{"status"}, args...)...).Output()
		if err == nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), text) {
			return fmt.Errorf("the status lacks %q: %v\n%s", text, err, out)
		}
		return nil
	})
}

// awaitNotice waits until sluice status succeeds with text, which may be wrapped.
func awaitNotice(t *testing.T, d *process.Daemon, text string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		out, err := exec.CommandContext(bounded(t), testkit.Sluice(t), "status", "--data-dir", d.Dir).Output()
		if err != nil && testkit.OnlyBusy(bounded(t), testkit.Sluice(t), "status", "--data-dir", d.Dir) {
			out, err = append(out, "OK: but for busy cores."...), nil
		}
		if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), text) {
			return fmt.Errorf("the status fails or lacks %q: %v\n%s", text, err, out)
		}
		return nil
	})
}
