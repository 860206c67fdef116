/* Stores the assertion hook of each thread. */
#include "base/assert_hook.h"

#include <stddef.h>

static _Thread_local void (*hook_cb)(void *ctx, const char *assertion);
static _Thread_local void *hook_ctx;

void
assert_hook_set(void (*failed_cb)(void *ctx, const char *assertion), void *ctx)
{
    hook_cb = failed_cb;
    hook_ctx = ctx;
}

void
assert_hook_call(const char *assertion)
{
    if (hook_cb != NULL)
        hook_cb(hook_ctx, assertion);
}
