package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// savedFile stores the records of the in-memory devconsul, so that a stopped lab restarts as the
// same fleet. It is not used with a real Consul.
const savedFile = "records.json"

// dial returns a client for the lab's Consul. The caller closes it.
func (l *Lab) dial() (*consul.Client, error) {
	return consul.New(l.consulConfig().Options())
}

// writeRecords seeds an empty Consul with the saved records, or else with the spec.
func (l *Lab) writeRecords(ctx context.Context, client *consul.Client) error {
	keys := fleet.KeysOf(Fleet)
	_, found, err := client.Get(ctx, keys.Spec())
	if err != nil || found {
		return err
	}
	ops, err := l.saved()
	if err != nil {
		return err
	}
	if len(ops) == 0 {
		spec, err := records.Encode(fleet.SpecRecord{Format: fleet.Format, Spec: l.Plan.spec()})
		if err != nil {
			return err
		}
		ops = []consul.Op{consul.Create(keys.Spec(), spec)}
	}
	for batch := range slices.Chunk(ops, consul.MaxTxnOps) {
		if _, err := client.Txn(ctx, batch...); err != nil {
			return fmt.Errorf("writing the lab's spec: %w", err)
		}
	}
	return nil
}

// isPersistent reports whether a record should be saved. Reports and the lease belong to running
// processes.
func isPersistent(key string) bool {
	keys := fleet.KeysOf(Fleet)
	return key != keys.Lease() && !strings.HasPrefix(key, keys.Reports()) && !strings.HasPrefix(key, keys.Proxies())
}

// saveRecords writes devconsul's records to savedFile. Passwords stay encrypted.
func (l *Lab) saveRecords(ctx context.Context, client *consul.Client) error {
	if l.Plan.Consul != "" {
		return nil
	}
	entries, err := client.List(ctx, fleet.KeysOf(Fleet).Prefix())
	if err != nil {
		return fmt.Errorf("saving the lab's records: %w", err)
	}
	keep := map[string][]byte{}
	for _, e := range entries {
		if isPersistent(e.Key) {
			keep[e.Key] = e.Value
		}
	}
	if _, has := keep[fleet.KeysOf(Fleet).Spec()]; !has {
		return nil // devconsul lost its data; keep the saved copy
	}
	data, err := json.Marshal(keep)
	if err != nil {
		return fmt.Errorf("saving the lab's records: %w", err)
	}
	return writeFile(l.path(savedFile), data)
}

// saved returns the operations that restore the saved records. The spec comes last, because it
// marks the restore as complete.
func (l *Lab) saved() ([]consul.Op, error) {
	data, err := os.ReadFile(l.path(savedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the lab's saved records: %w", err)
	}
	keep := map[string][]byte{}
	if err := json.Unmarshal(data, &keep); err != nil {
		return nil, fmt.Errorf("cannot read the lab's saved records in %s: %w; to start over: redfleet lab down", l.path(savedFile), err)
	}
	spec := fleet.KeysOf(Fleet).Spec()
	var ops []consul.Op
	for key, value := range keep {
		if key != spec {
			ops = append(ops, consul.Set(key, value))
		}
	}
	if value, ok := keep[spec]; ok {
		ops = append(ops, consul.Create(spec, value))
	}
	return ops, nil
}

// removeRecords deletes the lab's records and services from a real Consul.
func (l *Lab) removeRecords(ctx context.Context, client *consul.Client) error {
	var ops []consul.Op
	for _, prefix := range fleet.KeysOf(Fleet).All() {
		found, err := client.Keys(ctx, prefix)
		if err != nil {
			return err
		}
		for _, key := range found {
			ops = append(ops, consul.Delete(key))
		}
	}
	for len(ops) > 0 {
		n := min(len(ops), consul.MaxTxnOps)
		if _, err := client.Txn(ctx, ops[:n]...); err != nil {
			return err
		}
		ops = ops[n:]
	}
	services, err := client.AgentServices(ctx)
	if err != nil {
		return err
	}
	own := l.Plan.spec().Groups[0].Service
	for id, s := range services {
		if s.Name != own && s.Name != fleet.ProxyService(Fleet) {
			continue
		}
		if err := client.Deregister(ctx, id); err != nil {
			return err
		}
	}
	return nil
}
