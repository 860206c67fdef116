/* Keeps the policies in a tree that is ordered by host, kind and name, and encodes them. */
#include "queue/policy.h"

#include "base/mem.h"
#include "base/text/pattern.h"
#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "queue/record/record_codec.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

/* The cost of compiling a pattern and parsing a definition, for each of their bytes. */
#define PARSE_BYTE_STEPS 64

static struct stored_policy *
policy_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_policy, in_policies);
}

static int
compare_key(const void *key, const struct tree_node *node)
{
    const struct record_policy *a = key, *b = &policy_of(node)->fields;
    int order = slice_compare(a->host, b->host);
    return order != 0           ? order
           : a->kind != b->kind ? a->kind - b->kind
                                : slice_compare(a->name, b->name);
}

static int
compare_nodes(const struct tree_node *a, const struct tree_node *b)
{
    return compare_key(&policy_of(a)->fields, b);
}

const struct stored_policy *
policy_find(const struct state *s, enum policy_kind kind, struct slice host, struct slice name)
{
    const struct record_policy key = {(uint8_t)kind, .host = host, .name = name};
    return policy_of(tree_find(&s->policies, &key, compare_key));
}

const struct stored_policy *
policy_after(const struct state *s, const struct record_policy *key)
{
    return policy_of(tree_lower(&s->policies, key, true, compare_key));
}

const struct stored_policy *
policy_next(const struct state *s, const struct stored_policy *after)
{
    return policy_of(after == NULL ? tree_first(&s->policies) : tree_next(&after->in_policies));
}

const struct stored_policy *
policy_next_of(const struct state *s, struct slice host, const struct stored_policy *after)
{
    const struct stored_policy *p =
        after != NULL ? policy_next(s, after)
                      : policy_after(s, &(struct record_policy){POLICY_OF_HOST, .host = host});
    return p != NULL && slice_equal(p->fields.host, host) ? p : NULL;
}

bool
policy_defaults_to_quorum(const struct state *s, struct slice host)
{
    const struct stored_policy *p = policy_find(s, POLICY_OF_HOST, host, slice_from_text(""));
    return p != NULL && slice_equal_text(p->fields.definition, "quorum");
}

struct stored_policy *
policy_new(const struct record_policy *f)
{
    size_t size =
        f->host.size + f->name.size + f->pattern.size + f->details.size + f->definition.size;
    struct stored_policy *p = mem_calloc(1, sizeof *p + size + 5);
    struct slice *texts[] = {&p->fields.host, &p->fields.name, &p->fields.pattern,
                             &p->fields.details, &p->fields.definition};
    uint8_t *at = p->bytes;
    p->fields = *f;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (texts[i]->size > 0)
            memcpy(at, texts[i]->data, texts[i]->size);
        texts[i]->data = at;
        at += texts[i]->size + 1;
    }
    return p;
}

void
policy_free(struct stored_policy *p)
{
    if (p == NULL)
        return;
    pattern_free(p->pattern);
    json_tree_fini(&p->definition);
    mem_free(p);
}

void
policy_parse(struct state *s, const struct stored_policy *policy)
{
    struct stored_policy *p = (struct stored_policy *)(uintptr_t)policy;
    struct json_tree_error error;
    if (p->is_parsed)
        return;
    p->is_parsed = true;
    s->work_steps += PARSE_BYTE_STEPS * (p->fields.pattern.size + p->fields.definition.size);
    p->pattern = pattern_new((const char *)p->fields.pattern.data);
    if (json_tree_parse(p->fields.definition, POLICY_VALUES_MAX, &p->definition, &error) != ST_OK)
        json_tree_fini(&p->definition);
}

static bool
is_text(struct slice text, size_t max_bytes)
{
    return text.size == 0 || (text.size <= max_bytes && utf8_is_valid(text) &&
                              memchr(text.data, 0, text.size) == NULL);
}

bool
policy_is_valid(const struct record_policy *f)
{
    struct slice host;
    return f->kind < POLICY_KINDS && f->apply_to < POLICY_SCOPES &&
           virtual_host_parse(f->host, &host) && host.size == f->host.size &&
           f->has_slash <= (f->kind == POLICY_OF_HOST && host.size > 0) &&
           (f->name.size == 0) == (f->kind == POLICY_OF_HOST) &&
           is_text(f->name, POLICY_NAME_BYTES) && is_text(f->pattern, POLICY_PATTERN_BYTES) &&
           is_text(f->details, f->kind == POLICY_OF_HOST ? HOST_DETAILS_BYTES : 0) &&
           is_text(f->definition, POLICY_DEFINITION_BYTES);
}

/* --- State operations --- */

void
policies_init(struct state *s)
{
    tree_init(&s->policies, compare_nodes);
}

static void
replace(struct state *s, struct stored_policy *old, struct stored_policy *now)
{
    if (old != NULL)
        tree_remove(&s->policies, &old->in_policies);
    if (now != NULL)
        tree_insert(&s->policies, &now->in_policies);
}

void
policy_undo(struct state *s, struct stored_policy *old, struct stored_policy *now)
{
    replace(s, now, old);
    policy_free(now);
}

void
policies_fini(struct state *s)
{
    while (s->policies.count > 0)
        policy_undo(s, NULL, policy_of(tree_first(&s->policies)));
}

void
policy_set(struct state *s, const struct record_policy *fields)
{
    struct stored_policy *old = policy_of(tree_find(&s->policies, fields, compare_key));
    struct stored_policy *now = fields->definition.size > 0 ? policy_new(fields) : NULL;
    struct undo_record *undo = undo_log_add(s, UNDO_POLICY);
    replace(s, old, now);
    if (undo == NULL) {
        policy_free(old);
        return;
    }
    undo->policy.old = old;
    undo->policy.now = now;
}

/* --- Encoding --- */

static void
code_policy(struct record_codec c, struct record_policy *f)
{
    CODE_U8(c, f->kind);
    CODE_U8(c, f->apply_to);
    CODE_U32(c, f->priority);
    CODE_U8(c, f->has_slash);
    CODE_SLICE(c, f->host, CODE_U8);
    CODE_SLICE(c, f->name, CODE_U8);
    CODE_SLICE(c, f->pattern, CODE_U16);
    if (f->kind == POLICY_OF_HOST)
        CODE_SLICE(c, f->details, CODE_U16);
    code_rest(c, &f->definition);
}

void
policy_encode(struct bytes *out, const struct record_policy *fields)
{
    code_policy(ENCODER(out), (struct record_policy *)fields);
}

void
policy_decode(struct reader *r, struct record_policy *ret_fields)
{
    ret_fields->details = slice_of(NULL, 0);
    code_policy(DECODER(r), ret_fields);
}

enum status
snapshot_policy_get(struct state *s, struct reader *r)
{
    struct record_policy fields;
    policy_decode(r, &fields);
    if (!reader_done(r) || !policy_is_valid(&fields) || fields.definition.size == 0 ||
        tree_find(&s->policies, &fields, compare_key) != NULL)
        return ST_CORRUPT;
    replace(s, NULL, policy_new(&fields));
    return ST_OK;
}
