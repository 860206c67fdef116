/* Lets a thread handle its own failed assertions before holdfastd logs them and aborts.
 * The hook is separate from crash.c because only the program itself links that file. */
#ifndef HF_BASE_ASSERT_HOOK_H
#define HF_BASE_ASSERT_HOOK_H

/* Sets the function that is called when an assertion fails on the calling thread. If that
 * function returns, the assertion is logged and the process aborts. NULL removes the hook. */
void assert_hook_set(void (*failed_cb)(void *ctx, const char *assertion), void *ctx);
/* Calls the hook of the calling thread, if it has one. */
void assert_hook_call(const char *assertion);

#endif
