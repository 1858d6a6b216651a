package tlsconfig

import (
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/tests/testkit/pki"
)

func trusts(d *Dialer, cas ...*pki.Identity) bool {
	want := x509.NewCertPool()
	for _, ca := range cas {
		want.AddCert(ca.Leaf)
	}
	return d.Config().RootCAs.Equal(want)
}

func failing(s *Set) bool {
	return slices.ContainsFunc(s.States(), func(st State) bool { return st.Failing })
}

func TestRotatedCAFileIsUsedWhollyOrNotAtAll(t *testing.T) {
	old, next := pki.NewCA(t, "old"), pki.NewCA(t, "next")
	first, second := string(old.CertPEM), string(next.CertPEM)
	for name, c := range map[string]struct {
		content string
		good    bool
	}{
		"BOM first":   {"\ufeff" + first + second, true},
		"BOM between": {first + "\ufeff" + second, true},
		"indented":    {first + "  " + strings.ReplaceAll(second, "\n", "\n  "), false},
		"UTF-16":      {first + "\xff\xfe" + strings.Join(strings.Split(second, ""), "\x00") + "\x00", false},
		"DER":         {first + string(next.Leaf.Raw), false},
		"no head":     {second + first[10:], false},
		"zeroed":      {second + strings.Repeat("\x00", len(first)), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			set, o := new(Set), newFiles(t, old, old)
			d, err := set.Dialer(o, false)
			check(t, err)
			write(t, o.TrustedCAFile, []byte(c.content))
			if both, kept := trusts(d, old, next), trusts(d, old); both != c.good || kept == c.good || failing(set) == c.good {
				t.Errorf("trusts both CAs: %t; only the old one: %t; failing: %t", both, kept, failing(set))
			}
		})
	}
}

// An upgrade must not stop a member that has been running with such a file.
func TestPartlyDamagedFileIsUsedAndReportedAtTheStart(t *testing.T) {
	ca, next := pki.NewCA(t, "ca"), pki.NewCA(t, "next")
	id, damage := ca.Issue(t, ""), next.CertPEM[:200]
	for name, path := range map[string]func(Options) (string, []byte){
		"CA":          func(o Options) (string, []byte) { return o.TrustedCAFile, ca.CertPEM },
		"certificate": func(o Options) (string, []byte) { return o.CertFile, id.CertPEM },
		"key":         func(o Options) (string, []byte) { return o.KeyFile, id.KeyPEM },
		"CRL":         func(o Options) (string, []byte) { return o.CRLFile, ca.Revoke(t) },
	} {
		core, logs := observer.New(zap.InfoLevel)
		set, o := &Set{Logger: zap.New(core)}, newFiles(t, ca, id)
		o.CRLFile = o.TrustedCAFile + ".crl"
		write(t, o.CRLFile, ca.Revoke(t))
		file, good := path(o)
		write(t, file, slices.Concat(good, damage))
		d, err := set.Dialer(o, false)
		check(t, err)
		set.poll(time.Now())
		if !trusts(d, ca) || !failing(set) {
			t.Errorf("%s: trusts the CA: %t; failing: %t", name, trusts(d, ca), failing(set))
		}
		if all := logs.All(); len(all) != 1 || !strings.Contains(all[0].ContextMap()["error"].(string), file+", line") {
			t.Errorf("%s: the log has %v", name, all)
		}
		write(t, file, good)
		set.poll(time.Now())
		if failing(set) {
			t.Errorf("%s: still failing after the repair", name)
		}
	}
}

func TestOldDamageDoesNotBlockARotation(t *testing.T) {
	ca, next := pki.NewCA(t, "ca"), pki.NewCA(t, "next")
	set, o := new(Set), newFiles(t, ca, ca)
	damaged := slices.Concat(ca.CertPEM, ca.CertPEM[:200], []byte("\n"))
	write(t, o.TrustedCAFile, damaged)
	d, err := set.Dialer(o, false)
	check(t, err)
	write(t, o.TrustedCAFile, slices.Concat(damaged, next.CertPEM))
	if !trusts(d, ca, next) || !failing(set) {
		t.Errorf("after a CA was added: trusts both: %t; failing: %t", trusts(d, ca, next), failing(set))
	}
	write(t, o.TrustedCAFile, slices.Concat(damaged, next.CertPEM[:200]))
	if !trusts(d, ca, next) {
		t.Error("further damage has dropped a CA")
	}
}
