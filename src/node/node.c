/* Provides the node's clocks and its default queue settings. */
#include "node/node.h"

#include "node/parts.h"

#include <time.h>

uint64_t
node_now_ms(void)
{
    return uv_hrtime() / 1000000;
}

uint64_t
node_wall_ms(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

void
node_queue_settings(const struct node *n, enum queue_tier tier, uint64_t *ret_settings)
{
    settings_defaults(tier, ret_settings);
    for (unsigned i = 0; i < SETTING_COUNT; i++)
        if (n->config->has_setting[i])
            ret_settings[i] = n->config->settings[i];
    /* A file that merely lists the default must not limit the queues that SQS creates. */
    if (ret_settings[SETTING_KEY_LIMIT] == KEY_LIMIT_ONE &&
        !key_mode_is_unlimited(ret_settings[SETTING_KEY_MODE]))
        ret_settings[SETTING_KEY_LIMIT] = KEY_LIMIT_DEFAULT;
    ret_settings[SETTING_LOG_LEVEL] = n->config->log_level;
}
