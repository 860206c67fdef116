/* Configures how much free memory the allocator behind base/mem.h retains. */
#ifndef HF_BASE_MEM_RETENTION_H
#define HF_BASE_MEM_RETENTION_H

#include <stdint.h>

/* Limits the free memory at the end of each malloc arena to max_bytes, or to 64 MiB if that is
 * less. mem_trim() can release that memory only in the main thread's arena. Call it before
 * starting threads. */
void mem_limit_retention(uint64_t max_bytes);

#endif
