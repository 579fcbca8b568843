package spec

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// writeWhileForming writes the spec and requests unless a group to be recreated has started serving
// since the plan was shown; it would keep its old settings and contradict the spec. Conflicts are
// retried, because a forming group's record changes occasionally.
func writeWhileForming(ctx context.Context, e *admin.Editor, rec fleet.SpecRecord, asked []fleet.Operation) error {
	for try := 1; ; try++ {
		forming, err := stillForming(ctx, e.Session.Consul, e.Session.Fleet, asked)
		if err != nil {
			return err
		}
		err = e.WriteIf(ctx, rec, forming, asked...)
		if admin.ExitCode(err) != admin.ExitLocked || len(forming) == 0 || try == admin.ConflictRetries {
			return err
		}
	}
}

// maxIndexChecks leaves room for the spec and its requests in a transaction of 128 operations.
const maxIndexChecks = 64

// stillForming returns index checks for the groups to be recreated. It fails if one is serving.
func stillForming(ctx context.Context, client *consul.Client, name string, asked []fleet.Operation) ([]consul.Op, error) {
	var checks []consul.Op
	for _, op := range asked {
		if op.Kind != fleet.OperationRemake {
			continue
		}
		for _, group := range op.Groups {
			key := fleet.KeysOf(name).Group(group)
			entry, found, err := client.Get(ctx, key)
			if err != nil {
				return nil, err
			}
			if !found {
				continue // the election checks the spec's index
			}
			rec, err := records.Decode[fleet.Group](key, entry.Value)
			if err != nil {
				return nil, err
			}
			if rec.Phase == fleet.PhaseServing {
				return nil, admin.WithCode(admin.ExitLocked,
					fmt.Errorf("group %s has just started serving and cannot be recreated; nothing was "+
						"changed; apply the spec again to see which changes are possible", group))
			}
			if len(checks) < maxIndexChecks {
				checks = append(checks, consul.CheckIndex(key, entry.Index))
			}
		}
	}
	return checks, nil
}
