//go:build long

package pitr

// family is a set of command templates. In a template, "a|b" is a choice, a comma separates the arguments within one
// choice, and a word with "$" is filled in by generator.fill.
type family struct {
	// kind is the prefix of the keys that $key stands for; empty means any one kind.
	kind string
	// needs restricts the family to engines that have this command, and therefore its options.
	needs string
	// weight is how often each template is sent in a round.
	weight    int
	templates string
}

const expiryOptions = "PX,$ms|EX,$s|PXAT,$msAt|EXAT,$sAt"

func families() []family {
	return append(containerFamilies(), []family{
		{"", "", 2, `
			DEL $key; UNLINK $key; PERSIST $key; PERSIST $key; RENAME $key $key; RENAMENX $key $key; MOVE $key $db
			EXPIRE $key $s |NX|XX|GT|LT; PEXPIRE $key $ms |NX|XX|GT|LT; EXPIREAT $key $sAt; PEXPIREAT $key $msAt |GT|LT
			COPY $key $key |DB,$db |REPLACE; RESTORE $key 0|$ms $dump REPLACE; RESTORE $key $msAt $dump REPLACE ABSTTL
			RESTORE-ASKING $key $ms $dump REPLACE; SELECT $db`},
		{"", "", 1, `
			SWAPDB 0 1; FUNCTION LOAD REPLACE $library; FUNCTION DELETE lib0|lib1; FUNCTION FLUSH
			FUNCTION RESTORE $libraries REPLACE`},
		{"string", "", 1, `
			SET $key $n |NX|XX |KEEPTTL|` + expiryOptions + `; SETEX $key $s $n; PSETEX $key $ms $n; SETNX $key $n
			GETSET $key $n; GETDEL $key; GETEX $key PERSIST|` + expiryOptions + `; MSET $key $n $key $n; MSETNX $key $n
			INCR $key; DECR $key; INCRBY $key $n; DECRBY $key $n; INCRBYFLOAT $key 0.25; APPEND $key $n
			SETRANGE $key $i $n; SETBIT $key $n 0|1; BITFIELD $key INCRBY u8 $i $n; BITOP AND|OR|XOR $key $key $key
			MSETEX 2 $key $n $key $n |NX|XX KEEPTTL|` + expiryOptions + `; DELEX $key IFEQ|IFNE $n; DELIFEQ $key $n
			INCREX $key BYINT,$n|BYFLOAT,0.5 |UBOUND,50 |PERSIST|PX,$ms|PX,$ms,ENX|EXAT,$sAt`},
		{"string", "msetex", 1, `SET $key $n IFEQ $n |PX,$ms`},
		// HPERSIST names one field that can exist: a log does not show which of several had expired within its second.
		{"hash", "", 6, `
			HSET $key $field $n $field $n; HMSET $key $field $n; HSETNX $key $field $n; HDEL $key $field
			HINCRBY $key $field $n; HINCRBY $key $field $n; HINCRBYFLOAT $key $field 2.0; HGETDEL $key FIELDS 1 $field
			HEXPIRE $key $s |NX|XX|GT|LT FIELDS 2 $field $field; HPEXPIRE $key $ms |NX|XX|GT|LT FIELDS 2 $field $field
			HEXPIREAT $key $sAt FIELDS 1 $field; HPEXPIREAT $key $msAt |GT|LT FIELDS 1 $field
			HPERSIST $key FIELDS 1,$field|2,$field,absent; HGETEX $key PERSIST|` + expiryOptions + ` FIELDS 2 $field $field
			HSETEX $key |FNX|FXX |KEEPTTL|` + expiryOptions + ` FIELDS 2 $field $n $field $n; HGET $key $field`},
		{"stream", "", 3, `
			XADD $key * f $n; XADD $key |NOMKSTREAM MAXLEN,=,20|MAXLEN,~,10|MINID,$id * f $n
			XGROUP CREATE $key $group 0 MKSTREAM; XGROUP CREATECONSUMER $key $group $member
			XREADGROUP GROUP $group $member COUNT 2 |NOACK STREAMS $key >; XACK $key $group $id
			XCLAIM $key $group $member 0|50 $id |IDLE,$n|RETRYCOUNT,$n |FORCE |JUSTID
			XAUTOCLAIM $key $group $member 0|50 0 COUNT 2`},
		{"stream", "", 1, `
			XDEL $key $id; XTRIM $key MAXLEN,15|MAXLEN,~,5|MINID,$id; XSETID $key $nextID; XGROUP SETID $key $group $id
			XGROUP DELCONSUMER $key $group $member; XGROUP DESTROY $key $group
			XACKDEL $key $group KEEPREF|DELREF|ACKED IDS 1 $id; XDELEX $key KEEPREF|DELREF|ACKED IDS 1 $id
			XNACK $key $group SILENT|FAIL|FATAL IDS 1 $id |FORCE`},
		{"stream", "xnack", 2, `XREADGROUP GROUP $group $member COUNT 2 CLAIM 0|50 STREAMS $key >`},
		{"idempotent", "xcfgset", 8, `
			XADD $key IDMP,p,$i|IDMPAUTO,p |MAXLEN,30 * f $i; XADD $key IDMP q $i * f $n`},
		{"idempotent", "", 2, `XCFGSET $key IDMP-DURATION 1 IDMP-MAXSIZE 100; XIDMPRECORD $key p $i $id`},
	}...)
}

