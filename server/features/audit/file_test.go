package audit

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/server/config"
	"sluice/stages/wire"
)

func TestLinesBetweenACopyAndTheTruncationAreCounted(t *testing.T) {
	for name, c := range map[string]struct {
		copied string
		age    time.Duration
		lost   uint64
	}{
		"a whole copy":        {"1\n2\n3\n", -time.Minute, 0},
		"an early copy":       {"1\n", -time.Minute, 2},
		"an earlier rotation": {"7\n8\n9\n", time.Hour, 3},
	} {
		for _, next := range []string{"", "a line that is longer than the old file\n"} {
			path := filepath.Join(t.TempDir(), "log")
			f, err := openFile(path, config.Rotation{}, zap.NewNop())
			if err != nil {
				t.Fatal(err)
			}
			var lost uint64
			f.lose = func(lines uint64, _ error) { lost += lines }
			write := func(lines string) error {
				_, err := f.Write([]byte(lines))
				return err
			}
			err = errors.Join(write("1\n"), write("2\n3\n"), os.WriteFile(path+".1", []byte(c.copied), 0o600),
				os.Chtimes(path+".1", time.Time{}, time.Now().Add(-c.age)), os.Truncate(path, 0), write(next), f.Close())
			if text, _ := os.ReadFile(path); err != nil || lost != c.lost || string(text) != next {
				t.Errorf("%s: %d lines lost, want %d; the file has %q (%v)", name, lost, c.lost, text, err)
			}
		}
	}
}

func TestLinesNamePeerURLsAndTheLeasesOfTransactions(t *testing.T) {
	urls := []string{"http://a:1", "http://user:secret@b:1"}
	leased := &wire.TxnRequest{Failure: []wire.RequestOp{{Put: &wire.PutRequest{Key: []byte("k"), Lease: 0xab}}}}
	text := logged(t, Writes, func(l *Log) {
		call(l, pb.Cluster_MemberAdd_FullMethodName, &pb.MemberAddRequest{PeerURLs: urls}, nil)
		call(l, pb.Cluster_MemberUpdate_FullMethodName, &pb.MemberUpdateRequest{ID: 7, PeerURLs: urls}, nil)
		call(l, pb.KV_Txn_FullMethodName, hot{&wire.TxnRequest{Success: []wire.RequestOp{{Txn: leased}}}}, nil)
	})
	for want, count := range map[string]int{`"peer_urls":"http://a:1,http://`: 2, `"leases":["ab"]`: 1, "secret": 0} {
		if strings.Count(text, want) != count {
			t.Errorf("want %s %d times in\n%s", want, count, text)
		}
	}
}
