/* Site: the doors and their tools, numbers for exchanges, and the date. */
#include "protocol/http/context.h"

#include "protocol/http/date.h"

#include <assert.h>

void
http_site_init(struct http_site *site,
               const struct http_door *const *doors,
               size_t door_count,
               const char *cors_origin,
               uint64_t random)
{
    assert(door_count > 0 && door_count <= HTTP_DOORS);
    *site = (struct http_site){
        .door_count = door_count, .cors_origin = cors_origin, .random = random};
    site->max_body_bytes = doors[0]->max_body_bytes != 0 ? doors[0]->max_body_bytes
                                                         : LIMIT_HTTP_BODY_BYTES;
    for (size_t i = 0; i < door_count; i++) {
        site->doors[i] = doors[i];
        site->tools[i] = doors[i]->tools_new == NULL ? NULL : doors[i]->tools_new();
    }
}

void
http_site_fini(struct http_site *site)
{
    for (size_t i = 0; i < site->door_count; i++)
        if (site->doors[i]->tools_free != NULL)
            site->doors[i]->tools_free(site->tools[i]);
    bytes_fini(&site->date);
}

struct slice
http_site_date(struct http_site *site, uint64_t wall_ms)
{
    if (site->date.size == 0 || site->date_secs != wall_ms / 1000) {
        bytes_clear(&site->date);
        http_date_format(wall_ms, &site->date);
        site->date_secs = wall_ms / 1000;
    }
    return slice_of(site->date.data, site->date.size);
}

/* SplitMix64. */
uint64_t
http_site_random(struct http_site *site)
{
    uint64_t z = (site->random += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

size_t
http_site_find(const struct http_site *site, const struct http_request *request)
{
    for (size_t i = 0; i < site->door_count; i++)
        if (site->doors[i]->is_for(request))
            return i;
    return HTTP_DOORS;
}
