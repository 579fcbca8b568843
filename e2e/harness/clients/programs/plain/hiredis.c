#include <hiredis/hiredis.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

// open_proxy logs in at the first proxy that is there; NULL where none is.
static redisContext *open_proxy(const char *password) {
    char hosts[256];
    snprintf(hosts, sizeof hosts, "%s", getenv("REDIS_HOSTS"));
    for (char *host = strtok(hosts, ","); host != NULL; host = strtok(NULL, ",")) {
        redisContext *c = redisConnect(host, atoi(getenv("REDIS_PORT")));
        redisReply *reply = c != NULL && c->err == 0 ? redisCommand(c, "AUTH %s", password) : NULL;
        int in = reply != NULL && reply->type != REDIS_REPLY_ERROR;
        freeReplyObject(reply);
        if (in) return c;
        redisFree(c);
    }
    return NULL;
}

// on_master tries once. After a broken connection the next call makes another one.
static redisReply *on_master(redisContext **proxy, const char *password, const char *format, ...) {
    if (*proxy == NULL && (*proxy = open_proxy(password)) == NULL) return NULL;
    va_list args;
    va_start(args, format);
    redisReply *reply = redisvCommand(*proxy, format, args);
    va_end(args);
    if (reply == NULL) {
        redisFree(*proxy);
        *proxy = NULL;
    }
    return reply;
}
