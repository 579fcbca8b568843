package keycopy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// info is the reply to INFO.
type info map[string]string

func (i info) number(field string) int64 {
	n, _ := strconv.ParseInt(i[field], 10, 64)
	return n
}

func (i info) count() Count {
	c := Count{Databases: map[int]int64{}}
	for field, value := range i {
		var db int
		var keys, expiring int64
		if n, _ := fmt.Sscanf(field+" "+value, "db%d keys=%d,expires=%d", &db, &keys, &expiring); n == 3 && keys > 0 {
			c.Keys, c.Expiring, c.Databases[db] = c.Keys+keys, c.Expiring+expiring, keys
		}
	}
	return c
}

// lacksExpiries reports whether a database has keys, none of which expires.
func (i info) lacksExpiries(db int) bool {
	return strings.Contains(i["db"+strconv.Itoa(db)], ",expires=0,")
}

func (i info) databases() []int { return slices.Sorted(maps.Keys(i.count().Databases)) }

// engine returns the name and version, such as "redis 7.0.15". Valkey also reports redis_version,
// for old clients.
func (i info) engine() string {
	if v := i["valkey_version"]; v != "" {
		return fleet.EngineValkey + " " + v
	}
	return fleet.EngineRedis + " " + i["redis_version"]
}

// parseInfo also keeps each of the lines that list the modules, under a name that begins with moduleField.
func parseInfo(text string) info {
	i := info{}
	redis.EachInfoLine(text, func(field, value string) {
		i[field] = value
		if field == "module" {
			i[moduleField+redis.FieldsOf(value)["name"]] = value
		}
	})
	return i
}

// moduleField begins the field that parseInfo adds for each module.
const moduleField = "module:name="
