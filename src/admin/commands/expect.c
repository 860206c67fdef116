/* Compares the texts of the option expect with the leader's state, which includes the changes that are
 * not yet committed. Of two changes that expect the same value, the second is therefore refused. */
#include "admin/commands/expect.h"

#include "admin/args.h"
#include "base/text/text.h"

#include <string.h>

#define CHANGED "nothing was changed, because a value is no longer the expected one"

/* Writes the current value of m to w if it differs. Returns false if m is invalid. */
static bool
compare(const struct command *command,
        expect_value_cb *value_cb,
        const void *object,
        const struct json_member *m,
        struct json_writer *w)
{
    struct bytes expected = {0}, current = {0}, name = {0};
    bool is_valid = (m->type == JSON_STRING || m->type == JSON_NUMBER) &&
                    json_unescape(m->value, &expected) == ST_OK;
    bytes_put_u8(&expected, 0);
    is_valid = is_valid && value_cb(command, object, m->key, (const char *)expected.data, &current);
    bytes_put_slice(&name, m->key);
    bytes_put_u8(&name, 0);
    const struct slice text = slice_of(current.data, current.size);
    if (is_valid && !slice_equal(text, slice_of(expected.data, expected.size - 1)))
        json_put_text(w, (const char *)name.data, text);
    bytes_fini(&expected);
    bytes_fini(&current);
    bytes_fini(&name);
    return is_valid;
}

bool
command_meets_expectation(struct command *command, expect_value_cb *value_cb, const void *object)
{
    const char *expect = command->options.expect;
    struct bytes changed = {0};
    struct json_object o;
    struct json_writer w;
    if (expect == NULL)
        return true;
    json_object_init(&o);
    json_write_begin(&w, &changed);
    json_object_begin(&w, NULL);
    bool is_valid = utf8_is_valid(slice_from_text(expect)) &&
                    json_parse(&o, slice_from_text(expect)) == JSON_IS_OBJECT;
    for (size_t i = 0; is_valid && i < o.count; i++)
        is_valid = compare(command, value_cb, object, &o.members[i], &w);
    json_object_end(&w);
    const bool is_met = is_valid && changed.size == strlen("{}");
    if (!is_valid) {
        command_fail(command, EXIT_USAGE,
                     "expect takes an object with the texts of values that this command changes "
                     "and that this key may read: see holdfast-admin(7)");
    } else if (!is_met) {
        w = command_begin_json(command);
        command->exit = EXIT_REFUSED;
        json_put_string(&w, "error", CHANGED);
        json_put_u64(&w, "exit", command->exit);
        json_put_raw(&w, "current", slice_of(changed.data, changed.size));
        json_object_end(&w);
        bytes_put_text(&command->text, CHANGED);
        command_done(command);
    }
    json_object_fini(&o);
    bytes_fini(&changed);
    return is_met;
}

void
expect_put_time(struct bytes *out, uint64_t ms)
{
    bytes_put_text(out, ms == 0 ? "never" : command_time(ms).text);
}
