//go:build long

package page

import (
	"fmt"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// do sends a command to a server of the group main.
func (s *site) do(addr fleet.Addr, args ...any) {
	s.t.Helper()
	password := strings.TrimSpace(s.Run("credentials", "show", "main"))
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: password})
	defer c.Close()
	errtest.Must(s.t, c.Do(s.t.Context(), args...).Err())
}

// awaitBar waits until the bar of a stage has an estimate and is partly filled.
func (s *site) awaitBar(stage fleet.WorkStage, title string) {
	s.t.Helper()
	bar := fmt.Sprintf("[data-progress=%q]", stage)
	s.Await(pagetest.HasText(bar, title) + "&&" + pagetest.HasText(bar, "left in this stage") +
		fmt.Sprintf("&& ((e) => e.offsetWidth > 0 && e.offsetWidth < e.parentNode.offsetWidth)(document.querySelector(%q))", bar+" .track span"))
}

// TestLoadHasAProgressBarLong checks the bar and the headline while a replica loads a full sync.
func TestLoadHasAProgressBarLong(t *testing.T) {
	s := newSite(t)
	g := s.group("main")
	master, replica := g.Master.Addr, g.Replicas[0]
	s.do(master, "EVAL", "for i = 1, 10000 do redis.call('set', i, redis.sha1hex(i)) end return 1", 0)
	s.do(replica.Addr, "CONFIG", "SET", "key-load-delay", 4000, "loading-process-events-interval-bytes", 1024)
	s.do(replica.Addr, "REPLICAOF", "NO", "ONE")
	s.do(replica.Addr, "REPLICAOF", master.Host, master.Port)
	for _, view := range []string{"#/group/main", "#/"} {
		s.Go(view)
		s.awaitBar(fleet.WorkSyncLoad, "Loading a full sync")
		checkCondition(t, s.Page, "the headline is plain", pagetest.HasText(".verdict, .reason", replica.Node+" is loading a full sync")+
			"&&!"+pagetest.HasText(".verdict, .reason", "LOADING"))
		checkPhoneWidth(t, s.Page, view)
	}
	s.Await(pagetest.HasText("h1", "main is serving") + "&&!" + pagetest.Has("[data-progress]"))
}

// TestSlotMoveHasAProgressBarLong also checks that the move is no outage.
func TestSlotMoveHasAProgressBarLong(t *testing.T) {
	s := newSite(t, "--topology", "cluster")
	for _, shard := range s.group("main").Shards {
		s.do(shard.Master.Addr, "EVAL", "for i = 1, 30000 do redis.pcall('set', i, i) end return 1", 0)
	}
	s.Run("cluster", "move", "main", "--slots", "0-499", "--to", "2", "--keys-per-second", "40", "--by-keys", "--yes")
	s.Go("#/operations")
	s.awaitBar(fleet.WorkMoveSlots, "Moving slots")
	checkPhoneWidth(t, s.Page, "#/operations", "#/group/main")
	s.Await("!" + pagetest.Has("[data-operation]"))
	s.checkNoOutage()
}

// TestSaveHasAProgressBarLong checks the bar and the status of a master that saves in the background.
func TestSaveHasAProgressBarLong(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	master := s.group("main").Master.Addr
	s.do(master, "EVAL", "for i = 1, 20000 do redis.call('set', i, i) end return 1", 0)
	s.do(master, "CONFIG", "SET", "rdb-key-save-delay", 700)
	s.do(master, "BGSAVE")
	s.Go("#/group/main")
	s.awaitBar(fleet.WorkSaving, "Saving its data")
	if status := s.Run("status"); !strings.Contains(status, "saving its data: ") || s.group("main").State != fleet.GroupServing {
		t.Errorf("during the save:\n%s", status)
	}
	s.Await("!" + pagetest.Has("[data-progress]"))
}
