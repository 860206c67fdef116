/* Text: cutting it between two characters. */
#include "base/text.h"

struct slice
utf8_head(struct slice s, size_t most_bytes)
{
    uint32_t state = 0;
    size_t size = 0;
    for (size_t i = 0; i < s.size && i < most_bytes; i++) {
        if (!utf8_check(&state, slice_of(s.data + i, 1)))
            break;
        if (state == 0)
            size = i + 1;
    }
    return slice_of(s.data, size);
}
