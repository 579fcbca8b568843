/* A test module whose keys are counters. It needs Redis 7.0 or Valkey.
 *
 *   loadmodule counter.so [START]   a new counter begins at START, or at 0
 *   counter.limit N                 a setting without any effect
 *   counter.bonus N                 a setting that is added to START
 *   COUNTER.ADD key n               adds n, and returns the counter
 *   COUNTER.GET key                 returns the counter, or nil
 *   COUNTER.WAIT key                blocks for up to a minute until the key exists, and returns the counter
 *   FT._LIST                        returns a search index that is not a key, as the search module of Redis 8 does
 */
#include <stddef.h>
#include <stdint.h>

enum { OK, ERR };
enum { READ = 1, WRITE = 2 };

typedef int command(void *ctx, void **argv, int argc);

/* Version 1 of RedisModuleTypeMethods. */
struct methods {
    uint64_t version;
    void *(*rdb_load)(void *io, int encoding);
    void (*rdb_save)(void *io, void *value);
    void (*aof_rewrite)(void *io, void *key, void *value);
    size_t (*mem_usage)(const void *value);
    void (*digest)(void *digest, void *value);
    void (*free)(void *value);
};

#define API(X) \
    X(void, SetModuleAttribs, (void *, const char *, int, int)) \
    X(int, CreateCommand, (void *, const char *, command *, const char *, int, int, int)) \
    X(void *, CreateDataType, (void *, const char *, int, struct methods *)) \
    X(int, RegisterNumericConfig, (void *, const char *, long long, unsigned, long long, long long, \
        long long (*)(const char *, void *), int (*)(const char *, long long, void *, void **), void *, void *)) \
    X(int, LoadConfigs, (void *)) \
    X(void *, Alloc, (size_t)) \
    X(void, Free, (void *)) \
    X(void, AutoMemory, (void *)) \
    X(int, StringToLongLong, (const void *, long long *)) \
    X(void *, OpenKey, (void *, void *, int)) \
    X(void *, ModuleTypeGetType, (void *)) \
    X(void *, ModuleTypeGetValue, (void *)) \
    X(int, ModuleTypeSetValue, (void *, void *, void *)) \
    X(int64_t, LoadSigned, (void *)) \
    X(void, SaveSigned, (void *, int64_t)) \
    X(void, EmitAOF, (void *, const char *, const char *, ...)) \
    X(int, ReplicateVerbatim, (void *)) \
    X(void *, BlockClientOnKeys, (void *, command *, command *, void *, long long, void **, int, void *)) \
    X(void, SignalKeyAsReady, (void *, void *)) \
    X(int, ReplyWithArray, (void *, long)) \
    X(int, ReplyWithSimpleString, (void *, const char *)) \
    X(int, ReplyWithError, (void *, const char *)) \
    X(int, ReplyWithLongLong, (void *, long long)) \
    X(int, ReplyWithNull, (void *))

#define DECLARE(result, name, parameters) static result(*name) parameters;
API(DECLARE)

static void *counter_type;
static long long start, limit, bonus;

static long long *new_counter(long long n) {
    long long *counter = Alloc(sizeof *counter);
    *counter = n;
    return counter;
}

static void *load(void *io, int encoding) {
    (void)encoding;
    return new_counter(LoadSigned(io));
}

static void save(void *io, void *value) { SaveSigned(io, *(long long *)value); }

static void rewrite(void *io, void *key, void *value) {
    EmitAOF(io, "COUNTER.ADD", "sl", key, *(long long *)value - start - bonus);
}

static long long *find(void *ctx, void *name) {
    void *key = OpenKey(ctx, name, READ);
    return ModuleTypeGetType(key) == counter_type ? ModuleTypeGetValue(key) : NULL;
}

static int add(void *ctx, void **argv, int argc) {
    long long n;
    AutoMemory(ctx);
    if (argc != 3 || StringToLongLong(argv[2], &n) != OK) return ReplyWithError(ctx, "ERR expected a key and a number");
    const long long *old = find(ctx, argv[1]);
    n += old ? *old : start + bonus;
    ModuleTypeSetValue(OpenKey(ctx, argv[1], WRITE), counter_type, new_counter(n));
    SignalKeyAsReady(ctx, argv[1]);
    ReplicateVerbatim(ctx);
    return ReplyWithLongLong(ctx, n);
}

static int get(void *ctx, void **argv, int argc) {
    AutoMemory(ctx);
    if (argc != 2) return ReplyWithError(ctx, "ERR expected a key");
    const long long *counter = find(ctx, argv[1]);
    return counter ? ReplyWithLongLong(ctx, *counter) : ReplyWithNull(ctx);
}

static int wait_for_key(void *ctx, void **argv, int argc) {
    AutoMemory(ctx);
    if (argc != 2 || find(ctx, argv[1])) return get(ctx, argv, argc);
    BlockClientOnKeys(ctx, get, get, NULL, 60000, &argv[1], 1, NULL);
    return OK;
}

static int list_indexes(void *ctx, void **argv, int argc) {
    (void)argv, (void)argc;
    ReplyWithArray(ctx, 1);
    return ReplyWithSimpleString(ctx, "totals");
}

static long long get_setting(const char *name, void *data) {
    (void)name;
    return *(long long *)data;
}

static int set_setting(const char *name, long long value, void *data, void **error) {
    (void)name, (void)error;
    *(long long *)data = value;
    return OK;
}

int RedisModule_OnLoad(void *ctx, void **argv, int argc) {
    int (*get_api)(const char *, void *) = *(int (**)(const char *, void *))ctx;
#define LOOK_UP(result, name, parameters) \
    if (get_api("RedisModule_" #name, &name) != OK) return ERR;
    API(LOOK_UP)

    SetModuleAttribs(ctx, "counter", 1, 1);
    if (argc > 0 && StringToLongLong(argv[0], &start) != OK) return ERR;
    static struct methods methods = {.version = 1, .rdb_load = load, .rdb_save = save, .aof_rewrite = rewrite};
    methods.free = Free;
    counter_type = CreateDataType(ctx, "a-counter", 0, &methods);
    return !counter_type || CreateCommand(ctx, "counter.add", add, "write deny-oom", 1, 1, 1) ||
           CreateCommand(ctx, "counter.get", get, "readonly", 1, 1, 1) ||
           CreateCommand(ctx, "counter.wait", wait_for_key, "readonly blocking", 1, 1, 1) ||
           CreateCommand(ctx, "ft._list", list_indexes, "readonly", 0, 0, 0) ||
           RegisterNumericConfig(ctx, "limit", 0, 0, 0, 100, get_setting, set_setting, NULL, &limit) ||
           RegisterNumericConfig(ctx, "bonus", 0, 0, 0, 100, get_setting, set_setting, NULL, &bonus) || LoadConfigs(ctx);
}
