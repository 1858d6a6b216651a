package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/internal/bootstrap"
	"sluice/stages/apply/auth"
)

// First is the database with which one member founds a cluster. It is empty unless Load fills it.
type First struct {
	// RootHash, if set, enables authentication. It is root's hashed password, unless the loaded data has a root.
	RootHash string
	Restored int64 // the revision that Load has found

	path     string
	source   Config
	revision int64 // after the bump
}

// NewFirst stages a database in dir, in place of whatever dir holds.
func NewFirst(dir string) (*First, error) {
	return &First{path: filepath.Join(dir, databaseName)}, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, dirMode))
}

// Load copies and verifies the backup or archive of source, as Run does. It ignores the fields about the member.
func (f *First) Load(ctx context.Context, source Config) error {
	backup, size, err := source.openSource()
	if err != nil {
		return err
	}
	defer func() { _ = backup.Close() }() // it was only read
	facts, err := source.stage(ctx, backup, size, f.path)
	if err != nil {
		return err
	}
	f.source, f.Restored = source, facts.Revision
	f.revision, err = bump(facts.Revision, source.RevisionBump)
	return err
}

// Finish writes the membership of p, and returns p with its first state.
func (f *First) Finish(p bootstrap.Place) (bootstrap.Place, error) {
	f.source.rootHash = f.RootHash
	table, err := f.source.rewrite(f.path, bootstrap.Founding{MemberID: p.MemberID, Members: p.Members}, f.revision)
	if err != nil {
		return p, fmt.Errorf("update %s: %w", f.path, err)
	}
	p.Database, p.Snapshot = f.path, firstSnapshot(table)
	return p, nil
}

// enableAuth does what etcdctl user add root and etcdctl auth enable would.
func (b *buckets) enableAuth(rootHash string) error {
	const root = "root"
	store, err := auth.Load(b, b, auth.NewSimpleTokens(time.Minute, time.Now))
	if err != nil || store.Table().Enabled() {
		return err
	}
	if !store.Table().HasUser(root) {
		if _, err := store.UserAdd(&pb.AuthUserAddRequest{Name: root, HashedPassword: rootHash}); err != nil {
			return err
		}
	}
	_, err = store.RoleAdd(&pb.AuthRoleAddRequest{Name: root})
	if err != nil && !errors.Is(err, auth.ErrRoleAlreadyExists) {
		return err
	}
	if _, err := store.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: root, Role: root}); err != nil {
		return err
	}
	_, err = store.Enable()
	return err
}
