package fleet

import (
	"slices"
	"strings"
)

// DefaultUserSpec restricts the default user, as which applications log in with the group's password.
type DefaultUserSpec struct {
	// Commands are the command rules, such as `["+@all", "-flushall", "-keys"]`. Default: `["+@all"]`.
	Commands []string `toml:"commands,omitempty" json:"commands,omitempty"`
	// Open lets clients connect without a password. Only `redfleet adopt --allow-no-password` can set it. Remove it to
	// [require a password](docs/guides/migration.md#adopt-servers-without-a-password). Default: `false`.
	Open bool `toml:"open,omitempty" json:"open,omitempty"`
}

// AllCommands is the first of the default user's rules.
const AllCommands = "+@all"

// DefaultRules are the command rules of the default user on a group's servers, one per element.
type DefaultRules []string

// DefaultRules returns the spec's rules for the default user, or nil if it is unrestricted.
func (g GroupSpec) DefaultRules() DefaultRules {
	if g.DefaultUser == nil {
		return nil
	}
	return DefaultRules(UserSpec{Commands: g.DefaultUser.Commands}.Rules()).OrNil()
}

// Restrict reports whether the rules deny any command.
func (r DefaultRules) Restrict() bool {
	return slices.ContainsFunc(r, func(rule string) bool { return !strings.HasPrefix(rule, "+") })
}

// OrNil returns r, or nil if it denies nothing.
func (r DefaultRules) OrNil() DefaultRules {
	if !r.Restrict() {
		return nil
	}
	return r
}

// Spec returns the spec table for the rules, or nil if they deny nothing.
func (r DefaultRules) Spec() *DefaultUserSpec {
	if !r.Restrict() {
		return nil
	}
	return &DefaultUserSpec{Commands: slices.Clone(r)}
}

// managementCommands are what redfleet, proxies, replicas and sentinels run as default in a group without internal
// users, and between sites.
const managementCommands = "@admin @dangerous acl bgrewriteaof bgsave client cluster command config failover get " +
	"info latency psync publish pubsub replconf replicaof role slaveof slowlog subscribe sync unsubscribe wait"

// sessionCommands are what a proxy sends on the connections of its clients.
const sessionCommands = "asking discard exec multi ping readonly select spublish"

// writeCommands are the commands in @write, except those in @dangerous and @scripting.
const writeCommands = "append ardel ardelrange arinsert armset arring arseek arset bitfield bitop blmove blmpop blpop " +
	"brpop brpoplpush bzmpop bzpopmax bzpopmin copy decr decrby del delex delifeq expire expireat geoadd georadius " +
	"georadiusbymember geosearchstore getdel getex getset hdel hexpire hexpireat hgetdel hgetex hincrby hincrbyfloat " +
	"hmset hpersist hpexpire hpexpireat hset hsetex hsetnx incr incrby incrbyfloat increx linsert lmove lmpop lpop " +
	"lpush lpushx lrem lset ltrim move mset msetex msetnx persist pexpire pexpireat pfadd pfmerge psetex rename " +
	"renamenx rpop rpoplpush rpush rpushx sadd sdiffstore set setbit setex setnx setrange sinterstore smove spop " +
	"srem sunionstore unlink vadd vrem vsetattr xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xgroup " +
	"xidmprecord xnack xreadgroup xsetid xtrim zadd zdiffstore zincrby zinterstore zmpop zpopmax zpopmin " +
	"zrangestore zrem zremrangebylex zremrangebyrank zremrangebyscore zunionstore"

// denies reports whether rule denies one of the commands or categories in list, or a subcommand of one.
func denies(rule, list string) bool {
	name, _, _ := strings.Cut(strings.ToLower(rule), "|")
	return strings.HasPrefix(name, "-") && slices.Contains(strings.Fields(list), name[1:])
}

