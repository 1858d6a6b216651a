//go:build integration || long

package config

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/runtime/settings"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

type parserResult struct {
	Error  string
	Values map[string]string
}

// etcdParser is a process that runs etcd's configuration parser.
type etcdParser struct {
	Flags, FileKeys []string
	DefaultHost     string

	cmd *exec.Cmd
	in  *json.Encoder
	out *json.Decoder
}

func (p *etcdParser) start(t *testing.T, dir string) {
	t.Helper()
	p.cmd = exec.Command(need.ConfigParser(t))
	p.cmd.Dir, p.cmd.Env = dir, []string{"GOMAXPROCS=1", "GOGC=800"}
	in, errIn := p.cmd.StdinPipe()
	out, errOut := p.cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, p.cmd.Start()); err != nil {
		t.Fatal(err)
	}
	p.in, p.out = json.NewEncoder(in), json.NewDecoder(bufio.NewReader(out))
	if err := p.out.Decode(p); err != nil {
		t.Fatal(err)
	}
}

func (p *etcdParser) stop() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

func (p *etcdParser) parse(t *testing.T, in parserInput) (r parserResult) {
	t.Helper()
	if err := p.in.Encode(in); err != nil {
		t.Fatal(err)
	}
	err := p.out.Decode(&r)
	if errors.Is(err, io.EOF) { // etcd rejects some inputs by exiting
		if err := p.cmd.Wait(); p.cmd.ProcessState.ExitCode() != 1 {
			t.Fatalf("%v: etcd's parser ended with %v", in, err)
		}
		p.start(t, p.cmd.Dir)
		return parserResult{Error: "exit status 1"}
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestConfigurationMeansTheSameAsInEtcd gives etcd's parser and Sluice's every flag, variable and file key of etcd in
// many spellings. Sluice must accept whatever etcd accepts, with the same value for every setting. Without the tag
// long, it takes every twelfth input of each setting.
func TestConfigurationMeansTheSameAsInEtcd(t *testing.T) {
	t.Parallel()
	var etcd etcdParser
	etcd.start(t, t.TempDir())
	defer etcd.stop()
	inputs, every := combinations(), longtest.Pick(12, 1)
	for i, name := range etcd.settingNames() {
		for j, in := range inputsFor(name) {
			if (i+j)%every == 0 {
				inputs = append(inputs, in)
			}
		}
	}
	var accepted, onlySluice int
	for _, in := range inputs {
		want := etcd.parse(t, in)
		got := Parse(Input{
			Args: append([]string{"sluice"}, in.Args...), Environ: in.Env,
			ReadFile:    func(string) ([]byte, error) { return in.File, nil },
			DefaultHost: etcd.defaultHost,
		})
		switch {
		case want.Error == "" && got.Config == nil:
			t.Errorf("%v: only etcd accepts this: %.200s %v", in, got.Stderr, got.Notices)
		case want.Error == "":
			accepted++
			if differences := differences(got.Config, want.Values); len(differences) > 0 {
				t.Errorf("%v: %s", in, strings.Join(differences, "; "))
			}
		case got.Config != nil:
			onlySluice++
			if in.File == nil && !lenientFlag(in, want.Error) {
				t.Errorf("%v: only Sluice accepts this; etcd reports %s", in, want.Error)
			}
		}
	}
	t.Logf("%d flags, %d inputs: both accept %d, only Sluice %d", len(etcd.Flags), len(inputs), accepted, onlySluice)
	if accepted < len(inputs)/3 {
		t.Errorf("only %d of %d inputs were compared", accepted, len(inputs))
	}
}

// lenientFlag reports whether Sluice may accept a flag or variable that etcd rejects. Numbers may have a unit, a sign
// or spaces, a listener may omit its host, and log outputs are opened only after parsing. Some values of older
// versions of etcd are still accepted.
func lenientFlag(in parserInput, etcdError string) bool {
	if strings.Contains(etcdError, `auto-compaction-mode "quota"`) { // a mode of Sluice's own
		return true
	}
	if strings.Contains(strings.ToLower(in.String()), `state=auto"`) { // likewise
		return true
	}
	return extendedNumber.MatchString(in.String()) || strings.Contains(etcdError, "binding (http://:") ||
		strings.Contains(etcdError, "open sink") || legacyInput.MatchString(in.String())
}

var legacyInput = regexp.MustCompile(`(?i)not-yet|fallback(=|" ")proxy|compaction-mode="|\[127\.0\.0\.1\]`)

var extendedNumber = regexp.MustCompile(`=(1MiB|2s|\+5|7\\r)"`)

func (p *etcdParser) defaultHost() (string, error) {
	if p.DefaultHost == "" {
		return "", errors.New("no default route")
	}
	return p.DefaultHost, nil
}

// settingNames returns the names of etcd's flags, and of its file keys where the settings table gives no other name.
func (p *etcdParser) settingNames() []string {
	names := slices.Concat(p.Flags, p.FileKeys)
	for s := range settings.All() {
		if s.FileOnly {
			names = append(names, s.Name)
		}
		names = slices.DeleteFunc(names, func(n string) bool { return n != s.Name && slices.Contains(s.Keys(), n) })
	}
	slices.Sort(names)
	isMode := func(name string) bool { return name == "version" || name == configFileFlag }
	return slices.DeleteFunc(slices.Compact(names), isMode)
}

// differences compares every setting of etcd.
func differences(c *Config, etcd map[string]string) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(etcd)) {
		s, ok := settings.Lookup(name)
		if !ok {
			if !slices.Contains(obsoleteFlags, name) && name != "version" && name != configFileFlag {
				list = append(list, name+" is missing")
			}
			continue
		}
		if name == "initial-cluster" && etcd[name] == "" && !c.explicitCluster {
			continue // discovery replaces the default later
		}
		if name == "cors" && !c.given(name) && etcd[name] == `["*"]` {
			continue // Sluice's default allows no origin
		}
		if got, want := inEtcdSpelling(c, s), effectiveInEtcd(name, etcd); got != want {
			list = append(list, fmt.Sprintf("%s is %q, in etcd %q", name, got, want))
		}
	}
	return list
}

