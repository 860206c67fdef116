/* Formats numbers and quotations for the sentences of problem texts. */
#include "diagnostics/phrase.h"

#include "base/text/text.h"
#include "diagnostics/rates.h"

#include <inttypes.h>
#include <stdio.h>

#define QUOTE_BYTES 80

struct phrase
phrase_number(uint64_t n)
{
    struct phrase p = {""};
    char digits[24];
    int count = snprintf(digits, sizeof digits, "%" PRIu64, n);
    for (int i = 0, at = 0; i < count; i++) {
        if (i > 0 && (count - i) % 3 == 0)
            p.text[at++] = ',';
        p.text[at++] = digits[i];
    }
    return p;
}

struct phrase
phrase_counted(uint64_t n, const char *noun)
{
    struct phrase p;
    (void)snprintf(p.text, sizeof p.text, "%.26s %s%s", phrase_number(n).text, noun,
                   n == 1 ? "" : "s");
    return p;
}

struct phrase
phrase_duration(uint64_t ms)
{
    if (ms < 2 * MINUTE_MS)
        return phrase_counted(ms / 1000, "second");
    if (ms < 2 * HOUR_MS)
        return phrase_counted(ms / MINUTE_MS, "minute");
    if (ms < 48 * HOUR_MS)
        return phrase_counted(ms / HOUR_MS, "hour");
    return phrase_counted(ms / (24 * HOUR_MS), "day");
}

struct phrase
phrase_size(uint64_t bytes)
{
    struct phrase p;
    bool is_large = bytes >> 30 >= 10;
    (void)snprintf(p.text, sizeof p.text, "%.26s %s",
                   phrase_number(bytes >> (is_large ? 30 : 20)).text, is_large ? "GiB" : "MiB");
    return p;
}

void
phrase_put_quoted(struct bytes *out, struct slice text)
{
    struct slice prefix = utf8_prefix(text, QUOTE_BYTES);
    bytes_put_u8(out, '"');
    for (size_t i = 0; i < prefix.size; i++) {
        uint8_t c = prefix.data[i];
        bool is_c1 = c == 0xc2 && prefix.data[i + 1] < 0xa0;
        bytes_put_u8(out, c < ' ' || c == 0x7f || is_c1 ? ' ' : c);
        i += is_c1;
    }
    bytes_put_text(out, prefix.size < text.size ? "...\"" : "\"");
}