// DenyManagement returns the first rule that denies a command which redfleet needs, or "". Such a rule requires
// internal users.
func (r DefaultRules) DenyManagement() string {
	if i := slices.IndexFunc(r, func(rule string) bool { return denies(rule, managementCommands) }); i >= 0 {
		return r[i]
	}
	return ""
}

// WhyInvalidForDefault returns why the default user can never have a rule, or "".
func WhyInvalidForDefault(rule string) string {
	switch {
	case denies(rule, sessionCommands):
		return "proxies need that command"
	case strings.EqualFold(rule, "nocommands"), denies(rule, writeCommands),
		strings.HasPrefix(rule, "-") && strings.Contains(rule, "."), // a module's command may write
		strings.HasPrefix(rule, "-@") && !denies(rule, "@admin @dangerous @scripting"):
		// Redis 7 and Valkey load transactions, and the effects of scripts, with the permissions of default.
		return "a server that loads its AOF skips the writes that default may not run"
	}
	return ""
}

func (v *validator) defaultUser(path string, g GroupSpec) {
	v.openDefault(path, g)
	if g.DefaultUser == nil || len(g.DefaultUser.Commands) == 0 {
		return
	}
	at, user := path+".default_user", UserSpec{Commands: g.DefaultUser.Commands, Keys: []string{"~*"}}
	before := len(v.errs)
	if v.userRules(at, user); len(v.errs) > before { // a rule may be a password, which must not be quoted
		return
	}
	rules := DefaultRules(user.Rules()[1:])
	if len(rules) == 0 || rules[0] != AllCommands {
		v.errorf(at+".commands", `the first rule must be "+@all", as in commands = ["+@all", "-flushall", "-keys"]`)
	}
	if i := slices.IndexFunc(rules, func(rule string) bool { return WhyInvalidForDefault(rule) != "" }); i >= 0 {
		v.errorf(at+".commands", "the default user cannot have the rule %q, because %s; deny single commands, @admin, "+
			"@dangerous or @scripting, or give the application a [[group.user]]", rules[i], WhyInvalidForDefault(rules[i]))
	}
	switch rule := rules.DenyManagement(); {
	case rule == "":
	case g.Site != nil:
		v.errorf(at+".commands", "%q denies commands that the sites run on each other as default; remove the rule, "+
			"and give the application a [[group.user]]", rule)
	case g.WantsOwnUsers() == NoOwnUsers:
		v.errorf(at+".commands", "%q denies commands that redfleet runs as default while own_users = false; remove "+
			"the rule or that setting", rule)
	}
}

// Settled reports whether the internal users are at stage own and the default user has the accepted rules.
func (u *Users) Settled(own OwnUsers) bool {
	return u.Own == own && slices.Equal(u.Default.OrNil(), u.NextDefault)
}

// Advance takes one step towards Settled, which every instance must have before the next. The default user is
// restricted only once nothing depends on it, and regains its permissions before anything does.
func (u *Users) Advance(own OwnUsers) {
	switch {
	case u.Default == nil && u.NextDefault != nil:
		u.Default, u.Own = DefaultRules{AllCommands}, u.Own.Towards(own) // creates ForAdmin
	case u.Own < own || slices.Equal(u.Default.OrNil(), u.NextDefault):
		u.Own = u.Own.Towards(own)
	case u.NextDefault == nil:
		u.Default = DefaultRules{AllCommands}
	default:
		u.Default = u.NextDefault
	}
}

// Admin returns the user with all permissions on a group's servers. While an adopted group has not moved, that is
// default: its old servers lack ForAdmin, and could not replicate a command that is disabled there.
func (st State) Admin(group string) Purpose {
	rec := st.Groups[group]
	if !rec.UserList.Default.Restrict() || st.Spec == nil {
		return ""
	}
	spec := st.Spec.Spec.WithDefaults()
	if g, _ := spec.Group(group); rec.Adopted.Unmoved(g) {
		return ""
	}
	return ForAdmin
}
