/* Fuzzes rpc/access, the parser of access key rules. Accepted rules must survive a
 * round trip through formatting and parsing. */
#include "rpc/access.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct access_key key = {0};
    struct access_key again = {0};
    const char *error = NULL;
    if (access_rules_parse(slice_of(data, size), &key, &error) != ST_OK) {
        require(error != NULL && key.rule_count == 0);
        return 0;
    }
    require(key.rule_count >= 1 && key.rule_count <= ACCESS_RULES);
    struct bytes text = {0};
    access_rules_format(&key, &text);
    require(text.size <= 2 * ACCESS_RULES_BYTES);
    if (text.size <= ACCESS_RULES_BYTES) {
        require(access_rules_parse(slice_of(text.data, text.size), &again, &error) == ST_OK);
        require(memcmp(&key, &again, sizeof key) == 0);
    }
    bytes_fini(&text);
    return 0;
}