// inEtcdSpelling prints a setting as bench/oracle/parseconfig does.
func inEtcdSpelling(c *Config, s settings.Spec) string {
	switch field := c.field(s); s.Type {
	case settings.URLList:
		return fmt.Sprintf("%q", pointer[URLs](field).Strings())
	case settings.TextList, settings.TextSet, settings.OriginList:
		list := *pointer[[]string](field)
		if s.Name == "host-whitelist" { // a map in etcd
			list = slices.Compact(slices.Sorted(slices.Values(list)))
		}
		return fmt.Sprintf("%q", list)
	case settings.GateList:
		var enabled []string
		for _, g := range c.FeatureGates.All() {
			if g.Enabled && g.Name != "NonBlockingDefrag" { // etcd 3.7 lacks it
				enabled = append(enabled, g.Name)
			}
		}
		return strings.Join(enabled, ",")
	case settings.Milliseconds, settings.Seconds:
		return strconv.FormatInt(field.Int()/s.Type.Scale(), 10)
	default:
		return fmt.Sprint(field)
	}
}

// effectiveInEtcd applies the substitutions that etcd makes after parsing, in the packages that use the settings.
func effectiveInEtcd(name string, etcd map[string]string) string {
	value := etcd[name]
	n, _ := strconv.ParseUint(value, 10, 64)
	d, _ := time.ParseDuration(value)
	ifZero := map[string]string{
		"snapshot-count": "10000", "snapshot-catchup-entries": "5000", "quota-backend-bytes": "2147483648",
		"backend-batch-interval": "100ms", "backend-batch-limit": "10000", "compaction-batch-limit": "1000",
		"compaction-sleep-interval": "10ms", "watch-progress-notify-interval": "10m0s",
	}
	switch {
	case ifZero[name] != "" && (value == "0" || value == "0s"):
		return ifZero[name]
	case name == "data-dir" && value == "":
		return etcd["name"] + ".etcd"
	case name == "backend-bbolt-freelist-type" && value != "array":
		return "map"
	case name == "metrics" && value != "extensive":
		return "basic"
	case name == "log-format" && value == "":
		return "json"
	case name == "bcrypt-cost" && (n < 4 || n > 31):
		return "10"
	case name == "watch-progress-notify-interval":
		return max(d, 100*time.Millisecond).String()
	case name == "auth-token-ttl": // overflows in etcd, saturates in Sluice
		return strconv.FormatUint(min(n, math.MaxInt64/uint64(time.Second)), 10)
	}
	return value
}
