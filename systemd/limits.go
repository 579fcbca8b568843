package systemd

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/redfleet/redfleet/internal/fleet"
)

// limitProperties are the properties that restrict a unit's peers or resources, or reserve resources for it. Distributions
// set none of them. Sandboxing is not among them, because redfleet's units have their own.
const limitProperties = "IPAddressAllow IPAddressDeny IPIngressFilterPath IPEgressFilterPath RestrictNetworkInterfaces " +
	"SocketBindAllow SocketBindDeny NetworkNamespacePath AppArmorProfile SELinuxContext " +
	"MemoryMax MemoryLimit MemoryHigh MemoryLow MemoryMin MemorySwapMax LimitAS LimitDATA TasksMax " +
	"CPUQuotaPerSecUSec CPUWeight CPUShares CPUAffinity AllowedCPUs AllowedMemoryNodes Nice " +
	"IOWeight IODeviceWeight IOReadBandwidthMax IOWriteBandwidthMax IOReadIOPSMax IOWriteIOPSMax " +
	"BlockIOWeight BlockIOReadBandwidth BlockIOWriteBandwidth"

// limitsIn returns the names, as in a unit file, of the limits among a unit's properties. defaultTasks is the manager's
// DefaultTasksMax.
func limitsIn(properties map[string]any, defaultTasks string) (names []string) {
	for name := range strings.FieldsSeq(limitProperties) {
		value := properties[name]
		isDefault := value == uint64(0) && (name == "MemoryLow" || name == "MemoryMin") ||
			name == "TasksMax" && fmt.Sprint(value) == defaultTasks
		if isSet(value) && !isDefault {
			names = append(names, strings.TrimSuffix(name, "PerSecUSec"))
		}
	}
	return names
}

func isSet(value any) bool {
	switch v := value.(type) {
	case nil: // this version of systemd lacks the property
		return false
	case uint64:
		return v != math.MaxUint64
	case int32:
		return v != 0
	case []any: // a flag and a value
		return len(v) > 0 && isSet(v[len(v)-1])
	}
	v := reflect.ValueOf(value)
	return (v.Kind() == reflect.Slice || v.Kind() == reflect.String) && v.Len() > 0
}

// limitsOf returns the limits of a unit and of its slices, up to the one that all services share.
func limitsOf(ctx context.Context, conn *dbus.Conn, properties map[string]any) ([]string, error) {
	tasks, err := conn.GetManagerProperty("DefaultTasksMax")
	if err != nil {
		return nil, fmt.Errorf("querying systemd for DefaultTasksMax: %w", err)
	}
	var names []string
	for {
		names = append(names, limitsIn(properties, strings.TrimPrefix(tasks, "@t "))...)
		slice := get[string](properties, "Slice")
		if slice == "" || slice == "system.slice" || slice == "-.slice" {
			return slices.Compact(slices.Sorted(slices.Values(names))), nil
		}
		if properties, err = conn.GetAllPropertiesContext(ctx, slice); err != nil {
			return nil, fmt.Errorf("querying systemd for %s: %w", slice, err)
		}
	}
}

// InstanceLimits returns the limits that the unit of an instance on a port would have. They are keyed by the groups that
// have a drop-in directory for it, and by "" for any other group.
func InstanceLimits(ctx context.Context, kind fleet.Kind, port int) (map[string][]string, error) {
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot reach systemd over D-Bus: %w", err)
	}
	defer conn.Close()
	prefix, suffix := "redfleet-"+string(kind)+"@", fmt.Sprintf("-%d.service", port)
	units := map[string]string{"": prefix + "_" + suffix}                        // no group has this name
	dirs, _ := filepath.Glob(filepath.Join(unitDir+"*", prefix+"*"+suffix+".d")) // with system.control, for set-property
	for _, dir := range dirs {
		unit := strings.TrimSuffix(filepath.Base(dir), ".d")
		units[strings.TrimSuffix(strings.TrimPrefix(unit, prefix), suffix)] = unit
	}
	limits := map[string][]string{}
	for group, unit := range units {
		properties, err := conn.GetAllPropertiesContext(ctx, unit)
		if err != nil {
			return nil, fmt.Errorf("querying systemd for %s: %w", unit, err)
		}
		if limits[group], err = limitsOf(ctx, conn, properties); err != nil {
			return nil, err
		}
	}
	return limits, nil
}
