/* Implements the view of a message. */
#include "filter/view.h"

void
message_view_init(struct message_view *view, struct message_source source)
{
    *view = (struct message_view){.source = source};
}

void
message_view_fini(struct message_view *view)
{
    view->decoded = NULL;
}
