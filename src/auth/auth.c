/* Moves login attempts between the core thread and the password workers.
 *
 *   check ──► attempts ──feed──► ready ──worker──► done ──collect──► results ──► pop
 *                │ busy                                 └─ bad ──► late ──due──┘
 *                └──────────────────────────────────────────────► results
 *
 * Only the ready and done lists are shared with the workers. One mutex protects them,
 * and scrypt runs without it. The workers receive at most WORKERS + AHEAD attempts at a
 * time. The order is therefore decided as late as possible, and attempts whose
 * connections have closed by then cost nothing. */
#include "auth/auth.h"

#include "auth/attempts.h"
#include "auth/throttle.h"
#include "auth/verified.h"
#include "base/heap.h"
#include "base/mem.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define WORKERS 2
#define AHEAD   1

/* The result for one connection. */
struct pending_result {
    struct list_node link; /* In auth.results if the result is due. */
    struct heap_node late; /* In auth.late until the result is due. */
    struct auth_result result;
};

struct auth {
    pthread_mutex_t mutex; /* Protects ready, done and is_closing. */
    pthread_cond_t wake;
    pthread_t threads[WORKERS];
    size_t thread_count;
    struct list ready;
    struct list done;
    bool is_closing;

    /* Core thread only. */
    struct auth_options options;
    struct attempts attempts;
    struct throttle *sources;
    struct throttle *names;
    struct attempt *handed_out[WORKERS + AHEAD];
    size_t handed_count;
    /* The number of attempts in handed_out whose source has recently failed to log
     * in. */
    size_t noisy_count;
    struct list results;
    struct heap late;
    struct verified *verified;
};

/* --- Workers --- */

static void
compute(struct attempt *t)
{
    uint8_t hash[LOGIN_HASH_BYTES] = {0};
    /* The message queue has no credentials for this role yet, so no login can
     * succeed. */
    if (t->secret.username_size == 0) {
        t->verdict = ST_DENIED;
        return;
    }
    /* A wrong username takes as long as a wrong password. */
    bool is_name =
        t->username_size == t->secret.username_size &&
        CRYPTO_memcmp(t->username, t->secret.username, t->username_size) == 0;
    t->verdict = auth_derive(&t->secret, slice_of(t->password, t->password_size), hash);
    bool is_same = CRYPTO_memcmp(hash, t->secret.hash, LOGIN_HASH_BYTES) == 0;
    if (t->verdict == ST_OK && !(is_same && is_name))
        t->verdict = ST_DENIED;
    OPENSSL_cleanse(hash, sizeof hash);
}

static void *
worker(void *ctx)
{
    struct auth *a = ctx;
    pthread_mutex_lock(&a->mutex);
    for (;;) { /* Ends when is_closing is set. */
        struct list_node *node = NULL;
        while (!a->is_closing && (node = list_pop_front(&a->ready)) == NULL)
            pthread_cond_wait(&a->wake, &a->mutex);
        if (node == NULL)
            break;
        pthread_mutex_unlock(&a->mutex);
        compute(CONTAINER_OF(node, struct attempt, link));
        pthread_mutex_lock(&a->mutex);
        list_push_back(&a->done, node);
        a->options.wakeup_cb(a->options.ctx);
    }
    pthread_mutex_unlock(&a->mutex);
    return NULL;
}

/* --- Opening and closing --- */

enum status
auth_open(const struct auth_options *options, struct auth **ret_auth)
{
    struct auth *a = mem_calloc(1, sizeof *a);
    a->options = *options;
    list_init(&a->ready);
    list_init(&a->done);
    list_init(&a->results);
    heap_init(&a->late);
    attempts_init(&a->attempts, AUTH_WAITING_MAX);
    a->sources = throttle_new();
    a->names = throttle_new();
    a->verified = verified_new();
    pthread_mutex_init(&a->mutex, NULL);
    pthread_cond_init(&a->wake, NULL);
    bool is_valid = a->verified != NULL;
    while (is_valid && a->thread_count < WORKERS) {
        is_valid = pthread_create(&a->threads[a->thread_count], NULL, worker, a) == 0;
        a->thread_count += is_valid;
    }
    if (!is_valid) {
        auth_close(a);
        return ST_NOMEM;
    }
    *ret_auth = a;
    return ST_OK;
}

static void
free_replies(struct auth *a)
{
    struct list_node *node;
    struct heap_node *late;
    while ((node = list_pop_front(&a->results)) != NULL)
        mem_free(CONTAINER_OF(node, struct pending_result, link));
    while ((late = heap_first(&a->late)) != NULL) {
        heap_remove(&a->late, late);
        mem_free(CONTAINER_OF(late, struct pending_result, late));
    }
    heap_fini(&a->late);
}

