package sim

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// request is an in-flight write to Consul.
type request struct {
	p    *process
	req  *http.Request
	body []byte
	// holder is the session that held the lease before the write.
	holder string
	// before is the prior state of the operations, if the write can advance one.
	before *operationSnapshot
}

func (j *checker) beforeConsul(p *process, req *http.Request, body []byte) *request {
	if req.Method == http.MethodGet {
		return nil
	}
	j.checkNoSecrets(p.name+" to Consul", body)
	r := &request{p: p, req: req, body: body}
	if isCoordinator(p) {
		r.holder = j.w.consul.sessionOf(keys.Lease())
		if bytes.Contains(body, []byte(keys.Operations())) || bytes.Contains(body, []byte(keys.Groups())) {
			r.before = j.w.snapshotOperations()
		}
	}
	return r
}

func isCoordinator(p *process) bool { return p.name[0] == 'c' }

var keys = fleet.KeysOf(fleetName)

// op is the wire format of one transaction step.
type op struct {
	KV struct {
		Verb, Key, Session string
		Value              string
		Index              uint64
	}
}

func (j *checker) afterConsul(r *request, rec *httptest.ResponseRecorder) {
	if r == nil || rec.Code != http.StatusOK {
		return
	}
	switch {
	case strings.HasSuffix(r.req.URL.Path, "/session/create"):
		var made struct{ ID string }
		if json.Unmarshal(rec.Body.Bytes(), &made) == nil {
			j.mu.Lock()
			j.sessionOwners[made.ID] = r.p
			j.mu.Unlock()
		}
	case strings.HasSuffix(r.req.URL.Path, "/txn"):
		var ops []op
		if err := json.Unmarshal(r.body, &ops); err != nil {
			j.w.fail("simulation", "a transaction that cannot be read: %v", err)
			return
		}
		j.transaction(r, ops)
	}
}

func (o op) writes() bool {
	return !strings.HasPrefix(o.KV.Verb, "check") && !strings.HasPrefix(o.KV.Verb, "get")
}

func (j *checker) transaction(r *request, ops []op) {
	writes := 0
	for _, o := range ops {
		if !o.writes() {
			continue
		}
		writes++
		value, _ := base64.StdEncoding.DecodeString(o.KV.Value)
		j.checkNoSecrets(o.KV.Key, value)
		switch {
		case strings.HasPrefix(o.KV.Key, keys.Operations()):
			j.checkTurns()
		case o.KV.Key == keys.Secret("main"):
			j.w.secretWritten(value)
		case (o.KV.Key == keys.Group("more") || j.w.schedule.Overlap.removes()) && o.KV.Verb == "delete": // no other group is ever removed
		case strings.HasPrefix(o.KV.Key, keys.Groups()):
			j.checkGroupWrite(o.KV.Key, value)
		case strings.HasPrefix(o.KV.Key, keys.Goals()) && len(value) > 0:
			j.checkGoalWrite(o.KV.Key, value)
			j.recordPlanner(r.p, value)
		case strings.HasPrefix(o.KV.Key, keys.Reports()):
			j.recordReport(value)
			if strings.HasPrefix(r.p.name, "twin-") { // the operator let the twin take over the name
				j.recordRollback()
				j.recordClone(strings.TrimSuffix(strings.TrimPrefix(r.p.name, "twin-"), "/agent"))
			}
		}
	}
	if writes > 0 && isCoordinator(r.p) {
		j.checkFenced(r)
	}
	if r.before != nil {
		j.inTurn(r.before, j.w.snapshotOperations())
	}
	if rebuilds(r.p, ops) {
		j.w.roster.reread(j.w)
		j.checkRecovered()
	}
}

// checkFenced checks that a writing coordinator holds the lease (fenced-leader).
func (j *checker) checkFenced(r *request) {
	j.mu.Lock()
	maker := j.sessionOwners[r.holder]
	j.mu.Unlock()
	if maker != r.p {
		held := "nobody"
		if maker != nil {
			held = maker.name
		}
		j.w.fail("fenced-leader", "%s wrote while %s held the lease", r.p.name, held)
	}
}

// checkGroupWrite checks that each group has only one election (one-election).
func (j *checker) checkGroupWrite(key string, value []byte) {
	var g fleet.Group
	if err := json.Unmarshal(value, &g); err != nil {
		j.w.fail("simulation", "%s: %v", key, err)
		return
	}
	if key == keys.Group("main") {
		j.checkMembership(g)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.elected[key] == nil {
		j.elected[key] = map[string]string{}
	}
	j.elected[key][g.ID] = g.Decision.Node
	// An election may be repeated if Consul lost it before any node acted on it.
	if len(j.elected[key]) > 1 && !j.lostConsul {
		ids := slices.Sorted(maps.Keys(j.elected[key]))
		j.w.fail("one-election", "%s was decided %d times: %v", key, len(ids), slices.Sorted(maps.Values(j.elected[key])))
	}
}

// decided reports whether the group has an initial master.
func (j *checker) decided(group string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.elected[keys.Group(group)]) > 0
}

// checkGoalWrite checks that a goal record can be decoded.
func (j *checker) checkGoalWrite(key string, value []byte) {
	var g fleet.Goal
	if err := json.Unmarshal(value, &g); err != nil {
		j.w.fail("simulation", "%s: %v", key, err)
	}
}

// recordReport records instance state transitions for coverage.
func (j *checker) recordReport(value []byte) {
	var r fleet.Report
	if json.Unmarshal(value, &r) != nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, i := range r.Instances {
		if j.states[i.ID] == nil {
			j.states[i.ID] = map[string]fleet.InstanceState{}
		}
		before := j.states[i.ID][r.Node]
		if i.Reason != "" {
			j.w.note(r.Node, string(i.ID)+" is "+string(i.State)+": "+i.Reason)
		}
		j.states[i.ID][r.Node] = i.State
		if before == "" {
			before = fleet.Absent
		}
		j.w.cover.state(before, i.State)
		j.w.cover.transition(before, j.assigned[r.Node][i.ID], i.State)
	}
}

// sessionOf returns the session that holds key.
func (c *consulModel) sessionOf(key string) string {
	rec := c.request(http.MethodGet, "/v1/kv/"+key, nil)
	var pairs []struct{ Session string }
	if json.Unmarshal(rec.Body.Bytes(), &pairs) != nil || len(pairs) == 0 {
		return ""
	}
	return pairs[0].Session
}