func containerFamilies() []family {
	return []family{
		{"list", "", 1, `
			LPUSH $key $n $n $n; RPUSH $key $n $n $n; RPUSH $key $n $n $n $n $n; LPUSHX $key $n; RPUSHX $key $n; LPOP $key
			RPOP $key 2; LSET $key $i $n; LINSERT $key BEFORE|AFTER $n $n; LREM $key 1 $n; LTRIM $key 0 20
			LMOVE $key $key LEFT RIGHT; RPOPLPUSH $key $key; LMPOP 2 $key $key LEFT; BLPOP $key $wait; BRPOP $key $wait
			BLMOVE $key $key RIGHT LEFT $wait; BRPOPLPUSH $key $key $wait; BLMPOP $wait 1 $key RIGHT`},
		{"list", "", 3, `SORT $key BY string* GET string* ALPHA STORE sorted; LPUSH $key $i $i`},
		// Valkey's SORT skips an expired field without replicating its deletion first.
		{"list", "xnack", 3, `SORT $key BY hash*->f0 GET hash*->f1 ALPHA STORE sorted`},
		{"set", "", 1, `
			SADD $key $member $n $n; SADD $key $n $n $n; SREM $key $member; SPOP $key |2; SMOVE $key $key $member
			SDIFFSTORE $key $key $key; SINTERSTORE $key $key $key; SUNIONSTORE $key $key $key`},
		{"zset", "", 1, `
			ZADD $key |NX|XX|GT|LT $n $member $n $n; ZADD $key $n $n $n $n $n $n; ZINCRBY $key 0.1 $member; ZREM $key $member
			ZPOPMIN $key; ZPOPMAX $key; ZMPOP 1 $key MIN; BZPOPMIN $key $wait; BZPOPMAX $key $wait; BZMPOP $wait 1 $key MAX
			ZREMRANGEBYRANK $key 5 6; ZREMRANGEBYSCORE $key $i $i; ZREMRANGEBYLEX $key [m0 [m0; ZRANGESTORE $key $key 0 9
			ZDIFFSTORE $key 2 $key $key; ZINTERSTORE $key 2 $key $key; ZUNIONSTORE $key 2 $key $key`},
		{"geo", "", 1, `
			GEOADD $key $i $i $member $i $i $n; GEORADIUS $key 1 1 300 km STORE $key
			GEORADIUSBYMEMBER $key $member 300 km STORE $key; GEOSEARCHSTORE $key $key FROMLONLAT 1 1 BYRADIUS 300 km`},
		{"hll", "", 1, `PFADD $key $n $n; PFMERGE $key $key; PFCOUNT $key`},
		{"array", "", 1, `
			ARSET $key $n $n $member; ARMSET $key $i $n 100000 $n; ARINSERT $key $n; ARRING $key 8 $n; ARSEEK $key $i
			ARDEL $key $i; ARDELRANGE $key $i $i`},
		// Each name has a fixed vector, because Redis 8.8 does not replicate a VADD that changes one.
		{"vector", "", 2, `
			VADD $key VALUES 3 1,2,3,m0|4,0,1,m1|7,7,2,m2 |CAS; VADD $key VALUES 3 0,1,9,m3|5,3,3,m4|8,1,1,m5
			VREM $key $member; VSETATTR $key $member {"n":1}|{"n":2}`},
	}
}

// flushes are sent in one late round only, so that the other rounds depend on the snapshot.
const flushes = "FLUSHALL |ASYNC; FLUSHDB |ASYNC"

// excluded returns the write commands without a template, each with the reason.
func excluded() map[string]string {
	return map[string]string{
		"migrate":           "it is replicated as DEL",
		"pfdebug":           "it is for testing the engine itself",
		"trimslots":         "only a cluster's own slot migration sends it",
		"cluster|flushslot": "only a cluster node accepts it",
	}
}
