package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice/server/config/flagdoc"
)

// The feature gates of etcd 3.7.
const (
	GateCompactHashCheck             = "CompactHashCheck"
	GateFastLeaseKeepAlive           = "FastLeaseKeepAlive"
	GateInitialCorruptCheck          = "InitialCorruptCheck"
	GateLeaseCheckpoint              = "LeaseCheckpoint"
	GateLeaseCheckpointPersist       = "LeaseCheckpointPersist"
	GatePriorityRequest              = "PriorityRequest"
	GateSetMemberLocalAddr           = "SetMemberLocalAddr"
	GateStopGRPCServiceOnDefrag      = "StopGRPCServiceOnDefrag"
	GateTxnModeWriteWithSharedBuffer = "TxnModeWriteWithSharedBuffer"
)

// Gate is one feature gate and its state.
type Gate struct {
	Name    string
	Stage   string // "ALPHA" or "BETA", as the metric etcd_server_feature_enabled has it
	Enabled bool
}

// FeatureGates is the state of all gates. The zero value has none set.
type FeatureGates struct {
	gates []Gate
	given map[string]bool // as written in --feature-gates
}

func defaultGates() (f FeatureGates) {
	for _, g := range flagdoc.Gates {
		f.gates = append(f.gates, Gate{g.Name, g.Stage, g.Enabled})
	}
	return f
}

// Enabled reports whether the gate called name is on; an unknown name panics.
func (f FeatureGates) Enabled(name string) bool {
	for _, g := range f.gates {
		if g.Name == name {
			return g.Enabled
		}
	}
	panic(fmt.Sprintf("config: unknown feature gate %q", name))
}

// Given reports whether the gate called name was set by its name, to either value.
func (f FeatureGates) Given(name string) bool {
	_, given := f.given[name]
	return given
}

// All returns every gate, sorted by name.
func (f FeatureGates) All() []Gate { return slices.Clone(f.gates) }

// String lists what was set explicitly, sorted: "A=true,B=false".
func (f FeatureGates) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(f.given)) {
		pairs = append(pairs, name+"="+strconv.FormatBool(f.given[name]))
	}
	return strings.Join(pairs, ",")
}

// with returns f updated by "A=true,B=false". As in etcd, AllAlpha and AllBeta set only the gates of their stage that
// have not been set yet, by name or by an earlier AllAlpha or AllBeta.
func (f FeatureGates) with(text string) (FeatureGates, error) {
	given := make(map[string]bool)
	for _, pair := range strings.Split(text, ",") {
		if pair == "" {
			continue
		}
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if !ok {
			return FeatureGates{}, fmt.Errorf("missing bool value for %s", name)
		}
		value = strings.TrimSpace(value)
		on, err := strconv.ParseBool(value)
		if err != nil {
			return FeatureGates{}, fmt.Errorf("invalid value of %s=%s, err: %w", name, value, err)
		}
		given[name] = on
	}
	gates := f.All()
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.ContainsFunc(gates, func(g Gate) bool { return g.Name == name }) {
			return FeatureGates{}, fmt.Errorf("unrecognized feature gate: %s", name)
		}
	}
	for i, g := range gates {
		group := "All" + g.Stage[:1] + strings.ToLower(g.Stage[1:])
		_, setByName := f.given[g.Name]
		_, setByGroup := f.given[group]
		if on, ok := given[g.Name]; ok {
			gates[i].Enabled = on
		} else if on, ok := given[group]; ok && !setByName && !setByGroup {
			gates[i].Enabled = on
		}
	}
	merged := make(map[string]bool)
	maps.Copy(merged, f.given)
	maps.Copy(merged, given)
	return FeatureGates{gates: gates, given: merged}, nil
}
