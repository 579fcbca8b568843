#include <signal.h>
#include <stdio.h>

SNIPPET

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    char key[256], value[32];
    redisContext *master = NULL;
    while (scanf("%255s %31s", key, value) == 2) {
        redisReply *reply = on_master(&master, getenv("REDIS_PASSWORD"), "RPUSH %s %s", key, value);
        if (reply == NULL) {
            puts("error \"no master\"");
        } else if (reply->type == REDIS_REPLY_ERROR) {
            printf("error \"%s\"\n", reply->str);
        } else {
            puts("ok");
        }
        fflush(stdout);
        freeReplyObject(reply);
    }
}