void
auth_close(struct auth *a)
{
    if (a == NULL)
        return;
    pthread_mutex_lock(&a->mutex);
    a->is_closing = true;
    pthread_cond_broadcast(&a->wake);
    pthread_mutex_unlock(&a->mutex);
    for (size_t i = 0; i < a->thread_count; i++)
        pthread_join(a->threads[i], NULL);
    for (size_t i = 0; i < a->handed_count; i++)
        attempt_free(a->handed_out[i]);
    attempts_fini(&a->attempts);
    free_replies(a);
    throttle_free(a->sources);
    throttle_free(a->names);
    verified_free(a->verified);
    pthread_cond_destroy(&a->wake);
    pthread_mutex_destroy(&a->mutex);
    mem_free(a);
}

/* --- Results --- */

static void
reply(struct auth *a, uint64_t conn, enum auth_outcome outcome, uint64_t late_ms)
{
    struct pending_result *to = mem_calloc(1, sizeof *to);
    to->result = (struct auth_result){.conn = conn, .outcome = outcome};
    if (late_ms == 0)
        list_push_back(&a->results, &to->link);
    else
        heap_insert(&a->late, &to->late, late_ms);
}

/* Schedules the result for all connections of t and frees t. late_ms is the time at
 * which the result is due, or 0 for now. */
static void
reply_all(struct auth *a,
          struct attempt *t,
          enum auth_outcome outcome,
          uint64_t late_ms)
{
    for (size_t i = 0; i < t->conn_count; i++)
        reply(a, t->conns[i], outcome, late_ms);
    attempt_free(t);
}

/* Counts one failure for each connection of t and schedules the delayed results. Frees
 * t. */
static void
reply_failure(struct auth *a, struct attempt *t, uint64_t now_ms)
{
    uint64_t wait_ms = 0;
    for (size_t i = 0; i < t->conn_count; i++) {
        uint64_t source_ms = throttle_failed(a->sources, t->source_key, now_ms);
        uint64_t name_ms = throttle_failed(a->names, t->name_key, now_ms);
        wait_ms = source_ms > name_ms ? source_ms : name_ms;
    }
    attempts_mark_noisy(&a->attempts, t->source);
    reply_all(a, t, AUTH_BAD,
              t->since_ms + wait_ms > now_ms ? t->since_ms + wait_ms : 0);
}

static void
finish(struct auth *a, struct attempt *t, uint64_t now_ms)
{
    size_t i = 0;
    while (a->handed_out[i] != t)
        i++;
    a->handed_out[i] = a->handed_out[--a->handed_count];
    a->noisy_count -= t->was_noisy;
    if (t->verdict == ST_OK) {
        verified_add(a->verified, &t->attempt_key);
        reply_all(a, t, AUTH_OK, 0);
    } else if (t->verdict == ST_DENIED) {
        reply_failure(a, t, now_ms);
    } else {
        reply_all(a, t, AUTH_BUSY, 0);
    }
}

static void
collect(struct auth *a, uint64_t now_ms)
{
    struct list_node *node;
    do {
        pthread_mutex_lock(&a->mutex);
        node = list_pop_front(&a->done);
        pthread_mutex_unlock(&a->mutex);
        if (node != NULL)
            finish(a, CONTAINER_OF(node, struct attempt, link), now_ms);
    } while (node != NULL); /* Bounded by handed_count. */
}

/* --- Dispatching to the workers --- */

/* Removes closed connections from t. Returns true if any connection remains. */
static bool
is_wanted(const struct auth *a, struct attempt *t)
{
    if (a->options.is_wanted_cb == NULL)
        return true;
    size_t count = 0;
    for (size_t i = 0; i < t->conn_count; i++)
        if (a->options.is_wanted_cb(a->options.ctx, t->conns[i]))
            t->conns[count++] = t->conns[i];
    t->conn_count = count;
    return count > 0;
}

static void
hand_out(struct auth *a, struct attempt *t)
{
    a->handed_out[a->handed_count++] = t;
    a->noisy_count += t->was_noisy;
    pthread_mutex_lock(&a->mutex);
    list_push_back(&a->ready, &t->link);
    pthread_cond_signal(&a->wake);
    pthread_mutex_unlock(&a->mutex);
}

/* Pops the next attempt for the workers. Noisy sources, which have recently failed to
 * log in, can always use one worker. They get further workers only if no other source
 * is waiting. */
static struct attempt *
next_attempt(struct auth *a)
{
    bool is_noisy = a->handed_count > 0 && a->noisy_count == 0;
    struct attempt *t = attempts_pop(&a->attempts, is_noisy);
    if (t == NULL && (is_noisy || a->handed_count < WORKERS)) {
        is_noisy = !is_noisy;
        t = attempts_pop(&a->attempts, is_noisy);
    }
    if (t != NULL)
        t->was_noisy = is_noisy;
    return t;
}

/* Passes queued attempts to the workers. An attempt whose result has entered the cache
 * in the meantime is completed without a worker. */
