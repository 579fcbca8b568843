/* A test module without commands or types. */
int RedisModule_OnLoad(void *ctx, void **argv, int argc) {
    (void)argv, (void)argc;
    int (*get_api)(const char *, void *) = *(int (**)(const char *, void *))ctx;
    void (*set_attributes)(void *, const char *, int, int);
    if (get_api("RedisModule_SetModuleAttribs", &set_attributes) != 0) return 1;
    set_attributes(ctx, "empty", 1, 1);
    return 0;
}
