package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// settle checks that the fleet recovers after the last fault.
func (w *World) settle(ctx context.Context) {
	if w.schedule.recovers() {
		w.recoverAtLast(ctx)
	}
	if !w.hasSpec() { // the operator reapplies a lost spec
		w.clients.apply(ApplyAgain)
	}
	w.checker.mu.Lock()
	excused := w.checker.lostConsul
	w.checker.mu.Unlock()
	beyond := w.checker.needsOperator() || w.checker.minority() || w.tooSmall()
	most := settleTimeout + w.schedule.extraSettleTime()
	if w.checker.hadDuplicates() { // wait for the clone's session to expire
		most += 250 * time.Second
	}
	var data, verdict string
	for w.now() < w.schedule.end()+most && ctx.Err() == nil {
		pause(ctx, time.Second)
		data = w.dataPlane(ctx)
		if beyond && w.now() > w.schedule.end()+20*time.Second {
			break
		}
		if data != "" {
			w.recoverIfAdvised(ctx)
			w.restartLeader()
			w.startEmptyAsAdvised(ctx)
			w.handleRestoredFile()
			w.undrainAsAdvised(ctx)
			continue
		}
		if verdict = w.verifyProblem(); verdict == "" && !excused {
			verdict = cmp.Or(w.leftoverInstance(ctx), w.pendingGroupChange(ctx), w.finishMaintenance(ctx), w.pendingSecurityChange(), w.whyNotAdopted(), w.groupRecordMismatch())
			verdict = cmp.Or(verdict, w.whyNotReturned())
		}
		w.undrainAsAdvised(ctx)
		w.finishTLS()
		w.flushUnwritten(verdict)
		w.stopStrays(ctx, verdict)
		w.forgetTwin(ctx, verdict)
		if verdict == "" || excused && w.now() > w.schedule.end()+10*time.Second {
			break
		}
	}
	w.noteRequests()
	w.checker.checkAdopted()
	switch {
	case data != "" && beyond:
		return
	case data != "":
		w.fail("resumable", "not at rest %v after the last fault: %s", most, data)
		return
	case verdict != "" && !excused && !beyond: // with beyond, the loop exited early
		w.fail("resumable", "not serving %v after the last fault: %s", most, verdict)
	}
	w.trace("judge", "settled at %v: %s", w.now(), verdict)
	w.checkWritesKept(ctx)
	w.proxyChecker.checkRouting(ctx)
}

func (w *World) hasSpec() bool {
	return w.consul.request(http.MethodGet, "/v1/kv/"+keys.Spec(), nil).Code == http.StatusOK
}

// dataPlane queries main's instances directly and returns the first problem, or "".
func (w *World) dataPlane(ctx context.Context) string {
	password := w.clients.secret()
	if password == "" {
		return "the group has no password yet"
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	via := redis.Network{Dialer: dialer{w}}
	var master fleet.Addr
	for _, n := range w.members() {
		c := via.Server(fleet.Addr{Host: n.host, Port: 6379}, password)
		info, err := c.Observe(ctx)
		_ = c.Close()
		switch {
		case err != nil:
			return err.Error()
		case info.Role == fleet.RoleMaster && master != fleet.Addr{}:
			return fmt.Sprintf("two masters: %s and %s", master, n.host)
		case info.Role == fleet.RoleMaster:
			master = fleet.Addr{Host: n.host, Port: 6379}
		case !info.LinkUp:
			return n.host + " has no link to " + info.Master.String()
		}
	}
	for _, n := range w.members() {
		c := via.Sentinel(fleet.Addr{Host: n.host, Port: 26379}, password)
		addr, err := c.GetMasterAddr(ctx, "main")
		_ = c.Close()
		if err != nil {
			return err.Error()
		}
		if addr != master {
			return fmt.Sprintf("the sentinel on %s names %s, the master is %s", n.host, addr, master)
		}
	}
	return w.whyAOFOff()
}

// dialer connects from clientHost.
type dialer struct{ w *World }

func (d dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.w.checker.ctx, cancel)()
	return d.w.redis.DialTrusted(ctx, clientHost, network, addr)
}

// records returns the fleet's records, or false if Consul has none.
func (w *World) records() (fleet.State, bool) {
	rec := w.consul.request(http.MethodGet, "/v1/kv/"+keys.Prefix()+"?recurse", nil)
	var pairs []struct {
		Key, Session                    string
		Value                           []byte
		ModifyIndex, CreateIndex, Flags uint64
	}
	if err := json.Unmarshal(rec.Body.Bytes(), &pairs); err != nil {
		return fleet.State{}, false
	}
	var entries []consul.Entry
	for _, p := range pairs {
		entries = append(entries, consul.Entry{Key: p.Key, Value: p.Value, Index: p.ModifyIndex, CreateIndex: p.CreateIndex,
			Flags: p.Flags, Session: p.Session})
	}
	return records.StateOf(fleetName, entries, time.Now()), true
}

// verifyProblem returns the problem that `redfleet verify` would report, or "" if all groups serve.
func (w *World) verifyProblem() string {
	now, some := w.records()
	if !some {
		return "Consul holds nothing"
	}
	groups := assess.Fleet(now)
	if len(groups) == 0 {
		return "there is no group"
	}
	for _, a := range groups {
		if a.State != fleet.GroupServing && !w.checker.unnamed(a.Name) {
			return fmt.Sprintf("group %s is %s: %s", a.Name, a.State, a.Reason)
		}
	}
	return ""
}

// checkWritesKept checks the writes on the master of a Sentinel group (data-wins, no-empty-master).
func (w *World) checkWritesKept(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	in := w.members()
	if len(in) == 0 {
		w.fail("data-wins", "the record of group main names no server")
		return
	}
	master, err := w.clients.queryMaster(ctx, in[0].host)
	if err != nil {
		w.fail("simulation", "%v", err)
		return
	}
	w.checkWritesAt(ctx, master)
}

// checkWritesAt reads every acknowledged write as a client does, and has the ledger classify the missing ones.
func (w *World) checkWritesAt(ctx context.Context, first fleet.Addr) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	w.ledger.poll()
	keys := w.ledger.acknowledged()
	var commands []string
	for _, key := range keys {
		commands = append(commands, "GET "+key)
	}
	answers := w.clients.route(ctx, first.String(), commands)
	w.ledger.checkLosses(len(keys), slices.DeleteFunc(keys, func(key string) bool { return answers["GET "+key] == "v" }))
}

// noteRequests adds the state of each operation to the trace.
func (w *World) noteRequests() {
	for _, op := range w.requests() {
		w.note("judge", "request "+op.ID+": "+kinds.All().DescribeProgress(op))
	}
}