static void
feed(struct auth *a, uint64_t now_ms)
{
    while (a->handed_count < WORKERS + AHEAD) {
        struct attempt *t = next_attempt(a);
        if (t == NULL)
            return;
        enum verified_result known =
            verified_lookup_local(a->verified, &t->attempt_key);
        if (!is_wanted(a, t))
            attempt_free(t);
        else if (known == VERIFIED_MATCH)
            reply_all(a, t, AUTH_OK, 0);
        else if (known == VERIFIED_MISMATCH)
            reply_failure(a, t, now_ms);
        else
            hand_out(a, t);
    }
}

/* --- Public functions --- */

/* Returns the attempt that has been passed to the workers and whose attempt_key equals
 * q, or NULL. */
static struct attempt *
find_handed_out(const struct auth *a, const struct login_attempt_key *q)
{
    for (size_t i = 0; i < a->handed_count; i++)
        if (login_attempt_key_equal(&a->handed_out[i]->attempt_key, q))
            return a->handed_out[i];
    return NULL;
}

static uint64_t
name_key(const struct verify *v)
{
    uint8_t text[sizeof v->queue + LIMIT_USERNAME_BYTES];
    put_u32(text, v->queue);
    if (v->username.size > 0)
        memcpy(text + sizeof v->queue, v->username.data, v->username.size);
    return map_hash(text, sizeof v->queue + v->username.size);
}

/* Merges t into an identical attempt, or queues it. Takes ownership of t. */
static void
put(struct auth *a, struct attempt *t, uint64_t now_ms)
{
    struct attempt *other = find_handed_out(a, &t->attempt_key);
    if (other != NULL) {
        attempt_add(other, t->conns[0]);
        attempt_free(t);
        return;
    }
    other = attempts_find(&a->attempts, t->source, &t->attempt_key);
    if (other != NULL) {
        attempts_join(&a->attempts, other, t->conns[0]);
        attempt_free(t);
    } else {
        attempts_put(&a->attempts, t,
                     throttle_is_noisy(a->sources, t->source_key, now_ms));
    }
    other = attempts_evict(&a->attempts);
    if (other != NULL)
        reply_all(a, other, AUTH_BUSY, 0);
}

/* Returns a copy of the request with the stored secret against which its password must
 * be verified. During a rotation, both the old and the new password are valid. The new
 * secret is chosen if the password matches the fingerprint in its salt, and the old
 * secret otherwise. */
static struct verify
choose_secret(const struct verify *request)
{
    struct verify v = *request;
    if (v.previous != NULL && !auth_matches_fingerprint(v.secret, v.password))
        v.secret = v.previous;
    return v;
}

enum auth_outcome
auth_check(struct auth *a, const struct verify *request, uint64_t now_ms)
{
    const struct verify chosen = choose_secret(request);
    const struct verify *v = &chosen;
    struct login_attempt_key attempt_key;
    enum verified_result known = verified_lookup(a->verified, v, &attempt_key);
    if (known == VERIFIED_MATCH)
        return AUTH_OK;
    struct attempt *t = attempt_new(v, &attempt_key);
    t->source_key = map_hash(v->source, LOGIN_SOURCE_BYTES);
    t->name_key = name_key(v);
    t->since_ms = now_ms;
    if (known == VERIFIED_MISMATCH || !auth_matches_fingerprint(v->secret, v->password))
        reply_failure(a, t, now_ms);
    else
        put(a, t, now_ms);
    feed(a, now_ms);
    return AUTH_WAIT;
}

bool
auth_put_updates(struct auth *a, struct bytes *out)
{
    return verified_put_updates(a->verified, out);
}

void
auth_put_known(const struct auth *a, struct bytes *out)
{
    verified_put_all(a->verified, out);
}

enum status
auth_learn(struct auth *a, uint64_t peer, struct slice body)
{
    return verified_learn(a->verified, peer, body);
}

bool
auth_pop_result(struct auth *a, uint64_t now_ms, struct auth_result *ret_result)
{
    collect(a, now_ms);
    feed(a, now_ms);
    struct heap_node *late = heap_first(&a->late);
    struct pending_result *from = NULL;
    if (!list_is_empty(&a->results)) {
        from = CONTAINER_OF(list_pop_front(&a->results), struct pending_result, link);
    } else if (late != NULL && late->at <= now_ms) {
        heap_remove(&a->late, late);
        from = CONTAINER_OF(late, struct pending_result, late);
    }
    if (from == NULL)
        return false;
    *ret_result = from->result;
    mem_free(from);
    return true;
}

uint64_t
auth_deadline(const struct auth *a)
{
    const struct heap_node *first = heap_first(&a->late);
    if (!list_is_empty(&a->results))
        return 0;
    return first == NULL ? UINT64_MAX : first->at;
}
