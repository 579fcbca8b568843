/* A test module with a data type (DOC.NEW KEY) and a search index (FT._LIST). */
static int (*get_api)(const char *, void *);
static void *doc_type;

#define CALL(result, name, ...) ({ result (*f)(); get_api("RedisModule_" #name, &f); f(__VA_ARGS__); })

static void nothing(void) {}
static void *load(void) { return &doc_type; }

static int doc_new(void *ctx, void **argv) {
    CALL(void, AutoMemory, ctx);
    CALL(int, ModuleTypeSetValue, CALL(void *, OpenKey, ctx, argv[1], 2), doc_type, &doc_type);
    return CALL(int, ReplyWithSimpleString, ctx, "OK");
}

static int list_indexes(void *ctx) {
    CALL(int, ReplyWithArray, ctx, 1L);
    return CALL(int, ReplyWithSimpleString, ctx, "products");
}

int RedisModule_OnLoad(void *ctx) {
    void *methods[] = {(void *)1, load, nothing, 0, 0, 0, nothing}; /* version, load, save, ..., free */
    get_api = *(void **)ctx;
    CALL(void, SetModuleAttribs, ctx, "docs", 1, 1);
    doc_type = CALL(void *, CreateDataType, ctx, "documents", 0, methods);
    CALL(int, CreateCommand, ctx, "ft._list", list_indexes, "readonly", 0, 0, 0);
    return CALL(int, CreateCommand, ctx, "doc.new", doc_new, "write", 1, 1, 1);
}
