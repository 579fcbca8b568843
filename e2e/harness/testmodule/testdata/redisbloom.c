/* A model of how RedisBloom replicates commands that have failed. It stores nothing.
 *
 *   BF.ADD, BF.MADD, BF.INSERT key item   fail as on a full filter
 *   BF.ADD key                            fails with an error that may mean a lack of memory
 *   CMS.INCRBY key item n [item n ...]    returns an overflow for each item
 *   TOPK.INCRBY key item n                fails as for an increment above 100,000
 */
static int (*get_api)(const char *, void *);

#define CALL(result, name, ...) __extension__({ result (*f)(); get_api("RedisModule_" #name, &f); f(__VA_ARGS__); })

static int fail(void *ctx, const char *error) {
    CALL(int, ReplyWithError, ctx, error);
    return CALL(int, ReplicateVerbatim, ctx);
}

static int add(void *ctx, void **argv, int argc) {
    (void)argv;
    return fail(ctx, argc > 2 ? "ERR non scaling filter is full" : "ERR problem inserting into filter");
}

static int count(void *ctx, void **argv, int argc) {
    (void)argv;
    CALL(int, ReplyWithArray, ctx, (long)(argc - 2) / 2);
    for (int i = 3; i < argc; i += 2) CALL(int, ReplyWithError, ctx, "CMS: INCRBY overflow");
    return CALL(int, ReplicateVerbatim, ctx);
}

static int rank(void *ctx) {
    return fail(ctx, "TopK: increment must be an integer greater or equal to 0    and smaller or equal to 100,000");
}

int RedisModule_OnLoad(void *ctx) {
    get_api = *(void **)ctx;
    CALL(void, SetModuleAttribs, ctx, "bf", 1, 1);
    return CALL(int, CreateCommand, ctx, "BF.ADD", add, "write", 1, 1, 1) ||
        CALL(int, CreateCommand, ctx, "bf.madd", add, "write", 1, 1, 1) ||
        CALL(int, CreateCommand, ctx, "bf.insert", add, "write", 1, 1, 1) ||
        CALL(int, CreateCommand, ctx, "cms.incrby", count, "write", 1, 1, 1) ||
        CALL(int, CreateCommand, ctx, "topk.incrby", rank, "write", 1, 1, 1);
}
