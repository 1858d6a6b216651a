package restore

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"

	"sluice/stages/apply/backend"
)

func gzipped(t *testing.T, content []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	write(t, w, content)
	check(t, w.Close())
	return packed.Bytes()
}

func zipped(t *testing.T, content []byte, names ...string) []byte {
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	for _, name := range names {
		file, err := w.Create(name)
		check(t, err)
		write(t, file, content)
	}
	check(t, w.Close())
	return packed.Bytes()
}

func write(t *testing.T, w io.Writer, content []byte) {
	_, err := w.Write(content)
	check(t, err)
}

func TestCompressedBackupGivesTheSameCluster(t *testing.T) {
	cfg, sound := setUp(t)
	cfg.InitialClusterToken = "new"
	want, err := Run(t.Context(), cfg)
	check(t, err)
	encoder, err := zstd.NewWriter(nil)
	check(t, err)
	for name, packed := range map[string][]byte{
		"gzip": gzipped(t, sound), "zstd": encoder.EncodeAll(sound, nil),
		"zip": zipped(t, sound, "__MACOSX/._snapshot", "snapshot"),
	} {
		check(t, os.WriteFile(cfg.File, packed, 0o600))
		cfg.DataDir = name
		if got, err := Run(t.Context(), cfg); err != nil || got.ClusterID != want.ClusterID {
			t.Errorf("%s gives %+v and %v, want %+v", name, got, err, want)
		}
	}
}

func TestBackupThatCannotBeUnpackedSaysWhy(t *testing.T) {
	cfg, sound := setUp(t)
	packed, encrypted := gzipped(t, sound), []byte("age-encryption.org/v1\n")
	for want, content := range map[string][]byte{
		"unexpected EOF": packed[:len(packed)-4], "holds 2 files": zipped(t, sound, "a", "b"),
		cfg.File + ": the file is in age format": encrypted, "age --decrypt": gzipped(t, encrypted),
	} {
		check(t, os.WriteFile(cfg.File, content, 0o600))
		for _, cfg.SkipHashCheck = range []bool{false, true} {
			wantRefusal(t.Context(), t, cfg, want)
		}
	}
}

// stagedBytes returns how much of a backup is written before it is checked.
func stagedBytes(t *testing.T, cfg Config, content []byte) (int64, error) {
	check(t, os.WriteFile(cfg.File, content, 0o600))
	source, size, err := openBackup(cfg.File)
	check(t, err)
	defer func() { check(t, source.Close()) }()
	target := filepath.Join(t.TempDir(), "db")
	errStage := cfg.stageBackup(t.Context(), source, size, target)
	info, err := os.Stat(target)
	check(t, err)
	return info.Size(), errStage
}

func TestOnlyTheStartOfAnotherFileIsWritten(t *testing.T) {
	cfg, _ := setUp(t)
	zeros := make([]byte, 8<<20)
	for _, content := range [][]byte{zeros, gzipped(t, zeros), zipped(t, zeros, "snapshot")} {
		if size, err := stagedBytes(t, cfg, content); size != 1<<20 || err != nil {
			t.Errorf("wrote %d bytes: %v", size, err)
		}
		wantRefusal(t.Context(), t, cfg, "neither meta page is valid")
	}
}

func TestUnpackingStopsAtTheStatedSize(t *testing.T) {
	cfg, sound := setUp(t)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	check(t, err)
	limit := backend.StatedBytes(sound) + 64<<20
	padded := make([]byte, limit+8<<20)
	copy(padded, sound)
	if size, err := stagedBytes(t, cfg, encoder.EncodeAll(padded[:limit], nil)); size != limit || err != nil {
		t.Errorf("wrote %d of %d bytes: %v", size, limit, err)
	}
	size, err := stagedBytes(t, cfg, encoder.EncodeAll(padded, nil))
	wantError(t, err, "more than 64.0 MiB after its database")
	if size > limit+1 {
		t.Errorf("wrote %d bytes, want at most %d", size, limit+1)
	}
}
