/* Executes the events of a transcript on a test broker. tests/trace/README lists the
 * events. */
#ifndef HF_TESTS_TRACE_EVENTS_H
#define HF_TESTS_TRACE_EVENTS_H

#include "tests/trace/show.h"
#include "tests/unit/broker/support/world.h"

struct stage {
    struct world world;
    struct show show;
    struct bytes out; /* The output of the last event. */
    bool is_broken;   /* True if a check failed or a line was invalid. */
};

void stage_init(struct stage *stage);
void stage_fini(struct stage *stage);
/* Executes one line of a transcript, and stores its output in stage->out as lines that
 * start with ">". */
void stage_event(struct stage *stage, const char *line);

#endif
